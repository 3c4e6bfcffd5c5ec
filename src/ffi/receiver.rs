//! The receiving end of a channel, a topic, the undelivered messages of a topic, or the events of a node.

use std::cell::RefCell;
use std::ffi::{CString, c_char, c_void};
use std::mem::MaybeUninit;
use std::ptr;
use std::time::Duration;

use bytes::Bytes;
use crossbeam_utils::CachePadded;

use super::arguments::{create, invalid, required};
use super::payload::Payload;
use super::pending::mainspring_pending;
use super::status::{Outcome, c_string, call, free, mainspring_status};
use super::waiter::{Inlet, Wait, exclusive, mainspring_waiter};
use crate::node::{self, Delivery, Gap, Topic, Undelivered};
use crate::{Event, Receiver, Seq};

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

/// What a receiver has got. The receiver owns `data` and `note`, until it next receives or is freed.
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

    fn repeats(&self) -> u32 {
        0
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

impl Shown for Delivery<Bytes> {
    fn data(&self) -> &[u8] {
        &self.message
    }

    fn repeats(&self) -> u32 {
        self.repeats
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

/// Receives the messages of a channel or a topic, in the order of their sequence numbers. One thread at a time.
pub(super) struct mainspring_receiver(CachePadded<RefCell<Box<dyn Source>>>);

trait Source {
    fn recv(&mut self, wait: Wait<'_>) -> Outcome<mainspring_event>;
    fn recv_event(&mut self, wait: Wait<'_>) -> Outcome<mainspring_event>;
    fn handle_batch(
        &mut self,
        max: usize,
        handler: (Handler, *mut c_void),
        wait: Wait<'_>,
    ) -> Outcome<usize>;
    fn collect(&mut self, max: usize, wait: Wait<'_>) -> Outcome<&[mainspring_event]>;
    fn declare_handled(&mut self);
    fn missed(&self) -> u64;
    fn repeats(&self) -> Option<u32>;
    fn give_back(&self, seq: Seq) -> Outcome<bool>;
    fn attached(&self, within: Duration) -> Outcome<mainspring_pending>;
    fn drain(&self) -> Outcome<mainspring_pending>;
}

#[repr(align(128))]
struct Typed<T: Shown> {
    inlet: Inlet<T>,
    /// None unless the receiver is a subscriber.
    topic: Option<Topic<Bytes>>,
    /// What the last event points to.
    message: Option<T>,
    note: Option<CString>,
    collected: Collected<T>,
}

/// The last collected batch, and what its events point to.
struct Collected<T> {
    messages: Vec<(Seq, T)>,
    notes: Vec<Option<CString>>,
    events: Vec<mainspring_event>,
}

impl<T: Shown> From<Receiver<T>> for mainspring_receiver {
    fn from(receiver: Receiver<T>) -> Self {
        Self::new(Inlet::new(receiver), None)
    }
}

impl mainspring_receiver {
    pub(super) fn new<T: Shown>(inlet: Inlet<T>, topic: Option<Topic<Bytes>>) -> Self {
        let collected = Collected { messages: Vec::new(), notes: Vec::new(), events: Vec::new() };
        let typed = Typed { inlet, topic, message: None, note: None, collected };
        Self(CachePadded::new(RefCell::new(Box::new(typed))))
    }
}

impl<T: Shown> Typed<T> {
    fn topic(&self) -> Outcome<&Topic<Bytes>> {
        self.topic.as_ref().ok_or_else(|| invalid("the receiver is no subscriber of a topic"))
    }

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
        let (seq, message) = self.inlet.recv(wait)?;
        Ok(self.keep(seq, message))
    }

    fn recv_event(&mut self, wait: Wait<'_>) -> Outcome<mainspring_event> {
        let event = self.inlet.recv_event(wait)?;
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

    fn handle_batch(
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
        self.message = None;
        self.inlet.handle_batch(max, show, wait)
    }

    fn collect(&mut self, max: usize, wait: Wait<'_>) -> Outcome<&[mainspring_event]> {
        self.message = None;
        let Collected { messages, notes, events } = &mut self.collected;
        messages.clear();
        self.inlet.recv_batch(max, messages, wait)?;

        notes.clear();
        notes.extend(messages.iter().map(|(_, message)| message.note()));
        events.clear();
        events.extend(messages.iter().zip(notes).map(|((seq, message), note)| {
            mainspring_event::new(
                mainspring_event_kind::MAINSPRING_MESSAGE,
                *seq,
                message.data(),
                note.as_ref(),
            )
        }));
        Ok(events)
    }

    fn declare_handled(&mut self) {
        self.inlet.declare_handled();
    }

    fn missed(&self) -> u64 {
        self.inlet.get().missed()
    }

    fn repeats(&self) -> Option<u32> {
        self.message.as_ref().map(T::repeats)
    }

    fn give_back(&self, seq: Seq) -> Outcome<bool> {
        Ok(self.topic()?.give_back(self.inlet.get(), seq))
    }

    fn attached(&self, within: Duration) -> Outcome<mainspring_pending> {
        Ok(mainspring_pending::of_result(self.topic()?.attached(self.inlet.get(), within)))
    }

    fn drain(&self) -> Outcome<mainspring_pending> {
        Ok(mainspring_pending::of_leave(self.topic()?.drain(self.inlet.get())))
    }
}

/// Receives the next message, which the receiver owns. Blocks until there is one. One thread.
///
/// The call skips gaps. A message of another node counts as handled when the receiver is asked for the next one,
/// or at `mainspring_receiver_handled`. With the setting stage=true, only the latter counts.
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
///
/// A message counts as handled when `handler` has returned for it, so a crash after that loses it. To write a batch
/// after the call, take `mainspring_receiver_collect`.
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
        *count = exclusive(&required(receiver)?.0)?.handle_batch(max, handler, wait)?;
        Ok(())
    })
}

/// Receives up to `max` messages: `messages` gets an array of `count` events. The receiver owns them until it next
/// receives. Blocks until there is the first one. One thread.
///
/// The messages count as handled when the receiver is asked again, or at `mainspring_receiver_handled`. So a pool
/// repeats the batch of a worker that crashes while it writes them.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_collect(
    receiver: Option<&mainspring_receiver>,
    max: usize,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    messages: Option<&mut MaybeUninit<*const mainspring_event>>,
    count: Option<&mut MaybeUninit<usize>>,
) -> mainspring_status {
    call(|| {
        let (messages, count) = (required(messages)?.write(ptr::null()), required(count)?.write(0));
        if max == 0 {
            return Err(invalid("a batch has at least one message"));
        }
        let mut receiver = exclusive(&required(receiver)?.0)?;
        let events = receiver.collect(max, Wait::new(timeout_ms, waiter))?;
        (*messages, *count) = (events.as_ptr(), events.len());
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

/// Declares that all messages so far are handled, and receives none. That finishes the job of a worker. The receiver
/// keeps its last message, which stays valid. Never blocks. One thread.
///
/// With the setting stage=true, no other call makes a message count as handled. This one covers the messages of all
/// earlier calls, except for jobs that were given back.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_handled(
    receiver: Option<&mainspring_receiver>,
) -> mainspring_status {
    call(|| {
        exclusive(&required(receiver)?.0)?.declare_handled();
        Ok(())
    })
}

/// Returns how often a pool has repeated the last message: 0 at its first delivery. That is unknown after a batch. The
/// caller keeps the receiver. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_repeats(
    receiver: Option<&mainspring_receiver>,
    out: Option<&mut MaybeUninit<u32>>,
) -> mainspring_status {
    call(|| {
        let repeats = exclusive(&required(receiver)?.0)?.repeats();
        required(out)?.write(repeats.ok_or_else(|| invalid("the receiver holds no message"))?);
        Ok(())
    })
}

/// Gives a job back to its pool, which repeats it at once. `seq` is that of the job's event. Returns
/// MAINSPRING_INVALID_ARGUMENT if the job is handled or given back already, or its publisher has gone. The caller keeps
/// the receiver. Never blocks. One thread.
///
/// A job is repeated twice by default, and is undelivered after that. The handler of a batch cannot use its
/// receiver. So a worker that gives jobs back receives them one by one, or has the setting stage=true and gives them
/// back after the batch.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_give_back(
    receiver: Option<&mainspring_receiver>,
    seq: u64,
) -> mainspring_status {
    call(|| match exclusive(&required(receiver)?.0)?.give_back(Seq::new(seq))? {
        true => Ok(()),
        false => Err(invalid(format_args!("the receiver has no open job with the number {seq}"))),
    })
}

/// Returns a result that is done when all known nodes have this subscriber or worker. It is MAINSPRING_UNREACHED if a
/// node has not answered in `within_ms`. The caller owns it. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_attached(
    receiver: Option<&mainspring_receiver>,
    within_ms: u64,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || exclusive(&required(receiver)?.0)?.attached(Duration::from_millis(within_ms)))
}

/// Begins to end a subscriber or a worker in order. Receive until MAINSPRING_CLOSED, and only then wait for the result,
/// which is MAINSPRING_LOST if a message is unhandled. The caller owns the result. Never blocks. One thread.
///
/// With the setting stage=true, MAINSPRING_CLOSED comes only when all messages are handled. So call
/// `mainspring_receiver_handled` before each wait without a limit.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_drain(
    receiver: Option<&mainspring_receiver>,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || exclusive(&required(receiver)?.0)?.drain())
}

/// Frees a receiver, or NULL. What it has not handled of another node is undelivered there. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_receiver_free(
    receiver: Option<Box<mainspring_receiver>>,
) -> mainspring_status {
    free(receiver)
}
