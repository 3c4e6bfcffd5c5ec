//! The writer's side of a stream, from a standby's claim until the release.
//!
//! One fair lock orders the messages. A block holds it until its local sync. The marks need it, too, so a writer whose
//! disk hangs loses its lease. A snapshot passes the lock on after each piece.
//!
//! A purge ends at the header of a segment, since a new mirror begins there. So old snapshots and marks leave the
//! stream only with their segment, and the writer begins a segment early when that *overhead* has become large.

use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use parking_lot::{FairMutex, FairMutexGuard, Mutex};

use super::chain::{Chain, split};
use super::link::{Health, Link};
use super::message::{Kind, StreamMessage};
use super::server_calls::{Attempt, Failure, Label, Lookup};
use crate::Seq;
use crate::base::log;
use crate::engine::now;
use crate::journal::error::{Error, Result};
use crate::journal::files::mirrored::{Bookmark, Place};
use crate::journal::files::{Change, Folder, Upstream};
use crate::journal::stats::Stats;
use crate::journal::threads::spawn;

/// The servers store no block during a purge, and need seconds for millions of messages.
const PURGED_AT_ONCE: u64 = 10_000;
/// A segment ends early when its overhead has more bytes. Readers that lag need small snapshots to end no segment.
const OVERHEAD_BYTES_MAX: u64 = 1 << 20;
/// In a stream with a limit, the overhead of a segment may also have only one of so many parts.
const OVERHEADS_PER_STREAM: u64 = 8;
/// About so many bytes does a server store for a mark, beside the writer's name.
const MARK_BYTES: u64 = 200;
const MARKS_PER_LEASE: u32 = 5;
/// How often the file `stream` is replaced. A restart compares what has come since.
pub(super) const BOOKMARK_EVERY: Duration = Duration::from_secs(3);

/// The right to append. A drop releases it.
pub(super) struct Claim {
    tenure: Arc<Tenure>,
    /// The thread that appends the marks takes one message when it is done. None after the release.
    stop: Mutex<Option<mpsc::SyncSender<()>>>,
}

/// What the claim shares with its thread.
struct Tenure {
    name: String,
    folder: Folder,
    health: Arc<Mutex<Health>>,
    state: FairMutex<State>,
}

struct State {
    chain: Chain,
    /// Where the folder ends.
    place: Place,
    is_saving: bool,
    /// The size of the snapshots and marks behind the last segment's header.
    overhead: u64,
    /// None until the stream's limit is known, and the overhead of earlier writers.
    overhead_max: Option<u64>,
    /// The number of a snapshot that the stream is known to have.
    saved: Option<Seq>,
    /// The number of the last change, if that was a prune.
    pruned_up_to: Option<Seq>,
    failure: Option<Error>,
    on_failure: Option<Box<dyn FnOnce() + Send>>,
}

