//! The message of all topics, and what can be wrong with it.

use std::fmt;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use mainspring::node::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

/// Names a message in a history. The messages of one node and topic are sent in the order of their ids.
pub type JobId = u64;

/// The limits of topics, and lengths of texts that are far from each limit in any encoding.
pub const LIMITS: [usize; 3] = [1000, 8000, 1 << 20];
pub const LONG_TEXTS: [usize; 2] = [3000, 20_000];

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Job {
    pub id: JobId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<u8>,
    pub text: String,
    #[serde(serialize_with = "write_flaw", deserialize_with = "read_flaw")]
    pub flaw: Flaw,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Flaw {
    None,
    SkipsField,
    SerializeFails,
    SerializePanics,
    DeserializeFails,
    DeserializePanics,
    WorkerFailsOnce,
    WorkerFailsAlways,
}

pub const FLAWS: [Flaw; 8] = [
    Flaw::None,
    Flaw::SkipsField,
    Flaw::SerializeFails,
    Flaw::SerializePanics,
    Flaw::DeserializeFails,
    Flaw::DeserializePanics,
    Flaw::WorkerFailsOnce,
    Flaw::WorkerFailsAlways,
];

impl Flaw {
    pub fn stops_encoding(self) -> bool {
        matches!(self, Self::SerializeFails | Self::SerializePanics)
    }

    pub fn stops_decoding(self) -> bool {
        matches!(self, Self::DeserializeFails | Self::DeserializePanics)
    }
}

impl Job {
    pub fn new(len: usize, flaw: Flaw) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = NEXT.fetch_add(1, Relaxed);
        let mut text = format!("{id:07} ").repeat(len.div_ceil(8));
        text.truncate(len);
        Self { id, note: (flaw != Flaw::SkipsField).then_some(id as u8), text, flaw }
    }
}

/// The type of a topic. A node keeps a copy of each open `Job`, and restores `Bytes` from what it has sent.
pub trait Carrier: Message {
    fn pack(job: &Job) -> Self;
    fn unpack(&self) -> Job;
}

impl Carrier for Job {
    fn pack(job: &Job) -> Self {
        job.clone()
    }

    fn unpack(&self) -> Job {
        self.clone()
    }
}

impl Carrier for Bytes {
    fn pack(job: &Job) -> Self {
        serde_json::to_vec(job).unwrap().into()
    }

    fn unpack(&self) -> Job {
        serde_json::from_slice(self).expect("bytes arrive as they were sent")
    }
}

// The flaw travels as a number: a codec that explores the variants of an enum would meet the failures.
// `resume_unwind` passes by the panic hook, which reports all other panics.
fn write_flaw<S: Serializer>(flaw: &Flaw, serializer: S) -> Result<S::Ok, S::Error> {
    match flaw {
        Flaw::SerializeFails => Err(ser::Error::custom("a flaw")),
        Flaw::SerializePanics => resume_unwind(Box::new("a flaw")),
        _ => serializer.serialize_u8(*flaw as u8),
    }
}

fn read_flaw<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Flaw, D::Error> {
    match FLAWS.get(usize::from(u8::deserialize(deserializer)?)) {
        None | Some(Flaw::DeserializeFails) => Err(de::Error::custom("a flaw")),
        Some(Flaw::DeserializePanics) => resume_unwind(Box::new("a flaw")),
        Some(flaw) => Ok(*flaw),
    }
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.flaw {
            Flaw::None => write!(f, "{} ({} bytes)", self.id, self.text.len()),
            flaw => write!(f, "{} ({} bytes, {flaw:?})", self.id, self.text.len()),
        }
    }
}
