//! The thread of a journal: it merges the inputs, and writes one block after the other.
//!
//! ```text
//!   wait for a message ─▶ take what is there ─▶ write ─▶ sync ─▶ write the head ─▶ wake the waiters ─▶ declare
//! ```
//!
//! The lanes of the inputs are the only buffer. While the disk syncs, they gather the next block. A message that
//! cannot be stored is refused alone, and becomes a gap. Any other error ends the thread for good. The inputs count a
//! message as handled when it is declared.
//!
//! A reader with a limit on its backlog can hold the thread back. It then takes nothing, and the lanes fill.
//!
//! A close is a message in the order. The members among the inputs stay in their groups until the thread has stopped
//! reading. If they left one after the other, the journal could lack a broadcast in front of a recorded one.
//!
//! `gathering` decides when a block ends. With an `applier`, the thread also applies each block that it has stored.
//!
//! An applier can have the inputs after the first one wait, while the first one and the ticks go on. The messages that
//! have waited then have lower numbers than the last record, so their records get the next free numbers.

mod applier;
mod gathering;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use super::backlogs::Added;
use super::entry::{RECORD_BYTES_MAX, Record};
use super::error::{Error, Result};
use super::files::{Appender, BlockBuffer, MessageType};
use super::shared::{Request, Shared};
use super::stats::{SlowSyncs, Stats, Synced};
use crate::base::log;
use crate::codec::error::{AnyError, panic_message};
use crate::codec::named::Codec;
use crate::engine::{Missing, now};
use crate::sync::drop_catching;
use crate::{Event, Merge, Notice, RecvTimeoutError, Seq, StageEnded, TryRecvError};
use gathering::Gathering;

pub(super) use applier::{Admission, Applier};

/// The messages that are taken between two looks at the clock.
const BATCH_MAX: usize = 1024;

/// What the merge of the inputs yields.
pub(super) enum Input<T> {
    /// With the index of its origin.
    Message(T, usize),
    /// One of the program's inputs has closed, and all its messages have come.
    Ended,
    Request(Request),
}

/// One of the program's inputs.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) id: u64,
    /// Its publishers learn of a refusal without a wait.
    pub(super) is_topic: bool,
}

/// The settings of the thread.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) segment_bytes: u64,
    /// The pause of an idle writer that polls.
    pub(super) poll: Option<Duration>,
}

/// Whether the applier has the inputs after the first one wait.
#[derive(Clone, Copy, PartialEq)]
enum Hold {
    Never,
    Now,
    Earlier,
}

pub(super) struct Writer<T> {
    codec: Arc<dyn Codec<T>>,
    messages: MessageType,
    /// What `messages` was when the stored shape last covered it. A message without a shape must leave no trace.
    covered: MessageType,
    origins: Vec<Origin>,
    shared: Arc<Shared>,
    settings: Settings,
    /// None after an error of the disk.
    appender: Option<Appender>,
    block: BlockBuffer,
    /// The bytes of records that a block can have, under the process's limit on the size of files.
    block_bytes_max: usize,
    /// The bytes of one message. A user's codec must not reach the records before it.
    encoded: Vec<u8>,
    /// How many messages the block has, or stands for.
    messages_in_block: u64,
    /// The counts include the block that is being filled.
    stats: Stats,
    /// The count of the records in front of that block.
    published: u64,
    /// How many requests for a tick were taken.
    ticks: u64,
    slow_syncs: SlowSyncs,
    gathering: Gathering,
    /// How many of the messages that were taken are not on the disk.
    unstored: u64,
    /// The last number on the disk, unless the inputs were told of it.
    undeclared: Option<Seq>,
    /// The messages that have become gaps since the last declaration, each behind the id of its input.
    refused: Vec<(u64, Seq)>,
    applier: Option<Box<dyn Applier<T>>>,
    /// When the applier needs a record, unless the tick for that is requested.
    tick_at: Option<SystemTime>,
    /// The last message that the applier has answered without a record, unless the inputs were told of it.
    skipped: Option<Seq>,
    /// The program's inputs that have not ended.
    open_inputs: usize,
    hold: Hold,
    /// The message's own number, if the last record of the open block has another one.
    renumbered: Option<Seq>,
    /// The number of the request to close.
    close_at: Option<Seq>,
    /// The highest number that the merge has returned, since the last hold if there was one.
    taken: Seq,
    /// How the writer ends. It takes no further message then.
    end: Option<Result>,
}

