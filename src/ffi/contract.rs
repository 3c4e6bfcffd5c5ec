//! The four contracts, and the streams and sinks that they yield. Each keeps its own waker, so none keeps a future.

use std::cell::RefCell;
use std::ffi::c_void;
use std::mem::MaybeUninit;
use std::pin::pin;

use futures_util::{Stream, StreamExt};

use super::arguments::{create, invalid, mainspring_bytes, mainspring_text, required};
use super::descriptor::mainspring_descriptor;
use super::state::mainspring_state;
use super::status::mainspring_status::*;
use super::status::{Failure, Outcome, call, free, mainspring_status};
use super::waiter::{Wait, exclusive, mainspring_waiter};
use crate::object::{
    Denial, ObjectExposeContract, ObjectObserveContract, ObjectState, ObjectStateSink,
    ObjectStateStream, SinkReason, TagExposeContract, TagObserveContract,
};

/// A contract that observes one object, or all objects with a tag. One thread at a time.
pub(super) struct mainspring_observer(
    pub(super) RefCell<Contract<ObjectObserveContract, TagObserveContract>>,
);

/// A contract that offers to expose one object, or all objects with a tag. One thread at a time.
pub(super) struct mainspring_exposer(
    pub(super) RefCell<Contract<ObjectExposeContract, TagExposeContract>>,
);

pub(super) enum Contract<O, T> {
    Object(O),
    Tag(T),
}

/// Yields the newest state of one object. One thread at a time.
pub(super) struct mainspring_stream(RefCell<ObjectStateStream>);

/// Takes the states of one object from its elected exposer. One thread at a time.
pub(super) struct mainspring_sink(RefCell<ObjectStateSink>);

fn next<S: Stream + Unpin>(stream: &mut S, wait: Wait<'_>) -> Outcome<Option<S::Item>> {
    wait.run(pin!(stream.next()))
}

fn end_of_contract(denial: Option<Denial>) -> Failure {
    denial.map_or_else(|| MAINSPRING_CLOSED.into(), |denial| MAINSPRING_REFUSED.because(denial))
}

/// Returns the next stream: at once for an object, and for a tag one for each object. A stream that is freed comes
/// again. MAINSPRING_REFUSED says that the upstream has denied the contract. The caller owns the stream.
/// Blocks until there is one. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_observer_next(
    observer: Option<&mainspring_observer>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<*mut mainspring_stream>>,
) -> mainspring_status {
    create(out, || {
        let wait = Wait::new(timeout_ms, waiter);
        let stream = match &mut *exclusive(&required(observer)?.0)? {
            Contract::Object(it) => next(it, wait)?.ok_or_else(|| end_of_contract(it.denial())),
            Contract::Tag(it) => next(it, wait)?.ok_or_else(|| end_of_contract(it.denial())),
        };
        Ok(mainspring_stream(stream?.into()))
    })
}

/// Returns how many ended objects a contract for a tag has missed, and how often it has lost its home or upstream. The
/// caller keeps the contract. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_observer_losses(
    observer: Option<&mainspring_observer>,
    missed: Option<&mut MaybeUninit<u64>>,
    gaps: Option<&mut MaybeUninit<u64>>,
) -> mainspring_status {
    call(|| {
        let Contract::Tag(contract) = &*exclusive(&required(observer)?.0)? else {
            return Err(invalid("only a contract for a tag misses objects"));
        };
        required(missed)?.write(contract.missed());
        required(gaps)?.write(contract.gaps());
        Ok(())
    })
}

/// Frees and withdraws a contract, or NULL. Its streams close. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_observer_free(
    observer: Option<Box<mainspring_observer>>,
) -> mainspring_status {
    free(observer)
}

/// Returns the sink of the next election. MAINSPRING_REFUSED says that the upstream has denied the contract. The caller
/// owns the sink. Blocks until the contract is elected. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exposer_next(
    exposer: Option<&mainspring_exposer>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<*mut mainspring_sink>>,
) -> mainspring_status {
    create(out, || {
        let wait = Wait::new(timeout_ms, waiter);
        let sink = match &mut *exclusive(&required(exposer)?.0)? {
            Contract::Object(it) => next(it, wait)?.ok_or_else(|| end_of_contract(it.denial())),
            Contract::Tag(it) => next(it, wait)?.ok_or_else(|| end_of_contract(it.denial())),
        };
        Ok(mainspring_sink(sink?.into()))
    })
}

