//! What the writer takes from its inputs, and how it ends.

use std::collections::HashSet;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::Duration;

use mainspring::journal::{Builder, Error, Journal, Postcard, RECORD_BYTES_MAX, Raw, Record};
use mainspring::{Drive, Engine, Group, Idle, Notice, Seq, TrySendError};
use serde::{Deserialize, Serialize};

use crate::disk::Simulated;
use crate::support::{
    LONG, Running, SCHEMA, assert_fails, closed_journal, drain, engine_after, message, messages,
    messages_of, recover,
};

fn numbers_on(disk: &Simulated) -> Builder<u32> {
    disk.folder().open(SCHEMA, Postcard).unwrap()
}

fn records_on(disk: &Simulated) -> Vec<(u64, Record<u32>)> {
    let (entries, end) = drain(&mut disk.folder().reader(SCHEMA, Postcard, Seq::ZERO).unwrap());
    end.unwrap();
    entries.into_iter().map(|entry| (entry.seq.get(), entry.record)).collect()
}

#[test]
fn records_keep_the_engines_numbers_and_order_with_each_drive_and_with_polling() {
    for (drive, polls) in
        [(Drive::Callers, false), (Drive::Callers, true), (Drive::thread(Idle::Park), false)]
    {
        let (disk, engine) =
            (Simulated::default(), Engine::builder().drive(drive).build().unwrap());
        let ((mut small, small_rx), (mut large, large_rx)) =
            (engine.channel::<u8>(), engine.channel());
        let mut builder = numbers_on(&disk).input(small_rx, u32::from).input(large_rx, |it| it);
        if polls {
            builder = builder.poll_every(Duration::from_millis(1));
        }
        let journal = builder.start(&engine).unwrap();

        let sent = |seq: Seq, value| (seq.get(), Record::Message(value));
        let other = thread::spawn(move || {
            Vec::from_iter((0..200).map(|it| sent(small.send_stamped(it).unwrap(), it.into())))
        });
        let mut all =
            Vec::from_iter((1000..1200).map(|it| sent(large.send_stamped(it).unwrap(), it)));
        all.extend(other.join().unwrap());
        all.sort_by_key(|(seq, _)| *seq);
        journal.wait_for_timeout(all[399].0.into(), LONG).unwrap();
        assert_eq!(records_on(&disk), all);
    }
}

#[test]
fn the_senders_of_an_ordinary_input_wait_for_a_slow_disk_and_share_the_next_sync() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    disk.stall(true);
    running.sender.send(message(0)).unwrap();
    disk.wait_for_stalled_sync();
    let refused = (1..).find(|index| {
        matches!(running.sender.try_send(message(*index)), Err(TrySendError::Full(_)))
    });
    disk.stall(false);

    let count = refused.unwrap();
    running.journal.close().unwrap();
    assert!((16..=17).contains(&count), "{count}");
    assert_eq!(messages_of(&recover(&disk).unwrap()), messages(0..count));
    let stats = running.journal.stats();
    assert_eq!((stats.last.get(), stats.records), (count as u64, count as u64));
    assert!(stats.syncs < 5 && stats.bytes == 32 * stats.syncs + 13 * stats.records, "{stats:?}");
    assert!(stats.sync_time >= stats.sync_time_max && stats.sync_time_max > Duration::ZERO);
    #[cfg(feature = "openmetrics")]
    {
        let text = stats.to_open_metrics();
        assert!(text.contains(&format!("\nmainspring_journal_last {count}\n")), "{text}");
        assert!(text.contains(&format!("\nmainspring_journal_syncs_total {}\n", stats.syncs)));
    }
}

