//! The sending threads of a round. Each step is one feature, in one of its forms.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;
use std::time::Duration;

use mainspring::{Arena, Broadcaster, GroupTarget, Notice, Outbox, Sender, Seq, Target};

use super::{Ends, Message, World, bytes_of};
use crate::support::executors::block_on;

const STEPS: u32 = 120;
const MOMENT: Duration = Duration::from_micros(50);

struct Author<'a> {
    world: &'a World,
    rng: fastrand::Rng,
    ends: &'a Ends,
    arena: Arena,
    /// To the audit, the desk and the shared receiver, each with the name of the handle.
    senders: [(u64, Sender<Message>); 3],
    outbox: (u64, Outbox),
    targets: [Target<Message>; 3],
    to_workers: GroupTarget<Message>,
    feed: (u64, Broadcaster<Message>),
}

/// Sends by a sender or a shared sender, in any form. Returns none if the value came back, else its number if known.
macro_rules! send_somehow {
    ($form:expr, $tx:expr, $message:expr) => {
        match $form {
            0 => $tx.send($message).ok().map(|()| None),
            1 => $tx.try_send($message).ok().map(|()| None),
            2 => $tx.send_timeout($message, MOMENT).ok().map(|()| None),
            3 => block_on($tx.send_async($message)).ok().map(|()| None),
            4 => $tx.send_stamped($message).ok().map(Some),
            _ => block_on($tx.send_stamped_async($message)).ok().map(Some),
        }
    };
}

/// Takes the steps of one author. Only the leader changes the members of the group.
pub(super) fn write(world: &World, rng: fastrand::Rng, ends: &Ends, is_leader: bool) {
    let World { engine, addresses, .. } = world;
    let name = || world.ids.fetch_add(1, SeqCst);
    let mut outbox = engine.outbox();
    // An outbox to the audit would put it into the shard of the others.
    let targets = [1, 2, 2].map(|index| outbox.add(&addresses[index]).unwrap());
    let mut author = Author {
        senders: addresses.each_ref().map(|to| (name(), engine.sender(to).unwrap())),
        to_workers: outbox.add_group(&world.workers).unwrap(),
        outbox: (name(), outbox),
        feed: (name(), world.quotes.broadcaster()),
        targets,
        arena: Arena::with_capacity(1 << 10),
        world,
        rng,
        ends,
    };
    for _ in 0..STEPS {
        match (author.rng.u8(..12), is_leader) {
            (0..=2, _) => author.send_directly(),
            (3, _) => author.send_shared(),
            (4 | 5, _) => author.send_by_outbox(),
            (6, _) => author.send_to_a_new_input(),
            (7, _) => author.replace_a_sender(),
            (8, _) => author.mark_or_notify(),
            (9, true) => author.change_members(),
            (10, _) => {
                ends.state.send_modify(|state| *state = world.known.load(SeqCst)).unwrap();
            }
            _ => author.broadcast(),
        }
        if let Some(state) = world.state.latest().get() {
            assert!(state.seq().get() > *state, "O3 of a state");
        }
    }
}

