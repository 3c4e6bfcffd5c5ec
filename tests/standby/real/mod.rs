//! Tests on real servers and real disks. Without a server, each one says that it is skipped.

mod connections;
mod failures;
mod faults;
mod last_panic;
mod limits;
mod network;
mod raft_logs;
mod refusals;
mod service;
mod space;
mod uploads;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::StreamExt;
use mainspring::journal::{Error, Mirror, Stream, StreamRefusal};
use serde_json::Value;
use tempfile::TempDir;

use self::last_panic::LastPanic;
use crate::machine::writer_of;
use crate::nats::{self, Cluster, Host};
use crate::signals::send_signal;
use crate::skipped::skip;
use crate::support::{LONG, Running};

/// Servers, and a folder for them and for the machines.
struct Site {
    cluster: Cluster,
    stream: Stream,
    root: TempDir,
    /// It is dropped after the cluster, and so writes behind the servers' logs.
    _last_panic: LastPanic,
}

/// Says that the test is skipped if there is no server.
fn has_server() -> bool {
    let has_server = nats::program().is_some();
    if !has_server {
        skip(&format!("standby::{} ({})", std::thread::current().name().unwrap(), nats::LACK));
    }
    has_server
}

#[track_caller]
fn reason_of<T>(result: Result<T, Error>) -> StreamRefusal {
    match result.map(drop) {
        Err(Error::Stream { reason, .. }) => reason,
        other => panic!("{other:?}"),
    }
}

impl Site {
    /// Starts servers with further settings, and without a stream.
    fn bare(servers: usize, settings: &str) -> Option<Self> {
        Self::on(&vec![Host::at("127.0.0.1"); servers], settings)
    }

    fn on(hosts: &[Host], settings: &str) -> Option<Self> {
        let root = has_server().then(tempfile::tempdir)?.unwrap();
        let cluster = Cluster::start_on(root.path(), hosts, settings).unwrap();
        let stream = Stream::at(&cluster.url("quotes")).unwrap().trust_sync();
        Some(Self { cluster, stream, root, _last_panic: LastPanic::new() })
    }

    /// Starts servers that all have a stream with an empty journal.
    fn start(servers: u8) -> Option<Self> {
        let site = Self::bare(servers.into(), "")?;
        site.stream.create(site.folder("first"), servers).unwrap();
        Some(site)
    }

    fn folder(&self, machine: &str) -> PathBuf {
        self.root.path().join(machine)
    }

    fn mirror(&self, machine: &str) -> Mirror {
        Mirror::open(self.folder(machine), &self.stream).unwrap()
    }

    fn writer(&self, machine: &str) -> Running {
        writer_of(self.mirror(machine)).unwrap()
    }

    /// Returns the index of the stream's leader.
    fn leader(&self) -> usize {
        self.stream.status().unwrap().servers[0].name[1..].parse().unwrap()
    }

    fn signal(&self, server: usize, signal: &str) {
        send_signal(self.cluster.servers[server].process(), signal);
    }

    /// Starts the servers that were killed, and waits until each keeps up with the leader.
    fn heal(&mut self) {
        // A repair can outlast both timeouts below.
        raft_logs::wait_for_repair(&self.cluster.servers);
        self.cluster.heal().unwrap();

        let began = Instant::now();
        loop {
            let servers = self.stream.status().unwrap().servers;
            if servers.iter().all(|it| it.is_current) {
                return;
            }
            assert!(began.elapsed() < LONG, "a server stays behind: {servers:?}");
            // The servers send no event when a replica has caught up.
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    /// Waits until each server gets answers from all the others.
    ///
    /// The leader's report does not show the route between two replicas. That can return later than the others,
    /// and the next partition would then leave no majority.
    #[tokio::main(flavor = "current_thread")]
    async fn wait_for_routes(&self) {
        let (began, count) = (Instant::now(), self.cluster.servers.len());
        for server in &self.cluster.servers {
            let client = async_nats::connect(&server.address).await.unwrap();
            loop {
                let inbox = client.new_inbox();
                let answers = client.subscribe(inbox.clone()).await.unwrap().take(count).count();
                client
                    .publish_with_reply("$SYS.REQ.ACCOUNT.PING.CONNZ", inbox, Bytes::new())
                    .await
                    .unwrap();
                if tokio::time::timeout(Duration::from_secs(1), answers).await == Ok(count) {
                    break;
                }
                assert!(began.elapsed() < 3 * LONG, "a route between the servers stays dead");
            }
        }
    }

    /// Makes a request as an operator's tool does.
    #[tokio::main(flavor = "current_thread")]
    async fn request(&self, subject: String, body: Bytes) -> Value {
        let client = async_nats::connect(&self.cluster.servers[0].address).await.unwrap();
        let answer: Value =
            serde_json::from_slice(&client.request(subject, body).await.unwrap().payload).unwrap();
        assert!(answer["error"].is_null(), "{answer}");
        answer
    }

    fn api(&self, action: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.request(format!("$JS.API.{action}.quotes"), body.into())
    }

    fn settings(&self) -> Value {
        self.api("STREAM.INFO", &Value::Null)["config"].take()
    }

    /// Changes a setting of the stream. Returns its old value.
    fn set(&self, key: &str, value: impl Into<Value>) -> Value {
        let mut settings = self.settings();
        let old = std::mem::replace(&mut settings[key], value.into());
        self.api("STREAM.UPDATE", &settings);
        old
    }
}
