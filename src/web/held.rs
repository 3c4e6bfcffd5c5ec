//! `Held`: a value that JavaScript can wait on, and close meanwhile.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use js_sys::Promise;
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::future_to_promise;

pub(crate) struct Held<T>(Rc<RefCell<Inner<T>>>);

struct Inner<T> {
    value: Option<T>,
    /// The caller waits for one promise at a time.
    waiter: Option<Waker>,
}

impl<T: 'static> Held<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Rc::new(RefCell::new(Inner { value: Some(value), waiter: None })))
    }

    /// Returns none after the close.
    pub(crate) fn with<R>(&self, work: impl FnOnce(&T) -> R) -> Option<R> {
        self.0.borrow().value.as_ref().map(work)
    }

    /// The promise resolves to what `poll` yields, or to `undefined` at the close.
    pub(crate) fn promise(
        &self,
        mut poll: impl FnMut(&mut T, &mut Context<'_>) -> Poll<Result<JsValue, JsValue>> + 'static,
    ) -> Promise {
        let inner = self.0.clone();
        future_to_promise(poll_fn(move |cx| {
            let Inner { value, waiter } = &mut *inner.borrow_mut();
            *waiter = Some(cx.waker().clone());
            value.as_mut().map_or(Poll::Ready(Ok(JsValue::UNDEFINED)), |value| poll(value, cx))
        }))
    }

    pub(crate) fn close(&self) {
        let Inner { value, waiter } = self.0.replace(Inner { value: None, waiter: None });
        drop(value);
        waiter.into_iter().for_each(Waker::wake);
    }
}
