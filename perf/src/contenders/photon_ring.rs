//! photon-ring: one ring of plain data, from which each subscriber copies each message. Its bounded form loses none.
//!
//! Its blocking calls only spin, so this contender polls with [`waiting`]. The ring cannot be closed. A subscriber
//! publishes its progress when it has copied a message, so a later stage can get a message that is not yet handled.

use photon_ring::{DependencyBarrier, Publisher, Subscribable, Subscriber};

use super::singles::{Chain, Members, OpenGroup};
use super::{Broadcast, Closed, Diamond, GROUP_SIZE, Group, Receiver, Sender, waiting};
use crate::load::Load;

#[derive(Default)]
pub(crate) struct PhotonRing;

fn ring(load: &Load) -> (Publisher<u64>, Subscribable<u64>) {
    // The second argument is the number of slots that stay free.
    photon_ring::channel_bounded(load.capacity, 0)
}

impl Broadcast for PhotonRing {
    fn broadcast(&self, load: &Load) -> Group<impl Sender, impl Receiver> {
        let (publisher, ring) = ring(load);
        Ok((publisher, (0..GROUP_SIZE).map(|_| ring.subscribe()).collect()))
    }
}

impl Diamond for PhotonRing {
    fn diamond(&self, load: &Load) -> Group<impl Sender, impl Receiver> {
        let (publisher, ring) = ring(load);
        let (first, second) = (Stage::behind(&ring, &[]), Stage::behind(&ring, &[]));
        let third = Stage::behind(&ring, &[&first.subscriber, &second.subscriber]);
        Ok((publisher, vec![first, second, third]))
    }
}

impl Chain for PhotonRing {
    fn chain(&self, load: &Load, stages: usize) -> Group<impl Sender, impl Receiver> {
        let (publisher, ring) = ring(load);
        let mut chain = Vec::<Stage>::new();
        for _ in 0..stages {
            let before = chain.last().map(|stage| &stage.subscriber);
            chain.push(Stage::behind(&ring, before.as_slice()));
        }
        Ok((publisher, chain))
    }
}

impl OpenGroup for PhotonRing {
    fn open_group(&self, load: &Load) -> (impl Sender, impl Members) {
        ring(load)
    }
}

impl Members for Subscribable<u64> {
    type Member = Subscriber<u64>;

    #[inline]
    fn join(&self) -> Self::Member {
        self.subscribe()
    }

    #[inline]
    fn join_skipping(&self) -> Self::Member {
        self.subscribe_lossy()
    }
}

impl Sender for Publisher<u64> {
    #[inline(always)]
    fn send(&mut self, value: u64) -> Result<(), Closed> {
        waiting::spin_until(|| self.try_publish(value).ok().map(Ok))
    }
}

impl Receiver for Subscriber<u64> {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        Ok(waiting::spin_until(|| Receiver::try_recv(self)))
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<u64> {
        Self::try_recv(self).ok()
    }
}

/// A subscriber, and the progress of the subscribers that it has to stay behind.
struct Stage {
    subscriber: Subscriber<u64>,
    /// `None` in a first stage.
    barrier: Option<DependencyBarrier>,
}

impl Stage {
    fn behind(ring: &Subscribable<u64>, before: &[&Subscriber<u64>]) -> Self {
        let barrier = (!before.is_empty()).then(|| DependencyBarrier::from_subscribers(before));
        Self { subscriber: ring.subscribe(), barrier }
    }
}

impl Receiver for Stage {
    #[inline(always)]
    fn recv(&mut self) -> Result<u64, Closed> {
        Ok(waiting::spin_until(|| self.try_recv()))
    }

    #[inline(always)]
    fn try_recv(&mut self) -> Option<u64> {
        match &self.barrier {
            Some(barrier) => self.subscriber.try_recv_gated(barrier).ok(),
            None => self.subscriber.try_recv().ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A scenario's sum would also be right if the stages did not wait for each other.
    #[test]
    fn a_stage_gets_a_message_only_after_the_stages_before_it() {
        fn check((mut sender, mut stages): (impl Sender, Vec<impl Receiver>)) {
            sender.send(7).unwrap();
            let received = [2, 0, 2, 1, 2].map(|stage| stages[stage].try_recv());
            assert_eq!(received, [None, Some(7), None, Some(7), Some(7)]);
        }
        check(PhotonRing.diamond(&Load::SINGLE).unwrap());
        check(PhotonRing.chain(&Load::SINGLE, 3).unwrap());
    }
}
