//! The engine: channels of bytes, and the clock.

use std::mem::MaybeUninit;
use std::ptr;
use std::time::Duration;

use super::arguments::{create, invalid, required};
use super::payload::Payload;
use super::pending::mainspring_pending;
use super::receiver::mainspring_receiver;
use super::sender::mainspring_sender;
use super::status::mainspring_status::*;
use super::status::{Outcome, call, free, mainspring_status};
use crate::{Clock, Engine, Seq};

/// A lane gets its memory at the first send, where a failed allocation would abort the process.
const CAPACITY_MAX: usize = 1 << 20;

pub(super) fn checked_capacity(capacity: usize) -> Outcome<usize> {
    if capacity > CAPACITY_MAX {
        return Err(invalid(format_args!("a lane holds up to {CAPACITY_MAX} messages")));
    }
    Ok(capacity)
}

/// Gives the messages of all its channels and topics one order, and has the clock. Any threads.
pub(super) struct mainspring_engine {
    pub(super) engine: Engine,
    clock: Clock,
}

/// Makes an engine. It has no thread: its senders and receivers do the work. The caller owns it. The first call of a
/// process may block for some milliseconds. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_engine_new(
    out: Option<&mut MaybeUninit<*mut mainspring_engine>>,
) -> mainspring_status {
    create(out, || {
        let engine = Engine::new();
        Ok(mainspring_engine { clock: engine.clock(), engine })
    })
}

/// Makes a channel. The lane of each sender holds `capacity` messages, up to 1,048,576; 0 chooses the default. The
/// caller owns both ends. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_engine_channel(
    engine: Option<&mainspring_engine>,
    capacity: usize,
    sender: Option<&mut MaybeUninit<*mut mainspring_sender>>,
    receiver: Option<&mut MaybeUninit<*mut mainspring_receiver>>,
) -> mainspring_status {
    call(|| {
        let (sender, receiver) = (
            sender.map(|it| it.write(ptr::null_mut())),
            receiver.map(|it| it.write(ptr::null_mut())),
        );
        let (sender, receiver) = (required(sender)?, required(receiver)?);
        let capacity = checked_capacity(capacity)?;
        let options = required(engine)?.engine.options::<Payload>();
        let options = if capacity == 0 { options } else { options.capacity(capacity) };
        let ends = options.channel().map_err(invalid)?;
        (*sender, *receiver) =
            (Box::into_raw(Box::new(ends.0.into())), Box::into_raw(Box::new(ends.1.into())));
        Ok(())
    })
}

/// Returns the sequence number that was assigned last. The caller keeps the engine. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_engine_clock(
    engine: Option<&mainspring_engine>,
    out: Option<&mut MaybeUninit<u64>>,
) -> mainspring_status {
    call(|| {
        required(out)?.write(required(engine)?.clock.now().get());
        Ok(())
    })
}

/// Returns a result that is done when the clock has reached `seq`. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_engine_reached(
    engine: Option<&mainspring_engine>,
    seq: u64,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || {
        let reached = required(engine)?.clock.reached(Seq::new(seq));
        Ok(mainspring_pending::new(async {
            reached.await.map(drop).map_err(|_| MAINSPRING_CLOSED.into())
        }))
    })
}

/// Closes all channels and topics of the engine, which ends the waits of their senders and receivers, and those for the
/// clock. Other waits need a waiter to end them. Returns MAINSPRING_LOST if a message has not been received. The caller
/// keeps the engine. Waits for no receiver, and blocks only briefly. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_engine_close(engine: Option<&mainspring_engine>) -> mainspring_status {
    call(|| {
        let closing = required(engine)?.engine.close(Duration::ZERO);
        if closing.is_clean() { Ok(()) } else { Err(MAINSPRING_LOST.because(closing)) }
    })
}

/// Frees an engine, or NULL. Its channels, nodes and exchanges go on. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_engine_free(engine: Option<Box<mainspring_engine>>) -> mainspring_status {
    free(engine)
}
