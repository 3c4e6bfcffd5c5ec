//! `Arrivals`: hands the messages of a link to the subscriber, and a gap for each one that is missing.
//!
//! One run or one gap at a time waits for its sequence number. That keeps the gaps in their places. All waits are
//! cancel safe.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::destination::Destination;
use super::reception::{Closing, Reception};
use crate::node::codec::Agreed;
use crate::node::link::record::{Incoming, Label, Note, Packer, Unreadable};
use crate::node::link::subscription::{Followed, Handover, Records, Supplier, Supply};
use crate::node::wire::LinkEnd;
use crate::node::{Event, Gap, Refusal, Undeliverable};
use crate::{Seq, Ticket};

/// After so many bytes, the publisher should hear what is handled: it keeps the messages until then.
const MUCH: usize = 128 << 10;
/// So many gaps apply backpressure until the subscriber has passed the first. A notice itself never waits.
const GAPS_MAX: usize = 1024;

pub(super) struct Arrivals {
    to: Arc<Destination>,
    from: Arc<Followed>,
    incoming: Incoming,
    packer: Packer,
    format: Agreed,
    handover: Handover,
    reception: Box<dyn Reception>,
    /// The link has everything for it above this number.
    pub(super) joined_at: Seq,
    /// `incoming` may have a whole record.
    has_input: bool,
    /// The messages behind the last run that are missing.
    missing: Option<Missing>,
    /// The gap that waits for its number.
    ticket: Option<Ticket>,
    /// The numbers of the last gaps.
    gaps: VecDeque<Seq>,
    /// Everything up to this number of the publisher has a number up to `last` here.
    clock: Seq,
    last: Seq,
    /// How many bytes have arrived since the link last looked what is handled.
    new_bytes: usize,
    has_rejected: bool,
    closing: Closing,
}

#[derive(Clone)]
struct Missing {
    /// Their numbers at the publisher.
    seqs: RangeInclusive<Seq>,
    count: u64,
    reason: Undeliverable,
}

/// Why a link cannot go on.
pub(super) enum Failure {
    /// The subscriber's receiver was dropped.
    Closed,
    /// The stream cannot be read any further.
    Unreadable(Unreadable),
}

impl Arrivals {
    pub(super) fn new(
        to: Arc<Destination>,
        from: Arc<Followed>,
        joined_at: Seq,
        (format, answers): (Agreed, Option<Agreed>),
    ) -> Self {
        let outcomes = to.recipient.new_outcomes(&to.subscription, answers);
        let reception = to.recipient.new_reception();
        let label_max = if reception.has_labels() { Label::BYTES_MAX } else { 0 };
        let wire_max = format.wire_max.saturating_add(label_max);
        Self {
            incoming: Incoming::new(joined_at, wire_max),
            packer: Packer::default(),
            handover: Handover::new(to.subscription.clone(), to.source.new_lane(), outcomes),
            reception,
            to,
            from,
            format,
            joined_at,
            has_input: false,
            missing: None,
            ticket: None,
            gaps: VecDeque::new(),
            clock: joined_at,
            last: Seq::ZERO,
            new_bytes: 0,
            has_rejected: false,
            closing: Closing::No,
        }
    }

    /// How many messages of the link were taken from the streams.
    pub(super) fn received(&self) -> u64 {
        self.incoming.received()
    }

    /// Returns how many bytes the publisher can send ahead. None if the lane takes all that it sends.
    pub(super) fn backlog_max(&self) -> Option<usize> {
        self.reception.backlog_max()
    }

    /// Goes on with another stream.
    pub(super) fn resume(&mut self) {
        self.incoming.resume();
        self.handover.outcomes.resume();
        self.closing = Closing::No;
    }

    /// Where the next bytes of the stream go. None while there is something to [deliver](Self::deliver).
    pub(super) fn free_space(&mut self) -> Option<&mut [u8]> {
        let is_placing = self.handover.has_run() || self.missing.is_some() || self.ticket.is_some();
        (!self.has_input && !is_placing).then(|| self.incoming.free_space())
    }

