//! A client of one server, with a runtime of its own.
//!
//! The caller's thread drives the runtime during each call, so a block crosses no further thread. Dropping the runtime
//! ends all tasks of the client, and so it never reconnects, or sends an old request.

use std::time::Duration;
use std::{panic, thread};

use async_nats::{Client, ConnectError, ConnectOptions, Event, ServerError};
use tokio::runtime::{self, Handle, Runtime};
use tokio::sync::mpsc;

use super::api;
use crate::journal::error::StreamRefusal;
use crate::journal::stream::server_calls::{Attempt, Failure};

pub(super) fn transient(cause: impl ToString) -> Failure {
    Failure::Transient(cause.to_string())
}

pub(super) struct Session {
    /// None only during the drop.
    runtime: Option<Runtime>,
    /// What has gone wrong outside of a request.
    failures: mpsc::Receiver<Failure>,
}

impl Session {
    /// The inner error is the client's.
    pub(super) fn connect(
        url: &str,
        options: ConnectOptions,
        timeout: Duration,
    ) -> Attempt<Result<(Self, Client), ConnectError>> {
        let runtime = runtime::Builder::new_current_thread()
            .enable_io()
            .enable_time()
            .build()
            .map_err(transient)?;
        let (report, failures) = mpsc::channel(1);
        let mut session = Self { runtime: Some(runtime), failures };

        let options = options
            .ignore_discovered_servers()
            .connection_timeout(2 * timeout)
            .request_timeout(None)
            .event_callback(move |event| {
                if let Some(failure) = failure_in(event) {
                    report.try_send(failure).ok();
                }
                async {}
            });
        let connected = session.run(within(timeout, async { Ok(options.connect(url).await) }))?;
        Ok(connected.map(|client| (session, client)))
    }

    /// Runs a call of the client, unless the connection fails before.
    pub(super) fn run<R: Send>(
        &mut self,
        call: impl Future<Output = Attempt<R>> + Send,
    ) -> Attempt<R> {
        let runtime = self.runtime.as_ref().expect("the session is not dropped");
        let either = async {
            tokio::select! {
                biased;
                result = call => result,
                Some(failure) = self.failures.recv() => Err(failure),
            }
        };
        if Handle::try_current().is_err() {
            return runtime.block_on(either);
        }
        // A task of the program has made a blocking call, and a thread cannot drive two runtimes.
        thread::scope(|scope| {
            let driver = thread::Builder::new().spawn_scoped(scope, || runtime.block_on(either));
            driver.map_err(transient)?.join().unwrap_or_else(|it| panic::resume_unwind(it))
        })
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // A plain drop would panic in a task.
        self.runtime.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

pub(super) async fn within<R>(
    timeout: Duration,
    call: impl Future<Output = Attempt<R>>,
) -> Attempt<R> {
    tokio::time::timeout(timeout, call).await.unwrap_or(Err(Failure::Timeout))
}

fn failure_in(event: Event) -> Option<Failure> {
    match event {
        Event::ServerError(ServerError::Other(text))
            if text.starts_with("Permissions Violation") =>
        {
            Some(Failure::Refused(StreamRefusal::Permission(text)))
        }
        Event::ServerError(error) => {
            Some(api::exceeded_limit(&error).unwrap_or_else(|| transient(error)))
        }
        Event::Disconnected | Event::Closed => Some(transient("the connection has closed")),
        _ => None,
    }
}