#[test]
fn the_first_block_of_a_burst_on_a_fast_disk_ends_early() {
    const BATCH: u32 = 1024;
    let (disk, engine) = (Simulated::default(), Engine::builder().capacity(8192).build().unwrap());
    let (mut sender, receiver) = engine.channel();
    // Each batch is a millisecond of work: more than such a block may gather, and less than a later one.
    let work = |value: u32| {
        if value % BATCH == 1 {
            thread::sleep(Duration::from_millis(1));
        }
        value
    };
    let journal = numbers_on(&disk).input(receiver, work).start(&engine).unwrap();
    for _ in 0..20 {
        journal.wait_for_timeout(sender.send_stamped(0).unwrap(), LONG).unwrap();
    }
    disk.stall(true);
    let before = sender.send_stamped(0).unwrap();
    disk.wait_for_stalled_sync();
    sender.send_batch(1..=6 * BATCH).unwrap();
    disk.stall(false);
    journal.close().unwrap();

    let (burst, _) = drain(&mut disk.folder().reader::<u32>(SCHEMA, Postcard, before).unwrap());
    assert_eq!(burst.len() as u32, 6 * BATCH);
    // The entries of a block have one time. The writer begins to measure behind its first batch.
    let first_block = burst.iter().take_while(|entry| entry.time == burst[0].time).count();
    assert!(first_block as u32 <= 2 * BATCH, "{first_block}");
}

#[test]
fn what_a_skipping_member_loses_is_a_gap_that_a_wait_passes_over() {
    let (disk, engine) = (Simulated::default(), engine_after(Seq::ZERO));
    let group = engine.group();
    let journal = numbers_on(&disk).input(group.subscribe_skipping(), |it| it);
    let (journal, mut broadcaster) = (journal.start(&engine).unwrap(), group.broadcaster());
    disk.stall(true);
    broadcaster.send(1).unwrap();
    disk.wait_for_stalled_sync();
    (2..=100).for_each(|value| _ = broadcaster.send_stamped(value).unwrap());
    disk.stall(false);

    journal.wait_for_timeout(50.into(), LONG).unwrap();
    journal.close().unwrap();
    let records = records_on(&disk);
    let (2, Record::Gap(lost)) = records[1] else { panic!("{records:?}") };
    let rest = (2 + lost..=100).map(|seq| (seq, Record::Message(seq as u32)));
    assert_eq!((&records[2..], journal.stats().gaps), (&Vec::from_iter(rest)[..], 1));
}

#[test]
fn each_message_of_racing_skipping_members_is_recorded_or_counted_in_its_place() {
    const COUNT: u32 = 20_000;
    let (disk, engine) = (Simulated::default(), Engine::builder().capacity(4).build().unwrap());
    let groups = [engine.group::<u32>(), engine.group()];
    let builder = groups.iter().fold(numbers_on(&disk), |builder, group| {
        builder.input(group.subscribe_skipping(), |it| it)
    });
    let journal = builder.start(&engine).unwrap();
    thread::scope(|scope| {
        for group in &groups {
            scope.spawn(|| group.broadcaster().send_batch(0..COUNT).unwrap());
        }
    });
    journal.close().unwrap();
    let count = |(_, record)| if let Record::Gap(lost) = record { lost } else { 1 };
    assert_eq!(records_on(&disk).into_iter().map(count).sum::<u64>(), 2 * u64::from(COUNT));
}

#[test]
fn a_notice_is_not_recorded_and_stops_nothing() {
    let (disk, engine) = (Simulated::default(), engine_after(Seq::ZERO));
    let (mut sender, input) = engine.channel();
    let address = input.address();
    let journal = numbers_on(&disk).input(input, |it| it).start(&engine).unwrap();
    drop(engine.notify(&address, Notice::new("anything")).unwrap());
    let seq = sender.send_stamped(7).unwrap();
    journal.wait_for_timeout(seq, LONG).unwrap();
    assert_eq!(records_on(&disk), [(2, Record::Message(7))]);
}

