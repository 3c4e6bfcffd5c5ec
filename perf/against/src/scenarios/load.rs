//! The loops that time a scenario, and the check that no message is lost.

use std::iter::Sum;
use std::thread;
use std::time::{Duration, Instant};

use mainspring::{Engine, Receiver, Sender, SharedSender};

/// The time for one or two threads. Many short runs tell more than a few long ones.
pub(crate) const SHORT: Duration = Duration::from_millis(50);
/// The time for more threads than cores, which need many time slices to settle.
pub(crate) const LONG: Duration = Duration::from_millis(150);

/// The messages that were sent or received. Each message has a number.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Count {
    messages: u64,
    sum: u64,
}

impl Count {
    pub(crate) fn add(&mut self, number: u64) {
        self.messages += 1;
        self.sum = self.sum.wrapping_add(number);
    }

    pub(crate) fn of(numbers: impl IntoIterator<Item = u64>) -> Self {
        let mut count = Self::default();
        numbers.into_iter().for_each(|number| count.add(number));
        count
    }

    /// Panics unless each of these messages was received `copies` times.
    pub(crate) fn check(self, copies: usize, received: Self) {
        assert_eq!(received, (0..copies).map(|_| self).sum(), "messages were lost or changed");
    }

    /// Returns the time since `began`, divided by the messages.
    pub(crate) fn ns_each(self, began: Instant) -> f64 {
        began.elapsed().as_nanos() as f64 / self.messages as f64
    }
}

impl Sum for Count {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        counts.fold(Self::default(), |all, count| Self {
            messages: all.messages + count.messages,
            sum: all.sum.wrapping_add(count.sum),
        })
    }
}

/// Calls `step` with 0, 1, 2 and so on, until the deadline. It reads the time after each 64 calls.
pub(crate) fn repeat_until(deadline: Instant, mut step: impl FnMut(u64)) -> Count {
    let mut calls = 0;
    while calls == 0 || Instant::now() < deadline {
        for number in calls..calls + 64 {
            step(number);
        }
        calls += 64;
    }
    Count::of(0..calls)
}

/// Returns the nanoseconds for one call of `step`.
pub(crate) fn time_each(step: impl FnMut(u64)) -> f64 {
    let began = Instant::now();
    repeat_until(began + SHORT, step).ns_each(began)
}

/// Returns `count` senders to one receiver, each with a lane of its own.
pub(crate) fn lanes<T: Send + 'static>(
    engine: &Engine,
    to: &Receiver<T>,
    count: usize,
) -> Vec<Sender<T>> {
    let address = to.address();
    (0..count).map(|_| engine.sender(&address).unwrap()).collect()
}

/// Returns a channel with `count` senders, each with a lane of its own.
pub(crate) fn fan_in(count: usize) -> (Vec<Sender<u64>>, Receiver<u64>) {
    let engine = Engine::new();
    let receiver = engine.receiver();
    (lanes(&engine, &receiver, count), receiver)
}

/// Returns a channel with `count` senders, which share one lane of so many slots.
pub(crate) fn shared_lane(count: usize, slots: usize) -> (Vec<SharedSender<u64>>, Receiver<u64>) {
    let (sender, receiver) = Engine::new().options().capacity(slots).channel().unwrap();
    (vec![sender.into_shared(); count], receiver)
}

/// Returns a reader for [`flood`], which receives until its channel is closed.
pub(crate) fn reader(mut receiver: Receiver<u64>) -> impl FnOnce() -> Count + Send {
    move || Count::of(receiver.messages().map(|(_, number)| number))
}

/// Sends as fast as possible, with a thread for each sender and each reader. Each message has to arrive `copies`
/// times. Returns the nanoseconds for one message, until the last reader has ended.
pub(crate) fn flood(
    time: Duration,
    senders: impl IntoIterator<Item = impl FnMut(u64) + Send>,
    readers: impl IntoIterator<Item = impl FnOnce() -> Count + Send>,
    copies: usize,
) -> f64 {
    thread::scope(|scope| {
        let readers = Vec::from_iter(readers.into_iter().map(|read| scope.spawn(read)));
        // The readers start meanwhile.
        thread::sleep(Duration::from_millis(2));

        let began = Instant::now();
        let start = |send| scope.spawn(move || repeat_until(began + time, send));
        let senders = Vec::from_iter(senders.into_iter().map(start));
        let sent: Count = senders.into_iter().map(|it| it.join().unwrap()).sum();
        sent.check(copies, readers.into_iter().map(|it| it.join().unwrap()).sum());
        sent.ns_each(began)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic = "messages were lost"]
    fn a_flood_fails_if_one_message_is_lost() {
        let (mut sender, receiver) = mainspring::Engine::new().channel();
        let send_all_but_the_first = move |number| {
            if number > 0 {
                sender.send(number).unwrap();
            }
        };
        flood(Duration::ZERO, [send_all_but_the_first], [reader(receiver)], 1);
    }
}
