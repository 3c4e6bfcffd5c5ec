//! Waits for the subscribers, sends the lines, and waits until they are handled.

use std::cell::RefCell;
use std::future::pending;
use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::Bytes;
use indicatif::{HumanCount, ProgressBar};
use mainspring::node::{Topic, Undeliverable, Unreached};
use mainspring::{Reason, TrySendError};
use tokio::time::timeout;

use super::Args;
use super::deadline::{Deadline, Standing};
use super::distributor::Distributor;
use super::input::Input;
use super::undelivered::List;
use crate::command::input::Batch;
use crate::command::node::connection::{Connection, MEMBERS_TIMEOUT, MESSAGE_MAX, PATIENCE};
use crate::command::node::error::Error;
use crate::command::terminal::say;

/// How often a wait with a time limit looks whether a subscriber has moved.
const LOOK: Duration = Duration::from_millis(50);

const NO_SUBSCRIBER: &str = "there is no subscriber";

pub(super) struct Sending<'a> {
    pub(super) args: &'a Args,
    pub(super) connection: &'a Connection,
    pub(super) topic: &'a Topic<Bytes>,
    pub(super) undelivered: &'a List,
    pub(super) bar: &'a ProgressBar,
    /// None without `--timeout`.
    pub(super) deadline: Option<RefCell<Deadline>>,
}

/// Why the command gives up.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    Timeout,
    /// By a signal, a refusal or a file. Each has an error of its own.
    Ended,
}

impl Stop {
    fn reason(self) -> &'static str {
        match self {
            Self::Timeout => "the time is up",
            Self::Ended => "the command has ended early",
        }
    }
}

