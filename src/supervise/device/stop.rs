//! Asking a device to stop, and waiting for that request or for the end.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use super::line::{Line, LinkMode, Request, Runner, unlock_and_wake};
use super::{Device, KILL_GRACE};
use crate::supervise::report::{Reason, Report};
use crate::supervise::wait::{Completion, until, within};
use crate::sync::Sleep;

impl Line {
    /// Monitors the device, independently of all links and other monitors. The result is its report.
    pub fn ended(&self) -> Completion<Report> {
        let (watcher, line) = (Device::new(), self.clone());
        watcher.link(self, LinkMode::Monitor);
        Completion::new(poll_fn(move |cx| {
            watcher.poll_message(cx).map(|_| line.clone().into_report())
        }))
    }

    /// Asks the device to stop now, without a fault.
    ///
    /// A managed future is dropped at its next `.await`. A thread sees [`is_stopping`](Self::is_stopping). The owner of
    /// any other device receives [`Shutdown`](super::Message::Shutdown). A supervisor stops its children first.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let device = Device::new();
    /// let line = device.line();
    /// let task = smol::spawn(device.manage(std::future::pending::<Result<(), String>>()));
    /// line.stop();
    /// assert_eq!(task.await, Err(Crash::PowerOff));
    /// assert_eq!(line.ended().await.reason, Reason::Stopped);
    /// # });
    /// ```
    pub fn stop(&self) {
        self.request(Request::Stop);
    }

    /// Asks the work to return by itself, and [kills](Self::kill) it after `time`. The result is the device's report.
    ///
    /// A killed future that has not been dropped after one more second is [`Overdue`](Reason::Overdue). So are the
    /// children of a killed supervisor that still run then.
    ///
    /// ```
    /// # use {mainspring::supervise::*, std::time::Duration};
    /// let device = Device::new();
    /// let line = device.line();
    /// device.run_thread("worker", |line| {
    ///     line.stopping().wait();
    ///     Ok::<_, String>(())
    /// })?;
    /// assert_eq!(line.stop_within(Duration::from_secs(60)).wait().reason, Reason::Stopped);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Cancel safety
    ///
    /// The completion keeps the deadline. If it is dropped, the request stays, and the work is not killed.
    pub fn stop_within(&self, time: Duration) -> Completion<Report> {
        self.request(Request::Finish);
        let (line, deadline, mut ended) = (self.clone(), Sleep::after(time), self.ended());
        Completion::new(async move {
            if let Some(report) = until(deadline, &mut ended).await {
                return report;
            }
            line.kill();
            if let Some(report) = within(KILL_GRACE, &mut ended).await {
                return report;
            }
            line.abandon();
            ended.await
        })
    }

    /// Ends the device with a fault.
    ///
    /// A managed future is dropped at its next `.await`, and is [`Killed`](Reason::Killed). Other work cannot be
    /// dropped from outside: it is asked to stop, and its device ends at once as [`Overdue`](Reason::Overdue).
    ///
    /// The report of a killed supervisor waits for its children. A supervisor waits for a killed thread to return
    /// before it starts the next life. [Both waits](crate::supervise#lives-do-not-overlap) have a deadline.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let device = Device::new();
    /// let line = device.line();
    /// let task = smol::spawn(device.manage(std::future::pending::<Result<(), String>>()));
    /// line.kill();
    /// assert_eq!(task.await, Err(Crash::Killed));
    /// assert!(line.ended().await.reason.is_fault());
    /// # });
    /// ```
    pub fn kill(&self) {
        let runner = self.lock().runner;
        if matches!(runner, Runner::Owner | Runner::Thread) {
            self.end(Reason::Overdue);
        }
        // `part_manage` may have returned the device to its owner meanwhile.
        if self.request(Request::Kill) == Runner::Owner {
            self.end(Reason::Overdue);
        }
    }

    /// Returns whether the work should return: it was asked to, a device that it monitors has failed, or it is overdue.
    pub fn is_stopping(&self) -> bool {
        let mut state = self.lock();
        state.request.is_some() || state.is_over || state.has_fault()
    }

    /// Waits until [`is_stopping`](Self::is_stopping) is true.
    pub fn stopping(&self) -> Completion<()> {
        self.wait_until(Self::is_stopping)
    }

    /// Whether the work has to return without finishing what it can: it is killed or overdue, or a target has failed.
    pub(crate) fn is_interrupted(&self) -> bool {
        let mut state = self.lock();
        state.request == Some(Request::Kill) || state.is_over || state.has_fault()
    }

    /// Waits for a condition. It is checked at each wake-up of the device: a request, a fault, the end, or `wake`.
    pub(crate) fn wait_until(
        &self,
        holds: impl Fn(&Self) -> bool + Send + 'static,
    ) -> Completion<()> {
        let (line, signal) = (self.clone(), self.lock().stopping.get_or_insert_default().clone());
        let check = move || if holds(&line) { Poll::Ready(()) } else { Poll::Pending };
        Completion::new(async move { signal.wait(check).await })
    }

    /// Runs a future until [`is_stopping`](Self::is_stopping) is true. Then drops the future, and returns `None`.
    ///
    /// ```
    /// # use mainspring::supervise::*;
    /// # smol::block_on(async {
    /// let device = Device::new();
    /// assert_eq!(device.until_stopping(async { 7 }).await, Some(7));
    ///
    /// device.stop();
    /// assert_eq!(device.until_stopping(std::future::pending::<u8>()).await, None);
    /// # });
    /// ```
    pub async fn until_stopping<F: Future>(&self, work: F) -> Option<F::Output> {
        if self.is_stopping() { None } else { until(async { self.stopping().await }, work).await }
    }

    /// Whether the end of the device has begun.
    pub(crate) fn is_over(&self) -> bool {
        self.lock().is_over
    }

    /// Makes a request, and returns what will find it.
    pub(crate) fn request(&self, request: Request) -> Runner {
        let mut state = self.lock();
        state.request = state.request.max(Some(request));
        let runner = state.runner;
        unlock_and_wake(state);
        runner
    }
}
