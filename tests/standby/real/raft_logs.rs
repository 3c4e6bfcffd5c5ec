//! Waits for a former leader to drop the entries of its Raft log that were never committed.
//!
//! A leader that is cut off keeps its role for up to 20 s. If the cut is mended in that time, the route that carries
//! the writer's messages can recover before the route that carries Raft. The old leader then appends the whole backlog
//! to its log. nats-server 2.15 may drop these entries one at a time, and take 2 s for each. The service goes on
//! meanwhile, but no fixed timeout covers the repair, and the leader's report does not show its progress.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::Value;

use crate::nats::Server;
use crate::support::LONG;

/// The repair begins only when TCP retransmits on the routes. After a long cut, that can take two minutes.
const STANDSTILL_MAX: Duration = LONG.saturating_mul(3);

/// The last entry in a server's Raft log of the stream.
#[derive(Clone, Copy, Debug, Deserialize)]
struct LastEntry {
    #[serde(rename = "pterm")]
    term: u64,
    #[serde(rename = "pindex")]
    index: u64,
}

/// Asks a server's monitor. Returns none if the server does not answer, or has no replicated stream.
fn last_entry(server: &Server) -> Option<LastEntry> {
    let mut socket = TcpStream::connect(&server.monitor).ok()?;
    socket.set_read_timeout(Some(LONG)).ok()?;
    socket.write_all(b"GET /raftz?acc=$G HTTP/1.0\r\n\r\n").ok()?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer).ok()?;

    let accounts: Value = serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()?;
    let (_, group) = accounts["$G"].as_object()?.iter().find(|(name, _)| name.starts_with("S-"))?;
    Some(LastEntry::deserialize(group).unwrap())
}

/// Waits until the logs of all running servers end in the same term. By Raft's rules, no two of them conflict then.
///
/// # Panics
///
/// Panics if the terms differ, and no log has become shorter for [`STANDSTILL_MAX`].
pub(super) fn wait_for_repair(servers: &[Server]) {
    let mut before: Vec<Option<LastEntry>> = Vec::new();
    let mut shortened_at = Instant::now();
    loop {
        let entries = Vec::from_iter(servers.iter().map(last_entry));
        let terms = entries.iter().flatten().map(|entry| entry.term);
        if terms.clone().min() == terms.max() {
            return;
        }

        let is_shorter = entries.iter().zip(&before).any(|pair| match pair {
            (Some(entry), Some(earlier)) => entry.index < earlier.index,
            _ => false,
        });
        if is_shorter {
            shortened_at = Instant::now();
        }
        assert!(
            shortened_at.elapsed() < STANDSTILL_MAX,
            "a server's Raft log stays in an old term: {entries:?}"
        );
        before = entries;
        // The servers send no event when a replica drops an entry.
        thread::sleep(Duration::from_millis(100));
    }
}
