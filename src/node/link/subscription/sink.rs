//! `Sink`: a lane to a subscriber, for code that knows neither the type of the messages nor the form that it receives.

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::ops::Range;

use smallbox::{smallbox, space::S16};

use super::Outcomes;
use super::received::Wrap;
use crate::node::codec::Agreed;
use crate::node::link::message::AnyMessage;
use crate::node::link::record::{Incoming, Label, Packer, Record, Unreadable};
use crate::node::tasks::InlineFuture;
use crate::node::{Message, NodeId};
use crate::{Address, Sender, Seq, Source};

/// Where the messages of a run come from.
pub(crate) enum Supply<'a, 'b> {
    Link(&'a mut Records<'b>),
    /// Messages of this node.
    Copies(&'a mut VecDeque<(Label, AnyMessage)>),
}

/// The messages that have arrived on a link, up to the first that cannot be read.
pub(crate) struct Records<'a> {
    pub(crate) incoming: &'a mut Incoming,
    pub(crate) packer: &'a mut Packer,
    pub(crate) agreed: &'a Agreed,
    pub(crate) has_labels: bool,
    /// The number of a message that the type refuses, and why.
    pub(crate) undecodable: Option<(Seq, String)>,
    pub(crate) unreadable: Option<Unreadable>,
}

/// The methods are those of a [`Sender`]. None says that the receiver has gone.
pub(crate) trait Sink: Send + Sync {
    /// Opens another lane to the same subscriber.
    fn new_lane(&self) -> Box<dyn Sink>;

    fn wait_for_slot(&mut self) -> InlineFuture<'_, Option<()>, S16>;

    /// Sends as many messages of `node` as the lane takes, which has a free slot. Returns how many.
    fn send_run(
        &mut self,
        node: &NodeId,
        outcomes: &mut dyn Outcomes,
        supply: Supply<'_, '_>,
    ) -> Option<u64>;

    fn stamped(&mut self) -> InlineFuture<'_, Option<Seq>, S16>;

    fn recall(&self) -> Range<u64>;

    fn decided(&self) -> u64;

    fn unread(&self) -> u64;

    fn address(&self) -> Address<()>;

    fn is_closed(&self) -> bool;

    /// Wakes the subscriber, so that it looks at its lanes again. Returns whether a thread or a task was waiting.
    fn prompt(&self) -> bool;

    fn source(&self) -> Source;
}

struct TypedSink<T, U: Wrap<T>>(Sender<U>, PhantomData<fn(T)>);

pub(crate) fn sink<T: Message, U: Wrap<T>>(sender: Sender<U>) -> Box<dyn Sink> {
    sender.set_gives_back();
    Box::new(TypedSink(sender, PhantomData))
}

impl<T: Message, U: Wrap<T>> Sink for TypedSink<T, U> {
    fn new_lane(&self) -> Box<dyn Sink> {
        sink(Sender::join_or_closed(&self.0.address()))
    }

    fn wait_for_slot(&mut self) -> InlineFuture<'_, Option<()>, S16> {
        smallbox!(async { self.0.reserve_async().await.ok().map(drop) })
    }

    fn send_run(
        &mut self,
        node: &NodeId,
        outcomes: &mut dyn Outcomes,
        supply: Supply<'_, '_>,
    ) -> Option<u64> {
        let permit = self.0.try_reserve().ok()?;
        let mut wrap = |label, message| U::wrap(node, label, Some(&mut *outcomes), message);
        match supply {
            Supply::Copies(copies) => permit.send_run(std::iter::from_fn(|| {
                copies.pop_front().map(|(label, copy)| wrap(label, copy.into_typed()))
            })),
            Supply::Link(records) => {
                let Records { incoming, packer, agreed, has_labels, undecodable, unreadable } =
                    records;
                let (format, has_labels) = (agreed.format::<T>(), *has_labels);
                permit.send_run(std::iter::from_fn(|| {
                    let record = incoming.next_record().map_err(|error| *unreadable = Some(error));
                    let Record::Message(seq, mut bytes) = record.ok()?? else { return None };
                    let label = if has_labels {
                        Label::take(&mut bytes)
                    } else {
                        Ok(Label { seq, repeats: 0 })
                    };
                    let label = label.map_err(|error| *unreadable = Some(error.into())).ok()?;
                    let refuse = |error| *undecodable = Some((seq, error));
                    let message = format.decode_with(bytes, |raw| packer.copy(raw), refuse);
                    message.map(|message| wrap(label, message))
                }))
            }
        }
    }

    fn stamped(&mut self) -> InlineFuture<'_, Option<Seq>, S16> {
        smallbox!(async { self.0.stamped_async().await.ok() })
    }

    fn recall(&self) -> Range<u64> {
        self.0.recall()
    }

    fn decided(&self) -> u64 {
        self.0.decided()
    }

    fn unread(&self) -> u64 {
        self.0.len() as u64
    }

    fn address(&self) -> Address<()> {
        self.0.address().cast()
    }

    fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    fn prompt(&self) -> bool {
        let address = self.0.address();
        let parker = address.endpoint.inbox.parker();
        let has_waiter = parker.has_waiter();
        parker.ring_relay();
        parker.wake();
        has_waiter
    }

    fn source(&self) -> Source {
        self.0.source()
    }
}
