//! Running work under a device: futures on any executor, closures on threads. The work is dropped before the end.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::thread::{self, JoinHandle};
use std::{fmt, io};

use super::line::{DeviceState, Line, Request, Runner};
use super::{Device, Message};
use crate::supervise::panic::{Panic, catch, poll_catching};
use crate::supervise::report::{Reason, Report};
use crate::supervise::spawner::{Spawner, Task};

/// What came first in [`Device::watch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Watched<T> {
    /// The future has returned this value.
    Completed(T),
    /// The device has received this message.
    Messaged(Message),
}

/// Why work has no result. The caller of the work gets this, and linked devices get a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Crash<E> {
    /// The work returned this error.
    Error(E),
    /// The work or its destructor panicked.
    Panic(Panic),
    /// A monitored device has ended with this fault.
    Cascade(Report),
    /// The future was dropped by [`Line::stop`].
    PowerOff,
    /// The device was [killed](Line::kill).
    Killed,
}

/// Work that has not begun. If it never begins, the order of the fields drops it before the device.
///
/// A closure takes it apart as `{ unstarted }`, so that it captures the whole value and not the fields one by one.
struct Unstarted<W> {
    work: W,
    device: Device,
}

impl Device {
    /// Waits for the next message or for a future, whichever comes first. The message wins a tie.
    ///
    /// The device does not end. To go on with the future after a message, pin it and pass a reference.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let mut device = Device::new();
    /// assert_eq!(device.watch(async { 7 }).await?, Watched::Completed(7));
    ///
    /// device.stop();
    /// assert_eq!(device.watch(async { 7 }).await?, Watched::Messaged(Message::Shutdown));
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Cancel safety
    ///
    /// No message is lost.
    ///
    /// # Errors
    ///
    /// If the future panics.
    pub async fn watch<F: Future>(&mut self, work: F) -> Result<Watched<F::Output>, Panic> {
        let mut work = pin!(work);
        poll_fn(|cx| match self.poll_message(cx) {
            Poll::Ready(message) => Poll::Ready(Ok(Watched::Messaged(message))),
            Poll::Pending => poll_catching(work.as_mut(), cx)?.map(Watched::Completed).map(Ok),
        })
        .await
    }

    /// Runs a future, drops it, and then ends the device.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let device = Device::new();
    /// let ended = device.ended();
    /// let result = device.manage(async { "seven".parse::<u8>() }).await;
    /// std::assert_matches!(result, Err(Crash::Error(_))); // the caller gets the error, and monitors get its text
    /// assert_eq!(ended.await.reason, Reason::error("invalid digit found in string"));
    /// # });
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Dropping the returned future drops the work, and then ends the device as [`Cancelled`](Reason::Cancelled).
    ///
    /// # Errors
    ///
    /// If the work fails or panics, a monitored device ends with a fault, or the device is stopped or killed.
    pub fn manage<T, E: fmt::Display>(
        self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<T, Crash<E>>> {
        self.manage_with(work, describe)
    }

    /// Runs a future, drops it, and then ends the device. If the work fails, `describe` gives the reason of the end.
    ///
    /// The error needs no `Display`. With [`Reason::error_with_causes`], the report keeps the sources of an error.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let device = Device::new();
    /// let ended = device.ended();
    /// let result = device.manage_with(async { Err::<u8, ()>(()) }, |()| Reason::error("no value")).await;
    /// assert_eq!(result, Err(Crash::Error(())));
    /// assert_eq!(ended.await.reason, Reason::error("no value"));
    /// # });
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Dropping the returned future drops the work, and then ends the device as [`Cancelled`](Reason::Cancelled).
    ///
    /// # Errors
    ///
    /// If the work fails or panics, a monitored device ends with a fault, or the device is stopped or killed.
    pub fn manage_with<T, E>(
        self,
        work: impl Future<Output = Result<T, E>>,
        describe: impl FnOnce(&E) -> Reason,
    ) -> impl Future<Output = Result<T, Crash<E>>> {
        self.lock().runner = Runner::Future;
        self.run(Box::pin(work), |device, result| device.finish(result, describe))
    }

    /// Runs a future, and returns the device with its value. The device ends only if there is no value.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let (device, port) = Device::new().part_manage(async { "7001".parse::<u16>() }).await?;
    /// assert_eq!(port, 7001);
    /// assert_eq!(device.report(), None); // the device can run further work
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Cancel safety
    ///
    /// Dropping the returned future drops the work, and then ends the device as [`Cancelled`](Reason::Cancelled).
    ///
    /// # Errors
    ///
    /// If the work fails or panics, a monitored device ends with a fault, or the device is stopped or killed.
    pub fn part_manage<T, E: fmt::Display>(
        self,
        work: impl Future<Output = Result<T, E>>,
    ) -> impl Future<Output = Result<(Self, T), Crash<E>>> {
        self.part_manage_with(work, describe)
    }

    /// Runs a future, and returns the device with its value. If the work fails, `describe` gives the reason of the end.
    ///
    /// The error needs no `Display`.
    ///
    /// # Cancel safety
    ///
    /// Dropping the returned future drops the work, and then ends the device as [`Cancelled`](Reason::Cancelled).
    ///
    /// # Errors
    ///
    /// If the work fails or panics, a monitored device ends with a fault, or the device is stopped or killed.
    pub fn part_manage_with<T, E>(
        self,
        work: impl Future<Output = Result<T, E>>,
        describe: impl FnOnce(&E) -> Reason,
    ) -> impl Future<Output = Result<(Self, T), Crash<E>>> {
        self.lock().runner = Runner::Future;
        self.run(Box::pin(work), |device, result| match device.settle(result, Runner::Owner) {
            Ok(value) => Ok((device, value)),
            Err(crash) => Err(device.crash(crash, describe)),
        })
    }

    /// Passes the device to `process`, and spawns the future that it returns. Returns the device's line.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let line = Device::new().spawn(&Threads, |device| device.manage(async { "7".parse::<u8>() }))?;
    /// assert_eq!(line.ended().wait().reason, Reason::Returned);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the spawner cannot start the task. The future is dropped then.
    pub fn spawn<F: Future + Send + 'static>(
        self,
        spawner: &impl Spawner,
        process: impl FnOnce(Self) -> F,
    ) -> io::Result<Line> {
        let (line, task) = (self.line(), process(self));
        spawner.spawn(&line.device_id().to_string(), Box::pin(async { drop(task.await) }))?;
        Ok(line)
    }

