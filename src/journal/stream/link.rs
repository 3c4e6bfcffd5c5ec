//! One connection at a time. After any failure, the link drops it, and goes on with the next address.
//!
//! The client's own reconnection would stay with a frozen server. So each call has a timeout of one second, which
//! doubles after each round of the addresses, for slow links. Only connects and transfers count for that. A question
//! that an election leaves unanswered does not, or the writer would be slow to find the new leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::server_calls::{Attempt, Connection, Failure, Info, Label, TIMEOUT};
use super::settings::Stream;
use crate::base::log;
use crate::engine::now;
use crate::journal::error::{Error, Result, StreamRefusal};
use crate::journal::stats::Stats;

const DOUBLINGS_MAX: usize = 5;
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// What the links of one journal have noticed.
pub(super) struct Health {
    retries: u64,
    /// When a message was last stored or received.
    pub(super) heard_at: Instant,
    /// When the writer first sent the last message that is known to be stored. No standby has seen it before that.
    pub(super) renewed_at: Instant,
}

impl Health {
    pub(super) fn add_to(&self, stats: &mut Stats) {
        stats.retries = self.retries;
        stats.silence = now() - self.heard_at;
    }
}

pub(super) struct Link {
    pub(super) stream: Stream,
    pub(super) health: Arc<Mutex<Health>>,
    connection: Option<Box<dyn Connection>>,
    address: usize,
    /// The timeouts since the last connect, and since the last quick success.
    slow_connects: usize,
    slow_transfers: usize,
}

impl Link {
    pub(super) fn new(mut stream: Stream) -> Self {
        stream.forget_servers();
        let health =
            Arc::new(Mutex::new(Health { retries: 0, heard_at: now(), renewed_at: now() }));
        Self { stream, health, connection: None, address: 0, slow_connects: 0, slow_transfers: 0 }
    }

    /// Returns a link with a connection of its own, which begins at the same address.
    pub(super) fn another(&self) -> Self {
        Self { stream: self.stream.clone(), health: self.health.clone(), connection: None, ..*self }
    }

    pub(super) fn now(&self) -> Duration {
        self.stream.servers().monotonic()
    }

    fn timeout_after(&self, timeouts: usize) -> Duration {
        let rounds = timeouts / self.stream.servers().addresses();
        TIMEOUT * (1 << rounds.min(DOUBLINGS_MAX))
    }

    pub(super) fn connection(&mut self) -> Attempt<&mut dyn Connection> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let made = self
                    .stream
                    .servers()
                    .connect(self.address, self.timeout_after(self.slow_connects));
                self.slow_connects += usize::from(matches!(made, Err(Failure::Timeout)));
                made?
            }
        };
        self.slow_connects = 0;
        Ok(&mut **self.connection.insert(connection))
    }

    /// Makes a call whose time depends on its size.
    pub(super) fn transfer<R>(
        &mut self,
        call: impl FnOnce(&mut dyn Connection, Duration) -> Attempt<R>,
    ) -> Attempt<R> {
        let timeout = self.timeout_after(self.slow_transfers);
        let result = call(self.connection()?, timeout);
        self.slow_transfers += usize::from(matches!(result, Err(Failure::Timeout)));
        result
    }

    /// Asks for the state of the stream with this token.
    pub(super) fn info(&mut self, token: u64) -> Attempt<Info> {
        let info = self.connection()?.info()?;
        if info.token == token { Ok(info) } else { Err(Failure::Refused(StreamRefusal::Recreated)) }
    }

    /// Returns the N of the last segment below a number that a new mirror can begin with.
    ///
    /// A snapshot in the stream has to cover what lies in front of it. That snapshot has a higher number, and so comes
    /// behind the segment's header. A segment with the snapshot's own number may come behind the snapshot.
    pub(super) fn last_beginning(&mut self, token: u64, below: u64) -> Attempt<Option<u64>> {
        let labels = self.transfer(|it, timeout| it.labels(token, timeout))?;
        let Some(&Label::Snapshot(newest)) = labels.iter().max() else { return Ok(None) };
        let usable = labels.into_iter().filter_map(|label| match label {
            Label::Segment(after) if after < below.min(newest) => Some(after),
            _ => None,
        });
        Ok(usable.max())
    }

    /// Repeats an attempt until it succeeds, most servers refuse it, or the patience is over.
    pub(super) fn retry<R>(
        &mut self,
        mut attempt: impl FnMut(&mut Self) -> Attempt<R>,
    ) -> Result<R> {
        let mut failures = Failures::default();
        loop {
            let began = self.now();
            let failure = match attempt(self) {
                Ok(value) => {
                    if self.now() - began < TIMEOUT / 2 {
                        self.slow_transfers = 0;
                    }
                    return Ok(value);
                }
                Err(failure) => failure,
            };

            failures.connected = if self.connection.is_some() { failures.connected + 1 } else { 0 };
            self.connection.take().into_iter().for_each(Connection::abandon);
            self.address = (self.address + 1) % self.stream.servers().addresses();
            self.health.lock().retries += 1;
            failures.add(failure, &self.stream, self.now())?;
            if failures.count > 1 {
                self.stream.servers().pause(RETRY_PAUSE);
            }
        }
    }
}

