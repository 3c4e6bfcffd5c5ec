//! The temporary pull consumer through which a mirror reads.
//!
//! Direct gets would be simpler, but any replica answers them: they are stale, and keep going to a frozen server.

use std::collections::VecDeque;
use std::time::Duration;

use async_nats::{Client, Message, StatusCode, Subscriber};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt};
use serde_json::{Value, json};

use super::session::{transient, within};
use crate::engine::now;
use crate::journal::stream::server_calls::{Attempt, PULL_TIME};

/// What a request asks for. Each other answer queues behind that, so the larger size is only for a fast link.
const PULL_BYTES_MIN: usize = 600 << 10;
const PULL_BYTES_MAX: usize = 4 << 20;
/// A server takes a payload of at least 16 KiB, and may hold back so much for a client.
const PULL_BYTES_FLOOR: usize = 8 << 10;
/// After so many requests that have used up a lowered limit, the limit doubles.
const PULLS_PER_DOUBLING: u32 = 64;
/// The servers remove a consumer that gets no pull for so long.
const CONSUMER_LIFE: Duration = Duration::from_secs(10);
const OLD_CONSUMERS_MAX: usize = 16;

/// Returns the settings of a consumer that begins at an index. `limits` are the stream's `consumer_limits`.
pub(super) fn settings(name: &str, index: u64, limits: &Value) -> Value {
    json!({
        "name": name,
        "deliver_policy": "by_start_sequence",
        "opt_start_seq": index,
        "ack_policy": "none",
        "num_replicas": 1,
        "mem_storage": true,
        "inactive_threshold": at_most(CONSUMER_LIFE.as_nanos() as u64, &limits["inactive_threshold"]),
    })
}

/// A limit that is missing, zero or negative is none.
fn at_most(wanted: u64, limit: &Value) -> u64 {
    limit.as_u64().filter(|it| *it > 0).map_or(wanted, |limit| limit.min(wanted))
}

/// The most bytes that a request may ask for.
///
/// A server drops a client for which it holds more than its `max_pending`, and tells no client that setting. So the
/// limit falls when a connection ends during a request, and rises slowly.
#[derive(Clone, Copy)]
pub(super) struct PullLimit {
    bytes: usize,
    /// The size of the last request.
    asked: usize,
    /// The requests that have used up the limit since it has changed.
    used_up: u32,
}

impl Default for PullLimit {
    fn default() -> Self {
        Self { bytes: PULL_BYTES_MAX, asked: PULL_BYTES_MAX, used_up: 0 }
    }
}

impl PullLimit {
    pub(super) fn note_failure(&mut self) {
        (self.bytes, self.used_up) = ((self.asked / 2).max(PULL_BYTES_FLOOR), 0);
    }

    fn note_used_up(&mut self) {
        self.used_up += 1;
        if self.used_up == PULLS_PER_DOUBLING {
            (self.bytes, self.used_up) = ((2 * self.bytes).min(PULL_BYTES_MAX), 0);
        }
    }

    fn ask_for(&mut self, wanted: usize) -> usize {
        self.asked = wanted.min(self.bytes);
        self.asked
    }
}

pub(super) struct Consumer {
    /// The subject of its pulls.
    subject: String,
    /// Its settings, to which the servers have added their limits.
    settings: Value,
    inbox: String,
    messages: Subscriber,
    /// What the open request may still bring. Zero if none is open.
    bytes_left: usize,
    /// The bytes that the last request has asked for.
    asked: usize,
    /// That request is for one message, which is above the limit.
    is_single: bool,
}

impl Consumer {
    pub(super) async fn subscribe(
        client: &Client,
        subject: String,
        settings: Value,
    ) -> Attempt<Self> {
        let inbox = client.new_inbox();
        let messages = client.subscribe(inbox.clone()).await.map_err(transient)?;
        Ok(Self { subject, settings, inbox, messages, bytes_left: 0, asked: 0, is_single: false })
    }

