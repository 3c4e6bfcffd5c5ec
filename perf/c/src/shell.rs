//! The runs through the C interface. Each function is called through a pointer, so that none is inlined.

use std::ffi::{c_int, c_void};
use std::hint::black_box;
use std::mem::MaybeUninit;
use std::ptr::{null, null_mut};
use std::{slice, thread};

use super::{BATCH, CAPACITY, messages, word};

type Handle = *mut c_void;

const OK: c_int = 0;
const FOREVER: i64 = -1;

#[repr(C)]
struct Bytes(*const u8, usize);

#[repr(C)]
struct Event {
    kind: c_int,
    seq: u64,
    data: Bytes,
    note: *const c_void,
    missing: u64,
}

type Handler = extern "C" fn(&mut u64, &Event);

// SAFETY: these are the declarations of `mainspring.h`. This file passes only live handles and its own memory.
unsafe extern "C" {
    safe fn mainspring_engine_new(out: &mut Handle) -> c_int;
    safe fn mainspring_engine_channel(
        engine: Handle,
        capacity: usize,
        tx: &mut Handle,
        rx: &mut Handle,
    ) -> c_int;
    safe fn mainspring_engine_free(engine: Handle) -> c_int;
    safe fn mainspring_sender_send(
        tx: Handle,
        data: *const u8,
        len: usize,
        ms: i64,
        waiter: *const c_void,
    ) -> c_int;
    safe fn mainspring_sender_send_batch(
        tx: Handle,
        all: *const Bytes,
        count: usize,
        ms: i64,
        waiter: *const c_void,
        sent: *mut usize,
    ) -> c_int;
    safe fn mainspring_sender_free(tx: Handle) -> c_int;
    safe fn mainspring_receiver_recv(
        rx: Handle,
        ms: i64,
        waiter: *const c_void,
        out: *mut Event,
    ) -> c_int;
    safe fn mainspring_receiver_recv_batch(
        rx: Handle,
        max: usize,
        handler: Handler,
        sum: &mut u64,
        ms: i64,
        waiter: *const c_void,
        count: *mut usize,
    ) -> c_int;
    safe fn mainspring_receiver_free(rx: Handle) -> c_int;
}

/// Runs `send` on another thread, and `receive` on this one.
fn channel(send: impl FnOnce(Handle) + Send + 'static, receive: impl FnOnce(Handle) -> u64) -> u64 {
    let [mut engine, mut sender, mut receiver] = [null_mut(); 3];
    assert_eq!(mainspring_engine_new(&mut engine), OK);
    assert_eq!(mainspring_engine_channel(engine, CAPACITY, &mut sender, &mut receiver), OK);

    let sender = sender as usize;
    thread::spawn(move || {
        send(sender as Handle);
        mainspring_sender_free(sender as Handle);
    });
    let sum = receive(receiver);
    mainspring_receiver_free(receiver);
    mainspring_engine_free(engine);
    sum
}

extern "C" fn add(sum: &mut u64, event: &Event) {
    // SAFETY: the receiver lends these bytes until its next call.
    *sum += word(unsafe { slice::from_raw_parts(event.data.0, event.data.1) });
}

pub(super) fn batches(count: usize) -> u64 {
    let send = move |sender| {
        let send = black_box(mainspring_sender_send_batch as extern "C" fn(_, _, _, _, _, _) -> _);
        let messages = messages();
        let batch = messages.each_ref().map(|message| Bytes(message.as_ptr(), message.len()));
        for _ in 0..count / BATCH {
            send(sender, batch.as_ptr(), BATCH, FOREVER, null(), null_mut());
        }
    };
    channel(send, |receiver| {
        let recv = black_box(
            mainspring_receiver_recv_batch as extern "C" fn(_, _, Handler, &mut u64, _, _, _) -> _,
        );
        let mut sum = 0;
        while recv(receiver, BATCH, black_box(add), &mut sum, FOREVER, null(), null_mut()) == OK {}
        sum
    })
}

pub(super) fn single(count: usize) -> u64 {
    let send = move |sender| {
        let send = black_box(mainspring_sender_send as extern "C" fn(_, _, usize, _, _) -> _);
        let messages = messages();
        for at in 0..count {
            send(sender, messages[at % BATCH].as_ptr(), 64, FOREVER, null());
        }
    };
    channel(send, |receiver| {
        let recv = black_box(mainspring_receiver_recv as extern "C" fn(_, _, _, _) -> _);
        let (mut sum, mut event) = (0, MaybeUninit::uninit());
        while recv(receiver, FOREVER, null(), event.as_mut_ptr()) == OK {
            // SAFETY: a call that succeeds has written the event.
            add(&mut sum, unsafe { event.assume_init_ref() });
        }
        sum
    })
}
