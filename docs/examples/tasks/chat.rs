//! A chat server: rooms, clients that come and go, a slow client that delays no other, and an orderly end.
//!
//! ```text
//!  client task ──send──▶ room: a SharedBroadcaster ──▶ a receiver for each client ──▶ its socket
//!       └──join, leave──▶ the list of rooms: a slot
//! ```
//!
//! All members of a room see its lines in one order. A client that does not read loses old lines, and is told how many.
//!
//! Run `cargo run --example chat`, and connect with `nc 127.0.0.1 7070`. Type a line, `/join ROOM`, `/leave` or
//! `/rooms`. Ctrl-C ends the server. For thousands of clients, raise `ulimit -n` first.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use mainspring::{Closing, Engine, Group, Latest, Receiver, SharedBroadcaster, SharedPublisher};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

type Error = Box<dyn std::error::Error + Send + Sync>;
type Line = Arc<str>;
type Room = SharedBroadcaster<Line>;

/// A client that is so many lines behind loses the older half.
pub(crate) const BACKLOG_MAX: usize = 256;
/// A longer line ends its connection.
pub(crate) const LINE_BYTES_MAX: usize = 1024;
/// A write takes no further line once it has so many bytes.
pub(crate) const WRITE_BYTES: usize = 4096;

/// The rooms that have members. Changes of the list take turns, so no client joins a room that is being removed.
#[derive(Clone)]
struct Rooms {
    engine: Engine,
    changes: SharedPublisher<BTreeMap<String, Room>>,
    list: Latest<BTreeMap<String, Room>>,
}

impl Rooms {
    fn new(engine: &Engine) -> Result<Self, Error> {
        let slot = engine.slot();
        let changes = slot.shared_publisher(BTreeMap::new())?;
        Ok(Self { engine: engine.clone(), changes, list: slot.latest() })
    }

    /// Calls `join` with the group of a room, which is opened if it is new.
    fn enter<R>(
        &self,
        name: &str,
        join: impl FnOnce(&Group<Line>) -> R,
    ) -> Result<(Room, R), Error> {
        let group = self.engine.options().name(name).capacity(BACKLOG_MAX).group()?;
        let mut entered = None;
        self.changes.send_if_modified(|rooms| {
            let is_new = !rooms.contains_key(name);
            let room =
                rooms.entry(name.into()).or_insert_with(|| group.broadcaster().into_shared());
            entered = Some((room.clone(), join(room.group())));
            is_new
        })?;
        Ok(entered.expect("the closure has run"))
    }

    fn remove_empty(&self) {
        let remove = |rooms: &mut BTreeMap<String, Room>| {
            rooms.extract_if(.., |_, room| room.group().is_empty()).count() > 0
        };
        // This fails only when the server ends.
        self.changes.send_if_modified(remove).ok();
    }

    fn all(&self) -> BTreeMap<String, Room> {
        self.list.get().map(|rooms| BTreeMap::clone(&rooms)).unwrap_or_default()
    }
}

struct Client {
    name: String,
    rooms: Rooms,
    room: Option<Room>,
    lines: Receiver<Line>,
}

impl Client {
    fn new(name: String, rooms: Rooms) -> Result<Self, Error> {
        let (lobby, lines) = rooms.enter("lobby", Group::subscribe_skipping)?;
        // Otherwise the receiver would close for good when the client is in no room.
        lines.keep_open()?;
        Ok(Self { name, rooms, room: Some(lobby), lines })
    }

    /// Serves the client until it goes, or the server has ended and the client has all its lines.
    async fn serve(&mut self, mut socket: TcpStream) -> Result<(), Error> {
        socket.set_nodelay(true)?;
        let (input, mut output) = socket.split();
        let (mut input, mut typed, mut reported) = (BufReader::new(input), Vec::new(), 0);
        self.say(format!("* {} has joined", self.name)).await;
        loop {
            let mut limited = (&mut input).take((LINE_BYTES_MAX - typed.len()) as u64);
            // Both branches are safe to cancel: the other one loses nothing.
            let text = tokio::select! {
                received = self.lines.recv_async() => {
                    let Ok((_, line)) = received else { return Ok(()) };
                    self.gather(line, &mut reported)
                }
                read = limited.read_until(b'\n', &mut typed) => {
                    read?;
                    if typed.len() == LINE_BYTES_MAX && !typed.ends_with(b"\n") {
                        return Ok(output.write_all(b"* that line is too long\n").await?);
                    }
                    if typed.pop() != Some(b'\n') {
                        return Ok(());
                    }
                    // No client can send an escape sequence to the terminal of another one.
                    let line = String::from_utf8_lossy(&typed).replace(char::is_control, "");
                    typed.clear();
                    self.obey(&line).await.unwrap_or_else(|error| format!("* {error}\n"))
                }
            };
            output.write_all(text.as_bytes()).await?;
        }
    }

