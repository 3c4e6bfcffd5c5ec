//! The clients: readers, one of which also speaks, and stuck ones, which read nothing until the end.
//!
//! The speaker's lines are *fillers*, and *probes* that carry the time of their write. Each reader reports the delay of
//! each probe. So a probe also shows when all readers have caught up. A reader that misses a line fails the run.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::example::BACKLOG_MAX;
use crate::failure::{Failure, Result};

/// So many lines or arrivals come between two probes. That is too few to make a reader miss a line.
const BURST: u32 = BACKLOG_MAX as u32 / 4;
/// Enough lines for a stuck client's socket, and then for its backlog in the server.
pub(super) const FILLERS: u32 = 16 * BURST;
const LINE_BYTES: usize = 100;
const STUCK_BUFFER_BYTES: usize = 4 * 1024;
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(60);

const FILLER: &str = "guest1: filler";
const PROBE: &str = "guest1: probe";
const MISSED: &str = "* you have missed";

pub(super) struct Clients {
    /// Probes count their time from here.
    start: Instant,
    /// The first reader is the speaker. The others' halves only keep their connections open.
    readers: Vec<OwnedWriteHalf>,
    stuck: Vec<TcpStream>,
    delays: UnboundedReceiver<Result<Duration>>,
}

impl Clients {
    /// Connects the clients, with the stuck ones spread among the readers. Returns when all have joined the room.
    pub(super) async fn connect(server: SocketAddr, readers: u32, stuck: u32) -> Result<Self> {
        let (report, delays) = unbounded_channel();
        let start = Instant::now();
        let mut clients = Self { start, readers: Vec::new(), stuck: Vec::new(), delays };
        let all = readers + stuck;
        for first in (0..all).step_by(BURST as usize) {
            let mut arrivals = Vec::new();
            for index in first..all.min(first + BURST) {
                let is_stuck = (index + 1) * stuck / all > index * stuck / all;
                arrivals.push((connect(server, is_stuck)?, is_stuck));
            }

            for (socket, is_stuck) in arrivals {
                // A client has joined when it gets its first line.
                in_time(socket.peek(&mut [0])).await??;
                if is_stuck {
                    clients.stuck.push(socket);
                    continue;
                }
                let (input, output) = socket.into_split();
                clients.readers.push(output);
                let report = report.clone();
                tokio::spawn(async move {
                    let Err(failure) = read_probes(input, start, &report).await;
                    report.send(Err(failure)).ok();
                });
            }
            clients.catch_up().await?;
        }
        Ok(clients)
    }

    /// Sends the [`FILLERS`] in bursts, which the readers receive.
    pub(super) async fn fill(&mut self) -> Result<()> {
        let burst = format!("{:LINE_BYTES$}\n", "filler").repeat(BURST as usize);
        for _ in 0..FILLERS / BURST {
            self.say(&burst).await?;
            self.catch_up().await?;
        }
        Ok(())
    }

    /// Sends probes at a steady rate, also if the server falls behind. Returns their delays at each reader.
    pub(super) async fn time(&mut self, probes: u32) -> Result<Vec<Duration>> {
        let mut interval = tokio::time::interval(PROBE_INTERVAL);
        for _ in 0..probes {
            interval.tick().await;
            self.probe().await?;
        }
        self.delays_of(probes).await
    }

    /// Lets each stuck client read. Fails unless its socket and its backlog were full before the last filler.
    pub(super) async fn check_stuck(&mut self) -> Result<()> {
        let mut checks = tokio::task::JoinSet::new();
        for mut socket in self.stuck.drain(..) {
            checks.spawn(async move { (fillers_before_gap(&mut socket).await, socket) });
        }
        let not_full = || Failure::set_up("the socket of a stuck client did not fill");
        for (fillers, socket) in in_time(checks.join_all()).await.map_err(|_| not_full())? {
            self.stuck.push(socket);
            if fillers? + BACKLOG_MAX as u32 >= FILLERS {
                return Err(not_full());
            }
        }
        Ok(())
    }

    async fn catch_up(&mut self) -> Result<()> {
        self.probe().await?;
        self.delays_of(1).await.map(drop)
    }

    async fn probe(&mut self) -> Result<()> {
        self.say(&format!("probe{:LINE_BYTES$}\n", self.start.elapsed().as_nanos())).await
    }

    async fn say(&mut self, text: &str) -> Result<()> {
        Ok(in_time(self.readers[0].write_all(text.as_bytes())).await??)
    }

    async fn delays_of(&mut self, probes: u32) -> Result<Vec<Duration>> {
        let mut delays = Vec::new();
        for _ in 0..probes as usize * self.readers.len() {
            delays.push(in_time(self.delays.recv()).await?.ok_or(Failure::Closed)??);
        }
        Ok(delays)
    }
}

/// Connects with a blocking call. If the readers ran between two arrivals, each arrival would cost a write to each.
fn connect(server: SocketAddr, is_stuck: bool) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    if is_stuck {
        socket.set_recv_buffer_size(STUCK_BUFFER_BYTES)?;
    }
    socket.set_tcp_nodelay(true)?;
    socket.connect(&server.into())?;
    socket.set_nonblocking(true)?;
    TcpStream::from_std(socket.into())
}

async fn in_time<T>(future: impl Future<Output = T>) -> Result<T> {
    tokio::time::timeout(TIMEOUT, future).await.map_err(|_| Failure::Stalled(TIMEOUT))
}

async fn read_probes(
    input: OwnedReadHalf,
    start: Instant,
    report: &UnboundedSender<Result<Duration>>,
) -> Result<Infallible> {
    let mut input = BufReader::new(input);
    let mut line = String::new();
    while input.read_line(&mut line).await? > 0 {
        if let Some(sent_ns) = line.strip_prefix(PROBE).and_then(|it| it.trim().parse().ok()) {
            report.send(Ok(start.elapsed() - Duration::from_nanos(sent_ns))).ok();
        } else if line.starts_with(MISSED) {
            return Err(Failure::Child(format!("a client that reads was told: {}", line.trim())));
        }
        line.clear();
    }
    Err(Failure::Closed)
}

/// Counts the fillers that the server could write before the socket was full.
async fn fillers_before_gap(socket: &mut TcpStream) -> Result<u32> {
    let mut lines = BufReader::new(socket).lines();
    let mut fillers = 0;
    while let Some(line) = lines.next_line().await? {
        if line.starts_with(MISSED) {
            return Ok(fillers);
        }
        fillers += u32::from(line.starts_with(FILLER));
    }
    Err(Failure::Closed)
}
