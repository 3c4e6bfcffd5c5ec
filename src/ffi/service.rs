//! Services of bytes: asks on one side, servers and their requests on the other.

use std::cell::RefCell;
use std::ffi::c_void;
use std::mem::MaybeUninit;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::Bytes;

use super::arguments::{
    create, invalid, mainspring_bytes, mainspring_text, mainspring_texts, required,
};
use super::node::{apply_shared, mainspring_node};
use super::pending::mainspring_pending;
use super::status::mainspring_status::*;
use super::status::{Failure, Outcome, call, free, mainspring_status};
use super::waiter::{Inlet, Wait, exclusive, mainspring_waiter};
use crate::Reply;
use crate::node::{Ask, AskError, Service};

/// A service of bytes, as `mainspring ask` and `mainspring serve` use them. Any threads.
pub(super) struct mainspring_service(Service<Bytes, Bytes>);

/// A request that was sent, and later its answer. One thread at a time.
pub(super) struct mainspring_ask(RefCell<Asking>);

/// Receives the requests of a service, from all nodes. One thread at a time.
pub(super) struct mainspring_server {
    service: Service<Bytes, Bytes>,
    requests: RefCell<Inlet<(Bytes, Reply<Bytes>)>>,
}

/// A request that a server has received. One thread at a time, which need not be the server's.
pub(super) struct mainspring_request {
    data: Bytes,
    /// None after the answer.
    reply: RefCell<Option<Reply<Bytes>>>,
}

/// Why a request has ended without an answer. Later versions may add further reasons.
#[repr(C)]
pub(super) enum mainspring_ask_error {
    /// The node knows no server. The status is MAINSPRING_UNREACHED.
    MAINSPRING_ASK_NO_SERVER = 0,
    /// Too many requests wait for a server. The status is MAINSPRING_LIMIT.
    MAINSPRING_ASK_BUSY = 1,
    /// The node has left. The status is MAINSPRING_CLOSED.
    MAINSPRING_ASK_LEFT = 2,
    /// The request is too large, or the server cannot decode it. The status is MAINSPRING_INVALID_ARGUMENT.
    MAINSPRING_ASK_UNDELIVERABLE = 3,
    /// `within_ms` is over. The status is MAINSPRING_LOST if the request was sent, and otherwise MAINSPRING_UNREACHED.
    MAINSPRING_ASK_EXPIRED = 4,
    /// The server or one of the two nodes has ended. The status is MAINSPRING_LOST.
    MAINSPRING_ASK_SERVER_LOST = 5,
    /// The server has freed the request without an answer. The status is MAINSPRING_LOST.
    MAINSPRING_ASK_UNANSWERED = 6,
    /// The answer is too large, or cannot be encoded. The status is MAINSPRING_LOST.
    MAINSPRING_ASK_BAD_ANSWER = 7,
}

impl From<&AskError> for mainspring_ask_error {
    fn from(error: &AskError) -> Self {
        match error {
            AskError::NoServer => Self::MAINSPRING_ASK_NO_SERVER,
            AskError::Busy => Self::MAINSPRING_ASK_BUSY,
            AskError::Left => Self::MAINSPRING_ASK_LEFT,
            AskError::Undeliverable(_) => Self::MAINSPRING_ASK_UNDELIVERABLE,
            AskError::Timeout { .. } => Self::MAINSPRING_ASK_EXPIRED,
            AskError::Lost { .. } => Self::MAINSPRING_ASK_SERVER_LOST,
            AskError::Unanswered { .. } => Self::MAINSPRING_ASK_UNANSWERED,
            AskError::BadAnswer { .. } => Self::MAINSPRING_ASK_BAD_ANSWER,
        }
    }
}

impl From<&AskError> for Failure {
    /// Never `MAINSPRING_TIMEOUT`, after which an event loop would wait for a wake-up.
    fn from(error: &AskError) -> Self {
        let status = match error {
            _ if error.may_have_run() => MAINSPRING_LOST,
            AskError::Busy => MAINSPRING_LIMIT,
            AskError::Left => MAINSPRING_CLOSED,
            AskError::Undeliverable(_) => MAINSPRING_INVALID_ARGUMENT,
            _ => MAINSPRING_UNREACHED,
        };
        status.because(error)
    }
}

struct Asking {
    /// None once there is a `result`.
    ask: Option<Ask<Bytes>>,
    result: Option<Result<Bytes, AskError>>,
}