impl Sending<'_> {
    /// Returns what has gone wrong, besides undelivered lines.
    pub(super) async fn run(&self, mut input: Input<'_>, mut to: Distributor) -> Vec<Error> {
        let mut errors = Vec::new();
        let sent = self.send_all(&mut input, &mut to, &mut errors).await;
        self.bar.finish_and_clear();
        if let Err(stop) = sent {
            self.undelivered.note_stop(stop.reason());
            let is_timeout = stop == Stop::Timeout;
            errors.extend(self.args.timeout.filter(|_| is_timeout).map(Error::Timeout));
            let to_end = is_timeout && self.args.undelivered.is_some();
            errors.extend(input.give_up(to_end, stop.reason()).await.err());
        }
        errors
    }

    async fn send_all(
        &self,
        input: &mut Input<'_>,
        to: &mut Distributor,
        errors: &mut Vec<Error>,
    ) -> Result<(), Stop> {
        errors.extend(self.find_running().await?);
        if self.topic.subscribers().len() < self.args.wait_for() {
            self.wait_for_subscribers(self.args.wait_for()).await?;
            // The node of the first one may know others.
            *errors = Vec::from_iter(self.find_running().await?);
        }

        let (began, mut lines) = (Instant::now(), 0);
        loop {
            let batch = match self.unless_ended(input.next()).await? {
                Ok(batch) => batch,
                // What was sent before is handled all the same.
                Err(error) => break errors.push(error),
            };
            if lines == 0 {
                self.undelivered.begin(input.has_pipe());
            }
            let Some(batch) = batch else { break };
            lines += self.send_batch(&batch, to).await?;
            if self.undelivered.has_failed() {
                return Err(Stop::Ended);
            }
            let rate = HumanCount((lines as f64 / began.elapsed().as_secs_f64()) as u64);
            self.bar.set_message(format!("{} lines, {rate} a second", HumanCount(lines)));
        }
        // The list has each undelivered line.
        self.in_time(self.topic.flush()).await?.ok();

        // The retained lines end with the process. An error must not wait for that.
        if self.args.retain.is_some() && errors.is_empty() {
            self.bar.finish_and_clear();
            self.note("the input has ended; the retained lines stay until Ctrl-C or --timeout");
            return self.in_time(pending()).await;
        }
        Ok(())
    }

    /// Waits for the subscribers that run already. Returns an error that names the members which are not reached.
    async fn find_running(&self) -> Result<Option<Error>, Stop> {
        // The subscribers that have come get the other half for their lines.
        let limit =
            self.deadline.as_ref().map_or(MEMBERS_TIMEOUT, |it| it.borrow().time_left() / 2);
        let find = |within| self.in_time(self.topic.wait_for_running_subscribers(within));
        let mut found = find(limit.min(PATIENCE)).await?;
        if found.is_err() && limit > PATIENCE {
            if let Err(unreached @ Unreached::Nodes(_)) = found {
                self.note(&format!("still waiting for members, {unreached}"));
            }
            found = find(limit - PATIENCE).await?;
        }
        Ok(found.err().map(Error::Unreached))
    }

    /// Returns how many lines there were. Each is sent or listed, also after a stop.
    async fn send_batch(&self, batch: &Batch, to: &mut Distributor) -> Result<u64, Stop> {
        let (mut lines, mut count, mut unheard) = (batch.lines(), 0, Vec::new());
        while let Some((line, key)) = lines.next() {
            count += 1;
            if line.len() > MESSAGE_MAX {
                let reason = Undeliverable::TooLarge { len: line.len() };
                self.undelivered.add([line], &reason.to_string());
                continue;
            }
            match to.try_send(line, key) {
                Ok(()) => {}
                Err(TrySendError::NoMember(line)) if self.args.wait_for() == 0 => {
                    unheard.push(line);
                }
                Err(error) => {
                    self.undelivered.add(unheard.drain(..), NO_SUBSCRIBER);
                    let line = error.into_inner();
                    if let Err(stop) = self.send(&line, key, to).await {
                        let rest = [line].into_iter().chain(lines.map(|(line, _)| line));
                        self.undelivered.add(rest, stop.reason());
                        return Err(stop);
                    }
                }
            }
        }
        self.undelivered.add(unheard, NO_SUBSCRIBER);
        Ok(count)
    }

    async fn send(&self, line: &Bytes, key: &[u8], to: &mut Distributor) -> Result<(), Stop> {
        while let Err(error) = self.in_time(to.send(line.clone(), key)).await? {
            if error.reason != Reason::NoMember {
                return Err(Stop::Ended);
            }
            if self.args.wait_for() == 0 {
                self.undelivered.add([error.value], NO_SUBSCRIBER);
                break;
            }
            self.wait_for_subscribers(1).await?;
        }
        Ok(())
    }

    async fn wait_for_subscribers(&self, count: usize) -> Result<(), Stop> {
        let waiting = async {
            if timeout(PATIENCE, self.topic.wait_for_subscribers(count)).await.is_ok() {
                return;
            }
            self.note(&format!("waiting for a subscriber of {:?}", self.args.topic));
            self.topic.wait_for_subscribers(count).await.ok();
        };
        self.in_time(waiting).await
    }

    /// Waits for `work`, until the deadline of `--timeout`.
    async fn in_time<R>(&self, work: impl Future<Output = R>) -> Result<R, Stop> {
        let Some(deadline) = &self.deadline else { return self.unless_ended(work).await };
        let mut work = pin!(self.unless_ended(work));
        loop {
            let (since, left) = (Instant::now(), deadline.borrow().time_left());
            let done = timeout(LOOK.min(left), &mut work).await;

            let subscribers = self.topic.stats().subscribers;
            let handled = subscribers.iter().map(|it| it.handled).sum();
            let mut deadline = deadline.borrow_mut();
            deadline.advance(since.elapsed(), Standing { subscribers: subscribers.len(), handled });
            match done {
                Ok(done) => return done,
                Err(_) if deadline.time_left().is_zero() => return Err(Stop::Timeout),
                Err(_) => {}
            }
        }
    }

    async fn unless_ended<R>(&self, work: impl Future<Output = R>) -> Result<R, Stop> {
        tokio::select! {
            biased;
            () = self.connection.early_end.wait() => Err(Stop::Ended),
            done = work => Ok(done),
        }
    }

    fn note(&self, text: &str) {
        if !self.args.quiet {
            self.bar.suspend(|| say(format_args!("note: {text}")));
        }
    }
}
