//! The handle that owns a shared lane, and ends it when it is dropped.

use crate::engine::send::broadcaster::Broadcaster;
use crate::engine::send::sender::Sender;
use crate::engine::send::writer::Writer;

pub(super) enum LaneOwner<T: Send + 'static> {
    Sender(Sender<T>),
    Broadcaster(Broadcaster<T>),
}

impl<T: Send + 'static> LaneOwner<T> {
    #[inline(always)]
    pub(super) fn writer(&self) -> &Writer<T> {
        match self {
            Self::Sender(sender) => &sender.writer,
            Self::Broadcaster(broadcaster) => &broadcaster.writer,
        }
    }

    #[inline(always)]
    pub(super) fn writer_mut(&mut self) -> &mut Writer<T> {
        match self {
            Self::Sender(sender) => &mut sender.writer,
            Self::Broadcaster(broadcaster) => &mut broadcaster.writer,
        }
    }

    /// Whether the lane is closed, or its group may have no member.
    pub(super) fn may_have_no_receiver(&self) -> bool {
        self.writer().is_closed()
            || matches!(self, Self::Broadcaster(it) if it.group().state.may_be_empty())
    }
}