    /// So many bytes have arrived in the free space.
    pub(super) fn add_received(&mut self, len: usize) {
        self.incoming.add_received(len);
        self.new_bytes += len;
        self.has_input = true;
    }

    /// Frees the memory that only a busy link needs. Returns false if the lane is in use, and needs another call.
    pub(super) fn shrink(&mut self) -> bool {
        self.incoming.shrink();
        self.packer = Packer::default();
        self.handover.outcomes.shrink();
        self.reception.shrink(&mut self.handover)
    }

    /// Hands the next run or gap to the subscriber. Waits while its lane is full, which blocks the publisher.
    pub(super) async fn deliver(&mut self) -> Result<(), Failure> {
        if !self.handover.has_run() && self.missing.is_none() && self.ticket.is_none() {
            // A subscriber that closes may handle nothing before the end.
            if self.gaps.len() >= GAPS_MAX && self.closing == Closing::No {
                let passed = self.to.subscription.progress.reached(self.gaps[0]);
                passed.await.map_err(|_| Failure::Closed)?;
                self.gaps.pop_front();
            }
            let unread = self.incoming.unread_bytes();
            match self.incoming.has_message() {
                true => self.send_run().await?,
                false => self.read_other().map_err(Failure::Unreadable)?,
            }
            self.has_input = (1..unread).contains(&self.incoming.unread_bytes());
        }
        self.place().await
    }

    async fn send_run(&mut self) -> Result<(), Failure> {
        let mut records = Records {
            incoming: &mut self.incoming,
            packer: &mut self.packer,
            agreed: &self.format,
            has_labels: self.reception.has_labels(),
            undecodable: None,
            unreadable: None,
        };
        let sent = self.handover.send_run(&self.from.peer.id, Supply::Link(&mut records)).await;
        self.to.hub.count_received(sent.ok_or(Failure::Closed)?);
        self.missing = records.undecodable.map(|(seq, error)| Missing {
            seqs: seq..=seq,
            count: 1,
            reason: Undeliverable::NotDecodable(error),
        });
        records.unreadable.map_or(Ok(()), |error| Err(Failure::Unreadable(error)))
    }

    /// Reads a note, or the clock.
    fn read_other(&mut self) -> Result<(), Unreadable> {
        let next = Seq::new(self.incoming.clock().get().saturating_add(1));
        match self.incoming.next_note()? {
            Some(Note::Skipped(seq, cause)) => {
                let count = Undeliverable::count_on_wire(cause);
                let first = if count > 1 { next } else { seq };
                self.missing = Some(Missing {
                    seqs: first..=seq,
                    count,
                    reason: Undeliverable::from_wire(cause),
                });
            }
            Some(Note::Confirmed(number)) => self.handover.outcomes.confirm(number),
            Some(Note::Complete) => {
                self.closing = Closing::No;
                *self.from.supplier.lock() = None;
            }
            Some(note) => self.reception.handle_note(&mut self.handover, note),
            None => _ = self.incoming.next_record()?,
        }
        Ok(())
    }

    /// Waits until everything that was taken from the streams has its sequence number.
    pub(super) async fn place(&mut self) -> Result<(), Failure> {
        self.handover.place().await.ok_or(Failure::Closed)?;
        self.last = self.last.max(self.handover.last);
        if let Some(Missing { seqs, count, reason }) = self.missing.clone() {
            self.record_gap(seqs, &reason);
            let node = self.from.peer.id.clone();
            self.ticket = self.to.tell(Gap { node, count: Some(count), reason, was_silent: false });
            self.missing = None;
        }
        if let Some(ticket) = &mut self.ticket {
            self.last = ticket.await.map_err(|_| Failure::Closed)?;
            self.gaps.push_back(self.last);
            self.ticket = None;
        }
        self.clock = self.incoming.clock();
        Ok(())
    }

