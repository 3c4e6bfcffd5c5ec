//! What a restart would replay stays bounded, and a state that cannot be saved does not go unnoticed.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use mainspring::journal::durable::{CallError, Durable, Error, Refusal};

use crate::bank::{
    Bank, Event, Input, Note, Rules, add_all, assert_fails, balance, crash, drain, let_pass,
};
use crate::book::{Book, Order, POOL};
use crate::disk::{Fault, Simulated};
use crate::inputs::open_with_jobs;

/// Makes a call that takes so long to apply. Its replay takes no time.
fn work(bank: &Durable<Bank>, rules: Rules, time: Duration) {
    let sleep = move || {
        if thread::current().name() == Some("mainspring-journal") {
            rules.set(|it| it.on_apply = None);
            thread::sleep(time);
        }
    };
    rules.set(|it| it.on_apply = Some(Arc::new(sleep)));
    add_all(bank, [1]);
}

#[test]
fn a_busy_writer_pauses_for_as_long_as_it_works_until_the_snapshot_is_saved() {
    const WORK: Duration = Duration::from_millis(200);
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).open().unwrap();
    let (entries, permit) = rules.hold_saves();
    work(&bank, rules, Duration::from_secs(5));
    entries.recv().unwrap();
    assert!(bank.stats().replay_time >= Duration::from_secs(5));

    let began = Instant::now();
    work(&bank, rules, WORK);
    add_all(&bank, [1]);
    assert!(began.elapsed() >= 2 * WORK - Duration::from_millis(2));

    drop(permit);
    bank.save().unwrap();
    assert_eq!(bank.stats().replay_time, Duration::ZERO);
}

fn assert_refuses(bank: &Durable<Bank>) {
    let refused = bank.call_once("new", Input::Add(1));
    assert_fails!(refused, CallError::Refused(Refusal::Unsavable { cause }) if cause == "as it was told");
}

#[test]
fn a_state_that_cannot_be_saved_refuses_new_calls_and_all_else_goes_on() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let start = |disk: &Simulated, time| rules.on(disk).unsavable_for(time).open().unwrap();
    let bank = start(&disk, Duration::ZERO);
    bank.call_once("old", Input::Lend(5, 10)).unwrap();
    disk.state().fault_at = Some(("create", Fault::Once));
    bank.save().unwrap_err();
    bank.call(Input::Note(Note("spoil".into()))).unwrap();

    assert_fails!(bank.save(), Error::Snapshot { .. });
    assert_refuses(&bank);
    assert_eq!((bank.call_once("old", Input::Lend(5, 10)).unwrap().count, balance(&bank)), (1, 5));
    assert_eq!((bank.stats().failed_snapshots, bank.stats().differences), (2, 0));

    // A start fires the timer, and knows of the state before its first call.
    let disk = crash(bank, &disk);
    let_pass(&disk, 10);
    let bank = start(&disk, Duration::ZERO);
    assert_refuses(&bank);
    assert_eq!(drain(&mut bank.events_after(2)), [(3, Event::Repaid(1))]);
    add_all(&start(&crash(bank, &disk), Duration::MAX), [1]);
}

#[test]
fn further_inputs_wait_for_a_state_that_cannot_be_saved_and_keep_their_order() {
    for closes in [false, true] {
        let (disk, rules) = (Simulated::default(), Rules::new());
        let (bank, mut jobs, handled) =
            open_with_jobs(rules.on(&disk).unsavable_for(Duration::ZERO));
        bank.call(Input::Lend(100, 1000)).unwrap();
        rules.set(|it| it.is_unsavable = true);
        bank.save().unwrap_err();
        // The writer asks for the hold before it takes the next call.
        (0..2).for_each(|_| assert_refuses(&bank));

        // The jobs have lower numbers than the tick, which is recorded first.
        let seqs = [("a", 1), ("b", 2), ("c", 3)].map(|job| jobs.send_stamped(job).unwrap());
        let_pass(&disk, 1000);
        assert_refuses(&bank);
        assert_eq!(bank.events_after(1).recv().unwrap(), Some((2, Event::Repaid(1))));
        assert!(handled.handled() < seqs[0] && balance(&bank) == 0);

        rules.set(|it| it.is_unsavable = false);
        if closes {
            bank.close().unwrap();
        } else {
            bank.save().unwrap();
            handled.wait_handled(seqs[2]).unwrap();
            handled.wait_handled(jobs.send_stamped(("a", 1)).unwrap()).unwrap();
            add_all(&bank, [0]);
        }
        let bank = rules.on(&crash(bank, &disk)).open().unwrap();
        let added = [(3, Event::Added(1)), (4, Event::Added(2)), (5, Event::Added(3))];
        assert_eq!(drain(&mut bank.events_after(2))[..3], added);
    }
}

#[test]
fn a_million_levels_overflow_no_stack_and_a_later_version_can_mend_them() {
    let disk = Simulated::default();
    let book = disk.folder().durable(|| Book::<false>::new(POOL(), 0)).open().unwrap();
    book.call(Order::Deepen(1_000_000)).unwrap();
    assert_fails!(book.save(), Error::Snapshot { cause, .. } if cause.contains("nested deeper"));
    assert_eq!((book.stats().failed_snapshots, book.stats().differences), (1, 0));
    assert_fails!(book.close(), Error::Snapshot { .. });
    drop(book);
    drop(disk.folder().replay::<Book<false>>(1.into()).unwrap());

    let mended = disk.folder().durable::<Book<true>>(|| unreachable!()).open().unwrap();
    mended.call(Order::Cancel(0)).unwrap();
    assert_eq!(mended.save().unwrap().get(), 2);
}
