//! Each call of a connection as a request to JetStream.
//!
//! A mirror reads through a temporary pull consumer. Direct gets would be simpler, but any replica answers them: they
//! are stale, and keep going to a frozen server.

use std::time::Duration;

use async_nats::header::NATS_EXPECTED_LAST_SEQUENCE;
use async_nats::{Client, HeaderMap, Message, Request, RequestErrorKind, StatusCode, Subscriber};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt};
use serde_json::{Value, json};

use super::api::{self, code};
use super::session::{Session, transient, within};
use crate::engine::now;
use crate::journal::files::mirrored::random;
use crate::journal::stream::server_calls::{Attempt, Connection, Info, Label, Lookup, PULL_TIME};

/// What a request asks for. Each other answer queues behind that, so the larger size is only for a fast link.
const PULL_BYTES_MIN: usize = 600 << 10;
const PULL_BYTES_MAX: usize = 4 << 20;
/// The servers remove a consumer that gets no pull for so long.
const CONSUMER_LIFE: Duration = Duration::from_secs(10);

pub(super) struct Calls {
    name: String,
    timeout: Duration,
    consumer: Option<Consumer>,
    client: Client,
    session: Session,
}

impl Calls {
    pub(super) fn new(name: String, session: Session, client: Client, timeout: Duration) -> Self {
        Self { name, timeout, consumer: None, client, session }
    }

    /// Returns null for an error with one of the `expected` codes.
    fn request(
        &mut self,
        subject: String,
        request: Request,
        expected: &[u64],
        timeout: Duration,
    ) -> Attempt<Value> {
        let client = &self.client;
        let is_api = subject.starts_with('$');
        let answer = self.session.run(within(timeout.max(self.timeout), async {
            client.send_request(subject, request).await.map_err(|error| match error.kind() {
                RequestErrorKind::NoResponders if is_api && !client.server_info().jetstream => {
                    api::no_jetstream()
                }
                RequestErrorKind::NoResponders => transient("the stream has no leader"),
                _ => transient(error),
            })
        }))?;
        api::answer(&answer.payload, expected)
    }

    fn call(
        &mut self,
        action: &str,
        body: &Value,
        expected: &[u64],
        timeout: Duration,
    ) -> Attempt<Value> {
        let request = Request::new().payload(body.to_string().into());
        self.request(format!("$JS.API.{action}.{}", self.name), request, expected, timeout)
    }
}

impl Connection for Calls {
    fn create(&mut self, token: u64, replicas: u8, timeout: Duration) -> Attempt {
        let settings = api::new_stream(&self.name, token, replicas);
        self.call("STREAM.CREATE", &settings, &[code::NAME_IN_USE], timeout).map(drop)
    }

    fn info(&mut self) -> Attempt<Info> {
        let answer = self.call("STREAM.INFO", &json!({}), &[], self.timeout)?;
        api::info(&self.name, &self.client.server_info().server_name, &answer)
    }

    fn publish(
        &mut self,
        token: u64,
        label: Label,
        index: u64,
        message: Bytes,
        timeout: Duration,
    ) -> Attempt<bool> {
        let mut headers = HeaderMap::new();
        headers.insert(NATS_EXPECTED_LAST_SEQUENCE, (index - 1).to_string());
        let request = Request::new().headers(headers).payload(message);
        let answer = self.request(
            api::subject(&self.name, token, label),
            request,
            &code::WRONG_SEQUENCE,
            timeout,
        )?;
        Ok(answer["seq"] == index)
    }

    fn get(&mut self, lookup: Lookup, timeout: Duration) -> Attempt<Option<Bytes>> {
        let body = match lookup {
            Lookup::Index(index) => json!({"seq": index}),
            Lookup::Last(token, label) => {
                json!({"last_by_subj": api::subject(&self.name, token, label)})
            }
        };
        let answer = self.call("STREAM.MSG.GET", &body, &[code::NO_MESSAGE], timeout)?;
        let Some(message) = answer.get("message") else { return Ok(None) };
        let bytes = BASE64_STANDARD.decode(message["data"].as_str().unwrap_or_default());
        Ok(Some(bytes.map_err(|_| api::unreadable())?.into()))
    }

    fn labels(&mut self, token: u64, timeout: Duration) -> Attempt<Vec<Label>> {
        let filter = api::prefix(&self.name, token) + "*.*";
        let (mut labels, mut offset) = (Vec::new(), 0);
        loop {
            let body = json!({"subjects_filter": filter, "offset": offset});
            let page = self.call("STREAM.INFO", &body, &[], timeout)?;
            // Only a leader's answer counts.
            api::info(&self.name, "", &page)?;
            let subjects = page["state"]["subjects"].as_object().filter(|it| !it.is_empty());
            let Some(subjects) = subjects else { return Ok(labels) };
            labels.extend(subjects.keys().filter_map(|subject| api::label_of(subject)));
            offset += subjects.len() as u64;
            if page["total"].as_u64() <= Some(offset) {
                return Ok(labels);
            }
        }
    }

