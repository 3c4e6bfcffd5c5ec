//! Mainspring: each run has its own engine, with the drive that the load asks for.

use mainspring::{
    Address, Broadcaster, Builder, Drive, Engine, Event, Follower, Forwarder, GroupTarget, Merge,
    Outbox, Reading, Target,
};

use super::ends::OtherSender;
use super::states::{Publisher, Reader, State};
use super::{
    Addressed, Broadcast, Choice, Choose, Clock, Clocked, Closed, Contender, FanIn, GROUP_SIZE,
    Group, Mark, Marks, Merged, Order, Ordered, OrderedReceiver, Pair, Receiver, Reorder, Router,
    SENDERS, Sender, Shape, Stages, WORKERS, sequencers,
};
use crate::failure::{Failure, Result};
use crate::load::Load;
use crate::message::{Message, Other};

pub(crate) struct Mainspring(pub(super) Engine);

impl Contender for Mainspring {
    fn open(load: &Load) -> Result<Self> {
        builder(load).build().map(Self).map_err(Failure::set_up)
    }
}

fn builder(load: &Load) -> Builder {
    let drive = load.thread.map_or(Drive::Callers, Drive::thread);
    Engine::builder().capacity(load.capacity).drive(drive)
}

impl Pair for Mainspring {
    fn pair<T: Message>(&self, load: &Load) -> Result<(impl Sender<T>, impl Receiver<T>)> {
        let (address, receiver) = self.receiver::<T>(load)?;
        Ok((self.sender(&address)?, receiver))
    }
}

impl FanIn for Mainspring {
    type Address<T: Message> = Address<T>;
    type Sender<T: Message> = mainspring::Sender<T>;
    type Receiver<T: Message> = mainspring::Receiver<T>;

    fn receiver<T: Message>(&self, _: &Load) -> Result<Addressed<Self, T>> {
        let receiver = self.0.receiver();
        Ok((receiver.address(), receiver))
    }

    fn small<T: Message>(&self, _: &Load, capacity: usize) -> Result<Addressed<Self, T>> {
        let options = self.0.options().capacity(capacity);
        let receiver = options.receiver().map_err(Failure::set_up)?;
        Ok((receiver.address(), receiver))
    }

    fn sender<T: Message>(&self, to: &Address<T>) -> Result<mainspring::Sender<T>> {
        self.0.sender(to).map_err(Failure::set_up)
    }

    fn cloning<T: Message>(&self, to: &Address<T>) -> Result<impl Fn(T) -> Result<()>> {
        let original = self.sender(to)?;
        Ok(move |value| original.clone().send(value).map_err(|_| Failure::Closed))
    }

    fn sharing<T: Message>(&self, to: &Address<T>) -> Result<impl Fn(T) -> Result<()>> {
        let shared = self.sender(to)?.into_shared();
        Ok(move |value| shared.clone().send(value).map_err(|_| Failure::Closed))
    }

    fn shared<T: Message>(&self, to: &Address<T>, count: usize) -> Result<Vec<impl Sender<T>>> {
        Ok(vec![self.sender(to)?.into_shared(); count])
    }

    fn router<T: Message>(&self, to: &[Address<T>]) -> Result<impl Router<T>> {
        let mut outbox = self.0.outbox();
        let targets = to.iter().map(|address| outbox.add(address));
        let targets = targets.collect::<Result<_, _>>().map_err(Failure::set_up)?;
        Ok(Routed { outbox, targets })
    }

    fn complete_joins<T: Message>(&self, receivers: &[Self::Receiver<T>]) -> Result<()> {
        self.0.run_until_idle();
        let have_joined = receivers.iter().all(|receiver| receiver.joined_at().is_some());
        if have_joined { Ok(()) } else { Err(Failure::set_up("a receiver has not joined")) }
    }
}

impl Mainspring {
    fn group<T: Message>(
        &self,
        size: usize,
    ) -> (mainspring::Group<T>, Vec<mainspring::Receiver<T>>) {
        let group = self.0.group();
        let members = (0..size).map(|_| group.subscribe()).collect();
        (group, members)
    }

    fn chooser<T: Message>(&self, of: &mainspring::Group<T>, choice: Choice) -> Result<Chooser<T>> {
        let mut outbox = self.0.outbox();
        let to = outbox.add_group(of).map_err(Failure::set_up)?;
        Ok(Chooser { outbox, to, choice })
    }
}

impl Broadcast for Mainspring {
    fn broadcast<T: Message>(&self, _: &Load) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (group, members) = self.group::<T>(GROUP_SIZE);
        Ok((group.broadcaster(), members))
    }
}

