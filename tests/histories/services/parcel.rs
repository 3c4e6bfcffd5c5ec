//! The message of the topic and of the service. It notes each time that a pool sends it to a worker.
//!
//! A pool keeps one value of each job: a clone of the published message, or the request itself. A link serializes that
//! value for a worker on another node, and clones it for a worker on the same node.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use serde::ser::SerializeStruct;
use serde::{Deserialize, Serialize, Serializer};
use tokio::task;
use tokio::time::Instant;

use super::{Note, note};
use crate::message::Job;

/// Names the value that one pool keeps of a job. The worker's copy has the same number.
pub type Ticket = u64;
/// Names the link from one publisher to one worker, by its task.
pub type Link = Option<task::Id>;

/// The ticket of a published message, which no pool has taken yet.
const NO_TICKET: Ticket = 0;

#[derive(Deserialize)]
pub struct Parcel {
    pub ticket: Ticket,
    pub job: Job,
    /// Only a pool's own value has this.
    #[serde(skip)]
    last_send: Option<Mutex<Option<(Link, Instant)>>>,
}

impl Parcel {
    pub fn to_publish(job: Job) -> Self {
        Self { ticket: NO_TICKET, job, last_send: None }
    }

    pub fn for_pool(job: Job) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(NO_TICKET + 1);
        Self { ticket: NEXT.fetch_add(1, Relaxed), job, last_send: Some(Mutex::default()) }
    }

    fn note_send(&self) {
        let Some(last_send) = &self.last_send else { return };
        // A codec may serialize a message several times for one send.
        let send @ (link, _) = (task::try_id(), Instant::now());
        if last_send.lock().replace(send) != Some(send) {
            note(Note::Sent { job: self.job.id, ticket: self.ticket, link });
        }
    }
}

impl Clone for Parcel {
    fn clone(&self) -> Self {
        if self.ticket == NO_TICKET {
            return Self::for_pool(self.job.clone());
        }
        self.note_send();
        Self { ticket: self.ticket, job: self.job.clone(), last_send: None }
    }
}

impl Serialize for Parcel {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.note_send();
        let mut fields = serializer.serialize_struct("Parcel", 2)?;
        fields.serialize_field("ticket", &self.ticket)?;
        fields.serialize_field("job", &self.job)?;
        fields.end()
    }
}