/// The failed attempts of one request.
#[derive(Default)]
struct Failures {
    count: usize,
    /// The time of the first one. A process that was frozen in its first attempt still has its whole patience.
    since: Option<Duration>,
    /// The addresses whose last attempt was refused, each with the reason, and since when it refuses.
    refusals: BTreeMap<usize, (StreamRefusal, Duration)>,
    /// The last refusal for lack of space. A full leader refuses once and steps down, and no full server is elected.
    full: Option<StreamRefusal>,
    /// How many attempts in a row have failed on a connection that the server had accepted.
    connected: usize,
}

impl Failures {
    /// Fails if the request is to be given up. Each address gets an attempt first.
    fn add(&mut self, failure: Failure, stream: &Stream, now: Duration) -> Result {
        let round = stream.servers().addresses();
        self.count += 1;
        let refused_since =
            self.refusals.remove(&(self.count % round)).map_or(now, |(_, since)| since);
        let cause = match &failure {
            Failure::Timeout => "no answer has come".into(),
            Failure::Transient(cause) => cause.clone(),
            Failure::Refused(reason) | Failure::RefusedForNow(reason) => {
                self.refusals.insert(self.count % round, (reason.clone(), refused_since));
                if matches!(reason, StreamRefusal::Full(_)) {
                    self.full = Some(reason.clone());
                }
                reason.to_string()
            }
        };
        if self.count == 1 {
            log!(WARN, stream = stream, cause = cause; "a request to the stream has failed");
        } else {
            log!(DEBUG, stream = stream, cause = cause; "a request to the stream has failed again");
        }

        // One server alone may be wrongly set while the others elect. One that has just started may lack the stream.
        let is_over =
            now - *self.since.get_or_insert(now) >= stream.patience && self.count >= round;
        let has_lasted =
            now - refused_since >= TIMEOUT && !matches!(failure, Failure::RefusedForNow(_));
        let refusal = self.refusals.values().next().map(|(reason, _)| reason);
        match refusal.filter(|_| 2 * self.refusals.len() > round) {
            Some(reason) if has_lasted || is_over => Err(stream.refused(reason.clone())),
            _ if !is_over => Ok(()),
            _ => Err(self.last_error(stream, refusal.map_or(cause, ToString::to_string))),
        }
    }

    /// Returns the error at the end of the patience, if most servers have refused nothing.
    fn last_error(&self, stream: &Stream, cause: String) -> Error {
        if let Some(full) = &self.full {
            return stream.refused(full.clone());
        }
        // The first attempt may have used an old connection.
        stream.unreachable(if self.connected >= self.count.min(stream.servers().addresses() + 1) {
            format!(
                "{cause}, although each host of the URL takes connections. The servers are full, or too few of \
                 them reach each other; `mainspring journal status --monitor` says which are full"
            )
        } else {
            format!("{cause}; check the URL, and that a majority of its servers runs")
        })
    }
}
