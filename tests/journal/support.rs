//! A journal of bytes with one input, and ways to read it.

use std::time::Duration;

use mainspring::journal::{Builder, Entry, Error, Folder, Journal, Raw, Reader, Record, Report};
use mainspring::{Engine, Sender, Seq};

use crate::disk::Simulated;

pub(crate) const SCHEMA: &str = "test/1";
/// No wait of a test that passes takes so long.
pub(crate) const LONG: Duration = Duration::from_secs(60);
/// Each segment has three blocks of [`message`].
pub(crate) const SMALL: u32 = 170;

/// The bytes of a segment's header, and of a block with one message.
pub(crate) const HEADER: usize = 53;
pub(crate) const BLOCK: usize = 45;

pub(crate) type Entries = Vec<Entry<Vec<u8>>>;

/// Returns the message with this index. It has no zero byte, so that each lost page changes it.
pub(crate) fn message(index: usize) -> Vec<u8> {
    format!("message {index:03}").into_bytes()
}

pub(crate) fn messages(indices: impl IntoIterator<Item = usize>) -> Vec<Vec<u8>> {
    indices.into_iter().map(message).collect()
}

pub(crate) fn engine_after(last: Seq) -> Engine {
    Engine::builder().capacity(16).start_after(last).build().unwrap()
}

/// Saves the snapshot that a new schema needs.
pub(crate) fn saved<T: Send>(mut builder: Builder<T>) -> Builder<T> {
    builder.save(builder.last(), b"").unwrap();
    builder
}

pub(crate) struct Running {
    pub(crate) journal: Journal<Vec<u8>>,
    pub(crate) sender: Sender<Vec<u8>>,
    pub(crate) engine: Engine,
}

impl Running {
    pub(crate) fn on(disk: &Simulated) -> Self {
        Self::start(disk.folder().open(SCHEMA, Raw).unwrap().segment_bytes(SMALL)).unwrap()
    }

    pub(crate) fn start(builder: Builder<Vec<u8>>) -> Result<Self, Error> {
        let engine = engine_after(builder.last());
        let (sender, input) = engine.channel();
        Ok(Self { journal: builder.input(input, |it| it).start(&engine)?, sender, engine })
    }

    /// Sends a message, and waits until it is on the disk. So it has a block of its own.
    pub(crate) fn store(&mut self, message: Vec<u8>) -> Result<Seq, Error> {
        match self.sender.send_stamped(message) {
            Ok(seq) => self.journal.wait_for_timeout(seq, LONG),
            Err(_) => Err(self.journal.close().unwrap_err()),
        }
    }

    pub(crate) fn store_all(&mut self, indices: impl IntoIterator<Item = usize>) {
        indices.into_iter().for_each(|index| _ = self.store(message(index)).unwrap());
    }
}

/// Returns a closed journal with the messages 1 to `count` under these numbers, three in each segment.
pub(crate) fn closed_journal(count: usize) -> Simulated {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    running.store_all(1..=count);
    assert_eq!(running.journal.close().unwrap().get(), count as u64);
    disk
}

pub(crate) fn segment(after: u64) -> String {
    format!("{after:020}.log")
}

pub(crate) fn snapshot(seq: u64) -> String {
    format!("{seq:020}.snapshot")
}

/// Returns the entries that are there, and how the reading has ended.
pub(crate) fn drain<T: 'static>(reader: &mut Reader<T>) -> (Vec<Entry<T>>, Result<(), Error>) {
    let mut entries = Vec::new();
    loop {
        match reader.try_recv() {
            Ok(Some(entry)) => entries.push(entry),
            end => return (entries, end.map(drop)),
        }
    }
}

/// Reads as another process does.
pub(crate) fn read_after(disk: &Simulated, after: u64) -> Result<Entries, Error> {
    let (entries, end) = drain(&mut disk.folder().reader(SCHEMA, Raw, after.into())?);
    end.map(|()| entries)
}

/// Opens the journal for writing, and reads it.
pub(crate) fn recover(disk: &Simulated) -> Result<Entries, Error> {
    drop(disk.folder().open(SCHEMA, Raw)?);
    read_after(disk, 0)
}

/// Starts a service whose state is the number of its last message, and returns that state.
pub(crate) fn recover_service(folder: &Folder) -> Result<u64, Error> {
    let last = folder.clone().open(SCHEMA, Raw)?.last();
    let (saved, _) = folder.latest_snapshot()?.unwrap_or_default();
    let (entries, end) = drain(&mut folder.reader(SCHEMA, Raw, saved)?);
    end?;
    assert_eq!(messages_of(&entries), messages(saved.get() as usize + 1..=last.get() as usize));
    Ok(last.get())
}

pub(crate) fn check(disk: &Simulated) -> Report {
    disk.folder().check(&mut |_, _| {}).unwrap()
}

pub(crate) fn messages_of<T: Clone>(entries: &[Entry<T>]) -> Vec<T> {
    let message = |entry: &Entry<T>| match &entry.record {
        Record::Message(message) => Some(message.clone()),
        _ => None,
    };
    entries.iter().filter_map(message).collect()
}

/// Asserts that a call has failed with an error of this pattern.
macro_rules! assert_fails {
    ($result:expr, $pattern:pat $(if $guard:expr)?) => {
        match $result.map(drop) {
            Err($pattern) $(if $guard)? => {}
            other => panic!("{other:?} is not {}", stringify!($pattern $(if $guard)?)),
        }
    };
}
pub(crate) use assert_fails;
