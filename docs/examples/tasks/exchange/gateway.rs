//! The gateways: a task for each connection, which passes requests to the book, and the book's notices to the client.
//!
//! A client's first line is its name. The further lines are `buy PRICE SECONDS`, `sell PRICE SECONDS`, `cancel ORDER`
//! and `book`. With a rising id in front, as in `7 buy 99 60`, a client can send a line again after it has lost its
//! connection.
//!
//! Two lines are queries, and are not recorded. `orders` lists the client's resting orders. `fills NUMBER` names the
//! last fill that the client has seen, or 0. It gets each later one, first those that it has missed:
//!
//! ```text
//!   lost: fills 3 to 4           only if they are no longer kept
//!   fill 5: order 81 at 99
//!   fills: 5 so far              the further ones come as they happen
//! ```
//!
//! So a client sends `fills` first on each connection, and counts only these lines. The line `order 81 filled at 99`
//! tells of the same fill, but only a client that is connected at that moment.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mainspring::journal::Role;
use mainspring::journal::durable::{Durable, Events, Pending};
use tokio::io::{self, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::book::{Book, Input, Line, Notice, Request, Side};

/// How long the clients have to take their last answers.
const GRACE: Duration = Duration::from_secs(5);
/// How long a client has to close its own direction.
const LINGER: Duration = Duration::from_secs(1);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const LINE_BYTES_MAX: usize = 100;
const USAGE: &str = "say: [ID] buy PRICE SECONDS, [ID] sell PRICE SECONDS, [ID] cancel ORDER, \
                     book, orders, or fills NUMBER";

/// The connected clients. A second connection with one name drops the sender of the first, which ends that.
type Names = Arc<Mutex<HashMap<String, oneshot::Sender<()>>>>;

/// Serves clients until this process is no longer the writer.
pub(crate) async fn accept(listener: TcpListener, book: &Durable<Book>) {
    let (mut connections, names) = (JoinSet::new(), Names::default());
    let mut changed = pin!(book.role_changed(Role::Writer));
    let has_ended = loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((socket, _)) => _ = connections.spawn(serve(socket, book.clone(), names.clone())),
                Err(error) => {
                    // Most often the process has run out of descriptors. No event tells when one is free.
                    eprintln!("a client cannot be accepted: {error}");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(_) = connections.join_next() => {}
            role = &mut changed => break role.is_err(),
        }
    };
    drop(listener);
    if has_ended {
        timeout(GRACE, connections.join_all()).await.ok();
    }
}

/// Serves one connection. Any error only ends that.
async fn serve(mut socket: TcpStream, book: Durable<Book>, names: Names) -> Option<()> {
    socket.set_nodelay(true).ok()?;
    let (input, mut output) = socket.split();
    let mut input = Lines { input: BufReader::new(input), line: Vec::new() };
    output.write_all(b"your name?\n").await.ok()?;
    let name = input.next().await?;

    let (sender, replaced) = oneshot::channel();
    names.lock().ok()?.retain(|_, sender| !sender.is_closed());
    names.lock().ok()?.insert(name.clone(), sender);
    let notices = book.events_after(book.read_async(|book| book.last_notice).await.ok()?);
    let output = BufWriter::new(output);
    let mut client = Client { name, book, notices, output, wants_fills: false, last: None };
    tokio::select! {
        _ = client.converse(&mut input) => {}
        _ = replaced => {}
    }

    // A socket that is closed with unread input is reset, which can cost the client its last answers.
    client.output.shutdown().await.ok()?;
    timeout(LINGER, io::copy(&mut input.input, &mut io::sink())).await.ok().map(drop)
}

struct Client<'a> {
    name: String,
    book: Durable<Book>,
    /// The notices for all clients. One that leaves too many unread gets an error here, and is disconnected.
    notices: Events<Notice>,
    output: BufWriter<WriteHalf<'a>>,
    wants_fills: bool,
    /// The client's last request.
    last: Option<Pending<()>>,
}