impl<T: Send + 'static> Writer<T> {
    pub(super) fn new(
        codec: Arc<dyn Codec<T>>,
        messages: MessageType,
        shared: Arc<Shared>,
        settings: Settings,
        appender: Appender,
        origins: Vec<Origin>,
        applier: Option<Box<dyn Applier<T>>>,
    ) -> Self {
        Self {
            tick_at: applier.as_ref().and_then(|it| it.tick_at()),
            applier,
            skipped: None,
            block: BlockBuffer::after(appender.head().last),
            block_bytes_max: appender.block_bytes_max(),
            encoded: Vec::new(),
            stats: Stats { last: appender.head().last, ..Stats::default() },
            published: 0,
            ticks: 0,
            slow_syncs: SlowSyncs::default(),
            gathering: Gathering::default(),
            appender: Some(appender),
            codec,
            shared,
            settings,
            covered: messages.clone(),
            messages,
            open_inputs: origins.len(),
            origins,
            messages_in_block: 0,
            unstored: 0,
            undeclared: None,
            refused: Vec::new(),
            hold: Hold::Never,
            renumbered: None,
            close_at: None,
            taken: Seq::ZERO,
            end: None,
        }
    }

    /// Records the inputs until they end or something fails. Then publishes the end.
    pub(super) fn run(mut self, mut inputs: Merge<Input<T>>) {
        let upstream = self.appender.as_ref().and_then(Appender::upstream);
        let recording = catch_unwind(AssertUnwindSafe(|| {
            while self.end.is_none() {
                self.gather(&mut inputs);
                self.commit();
            }
        }));
        if let Err(panic) = recording {
            self.fail(Error::Panicked { message: panic_message(&*panic).into() });
            self.commit();
            // The function of an input has its message before the writer counts it.
            self.unstored = self.unstored.max(1);
        }
        self.declare(&mut inputs);
        if let Some(Err(error)) = self.appender.take().map(Appender::finish) {
            self.fail(error);
        }

        // The process may end as soon as it learns of the end.
        drop(std::mem::take(&mut self.slow_syncs));
        let end = self.end.take().unwrap_or(Ok(()));
        if let Some(mut applier) = self.applier.take() {
            // The applier answers no read once a successor can write.
            applier.end(&end);
            upstream.inspect(|upstream| upstream.release_for_good());
            drop_catching(applier, &mut None);
        } else if let Some(upstream) = upstream {
            upstream.release();
        }
        if let Err(error) = &end {
            log!(ERROR, cause = error; "the journal has ended");
            inputs.end_early(self.unstored);
        }
        inputs.note_end_of_store();
        // A caller that learns of the end finds its senders closed.
        drop_catching(inputs, &mut None);
        self.shared.end(end);
    }

    /// Tells the inputs what is on the disk by now.
    fn declare(&mut self, inputs: &mut Merge<Input<T>>) {
        // A skipped message may repeat one of the open block, or of a block that is lost.
        let skipped = self.skipped.take_if(|_| !self.block.has_records());
        if let Some(last) = self.undeclared.take().max(skipped) {
            self.refused.drain(..).for_each(|(input, seq)| inputs.refuse(input, seq));
            inputs.declare_stored(last);
        }
    }

    /// Waits for an input, and adds it and those behind it to the block.
    fn gather(&mut self, inputs: &mut Merge<Input<T>>) {
        let (mut began, limit) = (None, self.gathering.begin_block());
        let mut refill = None;
        while self.end.is_none() {
            self.declare(inputs);
            if self.applier.is_some() && !self.block.has_records() {
                self.hold_or_resume(inputs);
            }
            let max @ 1.. = self.allowance().min(BATCH_MAX as u64) as usize else { return };
            let may_park = self.settings.poll.is_none();
            let waits = may_park && !self.block.has_records() && self.close_at.is_none();
            let timeout = if waits { self.time_to_tick() } else { refill.take() };
            // A reader can set a limit during the wait. So a wait takes only enough to tell a single message.
            let max = if waits { max.min(2) } else { max };
            let take = |seq, input| self.take(seq, input);
            let taken = if let Some(time) = timeout {
                inputs.handle_batch_timeout(max, time, take).map_err(|error| match error {
                    RecvTimeoutError::Timeout => TryRecvError::Empty,
                    RecvTimeoutError::Closed => TryRecvError::Closed,
                    RecvTimeoutError::Notice => TryRecvError::Notice,
                })
            } else if waits {
                inputs.handle_batch(max, take).map_err(TryRecvError::from)
            } else {
                inputs.try_handle_batch(max, take)
            };
            // The batch has looked for a second message, and the sender of this one may be waiting for the disk.
            let is_single = waits && max > 1 && taken == Ok(1);
            match taken {
                Ok(_) => {}
                Err(TryRecvError::Notice) => match inputs.try_recv_event() {
                    Ok(Event::Notice(seq, notice)) => self.take_notice(seq, &notice),
                    Ok(Event::Message(seq, input)) => self.take(seq, input),
                    Ok(Event::Clock(_)) | Err(_) => {}
                },
                Err(TryRecvError::Empty) if self.block.has_records() => {
                    refill = self.gathering.time_to_refill(self.block.len()).filter(|_| may_park);
                    if refill.is_none() {
                        return;
                    }
                }
                Err(TryRecvError::Empty) if may_park => {}
                // The handle unparks the thread for a close.
                Err(TryRecvError::Empty) => {
                    thread::park_timeout(self.settings.poll.unwrap_or_default());
                }
                Err(TryRecvError::Closed) => _ = self.end.get_or_insert(Ok(())),
            }

            // The rest of the batch has left its lanes, and so is recorded, too. So is what has waited for a hold.
            if let Some(close_at) = self.close_at {
                if self.hold == Hold::Now {
                    return;
                }
                if self.taken >= close_at || taken == Err(TryRecvError::Empty) {
                    self.end.get_or_insert(Ok(()));
                }
            }
            if is_single {
                return;
            }
            if self.block.has_records() && now() - *began.get_or_insert_with(now) >= limit {
                return self.gathering.note_used_up(limit);
            }
        }
    }

    /// Has the inputs after the first one wait while the applier wants that, and no close is requested.
    fn hold_or_resume(&mut self, inputs: &mut Merge<Input<T>>) {
        let holds =
            self.origins.len() > 1 && self.close_at.is_none() && self.applier().holds_inputs();
        if holds && self.hold != Hold::Now {
            inputs.pause(|id| self.origins[1..].iter().any(|origin| origin.id == id));
            self.hold = Hold::Now;
        } else if !holds && self.hold == Hold::Now {
            inputs.resume();
            self.hold = Hold::Earlier;
            self.taken = Seq::ZERO;
        }
    }

    /// Returns the number of the next record, for a message or a request with this number.
    fn record_number(&self, seq: Seq) -> Seq {
        if self.hold == Hold::Never { seq } else { seq.max(Seq::new(self.block.last().get() + 1)) }
    }

    /// Requests the applier's tick if that is due. Otherwise returns when to look again, if there is one.
    fn time_to_tick(&mut self) -> Option<Duration> {
        let time_left = self.shared.request_tick_at(self.tick_at?);
        self.tick_at = time_left.and(self.tick_at);
        time_left
    }

    /// Returns how many records the readers allow. While the block is empty, waits until they allow one.
    fn allowance(&self) -> u64 {
        let (backlogs, records) = (&self.shared.backlogs, self.stats.records);
        if self.block.has_records() {
            backlogs.allowance(records, self.ticks)
        } else {
            backlogs.wait_for_allowance(records, self.ticks)
        }
    }

    #[inline(always)]
    fn take(&mut self, seq: Seq, input: Input<T>) {
        self.unstored += u64::from(matches!(input, Input::Message(..)));
        self.taken = self.taken.max(seq);
        match input {
            _ if self.end.is_some() => {}
            Input::Message(message, origin) if self.applier.is_some() => {
                self.add_for_applier(seq, message, origin);
            }
            Input::Message(ref message, origin) => self.add_message(seq, message, origin),
            Input::Request(Request::Tick) => {
                self.ticks += 1;
                self.add(seq, Record::Tick);
            }
            Input::Request(Request::Close) => self.close_at = Some(seq),
            Input::Ended => {
                self.open_inputs -= 1;
                self.end = (self.open_inputs == 0).then_some(Ok(()));
            }
        }
    }

    /// Records a gap. Other notices are values of any type, and are not recorded.
    fn take_notice(&mut self, seq: Seq, notice: &Notice) {
        if let Some(missing) = notice.missing {
            let count = if let Missing::Exactly(count) = missing { count } else { 0 };
            self.add(seq, Record::Gap(count));
        } else if let Some(ended) = notice.get::<StageEnded>() {
            self.fail(Error::Stage(ended.clone()));
        }
    }

    #[inline]
    fn add_message(&mut self, seq: Seq, message: &T, origin: usize) {
        if let Err(cause) = self.encode(seq, message) {
            self.refuse(seq, origin, cause);
        } else if self.push_encoded(seq) {
            self.count_record();
        }
    }

    #[inline(never)]
    fn add_for_applier(&mut self, seq: Seq, mut message: T, origin: usize) {
        let copy = match self.applier().admit(seq, &mut message) {
            Admission::Record => self.encode_for_applier(seq, &message),
            Admission::Answered => return self.skip(seq),
            Admission::Refused(cause) => Err(cause),
        };
        let number = self.record_number(seq);
        match copy {
            Ok(copy) if self.push_encoded(number) => {
                self.renumbered = (number != seq).then_some(seq);
                self.applier().keep(number, Record::Message(copy), Some(message));
                self.count_record();
            }
            Ok(_) => {}
            Err(cause) if self.applier().refuse(message, &cause) => self.skip(seq),
            Err(cause) => self.refuse(seq, origin, cause),
        }
    }

    /// Fills `encoded`, and returns the copy that the applier has to apply.
    fn encode_for_applier(&mut self, seq: Seq, message: &T) -> Result<T> {
        let applier = self.applier.as_ref().expect("the caller has checked for it");
        let copy = applier.encode(message, &mut self.encoded);
        let copy = copy.map_err(|source| Error::of_encoding(seq, source))?;
        self.check_encoded(seq).map(|()| copy)
    }

    fn applier(&mut self) -> &mut dyn Applier<T> {
        self.applier.as_deref_mut().expect("the caller has checked for it")
    }

    /// Goes on without a record for a message.
    fn skip(&mut self, seq: Seq) {
        self.unstored -= 1;
        self.skipped = Some(seq);
    }

    /// Fills `encoded`, or returns why the message is refused.
    #[inline]
    fn encode(&mut self, seq: Seq, message: &T) -> Result {
        self.encoded.clear();
        if let Err(source) = self.codec.encode(message, &mut self.encoded) {
            return Err(Error::of_encoding(seq, source));
        }
        self.check_encoded(seq)
    }

    /// Fails if the encoded message is too large, or if no shape can describe it.
    #[inline]
    fn check_encoded(&mut self, seq: Seq) -> Result {
        if self.encoded.len() > RECORD_BYTES_MAX.min(self.block_bytes_max) {
            return Err(Error::TooLarge { seq, bytes: self.encoded.len() });
        }
        if self.messages.is_settled() { Ok(()) } else { self.cover(seq) }
    }

    /// Adds the encoded message to the block. False if the writer has ended.
    #[inline]
    fn push_encoded(&mut self, seq: Seq) -> bool {
        let has_room = self.make_room(seq, self.encoded.len());
        if has_room {
            self.messages_in_block += 1;
            self.block.push(seq, Record::Message(&self.encoded));
        }
        has_room
    }

    /// Stores a larger shape if the encoded message needs one. Fails if no shape can describe the message.
    #[inline(never)]
    fn cover(&mut self, seq: Seq) -> Result {
        let described = self.messages.describe(&*self.codec, seq, &self.encoded);
        if self.messages.is_covered() {
            return described;
        }
        let grown = self.grow_shape(seq);
        match grown {
            Ok(()) => self.covered = self.messages.clone(),
            Err(_) => self.messages = self.covered.clone(),
        }
        grown.and(described)
    }

    /// Fails if the message contradicts what pruned records have shown, or if its shape is too large to store.
    fn grow_shape(&mut self, seq: Seq) -> Result {
        let Some(shape) = self.messages.grow_shape()? else { return Ok(()) };
        let max = self.appender.as_ref().map_or(usize::MAX, Appender::shape_bytes_max);
        if shape.len() > max {
            let cause = format!("the shape of its type needs {} bytes, and {max} fit", shape.len());
            return Err(Error::Codec { seq, source: AnyError::from(cause).into() });
        }
        self.commit();
        if let Some(Err(error)) = self.appender.as_mut().map(|it| it.begin_shape(shape)) {
            self.appender = None;
            self.fail(error);
        }
        Ok(())
    }

    #[cold]
    fn refuse(&mut self, seq: Seq, origin: usize, cause: Error) {
        if !self.make_room(self.record_number(seq), 0) {
            return;
        }
        log!(WARN, cause = cause; "a message is refused, and recorded as a gap");
        let Origin { id, is_topic } = self.origins[origin];
        self.shared.refuse(seq, cause, is_topic);
        self.refused.push((id, seq));
        self.messages_in_block += 1;
        self.stats.refused += 1;
        self.add(seq, Record::Gap(1));
    }

    /// Adds a tick or a gap.
    fn add(&mut self, seq: Seq, record: Record<!>) {
        let number = self.record_number(seq);
        if !self.make_room(number, 0) {
            return;
        }
        if let Some(message) = self.applier.as_mut().and_then(|it| it.wrap(record.clone())) {
            if let Err(error) = self.encode(seq, &message) {
                return self.fail(error);
            }
            self.block.push(number, Record::Message(&self.encoded));
            self.applier().keep(number, Record::Message(message), None);
        } else {
            self.block.push(number, record.widen());
            if let Some(applier) = &mut self.applier {
                applier.keep(number, record.widen(), None);
            }
        }
        self.renumbered = (number != seq).then_some(seq);
        self.stats.gaps += u64::from(matches!(record, Record::Gap(_)));
        self.count_record();
    }

    /// Prepares the block for a record with a message of so many bytes. False if the writer has ended.
    #[inline]
    fn make_room(&mut self, seq: Seq, bytes: usize) -> bool {
        if seq <= self.block.last() {
            self.fail(Error::Order { seq, last: self.block.last() });
        } else if self.block.len() + bytes > self.block_bytes_max {
            self.commit();
        }
        self.end.is_none()
    }

    #[inline]
    fn count_record(&mut self) {
        self.stats.records += 1;
        if self.block.is_full() {
            self.commit();
        }
    }

    /// Writes the block, if it has records, and publishes it.
    fn commit(&mut self) {
        let Some(appender) = self.appender.as_mut().filter(|_| self.block.has_records()) else {
            return;
        };
        let (began, time) = (now(), self.shared.time.lock().assign());
        let (last, limit) = (self.block.last(), self.settings.segment_bytes);
        let synced = || self.shared.wake_ahead(last);
        if let Err(error) = appender.append(&mut self.block, time.into(), limit, synced) {
            self.appender = None;
            // This loss comes before any that was found meanwhile.
            self.end = Some(Err(error));
            return;
        }

        let (ended, stats) = (now(), &mut self.stats);
        let synced =
            Synced { after: stats.last, last, bytes: self.block.len(), took: ended - began };
        stats.count_sync(synced);
        self.gathering.note_sync(synced.bytes, synced.took);
        self.block.clear();
        self.unstored -= std::mem::take(&mut self.messages_in_block);
        self.undeclared = Some(self.renumbered.take().unwrap_or(last));

        let records = stats.records - std::mem::replace(&mut self.published, stats.records);
        self.shared.publish(appender.head(), stats, Added { records, since: time.into() });
        self.slow_syncs.note(synced, ended);

        if let Some(applier) = &mut self.applier {
            let applied = applier.apply_block(time, synced);
            self.tick_at = applier.tick_at();
            if let Err(error) = applied {
                self.fail(error);
            }
        }
    }

    /// Ends the writer with an error, unless it has one.
    #[cold]
    fn fail(&mut self, error: Error) {
        if !matches!(self.end, Some(Err(_))) {
            self.end = Some(Err(error));
        }
    }
}