impl mainspring_ask {
    fn new(ask: Ask<Bytes>, within_ms: i64) -> Self {
        let within = u64::try_from(within_ms).map_or(Duration::MAX, Duration::from_millis);
        Self(Asking { ask: Some(ask.within(within)), result: None }.into())
    }
}

impl Asking {
    fn wait(&mut self, wait: Wait<'_>) -> Outcome<&Bytes> {
        if let Some(ask) = &mut self.ask {
            self.result = Some(wait.run(Pin::new(ask))?);
            self.ask = None;
        }
        Ok(self.result.as_ref().expect("the ask has ended").as_ref()?)
    }
}

fn copy(data: *const c_void, len: usize) -> Outcome<Bytes> {
    mainspring_bytes { data, len }.get().map(Bytes::copy_from_slice)
}

fn lend(bytes: &[u8]) -> mainspring_bytes {
    mainspring_bytes { data: bytes.as_ptr().cast(), len: bytes.len() }
}

fn answered() -> Failure {
    invalid("the request is answered already")
}

/// Opens a service. The caller owns it. Never blocks. Any threads.
///
/// The settings have the form "key=value", and must not differ from those of an open service. The keys are schema,
/// message_max, capacity, capacity_bytes, and temporary (true or false).
#[unsafe(no_mangle)]
extern "C" fn mainspring_node_service(
    node: Option<&mainspring_node>,
    name: mainspring_text,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_service>>,
) -> mainspring_status {
    create(out, || {
        let options = settings.apply(required(node)?.0.topic_options(), apply_shared)?;
        Ok(mainspring_service(options.open_service(name.get()?)?))
    })
}

/// Returns a result that is done when the service has `count` servers. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_service_servers(
    service: Option<&mainspring_service>,
    count: usize,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_pending::of_result(required(service)?.0.wait_for_servers(count))))
}

/// Returns a result that is done when the service has the servers of all running nodes. It is MAINSPRING_UNREACHED if
/// a node has not answered in `within_ms`. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_service_running_servers(
    service: Option<&mainspring_service>,
    within_ms: u64,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    let within = Duration::from_millis(within_ms);
    create(out, || {
        Ok(mainspring_pending::of_result(required(service)?.0.wait_for_running_servers(within)))
    })
}

/// Sends a copy of the bytes to the server that holds the fewest requests. The request is abandoned after `within_ms`,
/// which may be MAINSPRING_FOREVER. `mainspring_ask_wait` has the outcome, also if there is no server. The caller owns
/// the ask. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_service_ask(
    service: Option<&mainspring_service>,
    data: *const c_void,
    len: usize,
    within_ms: i64,
    out: Option<&mut MaybeUninit<*mut mainspring_ask>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_ask::new(required(service)?.0.ask(copy(data, len)?), within_ms)))
}

/// Sends a copy of the bytes to the server that the key selects. The request is abandoned after `within_ms`, which may
/// be MAINSPRING_FOREVER. `mainspring_ask_wait` has the outcome. The caller owns the ask. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_service_ask_keyed(
    service: Option<&mainspring_service>,
    key: *const c_void,
    key_len: usize,
    data: *const c_void,
    len: usize,
    within_ms: i64,
    out: Option<&mut MaybeUninit<*mut mainspring_ask>>,
) -> mainspring_status {
    create(out, || {
        let key = mainspring_bytes { data: key, len: key_len };
        let ask = required(service)?.0.ask_keyed(key.get()?, copy(data, len)?);
        Ok(mainspring_ask::new(ask, within_ms))
    })
}

/// Makes a server. The caller owns it. Never blocks. Any threads.
///
/// The settings have the form "key=value". The keys are id and prefetch.
#[unsafe(no_mangle)]
extern "C" fn mainspring_service_serve(
    service: Option<&mainspring_service>,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_server>>,
) -> mainspring_status {
    create(out, || {
        let service = required(service)?.0.clone();
        let options = settings.apply(service.serve_options(), |options, setting| {
            Ok(match setting.key {
                "id" => Some(options.id(setting.value)),
                "prefetch" => Some(options.prefetch(setting.parse()?)),
                _ => None,
            })
        })?;
        Ok(mainspring_server { requests: Inlet::new(options.open()?).into(), service })
    })
}

/// Frees a service, or NULL. Its asks and servers go on. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_service_free(
    service: Option<Box<mainspring_service>>,
) -> mainspring_status {
    free(service)
}