/// Changes the weight in elections. With 0, the contract hands its objects over as soon as others can take them. The
/// caller keeps the contract. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exposer_set_capacity(
    exposer: Option<&mainspring_exposer>,
    capacity: u32,
) -> mainspring_status {
    call(|| {
        match &*exclusive(&required(exposer)?.0)? {
            Contract::Object(contract) => contract.set_capacity(capacity),
            Contract::Tag(contract) => contract.set_capacity(capacity),
        }
        Ok(())
    })
}

/// Frees and withdraws a contract, or NULL. Its sinks end. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exposer_free(
    exposer: Option<Box<mainspring_exposer>>,
) -> mainspring_status {
    free(exposer)
}

/// Returns the newest state. MAINSPRING_REFUSED says that the upstream has denied the stream's contract. The caller
/// owns the state. Blocks until the state or its freshness has changed. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_stream_next(
    stream: Option<&mainspring_stream>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<*mut mainspring_state>>,
) -> mainspring_status {
    create(out, || {
        let stream = &mut *exclusive(&required(stream)?.0)?;
        let state = next(stream, Wait::new(timeout_ms, waiter))?
            .ok_or_else(|| end_of_contract(stream.denial()))?;
        Ok(mainspring_state::new(state, stream.is_repeat()))
    })
}

/// Returns the name of the stream's object. The caller owns it. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_stream_descriptor(
    stream: Option<&mainspring_stream>,
    out: Option<&mut MaybeUninit<*mut mainspring_descriptor>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_descriptor(exclusive(&required(stream)?.0)?.descriptor().clone())))
}

/// Frees a stream, or NULL. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_stream_free(stream: Option<Box<mainspring_stream>>) -> mainspring_status {
    free(stream)
}

/// Makes a copy of the bytes the newest state; they stay the caller's. `format` is a text such as "JSON" or
/// "JSON+gzip", or NULL. A sink that has ended returns MAINSPRING_CLOSED. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_sink_publish(
    sink: Option<&mainspring_sink>,
    data: *const c_void,
    len: usize,
    format: mainspring_text,
) -> mainspring_status {
    call(|| {
        let format = if format.is_null() { "" } else { format.get()? };
        let state = ObjectState::new(mainspring_bytes { data, len }.get()?.to_vec().into());
        let state = state.with_format(format.split_terminator('+'));
        exclusive(&required(sink)?.0)?.publish(state).map_err(|error| match error.reason {
            SinkReason::TooLarge { .. } | SinkReason::FormatTooLong => {
                MAINSPRING_LIMIT.because(error)
            }
            _ => MAINSPRING_CLOSED.because(error),
        })
    })
}

/// Returns MAINSPRING_OK once the exposer is to stop. The caller keeps the sink. Blocks until then. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_sink_wait_ended(
    sink: Option<&mainspring_sink>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
) -> mainspring_status {
    call(|| {
        let sink = &mut *exclusive(&required(sink)?.0)?;
        Wait::new(timeout_ms, waiter).run(pin!(sink.count())).map(drop)
    })
}

/// Returns the last state of a sink that has ended, or NULL if the home is known to have accepted it. An exchange whose
/// connector is freed is its own home. The caller owns the state. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_sink_unconfirmed(
    sink: Option<&mainspring_sink>,
    out: Option<&mut MaybeUninit<*mut mainspring_state>>,
) -> mainspring_status {
    call(|| {
        let out = required(out)?.write(std::ptr::null_mut());
        let sink = exclusive(&required(sink)?.0)?;
        if !sink.has_ended() {
            return Err(invalid("the sink has not ended"));
        }
        if let Some(state) = sink.unconfirmed() {
            *out = Box::into_raw(Box::new(mainspring_state::new(state, false)));
        }
        Ok(())
    })
}

/// Returns the name of the sink's object. The caller owns it. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_sink_descriptor(
    sink: Option<&mainspring_sink>,
    out: Option<&mut MaybeUninit<*mut mainspring_descriptor>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_descriptor(exclusive(&required(sink)?.0)?.descriptor().clone())))
}

/// Frees a sink, or NULL. That resigns: the last state becomes stale. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_sink_free(sink: Option<Box<mainspring_sink>>) -> mainspring_status {
    free(sink)
}