impl State {
    fn check(&self) -> Result {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Keeps an error for all later calls. After the release, another writer is nothing unusual.
    fn fail(&mut self, error: Error) -> Error {
        let is_successor = matches!(error, Error::Fenced) && self.chain.lease_ms == 0;
        let error = if is_successor { self.chain.folder.in_use() } else { error };
        self.failure.get_or_insert(error).clone()
    }

    fn mark(&mut self, name: &str) -> Result {
        self.check()?;
        self.overhead += MARK_BYTES + name.len() as u64;
        self.chain.mark(name).map_err(|error| self.fail(error))
    }

    /// Estimates the overhead of the last segment. Each message counts as a mark, as most are in an idle service.
    fn count_overhead(&mut self, name: &str) -> Result {
        let Some(of_snapshots) = self.count_snapshot_bytes()? else { return Ok(()) };
        let Chain { link, token, tip, .. } = &mut self.chain;
        let header = Lookup::Last(*token, Label::Segment(self.place.segment.get()));
        let (info, header) = link.retry(|link| {
            Ok((link.info(*token)?, link.transfer(|it, timeout| it.get(header, timeout))?))
        })?;

        let limit = info.bytes_max.map_or(u64::MAX, |bytes| bytes / OVERHEADS_PER_STREAM);
        self.overhead_max = Some(OVERHEAD_BYTES_MAX.min(limit));
        let first = header.and_then(|it| Some(StreamMessage::decode(&it).ok()?.0.index));
        let messages = tip.index.saturating_sub(first.unwrap_or(info.first));
        self.overhead = of_snapshots + messages * (MARK_BYTES + name.len() as u64);
        Ok(())
    }

    fn labels(&mut self) -> Result<Vec<Label>> {
        let Chain { link, token, .. } = &mut self.chain;
        link.retry(|link| link.transfer(|it, timeout| it.labels(*token, timeout)))
    }

    /// Estimates the snapshots in the last segment by their count, and by the size of the newest one.
    fn count_snapshot_bytes(&mut self) -> Result<Option<u64>> {
        let segment = self.place.segment;
        let size = match self.chain.folder.snapshot_bytes_after(segment) {
            Err(error) if error.lacks_descriptors() => return Ok(None),
            size => size?,
        };
        let Some(size) = size else { return Ok(Some(0)) };
        let count = self
            .labels()?
            .iter()
            .filter(|it| matches!(it, Label::Snapshot(seq) if *seq > segment.get()))
            .count();
        Ok(Some(size.saturating_mul(count as u64)))
    }

    /// Notes a change that is stored.
    fn note(&mut self, change: Change<'_>, bytes: u64) {
        self.pruned_up_to = None;
        match change {
            Change::Segment(head, _) => (self.place, self.overhead) = (head.into(), 0),
            Change::Blocks(head, _) => self.place = head.into(),
            Change::Snapshot(seq, _) => {
                self.saved = Some(seq);
                self.overhead += bytes;
            }
            Change::Prune(up_to) => {
                self.pruned_up_to = Some(up_to);
                self.overhead += MARK_BYTES + bytes;
            }
        }
    }
}

impl Claim {
    /// Keeps the lease of a chain whose first mark is stored.
    pub(super) fn keep(chain: Chain, name: String, place: Place) -> Result<Self> {
        let folder = chain.folder.clone();
        let health = chain.link.health.clone();
        let interval = chain.link.stream.lease / MARKS_PER_LEASE;
        let state = State {
            chain,
            place,
            is_saving: false,
            overhead: 0,
            overhead_max: None,
            saved: None,
            pruned_up_to: None,
            failure: None,
            on_failure: None,
        };
        let tenure = Arc::new(Tenure { name, folder, health, state: FairMutex::new(state) });

        let (stop, stopped) = mpsc::sync_channel(0);
        let kept = tenure.clone();
        spawn("mainspring-lease", &tenure.folder, move || {
            if let Err(error) = kept.renew(interval, &stopped) {
                log!(WARN, cause = error; "the lease is lost");
                let notify = kept.state.lock().on_failure.take();
                // A release must not wait for what the notification runs.
                drop(stopped);
                notify.into_iter().for_each(|notify| notify());
            }
        })?;
        Ok(Self { tenure, stop: Mutex::new(Some(stop)) })
    }

    /// Appends a mark without a lease, unless that was done. Each later change fails with `refusal`, if there is one.
    fn end_lease(&self, refusal: Option<Error>) {
        let Some(stop) = self.stop.lock().take() else { return };
        stop.send(()).ok();
        let mut state = self.tenure.state.lock();
        state.chain.lease_ms = 0;
        state.chain.on_renewal = None;
        // Without this mark no record is lost. A standby only waits for the lease.
        let marked = state.mark(&self.tenure.name);
        state.failure = state.failure.take().or(refusal);
        if marked.is_ok() {
            self.tenure.write_bookmark(state);
        }
    }
}

impl Tenure {
    /// Appends a mark whenever the writer has been idle for the interval.
    fn renew(&self, interval: Duration, stopped: &mpsc::Receiver<()>) -> Result {
        let time_left = || interval.saturating_sub(now() - self.health.lock().renewed_at);
        let mut bookmarked_at = now();
        while stopped.recv_timeout(time_left().min(BOOKMARK_EVERY))
            == Err(RecvTimeoutError::Timeout)
        {
            let mut state = self.state.lock();
            state.check()?;
            if time_left().is_zero() {
                state.mark(&self.name)?;
            }
            if now() - bookmarked_at >= BOOKMARK_EVERY {
                self.write_bookmark(state);
                bookmarked_at = now();
            }
        }
        Ok(())
    }

