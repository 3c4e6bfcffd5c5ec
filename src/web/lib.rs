//! The browser client: an exchange and its link to an upstream, for JavaScript.
//!
//! The Rust half has the contracts and the protocol, as on any other client. The TypeScript half has the socket, the
//! timers, and the names that users see.
//!
//! | file | content |
//! |---|---|
//! | `lib.rs` | the exchange and its link |
//! | `held.rs` | a value that JavaScript can wait on, and close meanwhile |
//! | `handles.rs` | contracts, streams and sinks |
//! | `connection.ts` | one WebSocket after the other |
//! | `departure.ts` | what happens when the user leaves the page, and comes back |
//! | `contracts.ts`, `index.ts` | what users call |
//! | `development.ts` | the entry for a bundler's development server |
//! | `build`, `bindgen/` | make the npm package |

mod handles;
mod held;

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Poll, Wake, Waker};

use futures_util::task::AtomicWaker;
use js_sys::Promise;
use mainspring::object::{
    ClientLink, CloseReason, Exchange, Hello, ObjectDescriptor, TagDescriptor,
};
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::future_to_promise;

use handles::{Contract, Kind};

/// An exchange that is the client of a listener. A method that fails for the connection throws the code of its close.
#[wasm_bindgen]
pub struct Client {
    exchange: Exchange,
    link: ClientLink,
    hello: Hello,
    due: Arc<Due>,
}

/// The link may have something to transmit.
#[derive(Default)]
struct Due {
    is_due: AtomicBool,
    waiter: AtomicWaker,
}

impl Wake for Due {
    fn wake(self: Arc<Self>) {
        // Relaxed: the module has one thread.
        self.is_due.store(true, Relaxed);
        self.waiter.wake();
    }
}

#[wasm_bindgen]
impl Client {
    /// `instance` and `seed` are random.
    #[wasm_bindgen(constructor)]
    pub fn new(name: String, token: Option<String>, instance: u64, seed: u64) -> Self {
        let exchange = Exchange::new();
        let link = ClientLink::new(&exchange, seed).expect("a new exchange is a root");
        let hello = Hello { name, token, instance, wants_snapshot: false };
        Self { exchange, link, hello, due: Arc::default() }
    }

    /// Returns the first message of a connection.
    pub fn hello(&self) -> Vec<u8> {
        self.hello.write()
    }

    /// Takes the listener's first message. Returns the idle timeout in milliseconds.
    pub fn connect(&mut self, welcome: &[u8]) -> Result<f64, u16> {
        let idle_timeout = self.link.connect(welcome, &self.due.clone().into());
        Ok(idle_timeout.map_err(CloseReason::code)?.as_secs_f64() * 1000.0)
    }

    /// Takes a later message.
    pub fn handle(&mut self, message: &[u8]) -> Result<(), u16> {
        self.link.handle(message).map_err(CloseReason::code)
    }

    /// Returns the next message.
    pub fn transmit(&mut self) -> Result<Option<Vec<u8>>, u16> {
        self.link.transmit().map_err(CloseReason::code)
    }

    /// Returns the next of the messages that make the listener answer when it has read everything.
    pub fn probe(&mut self) -> Option<Vec<u8>> {
        self.link.probe()
    }

    /// Lets the present connection transmit large states without waiting for the listener.
    pub fn hurry(&mut self) {
        self.link.hurry();
    }

    /// Resolves when there may be a next message, or the connection has ended.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn due(&self) -> Promise {
        let due = self.due.clone();
        future_to_promise(poll_fn(move |cx| {
            due.waiter.register(cx.waker());
            // Relaxed: the module has one thread.
            if due.is_due.swap(false, Relaxed) {
                Poll::Ready(Ok(JsValue::UNDEFINED))
            } else {
                Poll::Pending
            }
        }))
    }

    /// The connection has ended, or an attempt has failed. Returns the pause before the next one, in milliseconds.
    pub fn disconnect(&mut self) -> f64 {
        self.link.disconnect();
        Waker::from(self.due.clone()).wake();
        self.link.next_pause().as_secs_f64() * 1000.0
    }

    /// Resolves when the root has answered the contracts that there are now.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn settled(&self) -> Promise {
        let settled = self.link.settled();
        future_to_promise(async {
            settled.await;
            Ok(JsValue::UNDEFINED)
        })
    }

    /// Ends the sinks, and begins to send their last states.
    pub fn leave(&mut self) {
        self.link.leave();
    }

    /// Whether a further connection would be of no use.
    pub fn has_left(&self) -> bool {
        self.link.has_left()
    }

    /// Ends all contracts. Returns whether the root has accepted each last state.
    pub fn end(&mut self) -> bool {
        self.link.end()
    }

    /// The name and the tags are JSON texts.
    pub fn observe_object(&self, name: &str, tags: Vec<String>) -> Result<Contract, JsError> {
        let object = ObjectDescriptor::from_json_strings(tags, name)?;
        Ok(Kind::ObserveObject(self.exchange.object_observe_contract(object).try_build()?).into())
    }

    /// The tag is a JSON text.
    pub fn observe_tag(&self, tag: &str) -> Result<Contract, JsError> {
        let tag = TagDescriptor::from_json_string(tag)?;
        Ok(Kind::ObserveTag(self.exchange.tag_observe_contract(tag).try_build()?).into())
    }

    /// The name and the tags are JSON texts.
    pub fn expose_object(
        &self,
        name: &str,
        tags: Vec<String>,
        capacity: u32,
    ) -> Result<Contract, JsError> {
        let contract =
            self.exchange.object_expose_contract(ObjectDescriptor::from_json_strings(tags, name)?);
        Ok(Kind::ExposeObject(contract.with_capacity(capacity).try_build()?).into())
    }

    /// The tag is a JSON text.
    pub fn expose_tag(&self, tag: &str, capacity: u32, limit: u32) -> Result<Contract, JsError> {
        let contract = self.exchange.tag_expose_contract(TagDescriptor::from_json_string(tag)?);
        Ok(Kind::ExposeTag(contract.with_capacity(capacity).with_limit(limit).try_build()?).into())
    }
}

/// Returns the text of a close code, if the protocol has the code.
#[wasm_bindgen]
pub fn close_text(code: u16) -> Option<String> {
    CloseReason::from_code(code).map(|reason| reason.to_string())
}

/// Returns whether each further connection will end with this code, too.
#[wasm_bindgen]
pub fn is_refusal(code: u16) -> bool {
    CloseReason::from_code(code).is_some_and(CloseReason::is_refusal)
}
