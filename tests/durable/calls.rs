//! A call returns when its input is on the disk and applied, and an error says what has become of it.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use mainspring::journal::durable::{CallError, Durable, Error, Refusal};
use mainspring::journal::{self, RECORD_BYTES_MAX, Raw};
use parking_lot::Mutex;
use smol::future::poll_once;

use crate::bank::{
    Bank, Event, Input, LONG, Note, Receipt, Rules, add_all, assert_fails, balance, crash, drain,
    on, open, snapshots,
};
use crate::disk::{Fault, Simulated};

#[test]
fn the_state_comes_back_after_a_close_and_after_a_crash() {
    let disk = Simulated::default();
    let bank = open(&disk);
    assert_eq!(bank.call(Input::Add(5)).unwrap(), Receipt { count: 1, balance: 5 });
    assert_eq!((bank.close().unwrap().get(), snapshots(&disk)), (1, vec![0, 1]));
    assert_fails!(bank.call(Input::Add(1)), CallError::Refused(Refusal::Closed));
    assert_fails!(bank.read(|_| ()), Error::Closed);
    assert_eq!(bank.read_stale(|bank| bank.balance).unwrap(), 5);

    let bank = open(&disk);
    assert_eq!(smol::block_on(bank.call_async(Input::Add(2))).unwrap().balance, 7);
    let disk = crash(bank, &disk);
    assert_eq!((balance(&open(&disk)), snapshots(&disk)), (7, vec![0, 1]));
}

#[test]
fn neither_an_answer_nor_a_read_nor_an_event_comes_before_the_sync() {
    let disk = Simulated::default();
    let bank = open(&disk);
    disk.stall(true);
    let mut pending = bank.submit(Input::Add(5)).unwrap();
    disk.wait_for_stalled_sync();
    assert!(smol::block_on(poll_once(&mut pending)).is_none());
    assert_eq!((balance(&bank), drain(&mut bank.events_after(0))), (0, vec![]));
    disk.stall(false);
    assert_eq!(pending.wait_timeout(LONG).unwrap().balance, 5);
}

#[test]
fn submits_keep_their_order_and_wait_for_room() {
    let disk = Simulated::default();
    let bank = on(&disk).capacity(4).open().unwrap();
    disk.stall(true);
    let mut pending = vec![bank.submit(Input::Add(1)).unwrap()];
    disk.wait_for_stalled_sync();
    while let Some(submitted) = smol::block_on(poll_once(bank.submit_async(Input::Add(1)))) {
        pending.push(submitted.unwrap());
        assert!(pending.len() <= 6, "the queue has no bound");
    }

    disk.stall(false);
    pending.extend((0..100).map(|_| bank.submit(Input::Add(1)).unwrap()));
    let (count, closed) = (pending.len(), bank.close());
    assert!(pending.into_iter().map(|it| it.wait().unwrap().count).eq(1..=count as u64));
    assert_eq!(closed.unwrap().get(), count as u64);
}

#[test]
fn an_input_that_cannot_be_recorded_fails_alone_and_leaves_no_trace() {
    let disk = Simulated::default();
    let bank = open(&disk);
    let texts = ["fails".into(), "panics".into(), "x".repeat(RECORD_BYTES_MAX)];
    let pending = texts
        .map(|text| [Input::Note(Note(text)), Input::Add(1)].map(|it| bank.submit(it).unwrap()));
    for [bad, good] in pending {
        assert_fails!(bad.wait(), CallError::Refused(Refusal::BadInput(_)));
        good.wait().unwrap();
    }
    assert_fails!(bank.call_once("key", Input::Note(Note("fails".into()))), CallError::Refused(_));
    assert_eq!(bank.call_once("key", Input::Add(1)).unwrap().count, 4);

    assert!(drain(&mut bank.events_after(0)).iter().all(|(_, event)| *event == Event::Added(1)));
    assert_eq!((bank.stats().refused, bank.stats().journal.gaps), (4, 0));
    bank.close().unwrap();
}

#[test]
fn after_a_failed_sync_its_calls_are_unknown_and_the_queued_ones_are_refused() {
    let disk = Simulated::default();
    let bank = open(&disk);
    add_all(&bank, [1]);
    disk.stall(true);
    disk.state().fault_at = Some(("sync", Fault::Once));
    let first = bank.submit(Input::Add(2)).unwrap();
    disk.wait_for_stalled_sync();
    let queued = bank.submit(Input::Add(4)).unwrap();
    disk.stall(false);

    assert_fails!(first.wait(), CallError::Unknown);
    assert_fails!(bank.read(|_| ()), Error::Journal(journal::Error::Io { .. }));
    assert_fails!(queued.wait(), CallError::Refused(Refusal::Closed));
    assert_fails!(smol::block_on(bank.ended()), Error::Journal(_));
    assert!(bank.stats().has_failed && bank.close().is_err());
    assert!([1, 3].contains(&balance(&open(&disk))));
}

