//! Merging with crossbeam-channel: all senders share one channel, or `select!` reads four.

use crossbeam_channel::{Receiver as Channel, bounded, never, select};

use super::channels::Crossbeam;
use super::ends::OtherSender;
use super::{Closed, Merge, Merged, Receiver, Sender};
use crate::load::Load;
use crate::message::{Message, Other};

impl Merge for Crossbeam {
    fn merge<T: Message>(
        &self,
        load: &Load,
    ) -> Merged<impl Sender<T>, impl Sender<T>, impl Receiver<T>> {
        let (sender, receiver) = bounded::<T>(load.capacity);
        let two = || [sender.clone(), sender.clone()];
        Ok((two(), two(), receiver))
    }
}

#[derive(Default)]
pub(crate) struct Select;

impl Merge for Select {
    fn merge<T: Message>(
        &self,
        load: &Load,
    ) -> Merged<impl Sender<T>, impl Sender<T>, impl Receiver<T>> {
        let [(first, of_first), (second, of_second)] =
            [(); 2].map(|()| bounded::<T>(load.capacity));
        let [(third, of_third), (fourth, of_fourth)] =
            [(); 2].map(|()| bounded::<Other<T>>(load.capacity));
        let receiver =
            Selected { one: [of_first, of_second], other: [of_third, of_fourth], open: 4 };
        Ok(([first, second], [third, fourth].map(OtherSender), receiver))
    }
}

struct Selected<T> {
    one: [Channel<T>; 2],
    other: [Channel<Other<T>>; 2],
    /// The number of channels that are not known to be closed.
    open: usize,
}

impl<T> Selected<T> {
    /// A channel without a sender is always ready, so one that is never ready replaces it.
    #[cold]
    fn close(&mut self, ended: usize) {
        match ended {
            at @ 0..2 => self.one[at] = never(),
            at => self.other[at - 2] = never(),
        }
        self.open -= 1;
    }
}

impl<T: Message> Receiver<T> for Selected<T> {
    #[inline]
    fn recv(&mut self) -> Result<T, Closed> {
        while self.open > 0 {
            let ([first, second], [third, fourth]) = (&self.one, &self.other);
            let selected = select! {
                recv(first) -> value => value.or(Err(0)),
                recv(second) -> value => value.or(Err(1)),
                recv(third) -> value => value.map(|Other(value)| value).or(Err(2)),
                recv(fourth) -> value => value.map(|Other(value)| value).or(Err(3)),
            };
            match selected {
                Ok(value) => return Ok(value),
                Err(ended) => self.close(ended),
            }
        }
        Err(Closed)
    }

    #[inline]
    fn recv_batch(&mut self, max: usize, mut take: impl FnMut(T)) -> Result<usize, Closed> {
        take(self.recv()?);
        let mut taken = 1;
        for channel in &self.one {
            taken += channel.try_iter().take(max - taken).map(&mut take).count();
        }
        for channel in &self.other {
            let more = channel.try_iter().take(max - taken);
            taken += more.map(|Other(value)| take(value)).count();
        }
        Ok(taken)
    }
}
