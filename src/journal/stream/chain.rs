//! The conditional append: message *i* is stored only if the stream ends at *i − 1*.
//!
//! An acknowledgement is success. After anything else, the stored message *i* decides:
//!
//! | the stream has | outcome |
//! |---|---|
//! | our bytes | success |
//! | other bytes, or has purged *i* | a rival has won: `Fenced` |
//! | nothing, or does not answer | the same bytes are sent again |
//!
//! Each of these shortcuts fails on real servers:
//!
//! - Two messages in flight. If a rival takes *i*, our *i + 1* is accepted behind it.
//! - Believing a refusal. It can be due to our own earlier attempt, or come from a deposed leader.
//! - A `Nats-Msg-Id` made of the index. A rival's other bytes are acknowledged as a duplicate.

use std::time::{Duration, Instant};

use bytes::Bytes;

use super::link::Link;
use super::message::{Kind, Piece, StreamMessage};
use super::server_calls::{Attempt, Failure, Label, Lookup};
use crate::engine::now;
use crate::journal::error::{Error, Result, StreamRefusal};
use crate::journal::files::mirrored::Tip;
use crate::journal::files::{Change, Folder};

/// The largest piece gets two further seconds.
const SLOW_BYTES_PER_MS: u64 = 256;
/// The monotonic clocks of two machines differ in their rates by less than one part in so many.
const DRIFT_PARTS: u32 = 100;

/// The messages of one run. After an error, the caller appends nothing more: the last message may still arrive.
pub(super) struct Chain {
    pub(super) link: Link,
    pub(super) folder: Folder,
    pub(super) token: u64,
    pub(super) run: u64,
    pub(super) lease_ms: u32,
    pub(super) tip: Tip,
    /// Gets the [end of the lease](Self::lease_end) after each message.
    pub(super) on_renewal: Option<Box<dyn Fn(Instant) + Send>>,
}

impl Chain {
    pub(super) fn mark(&mut self, name: &str) -> Result {
        self.append(Piece::whole(Kind::Mark, 0, name.as_bytes()))
    }

    /// Appends a piece. It becomes several if a limit of the servers has fallen since it was cut.
    pub(super) fn append(&mut self, piece: Piece<'_>) -> Result {
        let is_too_large = |chain: &Self| {
            matches!(piece.kind, Kind::Blocks | Kind::Snapshot)
                && piece.bytes.len() > chain.piece_bytes()
        };
        if !is_too_large(self) {
            match self.append_whole(piece) {
                // If a server stores this piece after all, the next message meets it as a rival's.
                Err(Error::Stream { reason: StreamRefusal::Setting(_), .. })
                    if is_too_large(self) => {}
                result => return result,
            }
        }
        let len = self.piece_bytes();
        let mut parts = (piece.offset..).step_by(len).zip(piece.bytes.chunks(len));
        parts.try_for_each(|(offset, bytes)| self.append(Piece { offset, bytes, ..piece }))
    }

    pub(super) fn piece_bytes(&self) -> usize {
        self.link.stream.servers().piece_bytes()
    }

    fn append_whole(&mut self, piece: Piece<'_>) -> Result {
        let Self { token, run, lease_ms, tip, .. } = *self;
        let index = tip.index + 1;
        let (bytes, sum) =
            StreamMessage { index, run, lease_ms, sum_before: tip.sum, piece }.encode();
        let label = match piece.kind {
            Kind::Segment => Label::Segment(piece.number),
            Kind::Snapshot if piece.is_last() => Label::Snapshot(piece.number),
            Kind::Mark | Kind::Prune => Label::Writer,
            Kind::Blocks | Kind::Snapshot => Label::Data,
        };

        let mut offer = Offer {
            token,
            label,
            index,
            bytes: bytes.into(),
            is_sent: false,
            is_beyond_end: false,
        };
        let sent_at = now();
        match self.link.retry(|link| offer.attempt(link)) {
            Ok(Winner::Ours) => {}
            Ok(Winner::Rival) => return Err(Error::Fenced),
            Err(Error::Unreachable { .. }) if offer.is_beyond_end => {
                return Err(self.folder.contradicts_stream());
            }
            Err(error) => return Err(error),
        }
        self.tip = Tip { index, sum };
        let mut health = self.link.health.lock();
        health.heard_at = now();
        health.renewed_at = sent_at;
        drop(health);
        if let Some(notify) = &self.on_renewal {
            notify(self.lease_end());
        }
        Ok(())
    }

