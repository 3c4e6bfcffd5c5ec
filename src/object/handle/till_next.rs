//! `for_each_till_next`: runs a future for each item of a stream, until the next item comes.

use std::future::poll_fn;
use std::ops::{Deref, DerefMut};
use std::pin::pin;
use std::sync::Arc;

use futures_core::Stream;
use parking_lot::Mutex;

/// Adds [`for_each_till_next`](Self::for_each_till_next) to all streams.
pub trait ObjectStreamExt: Stream + Sized {
    /// Runs a future for each item, and drops it when the next item comes or the stream ends.
    ///
    /// Each future gets `context` on loan, and the call returns it at the end.
    ///
    /// ```
    /// # use futures_util::{SinkExt, StreamExt};
    /// # use mainspring::object::*;
    /// async fn count_seconds(sink: ObjectStateSink) {
    ///     let (states, params) = sink.split();
    ///     let counting = params.for_each_till_next(states, |mut states, _| async move {
    ///         for second in 0_u64.. {
    ///             states.send(ObjectState::new(second).json_serialize()).await.ok();
    ///             tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    ///         }
    ///     });
    ///     drop(counting.await); // when the sink has ended
    /// }
    /// ```
    ///
    /// # Panics
    ///
    /// If the loan of the context outlives the future that it was given to.
    fn for_each_till_next<C, F: Future<Output = ()>>(
        self,
        mut context: C,
        mut work: impl FnMut(ForEachTillNextContext<C>, Self::Item) -> F,
    ) -> impl Future<Output = C> {
        async move {
            let (mut stream, lender) = (pin!(self), Arc::new(Mutex::new(None)));
            let mut next = poll_fn(|cx| stream.as_mut().poll_next(cx)).await;
            while let Some(item) = next {
                let loan =
                    ForEachTillNextContext { context: Some(context), lender: lender.clone() };
                let mut running = pin!(Some(work(loan, item)));
                next = poll_fn(|cx| {
                    if running.as_mut().as_pin_mut().is_some_and(|it| it.poll(cx).is_ready()) {
                        running.set(None);
                    }
                    stream.as_mut().poll_next(cx)
                })
                .await;
                running.set(None);
                context = lender.lock().take().expect("the context has outlived its future");
            }
            context
        }
    }
}

impl<S: Stream> ObjectStreamExt for S {}

/// The context of [`for_each_till_next`](ObjectStreamExt::for_each_till_next), on loan to one future.
#[derive(Debug)]
pub struct ForEachTillNextContext<C> {
    context: Option<C>,
    lender: Arc<Mutex<Option<C>>>,
}

impl<C> Deref for ForEachTillNextContext<C> {
    type Target = C;

    fn deref(&self) -> &C {
        self.context.as_ref().expect("only the destructor takes the context")
    }
}

impl<C> DerefMut for ForEachTillNextContext<C> {
    fn deref_mut(&mut self) -> &mut C {
        self.context.as_mut().expect("only the destructor takes the context")
    }
}

impl<C> Drop for ForEachTillNextContext<C> {
    fn drop(&mut self) {
        *self.lender.lock() = self.context.take();
    }
}
