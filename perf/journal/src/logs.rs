//! What a contender does, and our journal as one. Each record begins with its index, which each reader checks.

use std::marker::PhantomData;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use mainspring::journal::{Builder, Codec, Journal, Postcard, Raw, Reader, Record};
use mainspring::{Engine, Sender, Seq};
use serde::{Deserialize, Serialize};

use crate::Result;

/// The bytes of a record behind its index.
const FILLER: u8 = 0x5a;

/// A durable log. Each call gets an empty folder, except `read`.
pub(crate) trait Log {
    /// Stores `count` records as fast as it can. Returns the time without the set-up.
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration>;

    /// Stores each record by itself. Returns the time of each.
    fn one_by_one(&self, _folder: &Path, _size: usize, _count: usize) -> Result<Vec<Duration>> {
        Err("this contender stores no single records".into())
    }

    /// Opens what `stream` has stored, and reads it. Returns the time of both.
    fn read(&self, _folder: &Path, _count: usize) -> Result<Duration> {
        Err("this contender does not read".into())
    }
}

pub(crate) fn record(index: usize, size: usize) -> Vec<u8> {
    let mut record = vec![FILLER; size];
    set_index(&mut record, index);
    record
}

pub(crate) fn set_index(record: &mut [u8], index: usize) {
    record[..8].copy_from_slice(&(index as u64).to_le_bytes());
}

pub(crate) fn index_of(record: &[u8]) -> usize {
    record.first_chunk().map_or(usize::MAX, |bytes| u64::from_le_bytes(*bytes) as usize)
}

pub(crate) fn check(expected: usize, found: usize) -> Result {
    if expected == found { Ok(()) } else { Err(format!("{found} in place of {expected}").into()) }
}

pub(crate) fn timed(work: impl FnOnce() -> Result) -> Result<Duration> {
    let began = Instant::now();
    work().map(|()| began.elapsed())
}

pub(crate) fn start<T: Send + 'static>(
    folder: &Path,
    codec: impl Codec<T>,
) -> Result<(Journal<T>, Sender<T>)> {
    start_from(Journal::open(folder, "records", codec)?)
}

pub(crate) fn start_from<T: Send + 'static>(
    builder: Builder<T>,
) -> Result<(Journal<T>, Sender<T>)> {
    let engine = Engine::builder().start_after(builder.last()).build()?;
    let (sender, input) = engine.channel();
    Ok((builder.input(input, |it| it).start(&engine)?, sender))
}

fn read_all<T: 'static>(
    reader: &mut Reader<T>,
    count: usize,
    index: impl Fn(&T) -> usize,
) -> Result {
    (0..count).try_for_each(|expected| match reader.recv()?.map(|entry| entry.record) {
        Some(Record::Message(message)) => check(expected, index(&message)),
        _ => Err("a record is missing".into()),
    })
}

/// Times a stream up to a reader. `send` sends the record with an index, and returns whether it has succeeded.
pub(crate) fn stream_through<T: Send + 'static>(
    (journal, mut sender): (Journal<T>, Sender<T>),
    count: usize,
    send: impl Fn(&mut Sender<T>, usize) -> bool + Send + 'static,
    index: impl Fn(&T) -> usize,
) -> Result<Duration> {
    let mut reader = journal.read_after(Seq::ZERO)?;
    let time = timed(|| {
        thread::spawn(move || (0..count).all(|index| send(&mut sender, index)));
        read_all(&mut reader, count, index)
    })?;
    journal.close()?;
    Ok(time)
}

pub(crate) fn one_by_one_through<P: Payload>(
    (journal, mut sender): (Journal<P>, Sender<P>),
    size: usize,
    count: usize,
) -> Result<Vec<Duration>> {
    let mut store = |index| {
        let seq = sender.send_stamped(P::new(index, size)).map_err(|it| it.to_string())?;
        Ok(journal.wait_for(seq).map(drop)?)
    };
    (0..count).map(|index| timed(|| store(index))).collect()
}

/// A message of so many bytes, and its codec.
pub(crate) trait Payload: AsRef<[u8]> + Send + Sized + 'static {
    fn new(index: usize, size: usize) -> Self;
    fn codec() -> impl Codec<Self>;
}

impl Payload for Vec<u8> {
    fn new(index: usize, size: usize) -> Self {
        record(index, size)
    }

    fn codec() -> impl Codec<Self> {
        Raw
    }
}

impl<const N: usize> Payload for [u8; N] {
    fn new(index: usize, _size: usize) -> Self {
        let mut record = [FILLER; N];
        set_index(&mut record, index);
        record
    }

    fn codec() -> impl Codec<Self> {
        Array
    }
}

struct Array;

impl<const N: usize> Codec<[u8; N]> for Array {
    fn name(&self) -> &str {
        "array"
    }

    fn encode(&self, message: &[u8; N], out: &mut Vec<u8>) -> Result {
        out.extend_from_slice(message);
        Ok(())
    }

    fn decode(&self, bytes: &[u8]) -> Result<[u8; N]> {
        Ok(bytes.try_into()?)
    }
}

/// The journal, with messages of the type `P`.
pub(crate) struct Ours<P>(pub(crate) PhantomData<P>);

impl<P: Payload> Log for Ours<P> {
    fn stream(&self, folder: &Path, size: usize, count: usize) -> Result<Duration> {
        let send = move |tx: &mut Sender<P>, index| tx.send(P::new(index, size)).is_ok();
        stream_through(start(folder, P::codec())?, count, send, |it| index_of(it.as_ref()))
    }

    fn one_by_one(&self, folder: &Path, size: usize, count: usize) -> Result<Vec<Duration>> {
        one_by_one_through(start(folder, P::codec())?, size, count)
    }

    fn read(&self, folder: &Path, count: usize) -> Result<Duration> {
        let began = Instant::now();
        let (journal, _sender) = start(folder, P::codec())?;
        read_all(&mut journal.read_after(Seq::ZERO)?, count, |it| index_of(it.as_ref()))?;
        Ok(began.elapsed())
    }
}

/// The journal with a codec that reads each message back before it stores it.
pub(crate) struct OursTyped;

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    id: usize,
    account: u32,
    symbol: [u8; 4],
    is_buy: bool,
    price: u64,
    size: u32,
}

impl Log for OursTyped {
    fn stream(&self, folder: &Path, _size: usize, count: usize) -> Result<Duration> {
        let order =
            |id| Order { id, account: 7, symbol: *b"ABCD", is_buy: true, price: 1250, size: 10 };
        let send = move |tx: &mut Sender<_>, id| tx.send(order(id)).is_ok();
        stream_through(start(folder, Postcard)?, count, send, |order| order.id)
    }
}
