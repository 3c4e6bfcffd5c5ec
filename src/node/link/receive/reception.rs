//! What a link leaves to its subscriber: a `Recipient` for all its links, and a `Reception` for each one.

use crate::node::Ended;
use crate::node::codec::Agreed;
use crate::node::link::record::Note;
use crate::node::link::subscription::{Handover, Outcomes, Subscription};
use crate::node::wire::LinkEnd;

/// What the links of one subscription need to know of its subscriber.
pub(crate) trait Recipient: Send + Sync {
    /// Creates the outcomes of a new link, which may carry `answers` back.
    fn new_outcomes(&self, of: &Subscription, answers: Option<Agreed>) -> Box<dyn Outcomes>;

    fn new_reception(&self) -> Box<dyn Reception>;

    /// Returns how many messages the subscriber lacks, if that is known. The publisher has ended the link with a count
    /// of `messages`.
    fn count_lacking(&self, reason: Ended, messages: u64, received: u64) -> Option<u64>;

    /// Whether the subscriber gets a notice in the place of missing messages.
    fn takes_gaps(&self) -> bool {
        true
    }
}

/// Whether the subscriber waits to hear that no further message comes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Closing {
    No,
    /// The present stream has yet to ask for that.
    Unasked,
    /// It has asked, and asks again when more than so many messages have arrived.
    AskedAt(u64),
    /// It has asked, once and for all.
    Asked,
}

/// What one link says to its publisher beside the outcomes, and how it treats the subscriber's lane.
///
/// This is the counterpart of a [`Source`](crate::node::link::Source). `lane` is always that of the same link.
pub(crate) trait Reception: Send + Sync {
    /// Whether a label precedes each message.
    fn has_labels(&self) -> bool;

    /// Returns how many bytes the publisher can send ahead. None if the lane takes all that it sends.
    fn backlog_max(&self) -> Option<usize>;

    /// Follows a note of the publisher that the link itself has no use for.
    fn handle_note(&mut self, lane: &mut Handover, note: Note<'_>);

    /// The next message does not reach the lane.
    fn add_gap(&mut self, _lane: &Handover) {}

    /// Withdraws the messages that the subscriber has not begun, if the publisher has another use for them.
    fn recall(&mut self, _lane: &mut Handover) {}

    /// Frees the memory of an idle lane. Returns false if the lane is in use, and needs another call.
    fn shrink(&mut self, _lane: &mut Handover) -> bool {
        true
    }

    /// Returns the state after asking for the end of the messages, if the subscriber is ready for that.
    fn ask_to_complete(&mut self, lane: &mut Handover, received: u64) -> Option<Closing>;

    /// Returns the requests that tell the publisher what is new, with the outcomes.
    fn take_news(&mut self, lane: &mut Handover) -> Vec<u8>;

    /// Returns after how many handled messages the publisher has to hear at once.
    fn urgent_count(&self) -> Option<u64>;

    /// Whether the publisher waits for the next news.
    fn is_news_due(&self) -> bool {
        false
    }

    /// Whether the publisher has yet to be told something.
    fn is_open(&self, lane: &Handover) -> bool {
        lane.outcomes.is_open()
    }

    /// Whether this end of the link shows that the publisher has all outcomes.
    fn is_settled_by(&self, _: LinkEnd) -> bool {
        false
    }
}