    /// An old bookmark only makes the next start slower. So no block waits for this call, and no error ends the writer.
    fn write_bookmark(&self, state: FairMutexGuard<'_, State>) {
        if state.is_saving {
            return;
        }
        let Chain { token, tip, .. } = state.chain;
        let bookmark = Bookmark { token, tip, place: Some(state.place) };
        drop(state);
        if let Err(error) = bookmark.write(&self.folder) {
            log!(WARN, cause = error; "the file `stream` stays as it is");
        }
    }
}

impl Upstream for Claim {
    fn store(&self, change: Change<'_>, apply: &mut dyn FnMut() -> Result) -> Result {
        let mut state = self.tenure.state.lock();
        // An idle service may repeat its prune for years.
        if matches!(change, Change::Prune(up_to) if state.pruned_up_to == Some(up_to)) {
            return state.check().and_then(|()| apply());
        }

        let mut bytes = 0;
        let piece_bytes = state.chain.piece_bytes();
        let stored = split(change, &self.tenure.name, piece_bytes, |piece| {
            state.check()?;
            state.chain.append(piece)?;
            bytes = piece.size;
            if piece.kind == Kind::Snapshot {
                state.is_saving = !piece.is_last();
                if state.is_saving {
                    FairMutexGuard::bump(&mut state);
                }
            }
            Ok(())
        });
        stored.and_then(|()| apply()).map_err(|error| state.fail(error))?;
        state.note(change, bytes);
        Ok(())
    }

    fn has_snapshot(&self, seq: Seq) -> Result<bool> {
        let mut state = self.tenure.state.lock();
        state.check()?;
        if state.saved != Some(seq) {
            let labels = state.labels().map_err(|error| state.fail(error))?;
            state.saved = labels.contains(&Label::Snapshot(seq.get())).then_some(seq);
        }
        Ok(state.saved.is_some())
    }

    fn wants_segment(&self) -> Result<bool> {
        let mut state = self.tenure.state.lock();
        state.check()?;
        if state.overhead_max.is_none() {
            state.count_overhead(&self.tenure.name).map_err(|error| state.fail(error))?;
        }
        Ok(state.overhead_max.is_some_and(|max| state.overhead > max))
    }

    fn bytes_max(&self) -> Result<Option<u64>> {
        let mut state = self.tenure.state.lock();
        state.check()?;
        let Chain { link, token, .. } = &mut state.chain;
        let info = link.retry(|link| link.info(*token));
        info.map(|info| info.bytes_max).map_err(|error| state.fail(error))
    }

    fn piece_bytes(&self) -> usize {
        self.tenure.state.lock().chain.piece_bytes()
    }

    fn purge(&self, up_to: Seq) -> Result {
        // It has a connection of its own, so that no block waits for the lock meanwhile.
        let state = self.tenure.state.lock();
        let (mut link, token) = (state.chain.link.another(), state.chain.token);
        drop(state);
        link.retry(|link| purge(link, token, up_to))
    }

    fn on_failure(&self, notify: Box<dyn FnOnce() + Send>) -> Result {
        let mut state = self.tenure.state.lock();
        state.on_failure = Some(notify);
        state.check()
    }

    fn release(&self) {
        self.end_lease(None);
    }

    fn release_for_good(&self) {
        self.end_lease(Some(Error::Closed));
    }

    fn on_renewal(&self, notify: Box<dyn Fn(Instant) + Send>) {
        let chain = &mut self.tenure.state.lock().chain;
        notify(chain.lease_end());
        chain.on_renewal = Some(notify);
    }

    fn add_to(&self, stats: &mut Stats) {
        self.tenure.health.lock().add_to(stats);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.release();
    }
}

fn purge(link: &mut Link, token: u64, up_to: Seq) -> Attempt {
    let Some(after) = link.last_beginning(token, up_to.get())? else { return Ok(()) };
    let header =
        link.transfer(|it, timeout| it.get(Lookup::Last(token, Label::Segment(after)), timeout))?;
    let Some(Ok((header, _))) = header.as_deref().map(StreamMessage::decode) else {
        return Err(Failure::Transient("the header of a segment is not found".into()));
    };
    let mut first = link.info(token)?.first;
    while first < header.index {
        first = header.index.min(first + PURGED_AT_ONCE);
        link.transfer(|it, timeout| it.purge(token, first, timeout))?;
    }
    Ok(())
}