#[test]
fn a_close_records_all_that_was_sent_and_closes_the_senders() {
    for polls in [false, true] {
        let disk = Simulated::default();
        let builder = disk.folder().open(SCHEMA, Raw).unwrap();
        let builder = if polls { builder.poll_every(Duration::MAX) } else { builder };
        let Running { journal, mut sender, .. } = Running::start(builder).unwrap();
        sender.send_batch(messages(0..10)).unwrap();
        let racing = thread::spawn(move || (10..).find(|it| sender.send(message(*it)).is_err()));

        let last = journal.close().unwrap();
        assert_eq!(
            messages_of(&recover(&disk).unwrap()),
            messages(0..racing.join().unwrap().unwrap())
        );
        assert_eq!((journal.close().unwrap(), journal.failure().is_none()), (last, true));
        assert_fails!(journal.wait_for(Seq::new(last.get() + 1)), Error::Closed);
    }
}

#[test]
fn the_journal_ends_with_its_last_input_or_its_engine() {
    for closes_engine in [false, true] {
        let Running { journal, mut sender, engine } = Running::on(&Simulated::default());
        let mut reader = journal.read_after(Seq::ZERO).unwrap();
        sender.send(message(1)).unwrap();
        if closes_engine {
            drop(engine.close(LONG));
        } else {
            drop(sender);
        }
        assert!(reader.recv().unwrap().is_some() && reader.recv_timeout(LONG).unwrap().is_none());
        assert_eq!(journal.close().unwrap().get(), 1);
    }
}

#[test]
fn numbers_that_do_not_rise_and_inputs_of_another_engine_are_refused() {
    let disk = closed_journal(3);
    let open = || disk.folder().open(SCHEMA, Raw).unwrap();
    let foreign = open().input(Engine::new().receiver(), |it| it);
    assert_fails!(foreign.start(&engine_after(3.into())), Error::Foreign);

    let engine = engine_after(3.into());
    let group = engine.group();
    let twice = open().input(group.subscribe(), |it| it).input(group.subscribe(), |it| it);
    let journal = twice.start(&engine).unwrap();
    group.broadcaster().send(message(4)).unwrap();
    assert_fails!(journal.close(), Error::Order { seq, last } if seq == last);
    assert_eq!(messages_of(&recover(&disk).unwrap()), messages(1..=4));
}

#[test]
fn a_record_above_the_limit_fails_the_close_and_no_other_record() {
    let folder = tempfile::tempdir().unwrap();
    let builder = Journal::open(folder.path(), SCHEMA, Raw).unwrap();
    let mut running = Running::start(builder).unwrap();
    let sizes = [1, RECORD_BYTES_MAX, 0, RECORD_BYTES_MAX + 1, 1];
    running.sender.send_batch(sizes.map(|size| vec![7; size])).ok();
    assert_fails!(running.journal.close(), Error::TooLarge { seq, bytes } if (seq.get(), bytes) == (4, sizes[3]));

    let (entries, end) = drain(&mut running.journal.read_after(Seq::ZERO).unwrap());
    assert_eq!(
        Vec::from_iter(messages_of(&entries).iter().map(Vec::len)),
        [1, RECORD_BYTES_MAX, 0, 1]
    );
    end.unwrap();
}

#[test]
fn a_value_that_could_not_be_read_back_is_not_written() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(try_from = "u32")]
    struct Even(u32);

    impl TryFrom<u32> for Even {
        type Error = &'static str;

        fn try_from(value: u32) -> Result<Self, Self::Error> {
            if value.is_multiple_of(2) { Ok(Self(value)) } else { Err("odd") }
        }
    }

    let (disk, engine) = (Simulated::default(), Engine::new());
    let (mut sender, input) = engine.channel();
    sender.send_batch([2, 3, 4]).unwrap();
    let journal = disk.folder().open(SCHEMA, Postcard).unwrap().input(input, Even);
    assert_fails!(journal.start(&engine).unwrap().close(), Error::Codec { seq, .. } if seq.get() == 2);
    assert_eq!(
        records_on(&disk),
        [(1, Record::Message(2)), (2, Record::Gap(1)), (3, Record::Message(4))]
    );
}

