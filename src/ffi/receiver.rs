//! The receiving end of a channel, a topic, the undelivered messages of a topic, or the events of a node.

use std::cell::RefCell;
use std::ffi::{CString, c_char, c_void};
use std::mem::MaybeUninit;
use std::ptr;

use bytes::Bytes;
use crossbeam_utils::CachePadded;

use super::arguments::{invalid, required};
use super::payload::Payload;
use super::status::mainspring_status::*;
use super::status::{Failure, Outcome, c_string, call, free, mainspring_status};
use super::waiter::{Wait, Waitable, exclusive, mainspring_waiter};
use crate::node::{self, Gap, Undelivered};
use crate::{Event, Receiver, Seq, TryRecvError};

/// The count of a gap whose size is unknown.
pub const MAINSPRING_UNKNOWN: u64 = 0xffff_ffff_ffff_ffff;

/// What an event is.
#[repr(C)]
#[derive(Clone, Copy)]
pub(super) enum mainspring_event_kind {
    /// A message.
    MAINSPRING_MESSAGE = 0,
    /// The receiver has received everything up to `seq` that was meant for it.
    MAINSPRING_CLOCK = 1,
    /// Messages of another node are missing at this place.
    MAINSPRING_GAP = 2,
}

/// What a receiver has got. The receiver owns `data` and `note`, until the next call with it.
#[repr(C)]
#[derive(Clone, Copy)]
pub(super) struct mainspring_event {
    kind: mainspring_event_kind,
    /// The sequence number in the receiver's engine.
    seq: u64,
    /// The bytes of a message. They have no alignment.
    data: *const c_void,
    len: usize,
    /// A text for a gap, an undelivered message, or an event of a node. Otherwise NULL.
    note: *const c_char,
    /// For a gap: how many messages are missing, or MAINSPRING_UNKNOWN.
    missing: u64,
}

impl mainspring_event {
    #[inline]
    fn new(kind: mainspring_event_kind, seq: Seq, data: &[u8], note: Option<&CString>) -> Self {
        let note = note.map_or(ptr::null(), |note| note.as_ptr());
        Self { kind, seq: seq.get(), data: data.as_ptr().cast(), len: data.len(), note, missing: 0 }
    }
}

/// A message as C sees it.
pub(super) trait Shown: Send + 'static {
    fn data(&self) -> &[u8];

    fn note(&self) -> Option<CString> {
        None
    }
}

impl Shown for Payload {
    #[inline]
    fn data(&self) -> &[u8] {
        self.bytes()
    }
}

impl Shown for Bytes {
    fn data(&self) -> &[u8] {
        self
    }
}

impl Shown for Undelivered<Bytes> {
    fn data(&self) -> &[u8] {
        &self.message
    }

    fn note(&self) -> Option<CString> {
        Some(c_string(format_args!("{}: {}", self.node, self.reason)))
    }
}

impl Shown for node::Event {
    fn data(&self) -> &[u8] {
        &[]
    }

    fn note(&self) -> Option<CString> {
        Some(c_string(self))
    }
}

type Handler = extern "C" fn(*mut c_void, *const mainspring_event);

/// Receives the messages of a channel or a topic, in the order of their sequence numbers.
pub(super) struct mainspring_receiver(CachePadded<RefCell<Box<dyn Source>>>);