    /// Returns a time before which no standby claims the stream, even if its clock runs a little faster.
    pub(super) fn lease_end(&self) -> Instant {
        let lease = Duration::from_millis(self.lease_ms.into());
        self.link.health.lock().renewed_at + (lease - lease / DRIFT_PARTS)
    }
}

/// Whose message has an index.
enum Winner {
    Ours,
    Rival,
}

/// A message that is being appended.
struct Offer {
    token: u64,
    label: Label,
    index: u64,
    bytes: Bytes,
    is_sent: bool,
    /// Whether the last attempt has found a stream that lacks acknowledged messages.
    is_beyond_end: bool,
}

impl Offer {
    fn attempt(&mut self, link: &mut Link) -> Attempt<Winner> {
        self.is_beyond_end = false;
        if self.is_sent
            && let Some(winner) = self.look(link)?
        {
            return Ok(winner);
        }

        self.is_sent = true;
        let Self { token, label, index, .. } = *self;
        // Without this, the doubling of the timeout alone could use up the lease on a slow link.
        let sending = Duration::from_millis(self.bytes.len() as u64 / SLOW_BYTES_PER_MS);
        if link.transfer(|it, timeout| {
            it.publish(token, label, index, self.bytes.clone(), timeout + sending)
        })? {
            return Ok(Winner::Ours);
        }
        let winner = self.look(link)?;
        winner.ok_or_else(|| Failure::Transient("the servers commit no message".into()))
    }

    /// Returns none if the stream has not committed the index yet.
    fn look(&mut self, link: &mut Link) -> Attempt<Option<Winner>> {
        let info = link.info(self.token)?;
        self.is_beyond_end = info.last + 1 < self.index;
        if info.first > self.index {
            return Ok(Some(Winner::Rival));
        }
        let stored = link.transfer(|it, timeout| it.get(Lookup::Index(self.index), timeout))?;
        Ok(stored.map(|stored| if stored == self.bytes { Winner::Ours } else { Winner::Rival }))
    }
}

/// Passes a change to `each`, in pieces of at most `piece_bytes`. `name` is the writer's.
pub(super) fn split(
    change: Change<'_>,
    name: &str,
    piece_bytes: usize,
    mut each: impl FnMut(Piece<'_>) -> Result,
) -> Result {
    let offsets = (0..).step_by(piece_bytes);
    match change {
        Change::Segment(head, bytes) => {
            each(Piece::whole(Kind::Segment, head.segment.get(), bytes))
        }
        Change::Prune(up_to) => each(Piece::whole(Kind::Prune, up_to.get(), name.as_bytes())),
        Change::Blocks(head, bytes) => {
            let whole = Piece::whole(Kind::Blocks, head.segment.get(), bytes);
            offsets
                .zip(bytes.chunks(piece_bytes))
                .try_for_each(|(offset, bytes)| each(Piece { offset, bytes, ..whole }))
        }
        Change::Snapshot(seq, file) => {
            let size = file.size()?;
            let mut buffer = vec![0; size.min(piece_bytes as u64) as usize];
            for offset in offsets.take_while(|offset| *offset < size) {
                let len = file.read(offset, &mut buffer)?;
                each(Piece {
                    kind: Kind::Snapshot,
                    number: seq.get(),
                    offset,
                    size,
                    bytes: &buffer[..len],
                })?;
            }
            Ok(())
        }
    }
}