    /// Returns the text of a received line and of those that wait behind it. `reported` counts the missed lines.
    ///
    /// With a write for each line, 5,000 arrivals in one room would take 12 million system calls.
    fn gather(&mut self, mut line: Line, reported: &mut u64) -> String {
        let mut text = String::new();
        loop {
            let missed = self.lines.missed() - *reported;
            if missed > 0 {
                *reported += missed;
                text += &format!("* you have missed {missed} lines\n");
            }
            text.extend([&*line, "\n"]);
            if text.len() >= WRITE_BYTES {
                return text;
            }
            let Ok((_, next)) = self.lines.try_recv() else { return text };
            line = next;
        }
    }

    /// Carries out a line that the client has typed. Returns the answer for that client alone.
    async fn obey(&mut self, line: &str) -> Result<String, Error> {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("/join", name) if !name.is_empty() => {
                self.leave().await;
                let (room, joined) = self.rooms.enter(name, |it| it.join(&self.lines.address()))?;
                joined?;
                self.room = Some(room);
                self.say(format!("* {} has joined", self.name)).await;
            }
            ("/leave", "") => self.leave().await,
            ("/rooms", "") => {
                let names = Vec::from_iter(self.rooms.all().into_keys());
                return Ok(format!("* rooms: {}\n", names.join(", ")));
            }
            _ if line.starts_with('/') => return Err("try /join ROOM, /leave or /rooms".into()),
            _ => {
                let room = self.room.as_ref().ok_or("you are in no room")?;
                let line = format!("{}: {line}", self.name).into();
                room.send_async(line).await.map_err(|_| "not sent: the server is ending")?;
            }
        }
        Ok(String::new())
    }

    /// Tells the room of an arrival or a departure, unless the server is ending.
    async fn say(&self, news: String) {
        if let Some(room) = &self.room {
            room.send_async(news.into()).await.ok();
        }
    }

    async fn leave(&mut self) {
        self.say(format!("* {} has left", self.name)).await;
        if let Some(room) = self.room.take() {
            room.group().leave(&self.lines.address());
            self.rooms.remove_empty();
        }
    }
}

async fn run_client(name: String, rooms: Rooms, socket: TcpStream) -> Result<(), Error> {
    let mut client = Client::new(name, rooms)?;
    let served = client.serve(socket).await;
    client.leave().await;
    // A client that has gone wants no more lines. A drop would count them as lost.
    client.lines.close();
    while client.lines.recv_async().await.is_ok() {}
    served
}

/// Serves clients until `shutdown`. Then these have the time `within` to take their last lines.
pub(crate) async fn serve(
    listener: TcpListener,
    shutdown: impl Future<Output = ()>,
    within: Duration,
) -> Result<Closing, Error> {
    let engine = Engine::new();
    let (rooms, mut clients, mut shutdown) = (Rooms::new(&engine)?, JoinSet::new(), pin!(shutdown));
    let mut guests = 1_u64..;
    loop {
        tokio::select! {
            () = &mut shutdown => break,
            // The error of a client ends only its own connection.
            Some(_) = clients.join_next() => {}
            accepted = listener.accept() => match accepted {
                Ok((socket, _)) => {
                    let name = format!("guest{}", guests.next().unwrap_or_default());
                    clients.spawn(run_client(name, rooms.clone(), socket));
                }
                // The process may be out of descriptors until a client leaves.
                Err(error) => {
                    writeln!(io::stderr(), "cannot accept a client: {error}").ok();
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            },
        }
    }

    drop(listener);
    let deadline = Instant::now() + within;
    for room in rooms.all().into_values() {
        room.send_async("* the server is ending".into()).await?;
    }
    let report = engine.close_async(within).await;
    // A client that is still writing after that is cut off. The report has its lines.
    timeout_at(deadline, clients.join_all()).await.ok();
    Ok(report)
}

async fn run() -> Result<Closing, Error> {
    let listener = TcpListener::bind("127.0.0.1:7070").await?;
    writeln!(io::stdout(), "listening on {}", listener.local_addr()?)?;
    let ctrl_c = async { tokio::signal::ctrl_c().await.unwrap_or_default() };
    serve(listener, ctrl_c, Duration::from_secs(2)).await
}

#[tokio::main]
async fn main() -> ExitCode {
    let (text, code) = match run().await {
        Ok(report) if report.is_clean() => (report.to_string(), ExitCode::SUCCESS),
        Ok(report) => (report.to_string(), ExitCode::FAILURE),
        Err(error) => (format!("error: {error}"), ExitCode::FAILURE),
    };
    writeln!(io::stderr(), "{text}").map_or(ExitCode::FAILURE, |()| code)
}