trait Source {
    fn recv(&mut self, wait: Wait<'_>) -> Outcome<mainspring_event>;
    fn recv_event(&mut self, wait: Wait<'_>) -> Outcome<mainspring_event>;
    fn recv_batch(
        &mut self,
        max: usize,
        handler: (Handler, *mut c_void),
        wait: Wait<'_>,
    ) -> Outcome<usize>;
    fn missed(&mut self) -> u64;
}

#[repr(align(128))]
struct Typed<T: Shown> {
    receiver: Waitable<Receiver<T>>,
    /// What the last event points to.
    message: Option<T>,
    note: Option<CString>,
}

impl<T: Shown> From<Receiver<T>> for mainspring_receiver {
    fn from(receiver: Receiver<T>) -> Self {
        let typed = Typed { receiver: Waitable::new(receiver), message: None, note: None };
        Self(CachePadded::new(RefCell::new(Box::new(typed))))
    }
}

/// None of these receivers gets a notice that its calls would not pass over.
fn closed<E>(_: E) -> Failure {
    MAINSPRING_CLOSED.into()
}

/// Returns what a call that does not wait has found. None if the caller has to wait.
#[inline]
fn attempt<R>(
    wait: Wait<'_>,
    try_recv: impl FnOnce() -> Result<R, TryRecvError>,
) -> Outcome<Option<R>> {
    wait.check()?;
    match try_recv() {
        Ok(found) => Ok(Some(found)),
        Err(TryRecvError::Empty) if wait.is_attempt() => Err(MAINSPRING_TIMEOUT.into()),
        Err(TryRecvError::Empty) => Ok(None),
        Err(error) => Err(closed(error)),
    }
}

impl<T: Shown> Typed<T> {
    #[inline]
    fn keep(&mut self, seq: Seq, message: T) -> mainspring_event {
        self.note = message.note();
        let data = self.message.insert(message).data();
        mainspring_event::new(
            mainspring_event_kind::MAINSPRING_MESSAGE,
            seq,
            data,
            self.note.as_ref(),
        )
    }
}

impl<T: Shown> Source for Typed<T> {
    fn recv(&mut self, wait: Wait<'_>) -> Outcome<mainspring_event> {
        let (seq, message) = if wait.is_plain() {
            self.receiver.get().recv().map_err(closed)?
        } else if let Some(found) = attempt(wait, || self.receiver.get().try_recv())? {
            found
        } else {
            self.receiver.wait(wait, async |it| it.recv_async().await)?.map_err(closed)?
        };
        Ok(self.keep(seq, message))
    }

    fn recv_event(&mut self, wait: Wait<'_>) -> Outcome<mainspring_event> {
        let event = if wait.is_plain() {
            self.receiver.get().recv_event().map_err(closed)?
        } else if let Some(found) = attempt(wait, || self.receiver.get().try_recv_event())? {
            found
        } else {
            self.receiver.wait(wait, async |it| it.recv_event_async().await)?.map_err(closed)?
        };
        let clock =
            |seq| mainspring_event::new(mainspring_event_kind::MAINSPRING_CLOCK, seq, &[], None);
        Ok(match event {
            Event::Message(seq, message) => self.keep(seq, message),
            Event::Clock(seq) => clock(seq),
            Event::Notice(seq, notice) => match notice.get::<Gap>() {
                Some(gap) => mainspring_event {
                    kind: mainspring_event_kind::MAINSPRING_GAP,
                    note: self.note.insert(c_string(gap)).as_ptr(),
                    missing: gap.count.unwrap_or(MAINSPRING_UNKNOWN),
                    ..clock(seq)
                },
                None => clock(seq),
            },
        })
    }

    fn recv_batch(
        &mut self,
        max: usize,
        (handler, context): (Handler, *mut c_void),
        wait: Wait<'_>,
    ) -> Outcome<usize> {
        // One event serves all messages, so each writes only the fields that differ.
        let mut event =
            mainspring_event::new(mainspring_event_kind::MAINSPRING_MESSAGE, Seq::ZERO, &[], None);
        let show = move |seq: Seq, message: &T| {
            let (data, note) = (message.data(), message.note());
            (event.seq, event.data, event.len) = (seq.get(), data.as_ptr().cast(), data.len());
            if let Some(note) = &note {
                event.note = note.as_ptr();
            }
            handler(context, &event);
        };
        if wait.is_plain() {
            self.receiver.get().recv_batch_ref(max, show).map_err(closed)
        } else if let Some(count) =
            attempt(wait, || self.receiver.get().try_recv_batch_ref(max, show))?
        {
            Ok(count)
        } else {
            self.receiver
                .wait(wait, async move |it| it.recv_batch_ref_async(max, show).await)?
                .map_err(closed)
        }
    }

    fn missed(&mut self) -> u64 {
        self.receiver.get().missed()
    }
}

/// Receives the next message, which the receiver owns. Blocks until there is one. One thread.
///
/// The call passes over gaps. A message of another node counts as handled when the receiver is asked for the next one.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_recv(
    receiver: Option<&mainspring_receiver>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<mainspring_event>>,
) -> mainspring_status {
    call(|| {
        required(out)?
            .write(exclusive(&required(receiver)?.0)?.recv(Wait::new(timeout_ms, waiter))?);
        Ok(())
    })
}

/// Receives the next message, gap, or move of the clock, which the receiver owns. Blocks until there is one. One
/// thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_recv_event(
    receiver: Option<&mainspring_receiver>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<mainspring_event>>,
) -> mainspring_status {
    call(|| {
        required(out)?
            .write(exclusive(&required(receiver)?.0)?.recv_event(Wait::new(timeout_ms, waiter))?);
        Ok(())
    })
}

/// Passes up to `max` messages to `handler`, without a copy. The receiver owns each, and lends it for that call.
/// `count` gets how many there were, and may be NULL. Blocks until there is the first one. One thread.
///
/// `handler` runs on the calling thread. It may send, and must not throw, jump out, or free this receiver.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_recv_batch(
    receiver: Option<&mainspring_receiver>,
    max: usize,
    handler: Option<extern "C" fn(context: *mut c_void, message: *const mainspring_event)>,
    context: *mut c_void,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    count: Option<&mut MaybeUninit<usize>>,
) -> mainspring_status {
    call(|| {
        let mut unwanted = MaybeUninit::uninit();
        let count = count.unwrap_or(&mut unwanted).write(0);
        if max == 0 {
            return Err(invalid("a batch has at least one message"));
        }
        let (handler, wait) = ((required(handler)?, context), Wait::new(timeout_ms, waiter));
        *count = exclusive(&required(receiver)?.0)?.recv_batch(max, handler, wait)?;
        Ok(())
    })
}

/// Returns how many messages the receiver has missed. A gap of unknown size counts as one. The caller keeps the
/// receiver. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_missed(
    receiver: Option<&mainspring_receiver>,
    out: Option<&mut MaybeUninit<u64>>,
) -> mainspring_status {
    call(|| {
        required(out)?.write(exclusive(&required(receiver)?.0)?.missed());
        Ok(())
    })
}

/// Frees a receiver, or NULL. What it has not handled of another node is undelivered there. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_free(
    receiver: Option<Box<mainspring_receiver>>,
) -> mainspring_status {
    free(receiver)
}