    fn purge(&mut self, token: u64, index: u64, timeout: Duration) -> Attempt {
        // Nothing is in front of the first message, and the servers take that index for "all".
        if index <= 1 {
            return Ok(());
        }
        // With the filter, a request that arrives late cannot purge a new stream of the same name.
        let body = json!({"seq": index, "filter": api::prefix(&self.name, token) + ">"});
        self.call("STREAM.PURGE", &body, &[], timeout).map(drop)
    }

    fn seek(&mut self, index: u64) -> Attempt {
        let name = format!("mirror-{:016x}", random());
        let settings = json!({
            "name": name,
            "deliver_policy": "by_start_sequence",
            "opt_start_seq": index,
            "ack_policy": "none",
            "num_replicas": 1,
            "mem_storage": true,
            "inactive_threshold": CONSUMER_LIFE.as_nanos() as u64,
        });
        let body = json!({"stream_name": self.name, "config": settings});
        let path = format!("{}.{name}", self.name);
        let request = Request::new().payload(body.to_string().into());
        self.request(format!("$JS.API.CONSUMER.CREATE.{path}"), request, &[], self.timeout)?;

        let inbox = self.client.new_inbox();
        let subscribing = async { self.client.subscribe(inbox.clone()).await.map_err(transient) };
        let messages = self.session.run(within(self.timeout, subscribing))?;
        let subject = format!("$JS.API.CONSUMER.MSG.NEXT.{path}");
        self.consumer = Some(Consumer { subject, inbox, messages, bytes_left: 0 });
        Ok(())
    }

    fn pull(&mut self, token: u64, timeout: Duration) -> Attempt<Vec<Bytes>> {
        let consumer =
            self.consumer.as_mut().ok_or_else(|| transient("the consumer has failed"))?;
        let timeout = timeout.max(self.timeout) + PULL_TIME;
        let (prefix, mut pulled) = (api::prefix(&self.name, token), Vec::new());
        let result = self.session.run(consumer.pull(&self.client, &prefix, timeout, &mut pulled));
        if result.is_err() {
            self.consumer = None;
        }
        // What has come is kept, or a poor link would never get on. The next pull fails then.
        if pulled.is_empty() { result.and(Ok(pulled)) } else { Ok(pulled) }
    }
}

struct Consumer {
    subject: String,
    inbox: String,
    messages: Subscriber,
    /// What the open request may still bring. Zero if none is open.
    bytes_left: usize,
}

impl Consumer {
    /// Returns when the request has ended, or all messages of the stream have come. The timeout is for each message.
    async fn pull(
        &mut self,
        client: &Client,
        prefix: &str,
        timeout: Duration,
        pulled: &mut Vec<Bytes>,
    ) -> Attempt {
        let began = now();
        if self.bytes_left == 0 {
            within(timeout, self.request(client, PULL_BYTES_MIN)).await?;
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
                self.bytes_left = self.bytes_left.saturating_sub(message.length);
                has_more = has_more_behind(&message);
                pulled.push(message.payload);
            } else {
                check_end_of_request(&message)?;
                self.bytes_left = 0;
            }
        }

        // On a link that brings the larger size within a second, the server reads on while the mirror writes.
        let bytes: usize = pulled.iter().map(Bytes::len).sum();
        if has_more && bytes as f64 / (now() - began).as_secs_f64() > PULL_BYTES_MAX as f64 {
            within(timeout, self.request(client, PULL_BYTES_MAX)).await?;
        }
        Ok(())
    }

    async fn request(&mut self, client: &Client, bytes: usize) -> Attempt {
        // Only the bytes and the time end a request.
        let body =
            json!({"batch": bytes, "max_bytes": bytes, "expires": PULL_TIME.as_nanos() as u64});
        let sent = client.publish_with_reply(
            self.subject.clone(),
            self.inbox.clone(),
            body.to_string().into(),
        );
        sent.await.map_err(transient)?;
        self.bytes_left = bytes;
        client.flush().await.map_err(transient)
    }
}

/// The subject for a message's acknowledgement ends with the count of the further messages.
fn has_more_behind(message: &Message) -> bool {
    message.reply.as_ref().is_some_and(|subject| !subject.ends_with(".0"))
}

/// Fails unless a status says that the time or the bytes of a request are used up.
fn check_end_of_request(message: &Message) -> Attempt {
    let text = message.description.as_deref().unwrap_or("it is gone");
    if message.status == Some(StatusCode::TIMEOUT) || text == "Message Size Exceeds MaxBytes" {
        Ok(())
    } else {
        Err(transient(format_args!("the consumer has failed: {text}")))
    }
}