    /// Returns when the request has ended, or all messages of the stream have come. The timeout is for each message.
    pub(super) async fn pull(
        &mut self,
        client: &Client,
        prefix: &str,
        timeout: Duration,
        limit: &mut PullLimit,
        pulled: &mut Vec<Bytes>,
    ) -> Attempt {
        let began = now();
        if self.bytes_left == 0 {
            within(timeout, self.request(client, limit.ask_for(PULL_BYTES_MIN), None)).await?;
        }
        let mut has_more = true;
        while self.bytes_left > 0 {
            // An exhausted budget would hide the messages that have arrived.
            let message = match tokio::task::unconstrained(self.messages.next()).now_or_never() {
                Some(message) => message,
                None if has_more => within(timeout, self.messages.next().map(Ok)).await?,
                None => return Ok(()),
            };
            let message = message.ok_or_else(|| transient("the connection has closed"))?;
            if message.subject.starts_with(prefix) {
                self.bytes_left = self.bytes_left.saturating_sub(if self.is_single {
                    usize::MAX
                } else {
                    message.length
                });
                has_more = has_more_behind(&message);
                pulled.push(message.payload);
            } else if pulled.is_empty()
                && self.asked < PULL_BYTES_MIN
                && is_next_too_large(&message)
            {
                within(timeout, self.request(client, PULL_BYTES_MIN, Some(1))).await?;
            } else {
                check_end_of_request(&message)?;
                self.bytes_left = 0;
            }
        }

        if has_more && !pulled.is_empty() {
            limit.note_used_up();
        }

        // On a link that brings the larger size within a second, the server reads on while the mirror writes.
        let bytes: usize = pulled.iter().map(Bytes::len).sum();
        if has_more && bytes as f64 / (now() - began).as_secs_f64() > PULL_BYTES_MAX as f64 {
            within(timeout, self.request(client, limit.ask_for(PULL_BYTES_MAX), None)).await?;
        }
        Ok(())
    }

    async fn request(&mut self, client: &Client, bytes: usize, count: Option<u64>) -> Attempt {
        (self.asked, self.is_single) = (bytes, count.is_some());
        let bytes = at_most(bytes as u64, &self.settings["max_bytes"]);
        let body = json!({
            // Unless the servers have a limit, only the bytes and the time end a request.
            "batch": at_most(count.unwrap_or(bytes), &self.settings["max_batch"]),
            "max_bytes": bytes,
            "expires": at_most(PULL_TIME.as_nanos() as u64, &self.settings["max_expires"]),
        });
        let sent = client.publish_with_reply(
            self.subject.clone(),
            self.inbox.clone(),
            body.to_string().into(),
        );
        sent.await.map_err(transient)?;
        self.bytes_left = bytes as usize;
        client.flush().await.map_err(transient)
    }
}

/// The names of the consumers that a mirror has given up, each with whether its creation was confirmed.
///
/// A consumer on a server that is away does not expire, and counts against `max_consumers` until it is deleted.
#[derive(Default)]
pub(super) struct OldConsumers(VecDeque<(String, bool)>);

impl OldConsumers {
    pub(super) fn add(&mut self, name: String, is_created: bool) {
        if self.0.len() == OLD_CONSUMERS_MAX {
            // The vain attempts of a long outage must not displace a real consumer.
            let unconfirmed = self.0.iter().rposition(|(_, is_created)| !is_created);
            self.0.remove(unconfirmed.unwrap_or(OLD_CONSUMERS_MAX - 1));
        }
        self.0.push_front((name, is_created));
    }

    /// Returns the newest name first. A name then goes to the end, since its server may never answer.
    pub(super) fn next(&mut self) -> Option<String> {
        let name = self.0.front()?.0.clone();
        self.0.rotate_left(1);
        Some(name)
    }

    pub(super) fn forget(&mut self, name: &str) {
        self.0.retain(|(known, _)| known != name);
    }
}

/// The subject for a message's acknowledgement ends with the count of the further messages.
fn has_more_behind(message: &Message) -> bool {
    message.reply.as_ref().is_some_and(|subject| !subject.ends_with(".0"))
}

fn is_next_too_large(message: &Message) -> bool {
    message.description.as_deref() == Some("Message Size Exceeds MaxBytes")
}

/// Fails unless a status says that the time, the bytes or the count of a request are used up.
fn check_end_of_request(message: &Message) -> Attempt {
    let text = message.description.as_deref().unwrap_or("it is gone");
    if message.status == Some(StatusCode::TIMEOUT)
        || is_next_too_large(message)
        || text == "Batch Completed"
    {
        Ok(())
    } else {
        Err(transient(format_args!("the consumer has failed: {text}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_real_consumer_outlasts_any_number_of_vain_attempts_and_of_failed_deletions() {
        let mut old = OldConsumers::default();
        old.add("real".into(), true);
        (0..100).for_each(|attempt| old.add(attempt.to_string(), false));
        let names = Vec::from_iter((0..=OLD_CONSUMERS_MAX).map_while(|_| old.next()));
        assert_eq!([&names[0], &names[15], &names[16]], ["99", "real", "99"]);
        names.iter().for_each(|name| old.forget(name));
        assert_eq!(old.next(), None);
    }
}