#[test]
fn postcard_takes_a_set_in_any_order_and_refuses_a_value_that_it_would_change() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(from = "u8")]
    struct Digit(u8);

    impl From<u8> for Digit {
        fn from(value: u8) -> Self {
            Self(value.min(9))
        }
    }

    let (disk, engine) = (Simulated::default(), Engine::new());
    let (mut sender, input) = engine.channel();
    let sent = [9, 10].map(|digit| (HashSet::<u32>::from_iter(0..50), Digit(digit)));
    sender.send_batch(sent.clone()).unwrap();
    let journal = disk.folder().open(SCHEMA, Postcard).unwrap().input(input, |it| it);
    let journal = journal.start(&engine).unwrap();
    assert_fails!(journal.close(), Error::Codec { source, .. } if source.to_string().contains("change"));
    assert_eq!(messages_of(&drain(&mut journal.read_after(Seq::ZERO).unwrap()).0), sent[..1]);
}

#[test]
fn a_panic_of_the_users_code_ends_the_journal_after_the_records_before_it() {
    let (disk, engine) = (Simulated::default(), Engine::new());
    let (mut sender, input) = engine.channel();
    sender.send_batch([1, 0, 1]).unwrap();
    let journal = numbers_on(&disk).input(input, |it: u32| 6 / it).start(&engine).unwrap();
    assert_fails!(journal.wait_for(2.into()), Error::Panicked { message } if message.contains("divide"));
    assert!(sender.send(1).is_err());
    assert_eq!(records_on(&disk), [(1, Record::Message(6))]);
}

#[test]
fn an_input_behind_a_stage_that_ends_early_is_an_error() {
    let engine = Engine::new();
    let group = engine.group();
    let (mut stage, mut input) = (group.subscribe(), group.subscribe());
    input.behind(&[stage.stage()]).unwrap();
    let journal = numbers_on(&Simulated::default()).input(input, |it| it).start(&engine).unwrap();
    group.broadcaster().send_stamped(1).unwrap();
    drop(stage);
    assert_fails!(journal.close(), Error::Stage(_));
}

#[test]
fn tasks_wait_for_the_disk_and_a_waker_that_panics_harms_no_other() {
    struct Panicking;

    impl Wake for Panicking {
        fn wake(self: Arc<Self>) {
            panic!("on purpose");
        }
    }

    let mut running = Running::on(&Simulated::default());
    let waker = Arc::new(Panicking);
    let [mut first, mut dropped] = [1, 9].map(|seq| running.journal.reached(seq.into()));
    for future in [&mut first, &mut dropped] {
        let waker = Waker::from(waker.clone());
        assert!(Pin::new(future).poll(&mut Context::from_waker(&waker)).is_pending());
    }
    drop(dropped);
    assert_eq!(Arc::strong_count(&waker), 2);

    let tasks = [1, 2, 3].map(|seq| smol::spawn(running.journal.reached(seq.into())));
    running.store_all(1..=2);
    drop(running);
    assert!(matches!(tasks.map(smol::block_on), [Ok(_), Ok(_), Err(Error::Closed)]));
}

#[test]
fn a_close_beside_broadcasts_to_two_members_leaves_a_prefix_of_their_order() {
    for _ in 0..60 {
        let (disk, engine) = (Simulated::default(), engine_after(Seq::ZERO));
        let groups = [engine.group(), engine.group()];
        let builder =
            groups.iter().fold(numbers_on(&disk), |it, group| it.input(group.subscribe(), |it| it));
        let (journal, mut senders) =
            (builder.start(&engine).unwrap(), groups.each_ref().map(Group::broadcaster));
        senders[0].send(0).unwrap();
        thread::scope(|scope| {
            let closing = scope.spawn(|| journal.close().unwrap());
            for value in (1..).take_while(|_| !closing.is_finished()) {
                senders[value as usize % 2].send_stamped(value).unwrap();
            }
        });
        let mut values = Vec::from_iter(records_on(&disk).into_iter().map(|(_, record)| record));
        // The first message had no number yet when the second was sent.
        values.remove(values.iter().position(|it| *it == Record::Message(0)).unwrap());
        assert!(
            values.iter().zip(1..).all(|(it, value)| *it == Record::Message(value)),
            "{values:?}"
        );
    }
}

