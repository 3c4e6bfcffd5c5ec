//! The thread of a mirror: it reads the stream into the folder, until it is closed, fails, or has claimed.
//!
//! ```text
//!   ask for the stream's end ─▶ claim, if the lease is over ─▶ pull ─▶ check, apply, sync ─▶ publish the head
//! ```
//!
//! A consumer has no acknowledgements, and may lose messages. So the mirror checks each index and each sum itself, and
//! makes a new consumer after an unexpected index, or after silence.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use super::chain::Chain;
use super::claim::{BOOKMARK_EVERY, Claim};
use super::lease::Silence;
use super::link::{Link, RETRY_PAUSE};
use super::message::{Assembly, ENDLESS, Invalid, Kind, Piece, StreamMessage};
use super::server_calls::{Attempt, Failure, Info, PULL_TIME};
use super::settings::Stream;
use crate::Seq;
use crate::base::log;
use crate::engine::now;
use crate::journal::backlogs::Added;
use crate::journal::error::{Error, Result, StreamRefusal};
use crate::journal::files::Folder;
use crate::journal::files::mirrored::{Handover, Replica, Tip, random};
use crate::journal::shared::Shared;
use crate::journal::stats::Stats;

/// A consumer that brings nothing in so many pulls is replaced, if the stream has more.
const VAIN_PULLS_MAX: u32 = 4;
/// However short the patience is, a second consumer gets its chance before the mirror reports a divergence.
const STUCK_MIN: Duration = Duration::from_secs(2);

/// What the handle and the thread tell each other.
#[derive(Default)]
pub(super) struct Control {
    /// The name under which the mirror stands by.
    pub(super) name: Option<String>,
    pub(super) is_closed: bool,
    /// Whether the claim has come before a close.
    pub(super) has_claimed: bool,
    pub(super) stats: Stats,
    pub(super) handover: Option<Handover>,
}

pub(super) struct Following {
    stream: Stream,
    folder: Folder,
    shared: Arc<Shared>,
    control: Arc<Mutex<Control>>,
    replica: Replica,
    assembly: Assembly,
    /// The leader's last report, and its time.
    info: Option<(Info, Duration)>,
    silence: Silence,
    /// The index of the next message to read.
    next: u64,
    /// The last message that was applied. None at the stream's beginning. A bookmark's message is read again.
    tip: Option<Tip>,
    /// The lease of the last message that was read.
    lease_ms: Option<u32>,
    /// The folder is usable when it has this message. Before that, it may lack its snapshot.
    target: u64,
    /// Whether the target covers a report that came after a consumer was made. That takes most servers, so a deposed
    /// leader that is cut off from them cannot make the mirror stop at its old end.
    is_target_confirmed: bool,
    has_caught_up: bool,
    has_consumer: bool,
    /// Whether the statistics have the files as they are, but for new blocks.
    has_inventory: bool,
    vain_pulls: u32,
    /// While the servers answer, and yet the mirror gets no closer to their end: the last check, and the time so far.
    stuck: Option<(Duration, Duration)>,
    bookmarked_at: Duration,
}

impl Following {
    pub(super) fn open(
        stream: Stream,
        folder: Folder,
        shared: Arc<Shared>,
        control: Arc<Mutex<Control>>,
    ) -> Result<Self> {
        Ok(Self {
            replica: Replica::open(folder.clone())?,
            bookmarked_at: stream.servers().monotonic(),
            stream,
            folder,
            shared,
            control,
            assembly: Assembly::default(),
            info: None,
            silence: Silence::default(),
            next: 0,
            tip: None,
            lease_ms: None,
            target: 0,
            is_target_confirmed: false,
            has_caught_up: false,
            has_consumer: false,
            has_inventory: false,
            vain_pulls: 0,
            stuck: None,
        })
    }

    pub(super) fn run(mut self, mut link: Link) -> Result {
        while !self.control.lock().is_closed {
            match link.retry(|link| self.fetch(link).map_err(|it| self.note_failure(it))) {
                Err(Error::Unreachable { .. }) if self.has_caught_up => {
                    self.stream.servers().pause(RETRY_PAUSE);
                }
                messages => self.apply_all(&messages?, &link)?,
            }
            self.publish();
            self.check_progress(link.now())?;
            if link.now() - self.bookmarked_at >= BOOKMARK_EVERY {
                self.write_bookmark()?;
                self.bookmarked_at = link.now();
            }

            if let Some(claim) = self.try_claim(&link)? {
                let handover = self.replica.hand_over(Arc::new(claim));
                let mut control = self.control.lock();
                control.handover = Some(handover);
                control.has_claimed = !control.is_closed;
                return Ok(());
            }
        }
        self.write_bookmark()?;
        self.replica.close()
    }

