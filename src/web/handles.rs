//! Contracts, streams and sinks for JavaScript. A `next` resolves to `undefined` at the end.

use std::task::{Context, Poll, ready};

use futures_util::StreamExt;
use js_sys::Promise;
use mainspring::object::{
    Denial, ObjectDescriptor, ObjectExposeContract, ObjectObserveContract, ObjectState,
    ObjectStateSink, ObjectStateStream, SinkReason, TagExposeContract, TagObserveContract,
};
use serde_json::json;
use wasm_bindgen::prelude::*;

use super::held::Held;

pub(crate) enum Kind {
    ObserveObject(ObjectObserveContract),
    ObserveTag(TagObserveContract),
    ExposeObject(ObjectExposeContract),
    ExposeTag(TagExposeContract),
}

impl Kind {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<JsValue>> {
        let stream = |it: Option<_>| it.map(|it| Stream(Held::new(it)).into());
        let sink = |it: Option<_>| it.map(|it| Sink(Held::new(it)).into());
        match self {
            Self::ObserveObject(contract) => contract.poll_next_unpin(cx).map(stream),
            Self::ObserveTag(contract) => contract.poll_next_unpin(cx).map(stream),
            Self::ExposeObject(contract) => contract.poll_next_unpin(cx).map(sink),
            Self::ExposeTag(contract) => contract.poll_next_unpin(cx).map(sink),
        }
    }

    fn denial(&self) -> Option<Denial> {
        match self {
            Self::ObserveObject(contract) => contract.denial(),
            Self::ObserveTag(contract) => contract.denial(),
            Self::ExposeObject(contract) => contract.denial(),
            Self::ExposeTag(contract) => contract.denial(),
        }
    }
}

/// One of the four contracts.
#[wasm_bindgen]
pub struct Contract(Held<Kind>);

impl From<Kind> for Contract {
    fn from(kind: Kind) -> Self {
        Self(Held::new(kind))
    }
}

#[wasm_bindgen]
impl Contract {
    /// Yields a stream or a sink.
    #[wasm_bindgen(unchecked_return_type = "Promise<Stream | Sink | undefined>")]
    pub fn next(&self) -> Promise {
        self.0.promise(|kind, cx| kind.poll(cx).map(|next| Ok(next.into())))
    }

    /// Why the upstream has ended the contract.
    pub fn denial(&self) -> Option<String> {
        self.0.with(Kind::denial)?.map(|denial| denial.to_string())
    }

    /// For a contract that observes a tag: the objects that it has missed, and its gaps.
    pub fn losses(&self) -> Option<Vec<f64>> {
        self.0.with(|kind| match kind {
            Kind::ObserveTag(contract) => {
                Some(vec![contract.missed() as f64, contract.gaps() as f64])
            }
            _ => None,
        })?
    }

    /// Only a contract that exposes has a capacity.
    pub fn set_capacity(&self, capacity: u32) {
        self.0.with(|kind| match kind {
            Kind::ExposeObject(contract) => contract.set_capacity(capacity),
            Kind::ExposeTag(contract) => contract.set_capacity(capacity),
            Kind::ObserveObject(_) | Kind::ObserveTag(_) => {}
        });
    }

    /// Withdraws the contract.
    pub fn close(&self) {
        self.0.close();
    }
}

/// The states of one object.
#[wasm_bindgen]
pub struct Stream(Held<ObjectStateStream>);

#[wasm_bindgen]
impl Stream {
    /// The name and the tags, as one JSON text.
    pub fn descriptor(&self) -> Option<String> {
        self.0.with(|stream| describe(stream.descriptor()))
    }

    /// Yields the data of a state, and all else of it as a JSON text.
    #[wasm_bindgen(unchecked_return_type = "Promise<[Uint8Array, string] | undefined>")]
    pub fn next(&self) -> Promise {
        self.0.promise(|stream, cx| {
            let Some(state) = ready!(stream.poll_next_unpin(cx)) else {
                return Poll::Ready(Ok(JsValue::UNDEFINED));
            };
            let version = state.version;
            let version =
                [version.term, version.home, version.number.get()].map(|it| it.to_string());
            let rest = json!({
                "format": state.format,
                "version": version,
                "stale": state.freshness.reason(),
                "isRepeat": stream.is_repeat(),
            });
            let data = js_sys::Uint8Array::from(&state.data[..]);
            Poll::Ready(Ok(js_sys::Array::of2(&data, &rest.to_string().into()).into()))
        })
    }

    /// Drops the stream.
    pub fn close(&self) {
        self.0.close();
    }
}

/// Takes the states of one object.
#[wasm_bindgen]
pub struct Sink(Held<ObjectStateSink>);

#[wasm_bindgen]
impl Sink {
    /// The name and the tags, as one JSON text.
    pub fn descriptor(&self) -> Option<String> {
        self.0.with(|sink| describe(sink.descriptor()))
    }

    /// Returns false if the sink has ended.
    pub fn publish(&self, data: Vec<u8>, format: Vec<String>) -> Result<bool, JsError> {
        let state = ObjectState::new(data.into()).with_format(format);
        match self.0.with(|sink| sink.publish(state)) {
            Some(Err(error))
                if matches!(
                    error.reason,
                    SinkReason::TooLarge { .. } | SinkReason::FormatTooLong
                ) =>
            {
                Err(error.into())
            }
            published => Ok(published.is_some_and(|it| it.is_ok())),
        }
    }

    /// Resolves when the exposer is to stop.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn ended(&self) -> Promise {
        self.0.promise(|sink, cx| {
            while ready!(sink.poll_next_unpin(cx)).is_some() {}
            Poll::Ready(Ok(JsValue::UNDEFINED))
        })
    }

    /// Resigns.
    pub fn close(&self) {
        self.0.close();
    }
}

fn describe(object: &ObjectDescriptor) -> String {
    format!(
        r#"{{"name":{},"tags":[{}]}}"#,
        object.json_to_string(),
        object.tags_to_strings().join(",")
    )
}
