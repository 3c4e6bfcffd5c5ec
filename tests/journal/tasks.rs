//! A task reads the journal. Others wait until an entry is applied, and for a recovery, a failure, a save or the close.

use std::sync::{Arc, mpsc};
use std::time::{Duration, UNIX_EPOCH};

use futures_util::FutureExt;
use mainspring::Seq;
use mainspring::journal::{AsyncReader, Codec, Error, Journal, Raw, Record};

use crate::disk::{Fault, Simulated};
use crate::support::{
    LONG, Running, SCHEMA, assert_fails, closed_journal, engine_after, message, segment,
};

fn entries_after(running: &Running, after: u64) -> AsyncReader<Vec<u8>> {
    running.journal.read_after(after.into()).unwrap().into_async().unwrap()
}

#[test]
fn the_recovery_ends_when_the_last_stored_entry_is_applied() {
    for (saved, last) in [(0, 0), (0, 300), (4, 5), (5, 5)] {
        let running = Running::on(&closed_journal(last as usize));
        let mut entries = entries_after(&running, saved);
        for seq in saved + 1..=last {
            assert_eq!(smol::block_on(entries.recv()).unwrap().unwrap().seq.get(), seq);
            assert!(entries.recovered().now_or_never().is_none());
        }
        let recovered = entries.recovered();
        let _applying = smol::spawn(async move { entries.recv().await });
        assert_eq!(smol::block_on(recovered).unwrap().get(), last);
    }
}

#[tokio::test]
async fn each_handler_learns_whether_its_message_is_applied_at_a_close_and_at_a_failure() {
    for fails in [false, true] {
        let disk = Simulated::default();
        let mut running = Running::on(&disk);
        let mut entries = entries_after(&running, 0);
        let (applied, ended) = (entries.progress(), tokio::spawn(running.journal.ended()));
        let handlers = [1, 2, 3].map(|seq| {
            let applied = applied.clone();
            tokio::spawn(async move { applied.wait_handled_async(seq.into()).await.is_ok() })
        });
        running.store_all([1]);
        disk.state().fault_at = fails.then_some(("sync", Fault::Full));
        running.sender.send(message(2)).unwrap();
        assert_eq!(running.journal.close_async().await.is_err(), fails);
        assert_eq!(ended.await.unwrap().is_err(), fails);
        assert!(handlers.iter().all(|it| !it.is_finished()));

        while let Ok(Some(_)) = entries.recv().await {}
        assert_eq!(matches!(entries.recv().await, Err(Error::Full { .. })), fails);
        for (handler, is_applied) in handlers.into_iter().zip([true, !fails, false]) {
            assert_eq!(handler.await.unwrap(), is_applied);
        }
    }
}

#[tokio::test]
async fn a_deadline_gets_one_tick_however_often_the_call_is_cancelled_and_a_replay_gets_none() {
    let folder = tempfile::tempdir().unwrap();
    let mut running = Running::start(Journal::open(&folder, SCHEMA, Raw).unwrap()).unwrap();
    running.store_all([1]);
    let mut entries = entries_after(&running, 0);
    let due =
        entries.recv_by(Some(UNIX_EPOCH)).await.unwrap().unwrap().time + Duration::from_millis(50);
    let tick = entries.recv_by(Some(due)).await.unwrap().unwrap();
    assert!(tick.record == Record::Tick && tick.time >= due);

    while entries.recv_by(Some(due)).now_or_never().is_none() {
        tokio::task::yield_now().await;
    }
    assert_eq!(running.journal.close_async().await.unwrap().get(), 3);
}

#[tokio::test]
async fn a_save_does_not_block_its_task() {
    let disk = closed_journal(5);
    let journal = Running::on(&disk).journal;
    journal.close_async().await.unwrap();
    disk.stall(true);
    let mut saving = Box::pin(journal.save_async(5.into(), b"state".into()));
    assert!((&mut saving).now_or_never().is_none());
    disk.stall(false);
    saving.await.and(journal.prune_async(5.into()).await).unwrap();
    assert_eq!(disk.names(".log"), [segment(3)]);
    assert_fails!(journal.save_async(6.into(), Vec::new()).await, Error::Ahead { .. });
}

/// Panics when it decodes. Its drop closes the channel.
struct Brittle(#[expect(dead_code, reason = "it is only dropped")] mpsc::Sender<()>);

impl Codec<()> for Brittle {
    fn name(&self) -> &str {
        "bytes"
    }

    fn encode(
        &self,
        (): &(),
        _: &mut Vec<u8>,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        Ok(())
    }

    fn decode(&self, _: &[u8]) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        panic!("on purpose")
    }
}

