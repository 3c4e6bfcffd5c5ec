//! Mainspring: each run has its own engine, with the drive that the load asks for.

use mainspring::{
    Broadcaster, Builder, Drive, Engine, Event, Follower, Forwarder, GroupTarget, Idle, Merge,
    Outbox, Reading, Target,
};

use super::states::{Publisher, Reader, State};
use super::{
    Broadcast, Choice, Choose, Clock, Clocked, Closed, Contender, Diamond, FanIn, GROUP_SIZE,
    Group, Many, Order, OrderedReceiver, Pair, Receiver, Reorder, Router, Routers, SENDERS, Sender,
    WORKERS, ends,
};
use crate::failure::{Failure, Result};
use crate::load::{Load, Variant};

pub(crate) struct Mainspring(pub(super) Engine);

impl Contender for Mainspring {
    fn open(load: &Load) -> Result<Self> {
        builder(load).build().map(Self).map_err(Failure::set_up)
    }
}

fn builder(load: &Load) -> Builder {
    let drive =
        if load.variant == Variant::Thread { Drive::thread(Idle::Park) } else { Drive::Callers };
    Engine::builder().capacity(load.capacity).drive(drive)
}

impl AsRef<Engine> for Mainspring {
    fn as_ref(&self) -> &Engine {
        &self.0
    }
}

impl Pair for Mainspring {
    fn pair(&self, _: &Load) -> Result<(impl Sender + use<>, impl Receiver + use<>)> {
        Ok(self.0.channel())
    }
}

impl FanIn for Mainspring {
    type Sender = mainspring::Sender<u64>;
    type Receiver = mainspring::Receiver<u64>;

    fn channel(&self, load: &Load) -> Result<(Self::Sender, Self::Receiver)> {
        self.0.options().capacity(load.capacity).channel().map_err(Failure::set_up)
    }

    fn new_lane(sender: &Self::Sender) -> Self::Sender {
        sender.new_lane()
    }

    fn share(sender: Self::Sender) -> impl Sender + Clone {
        sender.into_shared()
    }
}

impl Routers for Mainspring {
    fn routers(&self, _: &Load, count: usize) -> Many<impl Router, impl Receiver> {
        let receivers: Vec<_> = (0..count).map(|_| self.0.receiver()).collect();
        let router = |_| {
            let mut outbox = self.0.outbox();
            let targets = receivers.iter().map(|receiver| outbox.add(&receiver.address()));
            let targets = targets.collect::<Result<_, _>>().map_err(Failure::set_up)?;
            Ok(Routed { outbox, targets })
        };
        Ok(((0..count).map(router).collect::<Result<_>>()?, receivers))
    }
}

impl Mainspring {
    fn group(&self, size: usize) -> (mainspring::Group<u64>, Vec<mainspring::Receiver<u64>>) {
        let group = self.0.group();
        let members = (0..size).map(|_| group.subscribe()).collect();
        (group, members)
    }

    fn chooser(&self, of: &mainspring::Group<u64>, choice: Choice) -> Result<Chooser> {
        let mut outbox = self.0.outbox();
        let to = outbox.add_group(of).map_err(Failure::set_up)?;
        Ok(Chooser { outbox, to, choice })
    }
}

impl Broadcast for Mainspring {
    fn broadcast(&self, _: &Load) -> Group<impl Sender, impl Receiver> {
        let (group, members) = self.group(GROUP_SIZE);
        Ok((group.broadcaster(), members))
    }
}

impl Diamond for Mainspring {
    fn diamond(&self, _: &Load) -> Group<impl Sender, impl Receiver> {
        let (group, mut stages) = self.group(3);
        let before = [stages[0].progress(), stages[1].progress()];
        stages[2].behind(&before).map_err(Failure::set_up)?;
        Ok((group.broadcaster(), stages))
    }
}

impl Choose for Mainspring {
    fn choose(&self, _: &Load, choice: Choice) -> Group<impl Sender, impl Receiver> {
        let (group, members) = self.group(GROUP_SIZE);
        Ok((self.chooser(&group, choice)?, members))
    }
}

