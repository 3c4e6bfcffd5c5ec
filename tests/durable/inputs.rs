//! Further inputs share the order with the calls.

use std::sync::{Arc, mpsc};

use mainspring::journal::durable::{Builder, CallError, Durable};
use mainspring::{Progress, Sender};

use crate::bank::{Bank, Event, Input, assert_fails, balance, crash, drain, on};
use crate::disk::{Fault, Simulated, State};

/// A key, and an amount.
pub(crate) type Job = (&'static str, i64);

fn with_jobs(disk: &Simulated) -> (Durable<Bank>, Sender<Job>, Progress) {
    open_with_jobs(on(disk))
}

pub(crate) fn open_with_jobs(builder: Builder<Bank>) -> (Durable<Bank>, Sender<Job>, Progress) {
    let (made, ends) = mpsc::channel();
    let builder = builder.inputs(move |engine, inputs| {
        let (sender, mut jobs) = engine.channel::<Job>();
        made.send((sender, jobs.progress())).unwrap();
        inputs.add_once(jobs, |(key, amount)| (key, Input::Add(amount)));
        Ok(())
    });
    let bank = builder.open().unwrap();
    let (sender, progress) = ends.recv().unwrap();
    (bank, sender, progress)
}

#[test]
fn a_repeated_job_is_handled_and_not_applied_again_also_after_a_crash() {
    let disk = Simulated::default();
    let (bank, mut jobs, handled) = with_jobs(&disk);
    jobs.send(("a", 5)).unwrap();
    assert_eq!(bank.call(Input::Add(1)).unwrap().balance, 6);
    assert_fails!(bank.call_once("a", Input::Add(6)), CallError::KeyReused);
    handled.wait_handled(jobs.send_stamped(("a", 5)).unwrap()).unwrap();

    let (bank, mut jobs, handled) = with_jobs(&crash(bank, &disk));
    handled.wait_handled(jobs.send_stamped(("a", 5)).unwrap()).unwrap();
    assert_eq!((balance(&bank), bank.stats().journal.records), (6, 0));
}

#[test]
fn a_repeat_is_not_handled_if_the_block_of_its_first_job_is_lost() {
    let disk = Simulated::default();
    let (bank, mut jobs, handled) = with_jobs(&disk);
    disk.stall(true);
    let before = bank.submit(Input::Add(1)).unwrap();
    disk.wait_for_stalled_sync();
    let seqs = [(); 2].map(|()| jobs.send_stamped(("a", 5)).unwrap());
    {
        // The stalled sync succeeds, and the next one fails.
        let mut state = disk.state();
        let fail = |state: &mut State| state.fault_at = Some(("sync", Fault::Once));
        state.meddling = Some((state.calls.len() + 1, Arc::new(fail)));
    }
    disk.stall(false);

    before.wait().unwrap();
    assert!(seqs.iter().all(|seq| handled.wait_handled(*seq).is_err()));
    assert_eq!(bank.stats().repeats, 1);
}

#[test]
fn the_machine_is_told_of_a_refused_job_and_of_what_a_skipping_member_has_lost() {
    let disk = Simulated::default();
    let (bank, mut jobs, handled) = with_jobs(&disk);
    jobs.send(("a", 5)).unwrap();
    assert!(handled.wait_handled(jobs.send_stamped(("a", 6)).unwrap()).is_err());
    bank.close().unwrap();
    assert_eq!(drain(&mut bank.events_after(1)), [(2, Event::Missed(Some(1)))]);

    let kept = Arc::new(());
    let guard = kept.clone();
    let builder = on(&disk).inputs(move |engine, inputs| {
        let group = engine.options::<i64>().capacity(4).group()?;
        let (member, mut broadcaster) = (group.subscribe_skipping(), group.broadcaster());
        (0..100).try_for_each(|_| broadcaster.send(1).map(drop))?;
        inputs.add(member, Input::Add);
        Ok((broadcaster, guard.clone()))
    });
    let bank = builder.open().unwrap();
    bank.call(Input::Add(0)).unwrap();
    let count =
        |(_, event)| if let Event::Missed(missed) = event { missed.unwrap() as i64 } else { 0 };
    let missed: i64 = drain(&mut bank.events_after(2)).into_iter().map(count).sum();
    assert_eq!((missed > 0, balance(&bank) - 5 + missed, Arc::strong_count(&kept)), (true, 100, 3));
    bank.close().unwrap();
    assert_eq!(Arc::strong_count(&kept), 1);
}
