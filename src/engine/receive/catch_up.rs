//! `catch_up`: a receiver takes all its messages up to a sequence number, and moves its progress there.

use super::Receiver;
use super::event_reader::EventReader;
use super::forms::{Next, Reader};
use crate::engine::clock::Seq;
use crate::engine::driver::Policy;
use crate::engine::error::{RecvError, RecvTimeoutError};

impl<T: Send + 'static> Receiver<T> {
    /// Waits until the clock has reached `seq`, and passes every message up to `seq` to `f`. Returns how many.
    ///
    /// Messages above `seq` stay. The receiver's [progress](Self::progress) moves meanwhile, and has reached `seq` in
    /// the end. That of a [stage](Self::stage) moves only as far as the stage has declared.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use mainspring::error::RecvError;
    /// use mainspring::{Engine, Progress, Receiver, Sender};
    ///
    /// /// Sends to the other thread, and goes on when that one has handled everything before.
    /// fn meet(mut tx: Sender<u32>, mut rx: Receiver<u32>, other: Progress) -> Result<u32, RecvError> {
    ///     let mut sum = 0;
    ///     for n in 1..=100 {
    ///         let t = tx.send_stamped(n).map_err(|_| RecvError::Closed)?;
    ///         rx.catch_up(t, |_, n| sum += n)?; // does not depend on the other thread
    ///         other.wait_handled(t).map_err(|_| RecvError::Closed)?;
    ///     }
    ///     drop(tx);
    ///     rx.messages().for_each(|(_, n)| sum += n);
    ///     Ok(sum)
    /// }
    ///
    /// let engine = Engine::new();
    /// let (to_a, mut a) = engine.channel();
    /// let (to_b, mut b) = engine.channel();
    /// let (of_a, of_b) = (a.progress(), b.progress());
    /// let thread = std::thread::spawn(move || meet(to_b, a, of_b));
    /// assert_eq!(meet(to_a, b, of_a)?, 5050);
    /// assert_eq!(thread.join().unwrap()?, 5050);
    /// # Ok(()) }
    /// ```
    ///
    /// # Blocking
    ///
    /// Blocks the thread until the clock has reached `seq`. If this receiver is [behind](Self::behind) others, the call
    /// also waits until they have handled everything up to `seq`.
    ///
    /// # Errors
    ///
    /// [`Closed`](RecvError::Closed) if the receiver closed before the clock reached `seq`, and
    /// [`Notice`](RecvError::Notice) if a [notice](crate::Notice) up to `seq` comes next. `f` has been given the
    /// messages before that.
    ///
    /// # Panics
    ///
    /// If `f` panics. The message that `f` was given has been received; the next messages have not.
    ///
    /// # Deadlocks
    ///
    /// Threads that wait for each other's progress do not deadlock if each catches up first, as above. Of all threads
    /// that wait, take the one with the lowest t. Each of the others has a higher t and has caught up to it, so it has
    /// handled everything up to the lowest: the first thread goes on. When it catches up to its next number, receives
    /// on, or drops its receiver, the next thread can go on.
    pub fn catch_up(&mut self, seq: Seq, mut f: impl FnMut(Seq, T)) -> Result<usize, RecvError> {
        let mut taken = 0;
        loop {
            match self.wait_to_catch_up(seq)? {
                Next::Clock(_) => break,
                next => next.expect_message()?,
            }
            taken += self.events.take_batch_up_to(usize::MAX, seq.get(), &mut f);
        }
        if seq > self.events.last_seq() {
            self.events.begin_quiet(seq);
        }
        self.events.publish_handled();
        Ok(taken)
    }

    fn wait_to_catch_up(&mut self, seq: Seq) -> Result<Next, RecvError> {
        let Self { waiter, events, .. } = self;
        if let Some(next) = events.find_up_to(seq) {
            return Ok(next);
        }
        // The receivers ahead go on after the engine was closed.
        let policy = match (events.is_behind(), events.shard.is_follower()) {
            (true, true) => Policy { is_behind: true, ..Policy::EVENT },
            (is_behind, _) => Policy { is_behind, ..Policy::seq(seq.get()) },
        };
        let next = waiter.wait(events, policy, None, &mut |events| events.find_up_to(seq));
        next.map_err(RecvTimeoutError::without_limit)
    }
}

impl<T: Send + 'static> EventReader<T> {
    /// Finds the next event up to `seq`. That is the clock if it has reached `seq`, and everything up to it was taken.
    fn find_up_to(&mut self, seq: Seq) -> Option<Next> {
        // First the flag and the clock, then the look: see `event_reader.rs`.
        let closed = self.is_closed();
        let now = self.now();
        let is_due = |next: Option<u64>| next.is_some_and(|next| next <= seq.get());
        let mut next = self.peek();
        while is_due(next) && self.pass_gap() {
            next = self.peek();
        }
        let ends = self.last_notice.is_some();
        if !ends && is_due(next) {
            // Dependencies hold back a gap that is still there.
            return if self.has_gap() { None } else { self.find_past_gaps() };
        }

        if now >= seq && self.cap_clock(seq.get()) == seq.get() {
            return Some(Next::Clock(seq));
        }
        if ends {
            return Some(if next.is_some() { Next::Notice } else { Next::Closed });
        }
        // If the clock has reached `seq`, only the receivers ahead are missing.
        (closed && next.is_none() && now < seq).then_some(Next::Closed)
    }
}