impl Clocked for Mainspring {
    fn clocked(load: &Load) -> Result<(impl Sender, impl Receiver, impl Clock)> {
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
    fn order(&self, _: &Load, receivers: usize) -> Many<impl Sender, impl OrderedReceiver> {
        let ends: Vec<_> = (0..receivers).map(|_| self.0.receiver()).collect();
        let senders = (0..SENDERS).map(|nth| self.0.sender(&ends[nth % receivers].address()));
        Ok((senders.collect::<Result<_, _>>().map_err(Failure::set_up)?, ends))
    }
}

/// Each sender has an outbox to the group of the workers, and a follower restores the order.
impl Reorder for Mainspring {
    fn reorder(&self, load: &Load) -> Many<impl Sender, impl OrderedReceiver> {
        let (group, inputs) = self.group(WORKERS);
        let follower = Follower::builder().capacity(load.capacity).build();
        let (output, receiver) = follower.map_err(Failure::set_up)?.channel();
        for (input, output) in inputs.into_iter().zip(vec![output; WORKERS]) {
            ends::spawn(Box::new(move || forward(input, output)))?;
        }
        let senders = (0..SENDERS).map(|_| self.chooser(&group, Choice::ByKey));
        Ok((senders.collect::<Result<_>>()?, vec![receiver]))
    }
}

/// Forwards the messages and the clock, so that a worker without messages delays no other.
fn forward(mut input: mainspring::Receiver<u64>, mut output: Forwarder<u64>) -> Result<(), Closed> {
    loop {
        match input.recv_event().map_err(|_| Closed)? {
            Event::Message(seq, value) => output.forward(seq, value).map_err(|_| Closed)?,
            Event::Clock(seq) => output.advance(seq).map_err(|_| Closed)?,
            _ => {}
        }
    }
}

impl State for Mainspring {
    fn state(&self, readers: usize) -> (impl Publisher, Vec<impl Reader>) {
        let slot = self.0.slot();
        let readers = (0..readers).map(|_| slot.latest()).collect();
        (slot.publisher(), readers)
    }
}

impl Sender for mainspring::SharedSender<u64> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }
}

impl Sender for mainspring::Sender<u64> {
    #[inline(always)]
    fn try_send(&mut self, value: u64) -> bool {
        Self::try_send(self, value).is_ok()
    }

    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }

    #[inline(always)]
    fn send_batch(&mut self, values: impl Iterator<Item = u64>) -> Result<(), Closed> {
        Self::send_batch(self, values).map(drop).map_err(|_| Closed)
    }
}

impl Sender for Broadcaster<u64> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        Self::send(self, value).map_err(|_| Closed)
    }

    #[inline(always)]
    fn send_batch(&mut self, values: impl Iterator<Item = u64>) -> Result<(), Closed> {
        Self::send_batch(self, values).map(drop).map_err(|_| Closed)
    }
}

/// An outbox and its targets.
struct Routed {
    outbox: Outbox,
    targets: Vec<Target<u64>>,
}

impl Router for Routed {
    #[inline(always)]
    fn send(&mut self, target: usize, value: u64) -> Result<(), Closed> {
        self.outbox.send(self.targets[target], value).map_err(|_| Closed)
    }
}

/// An outbox that sends each message to one receiver of a group.
struct Chooser {
    outbox: Outbox,
    to: GroupTarget<u64>,
    choice: Choice,
}

impl Sender for Chooser {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        let sent = match self.choice {
            Choice::ByKey => self.outbox.send_keyed(self.to, &value, value),
            Choice::ByTurn => self.outbox.send_next(self.to, value),
        };
        sent.map_err(|_| Closed)
    }
}

impl Receiver for mainspring::Receiver<u64> {
    #[inline(always)]
    fn try_recv(&mut self) -> Option<u64> {
        Self::try_recv(self).ok().map(|(_, value)| value)
    }

    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        Self::recv(self).map(|(_, value)| value).map_err(|_| Closed)
    }

    #[inline(always)]
    fn handle_batch(&mut self, max: usize, mut take: impl FnMut(u64)) -> Result<usize, Closed> {
        Self::handle_batch(self, max, |_, value| take(value)).map_err(|_| Closed)
    }

    #[inline(always)]
    fn recv_by_ref<R>(&mut self, read: impl FnOnce(&u64) -> R) -> Result<R, Closed> {
        self.recv_ref().map(|value| read(&value)).map_err(|_| Closed)
    }

    #[inline(always)]
    fn handle_batch_by_ref(
        &mut self,
        max: usize,
        mut read: impl FnMut(&u64),
    ) -> Result<usize, Closed> {
        self.handle_batch_ref(max, |_, value| read(value)).map_err(|_| Closed)
    }

    #[inline(always)]
    fn try_recv_event(&mut self) -> Option<u64> {
        loop {
            if let Event::Message(_, value) = Self::try_recv_event(self).ok()? {
                return Some(value);
            }
        }
    }
}

impl OrderedReceiver for mainspring::Receiver<u64> {
    #[inline(always)]
    fn recv(&mut self) -> Result<(u64, u64), Closed> {
        Self::recv(self).map(|(seq, value)| (seq.get(), value)).map_err(|_| Closed)
    }
}

impl Publisher for mainspring::Publisher<u64> {
    #[inline(always)]
    fn publish(&mut self, state: u64) -> Result<(), Closed> {
        Self::publish(self, state).map(drop).map_err(|_| Closed)
    }
}

impl Reader for mainspring::Latest<u64> {
    #[inline(always)]
    fn changed(&mut self) -> Result<u64, Closed> {
        self.wait_changed().map(|state| **state).map_err(|_| Closed)
    }
}

impl Receiver for Merge<u64> {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        Self::recv(self).map(|(_, value)| value).map_err(|_| Closed)
    }

    #[inline(always)]
    fn handle_batch(&mut self, max: usize, mut take: impl FnMut(u64)) -> Result<usize, Closed> {
        Self::handle_batch(self, max, |_, value| take(value)).map_err(|_| Closed)
    }
}
