//! Calls an async handler, so that a task can be `Send` although its handler borrows.
//!
//! The future of an `AsyncFnMut` borrows the handler for some lifetime `'h`, and exists only if the handler outlives
//! `'h`. When rustc checks that a task is `Send`, it forgets how the lifetimes inside the task relate, and asks for
//! that bound with every `'h`. A handler that borrows a local variable cannot meet it: "implementation of `Send` is not
//! general enough". `Call` asks the same question for one `'h`, which rustc may choose.

#![expect(
    unsafe_code,
    reason = "stable Rust cannot name the future of an async closure, so no bound can"
)]

use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use crate::Seq;

/// The future `F` that the function `S` has returned for a handler `H` and a message `T`.
struct Call<F, S, H, T> {
    future: F,
    origin: PhantomData<fn(S, H, T)>,
}

/// A function that returns a `Send` value for these arguments.
trait ReturnsSend<H, M> {}

impl<S: FnOnce(H, Seq, M) -> F, F: Send, H, M> ReturnsSend<H, M> for S {}

/// Returns the future of `handler(seq, message)`, which is `Send` if the handler's own future is.
///
/// A handler that holds an `Rc` over an `.await` is refused:
///
/// ```compile_fail
/// # use mainspring::{Engine, supervise::*};
/// # let inbox = Kept::new(Engine::new().channel::<String>().1);
/// let counter = Child::task_once("counter", |cx| async move {
///     let mut bytes = 0;
///     let count = async |_, line: &String| {
///         let _local = std::rc::Rc::new(0);
///         smol::future::yield_now().await;
///         bytes += line.len();
///         Ok::<_, String>(())
///     };
///     inbox.serve_async(&cx, count).await
/// });
/// ```
pub(super) fn call<T: 'static, E>(
    handler: &mut impl AsyncFnMut(Seq, &T) -> Result<(), E>,
    seq: Seq,
    message: &T,
) -> impl Future<Output = Result<(), E>> {
    Call::new(start, handler, seq, message)
}

fn start<T, E>(
    handler: &mut impl AsyncFnMut(Seq, &T) -> Result<(), E>,
    seq: Seq,
    message: &T,
) -> impl Future<Output = Result<(), E>> {
    handler(seq, message)
}

impl<F, S, H, T> Call<F, S, H, T> {
    fn new<'h, 'm>(start: S, handler: &'h mut H, seq: Seq, message: &'m T) -> Self
    where
        S: FnOnce(&'h mut H, Seq, &'m T) -> F,
    {
        Self { future: start(handler, seq, message), origin: PhantomData }
    }
}

// The bound differs from `F: Send` only in `'h`. A future depends on `'h` only by references to what an async closure
// has captured: other handlers return a type without it.
// SAFETY: `new` alone makes a `Call`, so `F` is what `S` returns. That is `Send` for every lifetime of the message and
// for one `'h`, and whether a reference is `Send` does not depend on its lifetime.
unsafe impl<'h, F, S, H: 'h, T: 'static> Send for Call<F, S, H, T> where
    S: for<'m> ReturnsSend<&'h mut H, &'m T>
{
}

impl<F: Future, S, H, T> Future for Call<F, S, H, T> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        // SAFETY: the field is pinned with the `Call`, which never moves it, has no destructor, and is `Unpin` only if
        // the field is.
        unsafe { self.map_unchecked_mut(|call| &mut call.future) }.poll(cx)
    }
}