    /// Runs a closure on a new thread, and then ends the device.
    ///
    /// Nothing can interrupt a thread. The closure should return when [`Line::is_stopping`] is true. Destructors of
    /// thread-local values run after the end.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// let device = Device::new();
    /// let ended = device.ended();
    /// let thread = device.run_thread("parser", |_| "7".parse::<u8>())?;
    /// assert_eq!(ended.wait().reason, Reason::Returned);
    /// assert_eq!(thread.join().unwrap(), Ok(7));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the system has no thread left, or the name contains a zero byte. The device ends as cancelled then.
    pub fn run_thread<T: Send + 'static, E: fmt::Display + Send + 'static>(
        self,
        name: &str,
        work: impl FnOnce(&Line) -> Result<T, E> + Send + 'static,
    ) -> io::Result<JoinHandle<Result<T, Crash<E>>>> {
        let describe = |error: &E| Reason::of_std_error(error).unwrap_or_else(|| describe(error));
        self.run_thread_with(name, work, describe)
    }

    /// Runs a closure on a new thread, and then ends the device. If the work fails, `describe` gives the reason.
    ///
    /// The error needs no `Display`. The closure should return when [`Line::is_stopping`] is true.
    ///
    /// # Errors
    ///
    /// If the system has no thread left, or the name contains a zero byte. The device ends as cancelled then.
    pub fn run_thread_with<T: Send + 'static, E: Send + 'static>(
        self,
        name: &str,
        work: impl FnOnce(&Line) -> Result<T, E> + Send + 'static,
        describe: impl FnOnce(&E) -> Reason + Send + 'static,
    ) -> io::Result<JoinHandle<Result<T, Crash<E>>>> {
        self.lock().runner = Runner::Thread;
        let unstarted = Unstarted { work, device: self };
        if name.contains('\0') {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "a zero byte in a thread's name",
            ));
        }
        thread::Builder::new().name(name.to_owned()).spawn(move || {
            let Unstarted { device, work } = { unstarted };
            let result = catch(|| work(&device).map_err(Crash::Error));
            device.finish(result.map_err(Crash::Panic).flatten(), describe)
        })
    }

    /// Makes the task of a child or a supervisor, which runs `work` and then ends the device.
    pub(crate) fn into_task(
        self,
        work: impl Future<Output = Result<(), Reason>> + Send + 'static,
    ) -> Task {
        Box::pin(self.run(work, |device, result| drop(device.finish(result, Reason::clone))))
    }

    /// Polls the work until it is ready or interrupted, drops it, and calls `then`.
    ///
    /// The future has space for the work twice, so work of unknown size comes in a box.
    fn run<T, E, R>(
        self,
        work: impl Future<Output = Result<T, E>>,
        then: impl FnOnce(Self, Result<T, Crash<E>>) -> R,
    ) -> impl Future<Output = R> {
        let unstarted = Unstarted { work, device: self };
        async move {
            // Variables are dropped in reverse order: the work first.
            let Unstarted { device, work } = { unstarted };
            let mut work = pin!(Some(work));
            let result = poll_fn(|cx| {
                if let Some(cause) = device.find_or_register(cx, interruption) {
                    return Poll::Ready(Err(cause.into_crash()));
                }
                let work = work.as_mut().as_pin_mut().expect("the work is dropped below");
                poll_catching(work, cx).map_err(Crash::Panic)?.map_err(Crash::Error)
            })
            .await;
            let result = match (catch(|| work.set(None)), result) {
                // The panic of a destructor does not hide an earlier fault.
                (Err(panic), Ok(_) | Err(Crash::PowerOff)) => Err(Crash::Panic(panic)),
                (_, result) => result,
            };
            then(device, result)
        }
    }

    /// Ends the device with the result of its work.
    fn finish<T, E>(
        self,
        result: Result<T, Crash<E>>,
        describe: impl FnOnce(&E) -> Reason,
    ) -> Result<T, Crash<E>> {
        // The work is gone, so a kill from now on must not call it overdue.
        match self.settle(result, Runner::Future) {
            Ok(value) => {
                let was_asked = self.lock().request.is_some();
                let reason = if was_asked { Reason::Stopped } else { Reason::Returned };
                self.disconnect(reason);
                Ok(value)
            }
            Err(crash) => Err(self.crash(crash, describe)),
        }
    }

    /// Passes the device to the next runner. A fault replaces a value: the work may have returned because of it.
    fn settle<T, E>(&self, result: Result<T, Crash<E>>, next: Runner) -> Result<T, Crash<E>> {
        let mut state = self.lock();
        // The task is running, and needs no wake-up for its own end.
        let (fault, _waker) = (fault(&mut state), state.waker.take());
        state.runner = if result.is_ok() && fault.is_none() { next } else { Runner::Future };
        drop(state);
        result.and_then(|value| fault.map(Interruption::into_crash).map_or(Ok(value), Err))
    }

    fn crash<E>(self, crash: Crash<E>, describe: impl FnOnce(&E) -> Reason) -> Crash<E> {
        self.disconnect(crash.reason(describe));
        crash
    }
}

