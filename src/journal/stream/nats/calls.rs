//! Each call of a connection as a request to JetStream.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_nats::header::NATS_EXPECTED_LAST_SEQUENCE;
use async_nats::{Client, ConnectOptions, HeaderMap, Request, RequestError, RequestErrorKind};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::api::{self, code};
use super::consumer::{self, Consumer, OldConsumers, PullLimit};
use super::host::Host;
use super::session::{Session, transient, within};
use crate::engine::now;
use crate::journal::error::StreamRefusal;
use crate::journal::files::mirrored::random;
use crate::journal::stream::server_calls::{
    Attempt, Connection, Failure, Info, Label, Lookup, PULL_TIME, TIMEOUT,
};

/// The server of a connection.
pub(super) struct Peer {
    pub(super) host: Arc<Host>,
    pub(super) address: SocketAddr,
}

/// The stream that the calls are about.
#[derive(Clone, Default)]
pub(in crate::journal::stream) struct Target {
    pub(super) name: String,
    pub(in crate::journal::stream) domain: Option<String>,
    /// The limit of a new stream.
    pub(in crate::journal::stream) bytes_max: Option<u64>,
    pub(in crate::journal::stream) learned: Arc<Mutex<Learned>>,
}

/// What the connections of one mirror, and of the writer that it becomes, pass on to the next ones.
#[derive(Default)]
pub(in crate::journal::stream) struct Learned {
    pub(super) has_connected: bool,
    /// The largest piece that the limits allow. None until JetStream has reported the stream.
    pub(super) piece_bytes: Option<usize>,
    /// The login and the certificates, as of the last time that their files could be used.
    pub(super) options: Option<ConnectOptions>,
    old_consumers: OldConsumers,
    pull_limit: PullLimit,
}

pub(super) struct Calls {
    target: Target,
    peer: Peer,
    /// The least timeout of a call. It begins as that of the connect.
    timeout: Duration,
    /// The stream's `consumer_limits`, as of the last report.
    consumer_limits: Value,
    /// The name of the last consumer that was asked for. A request without an answer may have created it, too.
    consumer_name: Option<String>,
    consumer: Option<Consumer>,
    client: Client,
    session: Session,
}

impl Calls {
    pub(super) fn new(
        target: Target,
        peer: Peer,
        session: Session,
        client: Client,
        timeout: Duration,
    ) -> Self {
        Self {
            target,
            peer,
            timeout,
            consumer_limits: Value::Null,
            consumer_name: None,
            consumer: None,
            client,
            session,
        }
    }

    /// Returns the subject for an action on the stream.
    fn subject_of(&self, action: &str) -> String {
        match &self.target.domain {
            Some(domain) => format!("$JS.{domain}.API.{action}.{}", self.target.name),
            None => format!("$JS.API.{action}.{}", self.target.name),
        }
    }

    /// Returns null for an error with one of the `expected` codes.
    fn request(
        &mut self,
        subject: String,
        request: Request,
        expected: &[u64],
        timeout: Duration,
    ) -> Attempt<Value> {
        let (client, is_api, began) = (&self.client, subject.starts_with('$'), now());
        let sending = async { Ok(client.send_request(subject, request).await) };
        let answer = self.session.run(within(timeout.max(self.timeout), sending))?;
        if now() - began < TIMEOUT / 2 {
            self.timeout = TIMEOUT;
        }
        api::answer(&answer.map_err(|error| self.explain(&error, is_api))?.payload, expected)
    }

    fn explain(&self, error: &RequestError, is_api: bool) -> Failure {
        let is_remote = self.target.domain.is_some() || !self.client.server_info().jetstream;
        let has_answered = self.target.learned.lock().piece_bytes.is_some();
        match (error.kind(), &self.target.domain) {
            (RequestErrorKind::MaxPayloadExceeded, _) => api::payload_too_large(),
            (kind, _) if kind != RequestErrorKind::NoResponders => transient(error),
            _ if !is_api || !is_remote => api::no_leader(),
            // A leaf node has lost its hub.
            _ if has_answered => transient("JetStream does not answer any more"),
            (_, None) => api::no_jetstream(),
            (_, Some(domain)) => Failure::RefusedForNow(StreamRefusal::Setting(format!(
                "no JetStream answers in the domain {domain:?}, so that name is wrong, or the leaf node's link is"
            ))),
        }
    }

    fn call(
        &mut self,
        action: &str,
        body: &Value,
        expected: &[u64],
        timeout: Duration,
    ) -> Attempt<Value> {
        let request = Request::new().payload(body.to_string().into());
        self.request(self.subject_of(action), request, expected, timeout)
    }

    /// Gives up the consumer without a request. Its server may be frozen, and a mirror must not wait for that.
    fn give_up_consumer(&mut self) {
        let is_created = self.consumer.take().is_some();
        if let Some(name) = self.consumer_name.take() {
            self.target.learned.lock().old_consumers.add(name, is_created);
        }
    }

