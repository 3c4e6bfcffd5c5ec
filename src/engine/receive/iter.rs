//! A receiver, a shared receiver or a merge in a `for` loop.

use super::Receiver;
use super::forms::Receiving;
use super::merge::Merge;
use super::shared_receiver::{SharedMessages, SharedReceiver};
use crate::engine::clock::Seq;
use crate::engine::error::RecvError;

/// Iterates over the messages of a receiver until it closes, or a [notice](crate::Notice) comes next.
///
/// [`Receiver::messages`] returns it.
#[derive(Debug)]
pub struct Messages<'a, T: Send + 'static> {
    pub(super) receiver: &'a mut Receiver<T>,
}

impl<T: Send + 'static> Iterator for Messages<'_, T> {
    type Item = (Seq, T);

    fn next(&mut self) -> Option<Self::Item> {
        self.receiver.recv().ok()
    }
}

/// Owns a [`Receiver`], a [`SharedReceiver`] or a [`Merge`], and iterates over its messages until it closes.
///
/// It skips [notices](crate::Notice), as a `Stream` does: if it ended there, the messages behind the notice would
/// be dropped with it. A loop over `&mut receiver` is one over [`Receiver::messages`], and stops at a notice.
///
/// ```
/// let (mut tx, rx) = mainspring::Engine::new().channel();
/// std::thread::spawn(move || tx.send_batch(["buy", "sell"]).is_ok());
/// for (seq, order) in rx {
///     println!("{seq}: {order}");
/// }
/// ```
///
/// # Blocking
///
/// Each step blocks the thread until there is a message.
#[derive(Debug)]
pub struct IntoMessages<R>(R);

impl<T: Send + 'static> IntoIterator for Receiver<T> {
    type Item = (Seq, T);
    type IntoIter = IntoMessages<Self>;

    fn into_iter(self) -> Self::IntoIter {
        IntoMessages(self)
    }
}

impl<T: Send + 'static> Iterator for IntoMessages<Receiver<T>> {
    type Item = (Seq, T);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        next_past_notices(&mut self.0, Receiver::recv)
    }
}

impl<M: 'static> IntoIterator for Merge<M> {
    type Item = (Seq, M);
    type IntoIter = IntoMessages<Self>;

    fn into_iter(self) -> Self::IntoIter {
        IntoMessages(self)
    }
}

impl<M: 'static> Iterator for IntoMessages<Merge<M>> {
    type Item = (Seq, M);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        next_past_notices(&mut self.0, Merge::recv)
    }
}

impl<T: Send + 'static> IntoIterator for SharedReceiver<T> {
    type Item = (Seq, T);
    type IntoIter = IntoMessages<Self>;

    fn into_iter(self) -> Self::IntoIter {
        IntoMessages(self)
    }
}

impl<T: Send + 'static> Iterator for IntoMessages<SharedReceiver<T>> {
    type Item = (Seq, T);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.recv().ok()
    }
}

#[expect(clippy::into_iter_without_iter, reason = "that method is `messages`")]
impl<'a, T: Send + 'static> IntoIterator for &'a mut Receiver<T> {
    type Item = (Seq, T);
    type IntoIter = Messages<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.messages()
    }
}

#[expect(clippy::into_iter_without_iter, reason = "that method is `messages`")]
impl<'a, T: Send + 'static> IntoIterator for &'a SharedReceiver<T> {
    type Item = (Seq, T);
    type IntoIter = SharedMessages<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.messages()
    }
}

#[inline]
fn next_past_notices<R: Receiving, M>(
    receiving: &mut R,
    recv: impl Fn(&mut R) -> Result<M, RecvError>,
) -> Option<M> {
    loop {
        let received = recv(receiving);
        if !matches!(received, Err(RecvError::Notice)) {
            return received.ok();
        }
        let (waiter, reader) = receiving.parts();
        waiter.pass_notice(reader);
    }
}