/// Returns the answer, which lives as long as the ask. Blocks until the request has ended. One thread.
///
/// After MAINSPRING_TIMEOUT or MAINSPRING_CANCELLED the request is still open. Once it has ended, each call returns the
/// same. A request that has failed with MAINSPRING_LOST may have run; with another status it has not.
#[unsafe(no_mangle)]
extern "C" fn mainspring_ask_wait(
    ask: Option<&mainspring_ask>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<mainspring_bytes>>,
) -> mainspring_status {
    call(|| {
        let wait = Wait::new(timeout_ms, waiter);
        required(out)?.write(lend(exclusive(&required(ask)?.0)?.wait(wait)?));
        Ok(())
    })
}

/// Returns why a request has failed, after `mainspring_ask_wait` has reported that. The caller keeps the ask. Never
/// blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_ask_failure(
    ask: Option<&mainspring_ask>,
    out: Option<&mut MaybeUninit<mainspring_ask_error>>,
) -> mainspring_status {
    call(|| {
        let Some(Err(error)) = &exclusive(&required(ask)?.0)?.result else {
            return Err(invalid("no wait has found that the request has failed"));
        };
        required(out)?.write(error.into());
        Ok(())
    })
}

/// Frees an ask, or NULL. That abandons a request that is still open. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_ask_free(ask: Option<Box<mainspring_ask>>) -> mainspring_status {
    free(ask)
}

/// Returns the next request, which counts against the prefetch until it is answered or freed. The caller owns it.
/// Blocks until there is one. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_server_next(
    server: Option<&mainspring_server>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
    out: Option<&mut MaybeUninit<*mut mainspring_request>>,
) -> mainspring_status {
    create(out, || {
        let wait = Wait::new(timeout_ms, waiter);
        let (_, (data, reply)) = exclusive(&required(server)?.requests)?.recv(wait)?;
        Ok(mainspring_request { data, reply: Some(reply).into() })
    })
}

/// Returns a result that is done when all known nodes have this server. It is MAINSPRING_UNREACHED if a node has not
/// answered in `within_ms`. The caller owns it. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_server_attached(
    server: Option<&mainspring_server>,
    within_ms: u64,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || {
        let mainspring_server { service, requests } = required(server)?;
        let within = Duration::from_millis(within_ms);
        Ok(mainspring_pending::of_result(service.attached(exclusive(requests)?.get(), within)))
    })
}

/// Begins to end a server in order. Answer its requests until MAINSPRING_CLOSED, and only then wait for the result,
/// which is MAINSPRING_LOST if a request is unfinished. The caller owns the result. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_server_drain(
    server: Option<&mainspring_server>,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || {
        let mainspring_server { service, requests } = required(server)?;
        Ok(mainspring_pending::of_leave(service.drain(exclusive(requests)?.get())))
    })
}

/// Frees a server, or NULL. Its unanswered requests fail at their askers. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_server_free(server: Option<Box<mainspring_server>>) -> mainspring_status {
    free(server)
}

/// Returns the bytes of a request. The request owns them until it is freed. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_request_read(
    request: Option<&mainspring_request>,
    out: Option<&mut MaybeUninit<mainspring_bytes>>,
) -> mainspring_status {
    call(|| {
        required(out)?.write(lend(&required(request)?.data));
        Ok(())
    })
}

/// Sends a copy of the bytes as the answer, once. Returns MAINSPRING_CLOSED if the request is known to be abandoned.
/// The caller keeps the request, and still frees it. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_request_reply(
    request: Option<&mainspring_request>,
    data: *const c_void,
    len: usize,
) -> mainspring_status {
    call(|| {
        let answer = copy(data, len)?;
        let reply = exclusive(&required(request)?.reply)?.take().ok_or_else(answered)?;
        reply.send(answer).map_err(|_| MAINSPRING_CLOSED.because("the request is abandoned"))
    })
}

/// Returns MAINSPRING_OK once the asker no longer waits for the answer. The caller keeps the request. Blocks until
/// then. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_request_wait_abandoned(
    request: Option<&mainspring_request>,
    timeout_ms: i64,
    waiter: Option<&mainspring_waiter>,
) -> mainspring_status {
    call(|| {
        let mut reply = exclusive(&required(request)?.reply)?;
        // The reply keeps the waker.
        Wait::new(timeout_ms, waiter).run(pin!(reply.as_mut().ok_or_else(answered)?.closed()))
    })
}

/// Frees a request, or NULL. Without an answer, it fails at its asker. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_request_free(
    request: Option<Box<mainspring_request>>,
) -> mainspring_status {
    free(request)
}