#[test]
fn with_manual_passes_a_close_records_what_has_no_number_yet() {
    let (disk, engine) =
        (Simulated::default(), Engine::builder().drive(Drive::manual(|| {})).build().unwrap());
    let (group, (mut sender, input)) = (engine.group(), engine.channel());
    let builder = numbers_on(&disk).input(group.subscribe(), |it| it).input(input, |it| it);
    let (journal, mut broadcaster) = (builder.start(&engine).unwrap(), group.broadcaster());
    sender.send(1).unwrap();
    broadcaster.send(2).unwrap();
    let closing = thread::spawn(move || journal.close().unwrap());
    while !closing.is_finished() {
        engine.pass();
        thread::yield_now();
    }
    assert_eq!(records_on(&disk).len(), 2);
}

#[test]
fn an_input_that_is_a_stage_is_refused() {
    let engine = Engine::new();
    let mut stage = engine.receiver();
    stage.stage();
    let builder = numbers_on(&Simulated::default()).input(stage, |it| it);
    assert_fails!(builder.start(&engine), Error::StageInput);
}

#[test]
fn a_journal_that_its_own_writer_drops_closes_and_releases_its_folder() {
    let (disk, engine) = (Simulated::default(), Engine::new());
    let (mut sender, input) = engine.channel::<Journal<u32>>();
    let journal = numbers_on(&disk).input(input, |_| 7).start(&engine).unwrap();
    let mut reader = journal.read_after(Seq::ZERO).unwrap();
    sender.send(journal).unwrap();
    assert!(reader.recv().unwrap().is_some() && reader.recv_timeout(LONG).unwrap().is_none());
    // The thread releases the lock as it ends.
    while let Err(error) = disk.folder().open(SCHEMA, Raw) {
        assert!(matches!(error, Error::InUse { .. }));
        thread::yield_now();
    }
}

#[test]
fn a_cancel_is_stored_after_the_order_that_its_thread_has_sent_before() {
    let (disk, engine) = (Simulated::default(), Engine::new());
    let ((mut orders, placed), (mut cancels, cancelled)) = (engine.channel(), engine.channel());
    orders.send(0).unwrap();
    let builder = numbers_on(&disk).input(cancelled, |it| it).input(placed, |it| it);
    assert_eq!(engine.clock().now(), Seq::ZERO, "`start` would refuse a journal that is ahead");

    let journal = builder.start(&engine).unwrap();
    for id in 0..3000 {
        cancels.send(2 * id + 1).unwrap();
        orders.send(2 * id + 2).unwrap();
    }
    journal.close().unwrap();
    assert!(
        records_on(&disk).into_iter().map(|(_, record)| record).eq((0..=6000).map(Record::Message))
    );
}

#[test]
fn the_start_sets_the_clock_of_an_unused_engine_and_refuses_an_input_with_a_low_number() {
    let disk = closed_journal(5);
    let start = |engine: &Engine, input| {
        disk.folder().open(SCHEMA, Raw).unwrap().input(input, |it| it).start(engine)
    };
    for marks in [0, 20] {
        let engine = Engine::new();
        let (mut sender, input) = engine.channel();
        sender.send_stamped(message(0)).unwrap();
        (0..marks).for_each(|_| _ = engine.marker().mark().unwrap());
        assert_fails!(start(&engine, input), Error::Order { seq, .. } if seq.get() == 1);
    }

    let engine = Engine::new();
    let (mut sender, input) = engine.channel();
    sender.send(message(6)).unwrap();
    let journal = start(&engine, input).unwrap();
    assert_eq!(journal.wait_for(sender.send_stamped(message(7)).unwrap()).unwrap().get(), 7);
    assert_eq!(journal.close().unwrap().get(), 7);
    assert_eq!(messages_of(&recover(&disk).unwrap()), messages(1..=7));
}