impl Client<'_> {
    /// Passes requests and notices until the client or the book ends. Returns when each stored request has its answer.
    async fn converse(&mut self, input: &mut Lines<'_>) -> Option<()> {
        loop {
            self.pass_notices(u64::MAX).await?;
            self.output.flush().await.ok()?;
            tokio::select! {
                notice = self.notices.recv_async() => self.pass(notice.ok()??.1).await?,
                line = input.next() => match line {
                    Some(line) if self.handle(&line).await.is_some() => {}
                    _ => break,
                },
            }
        }
        self.await_last_request().await;
        self.pass_notices(u64::MAX).await
    }

    async fn handle(&mut self, line: &str) -> Option<()> {
        if let Some(request) = parse(line) {
            // This waits while the book is too far behind. The socket is not read then, which slows the client.
            let input = Input { client: self.name.clone(), request };
            self.last = Some(self.book.submit_async(input).await.ok()?);
            return Some(());
        }

        // A query sees the client's own earlier requests, and its lines stand behind the notices that it has seen.
        self.await_last_request().await;
        let seen = line.strip_prefix("fills ").and_then(|number| number.parse().ok());
        let answer = |book: &Book| match seen {
            Some(seen) => book.fills_after(&self.name, seen).join("\n"),
            None if line == "orders" => book.orders_of(&self.name),
            None => USAGE.into(),
        };
        let (lines, notices) =
            self.book.read_async(|book| (answer(book), book.last_notice)).await.ok()?;
        self.pass_notices(notices).await?;
        self.wants_fills |= seen.is_some();
        self.write(lines).await
    }

    /// The request's answer is a notice. If the book has failed, the next read or notice says so.
    async fn await_last_request(&mut self) {
        if let Some(last) = self.last.take() {
            last.await.ok();
        }
    }

    /// Passes the notices that are there, up to a number.
    async fn pass_notices(&mut self, last: u64) -> Option<()> {
        while self.notices.position() < last
            && let Some((_, notice)) = self.notices.try_recv().ok()?
        {
            self.pass(notice).await?;
        }
        Some(())
    }

    async fn pass(&mut self, Notice { client, line }: Notice) -> Option<()> {
        match line {
            _ if client != self.name => Some(()),
            Line::Answer(text) => self.write(text).await,
            Line::Fill(fill) if self.wants_fills => self.write(fill.to_string()).await,
            Line::Fill(_) => Some(()),
        }
    }

    async fn write(&mut self, line: String) -> Option<()> {
        self.output.write_all((line + "\n").as_bytes()).await.ok()
    }
}

struct Lines<'a> {
    input: BufReader<ReadHalf<'a>>,
    /// What a cancelled call has read.
    line: Vec<u8>,
}

impl Lines<'_> {
    /// Returns none at the end of the input, and for a line that is too long or not whole.
    async fn next(&mut self) -> Option<String> {
        let mut input = (&mut self.input).take((LINE_BYTES_MAX - self.line.len()) as u64);
        input.read_until(b'\n', &mut self.line).await.ok()?;
        let line = String::from_utf8(std::mem::take(&mut self.line)).ok()?;
        Some(line.strip_suffix('\n')?.trim().to_owned())
    }
}

fn parse(line: &str) -> Option<Request> {
    match line.split_once(' ').map(|(id, rest)| (id.parse(), rest)) {
        Some((Ok(id), rest)) => Some(Request::Once { id, request: parse_without_id(rest)?.into() }),
        _ => parse_without_id(line),
    }
}

fn parse_without_id(line: &str) -> Option<Request> {
    let place = |side, price: &str, seconds: &str| {
        let life = Duration::try_from_secs_f64(seconds.parse().ok()?).ok()?;
        let life_ms = life.as_millis().try_into().unwrap_or(u32::MAX);
        Some(Request::Place { side, price: price.parse().ok()?, life_ms })
    };
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["buy", price, seconds] => place(Side::Buy, price, seconds),
        ["sell", price, seconds] => place(Side::Sell, price, seconds),
        ["cancel", order] => Some(Request::Cancel { order: order.parse().ok()? }),
        ["book"] => Some(Request::ShowBook),
        _ => None,
    }
}