    /// A mirror that has caught up outlasts each refusal that can end by itself.
    fn note_failure(&mut self, failure: Failure) -> Failure {
        self.restart_counts();
        match failure {
            Failure::RefusedForNow(reason) if self.has_caught_up => {
                Failure::Transient(reason.to_string())
            }
            failure => failure,
        }
    }

    /// What the mirror has seen before a failure says nothing about the time since.
    fn restart_counts(&mut self) {
        self.silence.restart();
        self.has_consumer = false;
        self.stuck = None;
    }

    /// Returns the next messages. Returns none at once if the mirror has something else to do.
    fn fetch(&mut self, link: &mut Link) -> Attempt<Vec<Bytes>> {
        if self.control.lock().is_closed {
            return Ok(Vec::new());
        }
        let is_flowing = self.has_consumer && self.vain_pulls == 0 && self.lease_ms != Some(0);
        let token = match &self.info {
            Some((info, at)) if is_flowing && link.now() - *at < PULL_TIME => info.token,
            _ => self.ask(link)?,
        };
        if self.claimant().is_some() {
            return Ok(Vec::new());
        }

        if !self.has_consumer {
            link.connection()?.seek(self.next)?;
            (self.has_consumer, self.vain_pulls) = (true, 0);
        }
        if !self.is_target_confirmed {
            self.target = self.target.max(link.info(token)?.last);
            self.is_target_confirmed = true;
        }
        link.transfer(|it, timeout| it.pull(token, timeout))
    }

    /// Asks for the stream's two ends, and goes to its beginning if the next message is purged. Returns its token.
    fn ask(&mut self, link: &mut Link) -> Attempt<u64> {
        let info = if let Some((known, _)) = &self.info {
            link.info(known.token)?
        } else {
            let info = link.connection()?.info()?;
            self.tip = self.replica.resume(info.token);
            (self.next, self.target) = (self.tip.unwrap_or_default().index, info.last);
            info
        };

        let Info { token, first, last, .. } = info;
        if self.next < first.max(1) {
            let beginning = if first > 1 {
                link.last_beginning(token, u64::MAX)?.map(Seq::new)
            } else {
                Some(Seq::MAX)
            };
            self.replica.rewind(beginning);
            self.assembly = Assembly::default();
            (self.next, self.target) = (first.max(1), self.target.max(last));
            (self.tip, self.lease_ms) = (None, None);
            self.has_consumer = false;
        }
        self.silence.observe(&info.term, last, link.now());
        self.info = Some((info, link.now()));
        Ok(token)
    }

    /// Returns the index of the stream's last message, as of the last report.
    fn last(&self) -> u64 {
        self.info.as_ref().map_or(0, |(info, _)| info.last)
    }

    fn apply_all(&mut self, messages: &[Bytes], link: &Link) -> Result {
        let first = self.next;
        for bytes in messages {
            let (message, sum) = StreamMessage::decode(bytes).map_err(|cause| match cause {
                Invalid::Version(version) => self.stream.refused(StreamRefusal::Version(version)),
                Invalid::Damaged => self.folder.contradicts_stream(),
            })?;
            if message.index != self.next {
                self.has_consumer = false;
                self.stream.servers().pause(RETRY_PAUSE);
                break;
            }
            self.follow(&message, Tip { index: message.index, sum })?;
        }

        if self.next > first {
            link.health.lock().heard_at = now();
            (self.vain_pulls, self.stuck) = (0, None);
        } else if self.next <= self.last() {
            self.vain_pulls += 1;
            self.has_consumer &= self.vain_pulls < VAIN_PULLS_MAX;
        }
        self.replica.sync()
    }

    /// Takes the message with the next index.
    fn follow(&mut self, message: &StreamMessage<'_>, tip: Tip) -> Result {
        match self.tip {
            Some(bookmark) if bookmark == tip => {}
            Some(before) if before != (Tip { index: tip.index - 1, sum: message.sum_before }) => {
                return Err(self.folder.contradicts_stream());
            }
            _ => self.apply(message)?,
        }
        (self.tip, self.lease_ms) = (Some(tip), Some(message.lease_ms));
        self.next += 1;
        Ok(())
    }

