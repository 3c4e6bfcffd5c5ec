//! `Feed`: an object that the member observes. Its states travel once, however many contracts observe it.
//!
//! An object can end and begin again while its feed is open. The feed then has streams of several lives, and sends the
//! newest state of them all.

use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use crate::Seq;
use crate::object::handle::stream::ObjectStateStream;
use crate::object::state::{DataVersion, ObjectState};

pub(super) struct Feed {
    pub(super) stream: ObjectStateStream,
    /// The streams of the other contracts.
    spares: Vec<ObjectStateStream>,
    /// Of the spares that have ended, the one with the newest state.
    ended: Option<Box<ObjectStateStream>>,
    /// The version that the member has.
    pub(super) known: Option<DataVersion>,
    /// The highest version that the member has had. The state of an earlier life can follow it.
    pub(super) highest: Option<DataVersion>,
    /// The home's state of a smaller side. At the member, it would replace the state that the home has asked for.
    withheld: Option<DataVersion>,
    waker: Waker,
}

/// Sorts streams by their last states. A state without a number is about to get the highest one.
fn recency(stream: &ObjectStateStream) -> Option<(bool, DataVersion)> {
    stream.leased.cell.last().map(|state| (state.version.number == Seq::ZERO, state.version))
}

impl Feed {
    pub(super) fn new(
        stream: ObjectStateStream,
        known: Option<DataVersion>,
        withheld: Option<DataVersion>,
        waker: Waker,
    ) -> Self {
        Self { stream, spares: Vec::new(), ended: None, known, highest: known, withheld, waker }
    }

    pub(super) fn add(&mut self, stream: ObjectStateStream) {
        if stream.has_ended() {
            self.keep_if_newest(stream);
            return self.waker.wake_by_ref();
        }
        if self.spares.len() == self.spares.capacity() {
            self.drop_ended_spares();
            self.spares.reserve(self.spares.len());
        }
        self.spares.push(stream);
    }

    fn drop_ended_spares(&mut self) {
        let ended: Vec<_> = self.spares.extract_if(.., |spare| spare.has_ended()).collect();
        ended.into_iter().for_each(|stream| self.keep_if_newest(stream));
    }

    fn keep_if_newest(&mut self, stream: ObjectStateStream) {
        if recency(&stream) > self.ended.as_deref().and_then(recency) {
            self.ended = Some(Box::new(stream));
        }
    }

    /// Yields the next state for the member. Ends when the feed is to be closed.
    pub(super) fn poll(&mut self) -> Poll<Option<ObjectState>> {
        loop {
            let cx = &mut Context::from_waker(&self.waker);
            if let Some(ended) = &mut self.ended {
                match ready!(ended.poll_state(cx)) {
                    Some(state) if Some(state.version) > self.known => {
                        return Poll::Ready(Some(state));
                    }
                    Some(_) => {}
                    None => self.ended = None,
                }
                continue;
            }
            if let Some(state) = ready!(self.stream.poll_state(cx)) {
                if Some(state.version) == self.withheld {
                    continue;
                }
                return Poll::Ready(Some(state));
            }

            // If the state was dropped meanwhile, the member has to hear of that: the spares begin another feed.
            let goes_on = |spare: &mut ObjectStateStream| {
                let is_same_life = Arc::ptr_eq(&spare.leased.cell, &self.stream.leased.cell);
                spare.current().is_some() || is_same_life && self.known.is_none()
            };
            if let Some(spare) = self.spares.pop_if(goes_on) {
                self.stream = spare;
                continue;
            }
            self.drop_ended_spares();
            if self.ended.is_none() {
                return Poll::Ready(None);
            }
        }
    }

    pub(super) fn streams(&self) -> impl Iterator<Item = &ObjectStateStream> {
        [&self.stream].into_iter().chain(self.ended.as_deref()).chain(&self.spares)
    }

    /// Returns the streams for the next attachment, which reads them from the start.
    pub(super) fn rewind(self) -> impl Iterator<Item = ObjectStateStream> {
        let streams = [self.stream].into_iter().chain(self.ended.map(|it| *it)).chain(self.spares);
        streams.map(|stream| ObjectStateStream::new(stream.leased))
    }

    pub(super) fn into_spares(self) -> Vec<ObjectStateStream> {
        self.spares
    }
}