#[test]
fn a_panic_of_the_codec_fails_the_recovery() {
    let builder = closed_journal(1).folder().open(SCHEMA, Brittle(mpsc::channel().0)).unwrap();
    let journal = builder.start(&engine_after(1.into())).unwrap();
    let mut entries = journal.read_after(Seq::ZERO).unwrap().into_async().unwrap();
    assert_fails!(smol::block_on(entries.recv()), Error::Panicked { .. });
    assert!(smol::block_on(entries.recovered()).is_err());
}

#[test]
fn the_recovery_from_an_archive_with_a_damaged_end_fails() {
    let archive = closed_journal(3);
    archive.put("head", None);
    archive.edit(&segment(0), |bytes| _ = bytes.pop());
    let reader = archive.folder().reader(SCHEMA, Raw, 2.into()).unwrap();
    let mut entries = reader.into_async().unwrap();
    assert_fails!(smol::block_on(entries.recv()), Error::Damaged { .. });
    assert!(smol::block_on(entries.recovered()).is_err());
}

#[test]
fn the_thread_ends_with_its_reader() {
    let (sender, codec) = mpsc::channel();
    let reader = closed_journal(0).folder().reader(SCHEMA, Brittle(sender), Seq::ZERO).unwrap();
    drop(reader.into_async().unwrap());
    assert_eq!(codec.recv_timeout(LONG), Err(mpsc::RecvTimeoutError::Disconnected));
}

#[test]
fn the_recovery_waits_for_the_tick_of_a_deadline_that_has_passed() {
    for (saved, is_overdue) in [(0, true), (2, true), (2, false)] {
        let disk = closed_journal(2);
        disk.state().nanos += LONG.as_nanos() as u64;
        let running = Running::on(&disk);
        let mut entries = entries_after(&running, saved);
        let recovered = entries.recovered();
        let due = UNIX_EPOCH + if is_overdue { LONG / 2 } else { LONG * 2 };
        let _applying = smol::spawn(async move {
            // The timer is due again and again, and only the first tick counts.
            while entries.recv_by(Some(due)).await.unwrap().is_some() {}
        });
        assert_eq!(smol::block_on(recovered).unwrap().get(), 2 + u64::from(is_overdue));
    }
}

#[test]
fn the_recovery_waits_for_no_deadline_that_a_later_record_has_put_off() {
    let disk = closed_journal(1);
    let mut running = Running::on(&disk);
    let mut entries = entries_after(&running, 0);
    let recovered = entries.recovered();
    running.store_all([1]);
    disk.state().nanos += LONG.as_nanos() as u64;

    smol::block_on(entries.recv()).unwrap();
    smol::block_on(entries.recv_by(Some(UNIX_EPOCH + LONG / 2))).unwrap();
    assert!(entries.recv_by(Some(UNIX_EPOCH + LONG * 2)).now_or_never().is_none());
    assert_eq!(recovered.now_or_never().unwrap().unwrap().get(), 2);
}

#[test]
fn the_thread_of_a_task_reads_only_some_large_records_ahead() {
    /// Counts the records that were decoded, and are not dropped.
    struct Counting(Arc<()>, mpsc::Sender<usize>);
    type AnyError = Box<dyn std::error::Error + Send + Sync>;
    impl Codec<Arc<()>> for Counting {
        fn name(&self) -> &str {
            "bytes"
        }
        fn encode(&self, _: &Arc<()>, _: &mut Vec<u8>) -> Result<(), AnyError> {
            unreachable!()
        }
        fn decode(&self, _: &[u8]) -> Result<Arc<()>, AnyError> {
            self.1.send(Arc::strong_count(&self.0))?;
            Ok(self.0.clone())
        }
    }

    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    (0..24).for_each(|_| _ = running.store(vec![7; 1 << 20]).unwrap());
    let (counts, counted) = mpsc::channel();
    let reader = disk.folder().reader(SCHEMA, Counting(Arc::default(), counts), Seq::ZERO).unwrap();
    let mut entries = reader.until_now().unwrap().into_async().unwrap();
    assert_eq!(counted.iter().take(8).max(), Some(8));
    // No event tells that the thread waits. A slow thread only makes the test miss a fault.
    assert!(counted.recv_timeout(Duration::from_millis(200)).is_err());
    while smol::block_on(entries.recv()).unwrap().is_some() {}
    assert!(counted.iter().max() <= Some(8));
}