impl Stages for Mainspring {
    fn stages<T: Message>(
        &self,
        _: &Load,
        shape: Shape,
    ) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (group, mut stages) = self.group::<T>(3);
        let before = [stages[0].progress(), stages[1].progress()];
        match shape {
            Shape::Diamond => stages[2].behind(&before).map_err(Failure::set_up)?,
            Shape::Pipeline => {
                stages[1].behind(&before[..1]).map_err(Failure::set_up)?;
                stages[2].behind(&before[1..]).map_err(Failure::set_up)?;
            }
        }
        Ok((group.broadcaster(), stages))
    }
}

impl Choose for Mainspring {
    fn choose<T: Message>(
        &self,
        _: &Load,
        choice: Choice,
    ) -> Group<impl Sender<T>, impl Receiver<T>> {
        let (group, members) = self.group::<T>(GROUP_SIZE);
        Ok((self.chooser(&group, choice)?, members))
    }
}

impl super::Merge for Mainspring {
    fn merge<T: Message>(
        &self,
        _: &Load,
    ) -> Merged<impl Sender<T>, impl Sender<T>, impl Receiver<T>> {
        let [(first, to_first), (second, to_second)] = [(); 2].map(|()| self.0.channel::<T>());
        let [(third, to_third), (fourth, to_fourth)] =
            [(); 2].map(|()| self.0.channel::<Other<T>>());
        let others = [to_third, to_fourth].map(|receiver| receiver.map(|Other(value)| value));
        let parts = [to_first, to_second].map(Merge::from).into_iter().chain(others);
        let receiver = Merge::new(parts).map_err(Failure::set_up)?;
        Ok(([first, second], [third, fourth].map(OtherSender), receiver))
    }
}

impl Clocked for Mainspring {
    fn clocked<T: Message>(load: &Load) -> Result<(impl Sender<T>, impl Receiver<T>, impl Clock)> {
        let engine = builder(load).timestamps(true).build().map_err(Failure::set_up)?;
        let (sender, receiver) = engine.channel();
        // The closure owns the engine, because the dispatcher thread ends with the last engine
        // handle.
        let read = move || {
            let Reading { seq, published_at, .. } = engine.clock().read();
            (seq.get(), published_at)
        };
        Ok((sender, receiver, read))
    }
}

impl Order for Mainspring {
    fn order<T: Message>(
        &self,
        _: &Load,
        receivers: usize,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let ends: Vec<_> = (0..receivers).map(|_| self.0.receiver::<T>()).collect();
        let senders = (0..SENDERS).map(|nth| self.sender(&ends[nth % receivers].address()));
        Ok((senders.collect::<Result<_>>()?, ends))
    }
}

/// Each sender has an outbox to the group of the workers, and a follower restores the order.
impl Reorder for Mainspring {
    fn reorder<T: Message + Ord>(
        &self,
        load: &Load,
    ) -> Ordered<impl Sender<T>, impl OrderedReceiver<T>> {
        let (group, inputs) = self.group::<T>(WORKERS);
        let follower = Follower::builder().capacity(load.capacity).build();
        let (output, receiver) = follower.map_err(Failure::set_up)?.channel();
        for (input, output) in inputs.into_iter().zip(vec![output; WORKERS]) {
            sequencers::spawn(Box::new(move || forward(input, output)))?;
        }
        let senders = (0..SENDERS).map(|_| self.chooser(&group, Choice::ByKey));
        Ok((senders.collect::<Result<_>>()?, vec![receiver]))
    }
}

/// Forwards the messages and the clock, so that a worker without messages delays no other.
fn forward<T: Message>(
    mut input: mainspring::Receiver<T>,
    mut output: Forwarder<T>,
) -> Result<(), Closed> {
    loop {
        match input.recv_event().map_err(|_| Closed)? {
            Event::Message(seq, value) => output.forward(seq, value).map_err(|_| Closed)?,
            Event::Clock(seq) => output.advance(seq).map_err(|_| Closed)?,
            _ => {}
        }
    }
}

impl Marks for Mainspring {
    fn marks<T: Message>(
        &self,
        _: &Load,
    ) -> Result<(impl Sender<T>, impl OrderedReceiver<T>, impl Mark)> {
        let (sender, receiver) = self.0.channel();
        let marker = self.0.marker();
        let mark = move || marker.mark().map(mainspring::Seq::get).map_err(|_| Closed);
        Ok((sender, receiver, mark))
    }
}

impl State for Mainspring {
    fn state<T: Message>(&self, readers: usize) -> (impl Publisher<T>, Vec<impl Reader<T>>) {
        let slot = self.0.slot::<T>();
        let readers = (0..readers).map(|_| slot.latest()).collect();
        (slot.publisher(), readers)
    }
}

