//! A plain subscriber's end of a link. The publisher sends ahead up to a limit in bytes, and recalls nothing.

use crate::node::Ended;
use crate::node::codec::Agreed;
use crate::node::link::record::Note;
use crate::node::link::{Closing, Handover, Outcomes, Reception, Recipient, Subscription};
use crate::node::quic::Limits;

/// The most that a publisher may state as its limit.
const BACKLOG_MAX: u64 = 1 << 30;

pub(super) struct Plain(pub(super) Limits);

impl Recipient for Plain {
    fn new_outcomes(&self, of: &Subscription, _: Option<Agreed>) -> Box<dyn Outcomes> {
        of.new_receipts(None)
    }

    fn new_reception(&self) -> Box<dyn Reception> {
        let backlog_max = self.0.unhandled_bytes.max(Limits::DEFAULT.unhandled_bytes);
        Box::new(PlainReception { backlog_max, is_awaited: false, placed_before: 0 })
    }

    /// The count is that of all messages of the link.
    fn count_lacking(&self, _: Ended, messages: u64, received: u64) -> Option<u64> {
        Some(messages.saturating_sub(received))
    }
}

struct PlainReception {
    /// How many bytes the publisher sends before it waits for an acknowledgement.
    backlog_max: usize,
    /// The publisher waits for the acknowledgement of what has arrived.
    is_awaited: bool,
    /// How many messages had their numbers at the last call of `shrink`.
    placed_before: u64,
}

impl Reception for PlainReception {
    fn has_labels(&self) -> bool {
        false
    }

    fn backlog_max(&self) -> Option<usize> {
        Some(self.backlog_max)
    }

    fn handle_note(&mut self, _: &mut Handover, note: Note<'_>) {
        match note {
            Note::Full => self.is_awaited = true,
            Note::Limit(bytes) => self.backlog_max = bytes.min(BACKLOG_MAX) as usize,
            _ => {}
        }
    }

    /// Exchanges an empty lane for a new one, which allocates its slots only for its first message.
    fn shrink(&mut self, lane: &mut Handover) -> bool {
        if std::mem::replace(&mut self.placed_before, lane.placed()) != lane.placed() {
            return false;
        }
        let is_empty = !lane.has_run() && lane.sink.unread() == 0;
        // The receiver frees the old lane, and one that spins must not call the allocator.
        let may_spin = || lane.sink.address().endpoint.inbox.serves_spinning();
        if is_empty && !lane.sink.is_closed() && !may_spin() {
            lane.sink = lane.sink.new_lane();
        }
        true
    }

    /// Asks each time that the subscriber has read all that has arrived, and wants more. That lets the publisher send
    /// another `unhandled_max`.
    fn ask_to_complete(&mut self, lane: &mut Handover, received: u64) -> Option<Closing> {
        // A batch ends with empty looks of its own, which can come long after it has emptied the lane. So the first
        // rise of their count shows nothing.
        let wants_more =
            lane.sink.unread() == 0 && (lane.check(lane.placed()) > 1 || lane.sink.prompt());
        wants_more.then_some(Closing::AskedAt(received))
    }

    fn take_news(&mut self, lane: &mut Handover) -> Vec<u8> {
        let news = lane.take_news();
        self.is_awaited = self.is_awaited && self.is_open(lane);
        news
    }

    /// Otherwise the subscriber would count as slow.
    fn urgent_count(&self) -> Option<u64> {
        self.is_awaited.then_some(u64::MAX)
    }
}