/// Why work is cut short.
enum Interruption {
    Killed,
    Stopped,
    Cascade(Line),
}

impl Interruption {
    /// Locks the device that has failed, so the caller holds no lock.
    fn into_crash<E>(self) -> Crash<E> {
        match self {
            Self::Killed => Crash::Killed,
            Self::Stopped => Crash::PowerOff,
            Self::Cascade(target) => Crash::Cascade(target.into_report()),
        }
    }
}

fn fault(state: &mut DeviceState) -> Option<Interruption> {
    if state.request == Some(Request::Kill) || state.is_over {
        return Some(Interruption::Killed);
    }
    if state.has_fault() { state.targets.pop().map(Interruption::Cascade) } else { None }
}

/// Why a future is not polled again.
fn interruption(state: &mut DeviceState) -> Option<Interruption> {
    let stops = state.request == Some(Request::Stop) && state.runner == Runner::Future;
    fault(state).or_else(|| stops.then_some(Interruption::Stopped))
}

fn describe<E: fmt::Display>(error: &E) -> Reason {
    Reason::error(error)
}

impl<E> Crash<E> {
    fn reason(&self, describe: impl FnOnce(&E) -> Reason) -> Reason {
        match self {
            Self::Error(error) => catch(|| describe(error)).unwrap_or_else(Reason::Panic),
            Self::Panic(panic) => Reason::Panic(panic.clone()),
            Self::Cascade(report) => report.cascade(),
            Self::PowerOff => Reason::Stopped,
            Self::Killed => Reason::Killed,
        }
    }
}

impl<E: fmt::Display> fmt::Display for Crash<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the work {}", self.reason(describe))
    }
}

impl<E: fmt::Debug + fmt::Display> std::error::Error for Crash<E> {}
