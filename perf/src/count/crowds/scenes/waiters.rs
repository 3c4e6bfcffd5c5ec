//! The scenes of handles that wait: workers, blocked senders, waiters for the clock, requests, and readers of slots.

use std::pin::{Pin, pin};
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use mainspring::{Engine, Seq, SharedReceiver, Slot};

use super::{Others, Outcome, closing, ensure, poll, row, stream, wake};

/// Puts the index of a worker into the queue of those to poll.
struct WorkerWaker {
    worker: usize,
    woken: mpsc::Sender<usize>,
}

impl Wake for WorkerWaker {
    fn wake(self: Arc<Self>) {
        self.woken.send(self.worker).ok();
    }
}

pub(super) fn idle_workers(engine: &Engine, others: Others) -> Outcome {
    let (mut sender, mut receiver) = engine.channel();
    let progress = receiver.progress();
    let shared = receiver.into_shared();
    let workers = &*others.crowd(engine, || Ok(shared.clone()))?;
    let calls = Vec::from_iter(workers.iter().map(SharedReceiver::recv_async)).leak();
    let (woken, to_poll) = mpsc::channel();
    let waker = |worker| Waker::from(Arc::new(WorkerWaker { worker, woken: woken.clone() }));
    let wakers = Vec::from_iter((0..others.kept).map(waker));
    // Polls a worker until it waits. Returns whether it has received a message.
    let mut run = |worker: usize| {
        let mut context = Context::from_waker(&wakers[worker]);
        let mut has_received = false;
        while let Poll::Ready(Ok(_)) = Pin::new(&mut calls[worker]).poll(&mut context) {
            calls[worker] = workers[worker].recv_async();
            has_received = true;
        }
        has_received
    };
    ensure(!(0..others.kept).any(&mut run))?;

    // Only the wakers tell which worker gets a message: an offer expires if this process is delayed.
    stream("send, recv_async, park").count(|| {
        sender.try_send(1_u64)?;
        while !run(to_poll.recv_timeout(Duration::from_secs(60))?) {}
        Ok(())
    })?;
    row("a worker parks, and is dropped")
        .count(|| ensure(poll(pin!(shared.clone().recv_async())).is_pending()))?;
    row("Progress::now").count(|| Ok(progress.now()))?;
    row("len of the receiver").count(|| Ok(shared.len()))
}

pub(super) fn busy_workers(engine: &Engine, others: Others) -> Outcome {
    let (mut sender, mut receiver) = engine.channel();
    let progress = receiver.progress();
    let shared = receiver.into_shared();
    // A worker is busy with its message until it asks for the next one.
    let mut employ = |worker: &SharedReceiver<u64>| {
        sender.try_send(1)?;
        Ok(worker.try_recv()?)
    };
    let workers = others.crowd(engine, || {
        let worker = shared.clone();
        employ(&worker).map(|_| worker)
    })?;

    stream("send, try_recv").count(|| employ(&workers[others.kept / 2]))?;
    let mut turn = 0;
    stream("send, each receives in turn").count(|| {
        turn += 1;
        employ(&workers[(turn - 1) % others.kept])
    })?;
    row("a worker for one message").count(|| employ(&shared.clone()))?;
    row("Progress::now").count(|| Ok(progress.now()))
}

/// Polls a future until it has parked.
fn parked<F: Future>(future: F) -> Outcome<Pin<Box<F>>> {
    let mut future = Box::pin(future);
    ensure((0..2).all(|_| poll(future.as_mut()).is_pending()))?;
    Ok(future)
}

pub(super) fn waiting_senders(engine: &Engine, others: Others) -> Outcome {
    let (sender, mut receiver) = engine.options().capacity(1).channel()?;
    let sender = &*Box::leak(Box::new(sender.into_shared()));
    sender.try_send(0_u64)?;
    let send = || parked(async move { sender.clone().send_async(1).await });
    let calls = others.crowd(engine, send)?;

    row("a call parks, and is dropped").count(|| send().map(drop))?;
    let mut turns = (0..others.kept).cycle();
    row("try_recv, the oldest call ends, another parks").count(|| {
        let oldest = &mut calls[turns.next().unwrap_or_default()];
        receiver.try_recv()?;
        ensure((0..2).any(|_| poll(oldest.as_mut()).is_ready()))?;
        *oldest = send()?;
        Ok(())
    })
}

pub(super) fn clock_waiters(engine: &Engine, others: Others) -> Outcome {
    let clock = &*Box::leak(Box::new(engine.clock()));
    others.crowd(engine, || parked(clock.reached(Seq::new(1 << 40))))?;

    row("park, mark, reached").count(|| {
        let next = Seq::new(clock.now().get() + 1);
        wake(clock.reached(next), || Ok(engine.marker().mark().map(drop)?))
    })
}

pub(super) fn requests(engine: &Engine, others: Others) -> Outcome {
    others.crowd(engine, || {
        let (reply, answer) = engine.reply::<u64>();
        Ok((reply, parked(answer.into_future())?))
    })?;

    row("reply, park, answer").count(|| {
        let (reply, answer) = engine.reply();
        wake(answer.into_future(), || ensure(reply.send(1_u64).is_ok()))
    })?;
    closing(engine)
}

/// Counts the calls of one slot.
fn publishing(engine: &Engine, slot: &Slot<u64>) -> Outcome {
    let (mut publisher, mut latest) = (slot.publisher(), slot.latest());
    row("park, publish, changed")
        .count(|| wake(latest.changed(), || Ok(publisher.publish(1).map(drop)?)))?;
    row("Engine::cut").count(|| Ok(engine.cut()?))
}

pub(super) fn slots(engine: &Engine, others: Others) -> Outcome {
    others.crowd(engine, || {
        let slot = engine.slot();
        let mut publisher = slot.publisher();
        if others.have_sent {
            publisher.publish(0_u64)?;
        }
        Ok((slot, publisher))
    })?;
    publishing(engine, &engine.slot())?;
    closing(engine)
}

pub(super) fn slot_readers(engine: &Engine, others: Others) -> Outcome {
    let slot = engine.slot();
    others.crowd(engine, || Ok(slot.latest()))?;
    publishing(engine, &slot)
}