#[test]
fn a_task_that_reads_blocks_no_executor_and_gets_in_within_a_block() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).open().unwrap();
    disk.stall(true);
    let first = bank.submit(Input::Add(1)).unwrap();
    disk.wait_for_stalled_sync();
    let block = Vec::from_iter((0..500).map(|_| bank.submit(Input::Add(1)).unwrap()));

    // Each call of `apply` waits for the test.
    let ((entered, entries), (permit, permits)) = (mpsc::channel(), mpsc::channel());
    let permits = Mutex::new(permits);
    let hook = move || {
        entered.send(()).ok();
        permits.lock().recv().ok();
    };
    rules.set(|it| it.on_apply = Some(Arc::new(hook)));
    disk.stall(false);
    permit.send(()).unwrap();
    first.wait().unwrap();
    entries.iter().nth(1).unwrap();

    let mut read = Box::pin(bank.read_async(|bank| bank.count));
    assert!(smol::block_on(poll_once(&mut read)).is_none());

    // Until the read has ended, each further call takes longer than a turn. The whole block would take 50 s.
    let (is_reading, reading) = mpsc::channel::<()>();
    let reading = Mutex::new(reading);
    let hook = move || _ = reading.lock().recv_timeout(Duration::from_millis(100)).ok();
    rules.set(|it| it.on_apply = Some(Arc::new(hook)));
    drop(permit);
    assert!((2..501).contains(&smol::block_on(read).unwrap()));
    drop(is_reading);
    block.into_iter().for_each(|it| _ = it.wait().unwrap());
}

#[test]
fn a_read_that_is_never_polled_again_stops_no_call() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).open().unwrap();
    let gate = Arc::new(std::sync::Barrier::new(2));
    let applying = gate.clone();
    rules.set(|it| it.on_apply = Some(Arc::new(move || _ = [applying.wait(), applying.wait()])));
    let pending = bank.submit(Input::Add(1)).unwrap();
    gate.wait();
    let mut read = Box::pin(bank.read_async(|bank| bank.count));
    assert!(smol::block_on(poll_once(&mut read)).is_none());
    rules.set(|it| it.on_apply = None);
    gate.wait();

    pending.wait().unwrap();
    add_all(&bank, [1, 1]);
    assert_eq!(smol::block_on(read).unwrap(), 3);
}

#[test]
fn the_last_handle_closes_and_the_futures_can_be_spawned() {
    let folder = tempfile::tempdir().unwrap();
    let bank = Durable::open(&folder, Bank::default).unwrap();
    assert_fails!(
        Durable::open(&folder, Bank::default),
        Error::Journal(journal::Error::InUse { .. })
    );
    let ended = smol::spawn(bank.ended());
    let task = smol::spawn(async move {
        bank.call_once_async(String::from("key"), Input::Add(3)).await.unwrap();
        bank.events_after(0).recv_async().await.unwrap();
        bank.read_async(|bank| bank.balance).await.unwrap()
    });
    assert_eq!((smol::block_on(task), smol::block_on(ended).unwrap().get()), (3, 1));
    assert_eq!(journal::latest_snapshot(&folder).unwrap().unwrap().0.get(), 1);
}

#[test]
fn the_folder_of_a_bare_journal_is_refused_and_stays_as_it_is() {
    for has_snapshot in [false, true] {
        let disk = Simulated::default();
        let mut bare = disk.folder().open("bank/1", Raw).unwrap();
        if has_snapshot {
            bare.save(0.into(), b"{}").unwrap();
        }
        drop(bare);
        let files = disk.files();
        assert_fails!(on(&disk).open(), Error::BareJournal);
        assert_fails!(disk.folder().replay::<Bank>(0.into()), Error::BareJournal);
        assert_eq!(disk.files(), files);
    }
}

#[test]
fn a_bare_journal_does_not_open_the_folder_of_a_machine() {
    for deposits in 0..2 {
        let disk = Simulated::default();
        let bank = open(&disk);
        (0..deposits).for_each(|_| _ = bank.call(Input::Add(3)).unwrap());
        bank.close().unwrap();
        drop(bank);
        assert_fails!(disk.folder().open("log/1", Raw), journal::Error::StateMachine { .. });
        assert_eq!(balance(&open(&disk)), 3 * deposits);
    }
}

#[test]
fn a_fault_of_the_program_is_an_error_of_the_start() {
    let disk = Simulated::default();
    assert_fails!(
        disk.folder().durable::<Bank>(|| panic!("as it was told")).open(),
        Error::Program(_)
    );
    assert_fails!(on(&disk).capacity(0).open(), Error::Program(_));
    assert_fails!(
        on(&disk).inputs(|_, _| Err::<(), _>("no node".into())).open(),
        Error::Program(_)
    );
    assert_eq!(balance(&open(&disk)), 0);
}
