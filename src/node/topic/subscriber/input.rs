//! `Input`: the messages for one subscriber on another node, before its link takes them.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;

use super::retained::Capacity;
use crate::node::Message;
use crate::node::codec::size_of_message;
use crate::node::link::{Visit, try_clone, unpacked};
use crate::{Receiver, RecvError, Seq, TryRecvError};

/// How many messages one call lends.
const MESSAGES: usize = 64;

pub(crate) struct Input<T: Message> {
    /// Stands for the subscriber in the topic's group.
    member: Receiver<T>,
    /// Retained messages, which come first.
    replay: VecDeque<(Seq, Arc<T>)>,
    /// While the replay is shorter than this, it takes the member's messages, too. 0 once the subscriber has caught up.
    replay_max: usize,
    /// With a limit in bytes: the sizes of the member's messages at the end of the replay, their sum, and its limit.
    /// These messages can be far larger than the retained ones.
    added_sizes: VecDeque<usize>,
    added_bytes: usize,
    added_bytes_max: Option<usize>,
}

impl<T: Message> Input<T> {
    pub(crate) fn new(
        member: Receiver<T>,
        replay: VecDeque<(Seq, Arc<T>)>,
        retain: Capacity,
    ) -> Self {
        let replay_max = if replay.is_empty() { 0 } else { 2 * retain.messages };
        Self {
            member,
            replay,
            replay_max,
            added_sizes: VecDeque::new(),
            added_bytes: 0,
            added_bytes_max: retain.bytes.map(|bytes| bytes.saturating_mul(2)),
        }
    }

    pub(crate) fn is_replaying(&self) -> bool {
        !self.replay.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.replay.is_empty() && self.member.is_empty()
    }

    /// Returns a number up to which all messages were lent.
    pub(crate) fn caught_up_to(&mut self) -> Seq {
        if self.is_replaying() { Seq::ZERO } else { self.member.caught_up_to() }
    }

    /// Waits for messages, and lends some. Returns whether there may be more. Cancel safe.
    pub(crate) async fn lend(
        &mut self,
        take: impl FnMut(Seq, &T) + Unpin,
    ) -> Result<bool, RecvError> {
        if self.is_replaying() {
            return Ok(self.try_lend(take));
        }
        match self.member.handle_batch_ref_async(MESSAGES, take).await {
            // Fewer messages than asked for are all that there are.
            Ok(taken) => Ok(taken == MESSAGES),
            Err(RecvError::Notice) => Ok(self.member.try_recv_event().is_ok()),
            Err(closed) => Err(closed),
        }
    }

    /// Lends some messages that are there. Returns false if there are none.
    pub(crate) fn try_lend(&mut self, mut take: impl FnMut(Seq, &T)) -> bool {
        if let Some((seq, message)) = self.replay.pop_front() {
            if self.added_sizes.len() > self.replay.len() {
                self.added_bytes -= self.added_sizes.pop_front().unwrap_or(0);
            }
            take(seq, &message);
            return true;
        }
        match self.member.try_handle_batch_ref(MESSAGES, take) {
            Ok(_) => true,
            Err(TryRecvError::Notice) => self.member.try_recv_event().is_ok(),
            Err(_) => false,
        }
    }

    /// The link is full. Takes the new messages into the replay, for as long as that has space. Cancel safe.
    ///
    /// A replay fills any link, and the link stays full for some time after it. The publishers go on meanwhile.
    pub(crate) async fn extend_replay(&mut self) {
        while self.replay.len() < self.replay_max
            && self.added_bytes_max.is_none_or(|max| self.added_bytes < max)
        {
            let keep: Visit<'_, T> = &mut |seq, message: &T| {
                self.replay.push_back((seq, Arc::new(unpacked(message.clone()))));
                if self.added_bytes_max.is_some() {
                    let size = size_of_message(message);
                    self.added_sizes.push_back(size);
                    self.added_bytes += size;
                }
            };
            match self.member.handle_batch_ref_async(MESSAGES, keep).await {
                Ok(_) => {}
                Err(RecvError::Notice) => drop(self.member.try_recv_event()),
                Err(RecvError::Closed) => pending().await,
            }
        }
    }

    /// The subscriber has handled most of what its link has. After a replay, it is one like any other from now on.
    pub(crate) fn note_caught_up(&mut self) {
        if !self.is_replaying() && std::mem::take(&mut self.replay_max) > 0 {
            self.replay = VecDeque::new();
            self.added_sizes = VecDeque::new();
        }
    }

    /// Returns the messages that are left: the number of each, if it has one, and its value, if there is a copy.
    pub(crate) fn into_rest(mut self) -> Vec<(Option<Seq>, Option<T>)> {
        let mut rest = Vec::new();
        let mut keep = |seq, message: &T| rest.push((Some(seq), try_clone(message)));
        while self.try_lend(&mut keep as Visit<'_, T>) {}
        // An engine that its program does not drive keeps these. They are only counted.
        rest.extend((0..self.member.address().unassigned_broadcasts()).map(|_| (None, None)));
        rest.extend(self.member.into_unread().into_iter().map(|message| (None, Some(message))));
        rest
    }
}
