//! The receiving threads of a round. Each changes between the forms of receiving.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use mainspring::{
    Event, Merge, Progress, Receiver, RecvError, RecvTimeoutError, Seq, SharedReceiver,
    TryRecvError,
};
use smol::stream::StreamExt;

use super::{Message, World};
use crate::support::executors::{block_on, poll_times};

const MOMENT: Duration = Duration::from_micros(50);

fn timed<T>(result: Result<T, RecvTimeoutError>) -> Result<T, TryRecvError> {
    result.map_err(|error| match error {
        RecvTimeoutError::Timeout => TryRecvError::Empty,
        RecvTimeoutError::Notice => TryRecvError::Notice,
        _ => TryRecvError::Closed,
    })
}

/// Polls a future a few times, and cancels it.
fn cancelled<T>(
    polls: usize,
    future: impl Future<Output = Result<T, RecvError>> + Unpin,
) -> Result<T, TryRecvError> {
    Ok(block_on(poll_times(polls, future)).ok_or(TryRecvError::Empty)??)
}

/// Reads a receiver to its end. It never overtakes `ahead`, and its numbers rise.
pub(super) fn read(
    world: &World,
    mut rng: fastrand::Rng,
    mut rx: Receiver<Message>,
    ahead: Option<&Progress>,
) {
    let (last, mut caught_up, mut form) = (Cell::new(Seq::ZERO), Seq::ZERO, 0);
    loop {
        let take = |seq, message: &Message| {
            assert!(seq > last.replace(seq).max(caught_up), "O4, O5: {seq} is too low");
            assert!(ahead.is_none_or(|ahead| ahead.now() >= seq), "{seq} has overtaken");
            world.receive(seq, message);
        };
        let take_one = |(seq, message)| take(seq, &message);
        let result = match form {
            0 => rx.recv().map(take_one).map_err(Into::into),
            1 => block_on(rx.recv_async()).map(take_one).map_err(Into::into),
            2 => rx.try_recv().map(take_one),
            3 => timed(rx.recv_timeout(MOMENT)).map(take_one),
            4 => cancelled(rng.usize(1..12), rx.recv_async()).map(take_one),
            5 => rx.handle_batch_ref(3, take).map(drop).map_err(Into::into),
            7 => timed(rx.handle_batch_timeout(3, MOMENT, |seq, it| take(seq, &it))).map(drop),
            _ => rx.recv_event().map_err(Into::into).map(|event| match event {
                Event::Message(seq, message) => take_one((seq, message)),
                Event::Clock(seq) => assert!(seq > last.replace(seq), "O4: {seq}"),
                _ => {}
            }),
        };

        form = match result {
            Err(TryRecvError::Closed) => return,
            Err(TryRecvError::Notice) => 6,
            _ => rng.u8(..8),
        };
        let now = rx.caught_up_to();
        assert!(now >= std::mem::replace(&mut caught_up, now), "caught_up_to has fallen");
    }
}

/// Reads a merge as a stream, and adds each receiver that comes, as a `select!` loop does.
pub(super) fn read_merge(world: &World, mut new_inputs: Receiver<Receiver<Message>>) {
    let (quiet, first) = world.engine.channel();
    let (mut quiet, mut all) = (Some(quiet), Some(Merge::from(first)));
    block_on(poll_fn(|cx| {
        loop {
            match all.as_mut().unwrap().poll_next(cx) {
                Poll::Ready(Some((seq, message))) => world.receive(seq, &message),
                Poll::Ready(None) => return Poll::Ready(()),
                Poll::Pending if quiet.is_none() => return Poll::Pending,
                Poll::Pending => match std::task::ready!(new_inputs.poll_next(cx)) {
                    Some((_, input)) => all = all.take().map(|all| all.merge(input).unwrap()),
                    None => quiet = None,
                },
            }
        }
    }));
}

/// Takes jobs until the receiver closes.
pub(super) fn work(world: &World, mut rng: fastrand::Rng, jobs: &SharedReceiver<Message>) {
    loop {
        let take = |seq, message| world.receive(seq, &message);
        let take_one = |(seq, message)| take(seq, message);
        let result = match rng.u8(..8) {
            0 => jobs.recv().map(take_one).map_err(Into::into),
            1 => block_on(jobs.recv_async()).map(take_one).map_err(Into::into),
            2 => jobs.try_recv().map(take_one),
            3 => timed(jobs.recv_timeout(MOMENT)).map(take_one),
            4 => timed(jobs.handle_batch_timeout(3, MOMENT, take)).map(drop),
            5 => block_on(jobs.handle_batch_async(3, take)).map(drop).map_err(Into::into),
            6 => block_on(jobs.clone().next()).map(take_one).ok_or(TryRecvError::Closed),
            _ => cancelled(rng.usize(1..40), jobs.recv_async()).map(take_one),
        };
        if result == Err(TryRecvError::Closed) {
            return;
        }
    }
}