    /// Removes the consumers that were given up, until a request fails.
    fn remove_old_consumers(&mut self) -> Attempt {
        loop {
            let Some(name) = self.target.learned.lock().old_consumers.next() else {
                return Ok(());
            };
            let subject = format!("{}.{name}", self.subject_of("CONSUMER.DELETE"));
            self.request(subject, Request::new(), &[code::NO_CONSUMER], self.timeout)?;
            self.target.learned.lock().old_consumers.forget(&name);
        }
    }
}

impl Drop for Calls {
    fn drop(&mut self) {
        if self.consumer_name.is_some() {
            self.give_up_consumer();
            self.remove_old_consumers().ok();
        }
    }
}

impl Connection for Calls {
    fn abandon(mut self: Box<Self>) {
        self.peer.host.note_failure(self.peer.address);
        self.give_up_consumer();
    }

    fn create(&mut self, token: u64, replicas: u8, timeout: Duration) -> Attempt {
        let settings = api::new_stream(&self.target.name, token, replicas, self.target.bytes_max);
        self.call("STREAM.CREATE", &settings, &[code::NAME_IN_USE], timeout).map(drop)
    }

    fn info(&mut self) -> Attempt<Info> {
        let mut answer = self.call("STREAM.INFO", &json!({}), &[], self.timeout)?;
        // A server states the limit of an account after the connect.
        let server = self.client.server_info();
        let info = api::info(&self.target.name, &server.server_name, &answer)?;
        let piece_bytes = api::piece_bytes(&answer["config"], server.max_payload)?;
        self.target.learned.lock().piece_bytes = Some(piece_bytes);
        self.consumer_limits = answer["config"]["consumer_limits"].take();
        Ok(info)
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
            api::subject(&self.target.name, token, label),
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
                json!({"last_by_subj": api::subject(&self.target.name, token, label)})
            }
        };
        let answer = self.call("STREAM.MSG.GET", &body, &[code::NO_MESSAGE], timeout)?;
        let Some(message) = answer.get("message") else { return Ok(None) };
        let bytes = BASE64_STANDARD.decode(message["data"].as_str().unwrap_or_default());
        Ok(Some(bytes.map_err(|_| api::unreadable())?.into()))
    }

    fn labels(&mut self, token: u64, timeout: Duration) -> Attempt<Vec<Label>> {
        let filter = api::prefix(&self.target.name, token) + "*.*";
        let (mut labels, mut offset) = (Vec::new(), 0);
        loop {
            let body = json!({"subjects_filter": filter, "offset": offset});
            let page = self.call("STREAM.INFO", &body, &[], timeout)?;
            // Only a leader's answer counts.
            api::info(&self.target.name, "", &page)?;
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
        let body = json!({"seq": index, "filter": api::prefix(&self.target.name, token) + ">"});
        self.call("STREAM.PURGE", &body, &[], timeout).map(drop)
    }

    fn seek(&mut self, index: u64) -> Attempt {
        self.give_up_consumer();
        let name = self.consumer_name.insert(format!("mirror-{:016x}", random())).clone();
        let settings = consumer::settings(&name, index, &self.consumer_limits);
        let body = json!({"stream_name": self.target.name, "config": settings});
        let subject = format!("{}.{name}", self.subject_of("CONSUMER.CREATE"));
        let created = self.request(
            subject,
            Request::new().payload(body.to_string().into()),
            &[],
            self.timeout,
        );
        if matches!(created, Err(Failure::RefusedForNow(_))) {
            // The old consumers count against the limit.
            self.consumer_name = None;
            self.remove_old_consumers().ok();
        }

        let subject = format!("{}.{name}", self.subject_of("CONSUMER.MSG.NEXT"));
        let subscribing = Consumer::subscribe(&self.client, subject, created?["config"].take());
        self.consumer = Some(self.session.run(within(self.timeout, subscribing))?);
        Ok(())
    }

    fn pull(&mut self, token: u64, timeout: Duration) -> Attempt<Vec<Bytes>> {
        let consumer =
            self.consumer.as_mut().ok_or_else(|| transient("the consumer has failed"))?;
        let timeout = timeout.max(self.timeout) + PULL_TIME;
        let (prefix, mut pulled) = (api::prefix(&self.target.name, token), Vec::new());
        let mut limit = self.target.learned.lock().pull_limit;
        let result = self.session.run(consumer.pull(
            &self.client,
            &prefix,
            timeout,
            &mut limit,
            &mut pulled,
        ));
        if matches!(result, Err(Failure::Transient(_))) {
            limit.note_failure();
        }
        self.target.learned.lock().pull_limit = limit;
        if result.is_err() {
            self.give_up_consumer();
        }
        // What has come is kept, or a poor link would never get on. The next pull fails then.
        if pulled.is_empty() { result.and(Ok(pulled)) } else { Ok(pulled) }
    }
}
