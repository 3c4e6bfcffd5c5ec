//! An input counts a message as handled when it is on the disk.

use std::time::Duration;

use mainspring::error::HandledError;
use mainspring::journal::{Builder, Error, Raw};
use mainspring::{Engine, Event, StageEnded, TryRecvError};

use crate::disk::{Fault, Simulated};
use crate::support::{LONG, Running, SCHEMA, assert_fails, message};

fn open(disk: &Simulated) -> Builder<Vec<u8>> {
    disk.folder().open(SCHEMA, Raw).unwrap()
}

#[test]
fn the_progress_of_each_input_waits_for_the_sync_also_if_the_input_has_closed() {
    let (disk, engine) = (Simulated::default(), Engine::new());
    let (mut builder, mut sent, mut open_senders) = (open(&disk), Vec::new(), Vec::new());
    for index in 0..100 {
        let (mut sender, mut input) = engine.channel();
        sent.push((input.progress(), sender.send_stamped(message(index)).unwrap()));
        open_senders.extend((index % 2 == 0).then_some(sender));
        builder = builder.input(input, |it| it);
    }
    disk.stall(true);
    let journal = builder.start(&engine).unwrap();
    disk.wait_for_stalled_sync();
    let is_held = sent.iter().all(|(progress, seq)| progress.now() < *seq);
    disk.stall(false);

    assert!(is_held);
    for (progress, seq) in &sent {
        progress.wait_handled_timeout(*seq, LONG).unwrap();
        assert!(journal.last() >= *seq);
    }
    // By now, the merge has stopped looking at these inputs.
    for (sender, (progress, _)) in open_senders.iter_mut().zip(sent.iter().step_by(2)) {
        progress.wait_handled_timeout(sender.send_stamped(message(0)).unwrap(), LONG).unwrap();
    }
}

#[test]
fn a_message_that_fills_its_block_is_handled_without_a_further_one() {
    let (folder, engine) = (tempfile::tempdir().unwrap(), Engine::new());
    let (mut sender, input) = engine.channel();
    let builder = mainspring::journal::Journal::open(folder.path(), SCHEMA, Raw).unwrap();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    sender.send(vec![7; 4 << 20]).unwrap();
    assert!(engine.close(LONG).is_clean() && journal.last().get() == 1);
}

#[test]
fn a_close_of_the_engine_reports_what_is_not_on_the_disk() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    disk.stall(true);
    running.sender.send(message(1)).unwrap();
    disk.wait_for_stalled_sync();
    let report = running.engine.close(Duration::from_millis(10));
    disk.stall(false);
    assert_eq!((report.left.len(), running.journal.close().unwrap().get()), (1, 1));

    let mut running = Running::on(&disk);
    disk.state().fault_at = Some(("sync", Fault::Full));
    running.sender.send(message(2)).unwrap();
    let report = running.engine.close(LONG);
    assert_eq!(report.discarded + report.discarded_before, 1);
}

#[test]
fn a_receiver_behind_an_input_gets_nothing_unstored_after_a_close_or_a_failure() {
    for fails in [false, true] {
        let (disk, engine) = (Simulated::default(), Engine::new());
        let group = engine.group();
        let (mut input, mut behind, mut sender) =
            (group.subscribe(), group.subscribe(), group.broadcaster());
        let stored = input.progress();
        behind.behind(std::slice::from_ref(&stored)).unwrap();
        let journal = open(&disk).input(input, |it| it).start(&engine).unwrap();
        let first = sender.send_stamped(message(1)).unwrap();
        assert!(behind.recv_timeout(LONG).unwrap().0 <= journal.last());

        if fails {
            disk.state().fault_at = Some(("write", Fault::Full));
        } else {
            journal.close().unwrap();
        }
        let second = sender.send_stamped(message(2)).unwrap();
        assert!(
            matches!(stored.wait_handled(second), Err(HandledError::Ended { handled }) if handled >= first)
        );
        let mut events = std::iter::repeat_with(|| behind.recv_event_timeout(LONG).unwrap());
        let next = events.find(|event| !matches!(event, Event::Clock(_))).unwrap();
        assert!(matches!(next, Event::Notice(_, notice) if notice.get::<StageEnded>().is_some()));
        assert_eq!(behind.try_recv(), Err(TryRecvError::Closed));
    }
}

#[test]
fn a_second_journal_of_one_engine_confirms_no_number_that_the_first_has_lost() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    running.store_all(1..=3);
    disk.state().fault_at = Some(("create", Fault::Full));
    assert_fails!(running.store(message(4)), Error::Full { .. });
    drop(running.journal);

    let (mut sender, input) = running.engine.channel();
    let early = sender.send_stamped(message(5)).unwrap();
    let journal = open(&disk).input(input, |it| it).start(&running.engine).unwrap();
    journal.wait_for(early).and_then(|_| journal.wait_for(3.into())).unwrap();
    assert_fails!(journal.wait_for(4.into()), Error::NotStored { seq } if seq.get() == 4);

    let mut entries = journal.read_after(3.into()).unwrap().into_async().unwrap();
    let applied = entries.progress();
    let _applying = smol::spawn(async move { while let Ok(Some(_)) = entries.recv().await {} });
    assert!(applied.wait_handled(early).is_ok() && applied.wait_handled(4.into()).is_err());
}

#[test]
fn a_wait_for_another_event_from_before_the_start_ends_with_the_next_record() {
    let engine = Engine::new();
    let (mut other, mut unrecorded) = engine.channel();
    let event = other.send_stamped(()).unwrap();
    unrecorded.recv().unwrap();

    let (mut sender, input) = engine.channel();
    let journal = open(&Simulated::default()).input(input, |it| it).start(&engine).unwrap();
    assert_fails!(journal.wait_for_timeout(event, Duration::ZERO), Error::Timeout);
    let next = sender.send_stamped(message(1)).unwrap();
    assert_eq!(journal.wait_for(event).unwrap(), next);
}