impl Author<'_> {
    fn message(&mut self, handle: u64) -> Message {
        let id = self.world.ids.fetch_add(1, SeqCst);
        Message {
            id,
            frame: self.arena.copy(&bytes_of(id)),
            handle,
            after: self.world.known.load(SeqCst),
            is_broadcast: false,
            is_received: Arc::default(),
            reply: Arc::default(),
        }
    }

    /// Sends a message by `send`, and often waits until it was received, or answered.
    fn deliver(
        &mut self,
        handle: u64,
        send: impl FnOnce(&mut Self, Message) -> Option<Option<Seq>>,
    ) {
        let message = self.message(handle);
        let (id, is_received) = (message.id, message.is_received.clone());
        let answer = (self.rng.u8(..6) == 0).then(|| {
            let (reply, answer) = self.world.engine.reply();
            *message.reply.lock() = Some(reply);
            answer
        });
        let Some(stamp) = send(self, message) else { return };
        self.world.sent.lock().insert(id, stamp);
        stamp.into_iter().for_each(|seq| self.world.learn(seq));

        if let Some(mut answer) = answer {
            let (seq, asked) =
                if self.rng.bool() { answer.wait() } else { block_on(answer) }.unwrap();
            assert!(seq.get() > asked, "O3 of a reply");
        } else if self.rng.bool() {
            // Without a call of the engine, which could make up for a lost wake-up.
            is_received.wait();
        }
    }

    fn send_directly(&mut self) {
        let (to, form) = (self.rng.usize(..3), self.rng.u8(..6));
        if self.rng.bool() {
            mainspring::parts::open_with_next_call(&mut self.senders[to].1);
        }
        self.deliver(self.senders[to].0, |author, message| {
            let stamp = send_somehow!(form, author.senders[to].1, message)?;
            if let Some(seq) = stamp.filter(|_| to == 0) {
                assert!(author.world.audited.wait_handled(seq).unwrap() >= seq);
            }
            Some(stamp)
        });
    }

    /// Two threads have no order in one shared sender, so each message counts as of a handle of its own.
    fn send_shared(&mut self) {
        let (handle, form) = (self.world.ids.fetch_add(1, SeqCst), self.rng.u8(..11));
        self.deliver(handle, |author, message| {
            let tx = &author.ends.shared;
            let is_sent = match form {
                0..6 => return send_somehow!(form, tx, message),
                6 => block_on(tx.reserve_async()).unwrap().send(message).is_ok(),
                7 => tx.clone().try_reserve_owned().ok()?.send(message).is_ok(),
                8 => tx.reserve_many(tx.capacity()).unwrap().next()?.send(message).is_ok(),
                9 => tx.send_batch([message]).is_ok(),
                _ => !tx.wait_closed(MOMENT) && tx.send(message).is_ok(),
            };
            is_sent.then_some(None)
        });
    }

    fn send_by_outbox(&mut self) {
        let (to, group, form) =
            (self.targets[self.rng.usize(..3)], self.to_workers, self.rng.u8(..8));
        self.deliver(self.outbox.0, |author, message| {
            let out = &mut author.outbox.1;
            let is_sent = match form {
                0 => out.send(to, message).is_ok(),
                1 => out.try_send(to, message).is_ok(),
                2 => out.send_timeout(to, message, MOMENT).is_ok(),
                3 => block_on(out.send_async(to, message)).is_ok(),
                4 => out.send_keyed(group, &message.id.clone(), message).is_ok(),
                5 => out.try_send_next(group, message).is_ok(),
                6 => block_on(out.send_next_async(group, message)).is_ok(),
                _ => out.send_all(group, message).is_ok(),
            };
            is_sent.then(|| author.rng.bool().then(|| block_on(out.stamped_async()).unwrap()))
        });
    }

    fn send_to_a_new_input(&mut self) {
        let (mut tx, rx) = self.world.engine.channel();
        if self.rng.u8(..4) == 0 {
            // The merge gets a receiver that has closed itself, with its message.
            let handle = self.world.ids.fetch_add(1, SeqCst);
            let message = self.message(handle);
            self.world.sent.lock().insert(message.id, None);
            tx.send(message).unwrap();
            rx.keep_open().unwrap();
            rx.close();
            assert!(tx.send(self.message(handle)).is_err());
            return self.ends.inputs.send(rx).unwrap();
        }
        self.ends.inputs.send(rx).unwrap();
        // Now and then the merge has the input, and is parked, before the message comes.
        (0..self.rng.u8(..40)).for_each(|_| thread::yield_now());
        let handle = self.world.ids.fetch_add(1, SeqCst);
        self.deliver(handle, |_, message| tx.send(message).ok().map(|()| None));
    }

    /// Ends a sender by a drop or a fence. The gate opens after its last message.
    fn replace_a_sender(&mut self) {
        let (marker, to) = (self.world.engine.marker(), self.rng.usize(..3));
        let next = (self.world.ids.fetch_add(1, SeqCst), self.senders[to].1.new_lane());
        let (_, mut tx) = std::mem::replace(&mut self.senders[to], next);
        let (sources, last) = ([tx.source()], tx.stamped());
        let mut gate = marker.gate(&sources).unwrap();
        assert_eq!(gate.seq(), None);

        if self.rng.bool() {
            marker.fence(&sources).unwrap().wait().unwrap();
            assert_eq!(tx.stamped(), last);
        } else {
            drop(tx);
        }
        assert!(gate.wait().unwrap() > last.unwrap_or(Seq::ZERO));
    }

    fn mark_or_notify(&mut self) {
        let World { engine, addresses, known, .. } = self.world;
        let before = known.load(SeqCst);
        let ticket = match self.rng.usize(..5) {
            to @ 0..3 => engine.notify(&addresses[to], Notice::new(())).unwrap(),
            3 => self.outbox.1.submit(),
            _ => engine.marker().submit(),
        };
        let seq = block_on(ticket).unwrap();
        assert!(seq.get() > before, "O3 of a mark");
        assert!(engine.clock().wait_for(seq).unwrap() >= seq);
        self.world.learn(seq);
    }

    /// The audit is no member for most of the time, so that broadcasts in its shard are for no receiver.
    fn change_members(&mut self) {
        let World { quotes, addresses: [audit, ..], .. } = self.world;
        quotes.join(audit).unwrap();
        self.broadcast();
        // A removal would end the receiver behind the audit.
        if self.world.is_desk_behind || self.rng.bool() {
            quotes.leave(audit)
        } else {
            quotes.remove(audit)
        };
    }

    fn broadcast(&mut self) {
        for _ in 0..self.rng.u8(1..4) {
            let message = Message { is_broadcast: true, ..self.message(self.feed.0) };
            self.feed.1.send(message).unwrap();
        }
        if self.rng.bool() {
            let (handle, form) = (self.world.ids.fetch_add(1, SeqCst), self.rng.u8(..6));
            let message = Message { is_broadcast: true, ..self.message(handle) };
            let stamp = send_somehow!(form, self.ends.feed, message).flatten();
            stamp.into_iter().for_each(|seq| self.world.learn(seq));
        }
    }
}
