//! Opening, reading and checking a journal take the same memory, however long it is.

use mainspring::journal::{self, Codec, Journal, Reader};
use mainspring::{Engine, Seq};

use super::{asked_by, kept_by};

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Stores 1 KiB for each message, and decodes it without memory.
struct Padding;

impl Codec<()> for Padding {
    fn name(&self) -> &str {
        "padding"
    }

    fn encode(&self, (): &(), out: &mut Vec<u8>) -> Result<(), AnyError> {
        out.extend_from_slice(&[7; 1024]);
        Ok(())
    }

    fn decode(&self, _: &[u8]) -> Result<(), AnyError> {
        Ok(())
    }
}

/// All that is ever requested is a bound on what is held at one time.
#[test]
fn a_journal_of_ten_times_the_size_is_opened_and_read_with_the_same_memory() {
    for records in [1_000, 10_000] {
        let (folder, engine) = (tempfile::tempdir().unwrap(), Engine::new());
        let open = || Journal::open(folder.path(), "padded", Padding).unwrap();
        let (mut sender, input) = engine.channel();
        let journal = open().input(input, |it| it).start(&engine).unwrap();
        for _ in 0..records / 100 {
            sender.send_batch([(); 99]).unwrap();
            journal.wait_for(sender.send_stamped(()).unwrap()).unwrap();
        }
        drop(journal);

        let (_, opening) = asked_by(|| drop(open()));
        let (_, checking) = asked_by(|| drop(journal::check(folder.path(), |_, _| {}).unwrap()));
        let mut reader = Reader::open(folder.path(), "padded", Padding, Seq::ZERO).unwrap();
        let read_all =
            || assert_eq!(std::iter::from_fn(|| reader.try_recv().unwrap()).count(), records);
        let mut reading = 0;
        let kept = kept_by(|| reading = asked_by(read_all).1);
        assert!(opening < 400 << 10 && checking < 300 << 10, "{opening} and {checking} bytes");
        assert!(reading < 140 << 10 && kept > 100 << 10, "{reading} and {kept} bytes");
    }
}

#[test]
fn a_wild_length_in_a_torn_block_allocates_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let open = || drop(Journal::open(folder.path(), "padded", Padding).unwrap());
    open();
    let file = folder.path().join("00000000000000000000.log");
    let header = std::fs::read(&file).unwrap();
    for length in [16 << 20, u32::MAX] {
        let offset = header.len() as u32;
        let torn = [&header[..], &offset.to_le_bytes(), &length.to_le_bytes(), &[7; 100]].concat();
        std::fs::write(&file, torn).unwrap();
        let (_, bytes) = asked_by(open);
        assert!(bytes < 400 << 10, "{bytes} bytes");
        assert_eq!(std::fs::read(&file).unwrap(), header);
    }
}

#[test]
fn a_check_a_copy_and_a_prune_read_a_snapshot_in_pieces() {
    let (folder, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let engine = Engine::new();
    let (mut sender, input) = engine.channel();
    let builder = Journal::open(&folder, "padded", Padding).unwrap();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    for state in [vec![], vec![7; 16 << 20]] {
        journal.save(journal.wait_for(sender.send_stamped(()).unwrap()).unwrap(), &state).unwrap();
    }
    let (_, bytes) = asked_by(|| {
        assert_eq!(journal::check(&folder, |_, _| {}).unwrap().snapshots.len(), 2);
        journal::copy(&folder, &backup, |_, _| {}).unwrap();
        journal.prune(journal.last()).unwrap();
    });
    assert!(bytes < 3 << 20, "{bytes} bytes");
}