impl<T: Message> Sender<T> for mainspring::SharedSender<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }
}

impl<T: Message> Sender<T> for mainspring::Sender<T> {
    #[inline]
    fn try_send(&mut self, value: T) -> bool {
        Self::try_send(self, value).is_ok()
    }

    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }

    #[inline]
    fn send_batch(&mut self, values: impl Iterator<Item = T>) -> Result<(), Closed> {
        Self::send_batch(self, values).map(drop).map_err(|_| Closed)
    }
}

impl<T: Message> Sender<T> for Broadcaster<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }

    #[inline]
    fn send_batch(&mut self, values: impl Iterator<Item = T>) -> Result<(), Closed> {
        Self::send_batch(self, values).map(drop).map_err(|_| Closed)
    }
}

/// An outbox and its targets.
struct Routed<T> {
    outbox: Outbox,
    targets: Vec<Target<T>>,
}

impl<T: Message> Router<T> for Routed<T> {
    #[inline]
    fn send(&mut self, target: usize, value: T) -> Result<(), Closed> {
        self.outbox.send(self.targets[target], value).map_err(|_| Closed)
    }

    #[inline]
    fn send_batch(&mut self, target: usize, values: impl Iterator<Item = T>) -> Result<(), Closed> {
        self.outbox.send_batch(self.targets[target], values).map(drop).map_err(|_| Closed)
    }
}

/// An outbox that sends each message to one receiver of a group.
struct Chooser<T> {
    outbox: Outbox,
    to: GroupTarget<T>,
    choice: Choice,
}

impl<T: Message> Sender<T> for Chooser<T> {
    #[inline]
    fn send(&mut self, value: T) -> Result<(), Closed> {
        let sent = match self.choice {
            Choice::ByKey => self.outbox.send_keyed(self.to, &value.key(), value),
            Choice::ByTurn => self.outbox.send_next(self.to, value),
        };
        sent.map_err(|_| Closed)
    }
}

impl<T: Message> Receiver<T> for mainspring::Receiver<T> {
    #[inline]
    fn try_recv(&mut self) -> Option<T> {
        Self::try_recv(self).ok().map(|(_, value)| value)
    }

    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        Self::recv(self).map(|(_, value)| value).map_err(|_| Closed)
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(T)) -> Result<usize, Closed> {
        Self::recv_batch(self, max, |_, value| take(value)).map_err(|_| Closed)
    }

    #[inline]
    fn recv_by_ref<R>(&mut self, read: impl FnOnce(&T) -> R) -> Result<R, Closed> {
        self.recv_ref().map(|value| read(&value)).map_err(|_| Closed)
    }

    #[inline]
    fn recv_batch_by_ref(&mut self, max: usize, mut read: impl FnMut(&T)) -> Result<usize, Closed> {
        self.recv_batch_ref(max, |_, value| read(value)).map_err(|_| Closed)
    }

    #[inline]
    fn recv_event(&mut self) -> Result<T, Closed> {
        loop {
            if let Event::Message(_, value) = Self::recv_event(self).map_err(|_| Closed)? {
                return Ok(value);
            }
        }
    }

    #[inline]
    fn try_recv_event(&mut self) -> Option<T> {
        loop {
            if let Event::Message(_, value) = Self::try_recv_event(self).ok()? {
                return Some(value);
            }
        }
    }
}

impl<T: Message> OrderedReceiver<T> for mainspring::Receiver<T> {
    #[inline]
    fn recv(&mut self) -> Result<(u64, T), Closed> {
        Self::recv(self).map(|(seq, value)| (seq.get(), value)).map_err(|_| Closed)
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(u64, T)) -> Result<usize, Closed> {
        Self::recv_batch(self, max, |seq, value| take(seq.get(), value)).map_err(|_| Closed)
    }
}

impl<T: Message> Publisher<T> for mainspring::Publisher<T> {
    #[inline]
    fn publish(&mut self, state: T) -> Result<(), Closed> {
        Self::publish(self, state).map(drop).map_err(|_| Closed)
    }
}

impl<T: Message> Reader<T> for mainspring::Latest<T> {
    #[inline]
    fn changed(&mut self) -> Result<T, Closed> {
        self.wait_changed().map(|state| **state).map_err(|_| Closed)
    }
}

impl<T: Message> Receiver<T> for Merge<T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        Self::recv(self).map(|(_, value)| value).map_err(|_| Closed)
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(T)) -> Result<usize, Closed> {
        Self::recv_batch(self, max, |_, value| take(value)).map_err(|_| Closed)
    }
}