    fn record_gap(&mut self, seqs: RangeInclusive<Seq>, reason: &Undeliverable) {
        let Followed { peer, origin, .. } = &*self.from;
        origin.frontier.add_gap(seqs);
        // The publisher knows of each other reason.
        let rejection = Some(reason).filter(|it| matches!(it, Undeliverable::NotDecodable(_)));
        self.handover.outcomes.add_gap(&self.to.subscription, rejection);
        self.reception.add_gap(&self.handover);

        if let Undeliverable::NotDecodable(error) = reason
            && !std::mem::replace(&mut self.has_rejected, true)
        {
            let hub = &self.to.hub;
            let reason = Refusal::Undecodable { topic: hub.name.clone(), error: error.clone() };
            hub.core.tell(&Event::Refused { address: peer.address, has_asked: true, reason });
        }
    }

    /// Delivers nothing more, and [places](Self::place) the rest without waiting for the subscriber.
    pub(super) async fn seal(&mut self) {
        let engine = &self.to.hub.core.engine;
        if self.handover.has_run()
            && let Ok(fence) = engine.marker().fence(&[self.handover.sink.source()])
        {
            fence.await.ok();
        }
        // What has no place is never acknowledged.
        self.place().await.ok();
        self.publish();
    }

    /// Tells the waiters how far the subscriber has come with the publisher's numbers.
    pub(super) fn publish(&self) {
        self.from.origin.frontier.advance(self.clock, self.last);
    }

    /// Looks what the subscriber has handled. Returns the requests that tell the publisher.
    pub(super) fn take_news(&mut self) -> Vec<u8> {
        self.new_bytes = 0;
        // This can lead to `Closed`. So it is decided first, and follows all that was handled by then.
        let close = self.ask_to_complete();
        let mut news = self.reception.take_news(&mut self.handover);
        news.extend(close.into_iter().flat_map(Incoming::close));
        news
    }

    /// Looks whether the subscriber has begun to wait for the end of its messages.
    pub(super) fn note_closing(&mut self) {
        let is_closing = self.from.supplier.lock().as_ref().is_some_and(Supplier::is_closing);
        if is_closing && self.closing == Closing::No {
            self.closing = Closing::Unasked;
        }
    }

    /// Whether the link has yet to [ask](Self::ask_to_complete) for the end of the messages.
    pub(super) fn is_close_due(&self) -> bool {
        match self.closing {
            Closing::No | Closing::Asked => false,
            Closing::Unasked => true,
            Closing::AskedAt(count) => count < self.received(),
        }
    }

    /// Returns the count with which the link asks for the end of the messages, if that is due.
    fn ask_to_complete(&mut self) -> Option<u64> {
        if !self.is_close_due() {
            return None;
        }
        let received = self.received();
        self.closing = self.reception.ask_to_complete(&mut self.handover, received)?;
        Some(if let Closing::AskedAt(read) = self.closing { read } else { 0 })
    }

    /// Waits until there may be [news](Self::take_news) of the messages that are placed by now. Progress is
    /// news when it has passed `count` of them, or all.
    pub(super) fn news(&self, count: u64) -> impl Future<Output = ()> + Send + use<> {
        self.handover.news(count)
    }

    /// Returns after how many handled messages the publisher has to hear at once.
    pub(super) fn urgent_count(&self) -> Option<u64> {
        self.reception.urgent_count()
    }

    /// Whether the present stream has yet to tell the publisher something.
    pub(super) fn is_open(&self) -> bool {
        self.reception.is_open(&self.handover)
    }

    /// Whether the publisher lacks an outcome, now that the link has this end.
    pub(super) fn is_loss(&self, end: LinkEnd) -> bool {
        self.is_open() && !self.reception.is_settled_by(end)
    }

    /// Whether the publisher should hear the news now: it waits for them, or much has arrived.
    pub(super) fn is_news_due(&self) -> bool {
        self.reception.is_news_due() || self.new_bytes >= MUCH
    }

    /// Withdraws the messages that can go to another subscriber. The next news tell the publisher which.
    pub(super) fn recall(&mut self) {
        self.reception.recall(&mut self.handover);
    }
}