    fn apply(&mut self, message: &StreamMessage<'_>) -> Result {
        let Some(piece) = self.assembly.add(message) else { return Ok(()) };
        self.has_inventory &=
            !(matches!(piece.kind, Kind::Snapshot | Kind::Prune) && piece.is_last());
        while let Err(error) = apply_piece(&mut self.replica, piece) {
            let refused =
                |reason: fn(_) -> _| Err(self.stream.refused(reason(self.folder.path().into())));
            match error {
                Error::OtherJournal { .. } if self.replica.meets_empty_journal(piece.bytes) => {
                    return refused(StreamRefusal::CreatedEmpty);
                }
                Error::OtherJournal { .. } => return refused(StreamRefusal::ForeignFolder),
                Error::Pruned { .. } => return refused(StreamRefusal::OldFolder),
                _ if error.lacks_descriptors() && !self.control.lock().is_closed => {
                    self.folder.pause(RETRY_PAUSE);
                }
                _ => return Err(error),
            }
        }
        if self.assembly.is_empty() {
            self.replica.drop_snapshot();
        }
        Ok(())
    }

    /// Whether the folder is a whole copy of what the stream was at some time since the mirror's start.
    fn is_usable(&self) -> bool {
        let is_uploaded = self.lease_ms.is_some_and(|lease| lease != ENDLESS);
        self.next > self.target && is_uploaded && self.replica.is_level()
    }

    fn publish(&mut self) {
        let messages_behind = (self.last() + 1).saturating_sub(self.next.max(1));
        let head = self.replica.head().unwrap_or_default();
        let stats = Stats { last: head.last, messages_behind, ..self.replica.stats.clone() };
        self.control.lock().stats = stats.clone();
        if self.is_usable() {
            self.has_caught_up = true;
            let (records, since) = std::mem::take(&mut self.replica.added);
            if !std::mem::replace(&mut self.has_inventory, true) {
                self.shared.take_inventory(&self.folder, Some(stats.bytes));
            }
            self.shared.publish(head, &stats, Added { records, since });
        }
    }

    /// Fails if a hole stays, or the stream ends before the folder. A deposed leader reports an old end only briefly.
    fn check_progress(&mut self, now: Duration) -> Result {
        if self.is_usable() && self.next == self.last() + 1 {
            self.stuck = None;
        } else if self.count_stuck(now) >= self.stream.patience.max(STUCK_MIN) {
            let is_upload =
                self.next == self.last() + 1 && (self.next == 1 || self.lease_ms == Some(ENDLESS));
            return Err(if is_upload {
                self.stream.refused(StreamRefusal::Unfinished)
            } else {
                self.folder.contradicts_stream()
            });
        }
        Ok(())
    }

    /// Returns for how long the mirror is stuck. A time in which its own process was frozen counts as one pull.
    fn count_stuck(&mut self, now: Duration) -> Duration {
        let (before, total) = self.stuck.unwrap_or((now, Duration::ZERO));
        let total = total + (now - before).min(2 * PULL_TIME);
        self.stuck = Some((now, total));
        total
    }

    fn write_bookmark(&mut self) -> Result {
        match self
            .tip
            .filter(|_| self.assembly.is_empty())
            .map(|tip| self.replica.set_bookmark(tip))
        {
            Some(Err(error)) if !error.lacks_descriptors() => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the standby's name if it may claim now.
    fn claimant(&self) -> Option<String> {
        let is_due = self.is_usable() && self.silence.outlasts(self.tip?.index, self.lease_ms?);
        let control = self.control.lock();
        control.name.as_ref().filter(|_| is_due && !control.is_closed).cloned()
    }

    /// Appends a mark behind the last message that was applied. So a standby that lags cannot win.
    fn try_claim(&mut self, link: &Link) -> Result<Option<Claim>> {
        let (Some(name), Some((info, _)), Some(tip), Some(head)) =
            (self.claimant(), &self.info, self.tip, self.replica.head())
        else {
            return Ok(None);
        };
        let mut chain = Chain {
            link: link.another(),
            folder: self.folder.clone(),
            token: info.token,
            run: random(),
            lease_ms: self.stream.lease.as_millis() as u32,
            tip,
            on_renewal: None,
        };
        match chain.mark(&name) {
            Ok(()) => {
                log!(INFO, stream = self.stream, last = head.last; "this standby has taken over");
                Claim::keep(chain, name, head.into()).map(Some)
            }
            // A mark that arrives late is one more writer that has fallen silent.
            Err(Error::Fenced | Error::Unreachable { .. }) => {
                self.restart_counts();
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// After a lack of descriptors, the call can be repeated.
fn apply_piece(replica: &mut Replica, piece: Piece<'_>) -> Result {
    let number = Seq::new(piece.number);
    match piece.kind {
        Kind::Mark => Ok(()),
        Kind::Segment => replica.add_segment(piece.bytes),
        Kind::Blocks => replica.add_blocks(number, piece.bytes),
        Kind::Snapshot => {
            replica.add_to_snapshot(number, piece.offset, piece.bytes)?;
            if piece.is_last() { replica.finish_snapshot(number) } else { Ok(()) }
        }
        Kind::Prune => replica.prune(number),
    }
}
