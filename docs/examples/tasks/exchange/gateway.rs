//! The gateways: a task for each connection, which passes requests to the journal, and answers to the client.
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

use std::mem::take;
use std::pin::pin;
use std::time::Duration;

use mainspring::{Progress, Seq, SharedSender};
use tokio::io::{self, AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::book::{Book, Input, Line, Request, Side};
use super::matcher::{Call, Clients};

/// How long the clients have to take their last answers.
const GRACE: Duration = Duration::from_secs(5);
/// How long a client has to close its own direction.
const LINGER: Duration = Duration::from_secs(1);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const LINE_BYTES_MAX: u64 = 100;
/// So many lines can share one write.
const LINES_PER_WRITE: usize = 1024;
const USAGE: &str = "say: [ID] buy PRICE SECONDS, [ID] sell PRICE SECONDS, [ID] cancel ORDER, \
                     book, orders, or fills NUMBER";

#[derive(Clone)]
pub(crate) struct Gateway {
    pub(crate) requests: SharedSender<Input>,
    pub(crate) matcher: mpsc::Sender<Call>,
    /// Which requests the matcher has applied.
    pub(crate) applied: Progress,
}

impl Gateway {
    /// Serves clients until the matcher has ended, and each of them has its answers.
    pub(crate) async fn accept(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((socket, _)) => _ = connections.spawn(self.clone().serve(socket)),
                    Err(error) => {
                        // Most often the process has run out of descriptors. No event tells when one is free.
                        eprintln!("a client cannot be accepted: {error}");
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(_) = connections.join_next() => {}
                () = self.matcher.closed() => break,
            }
        }
        drop(listener);
        timeout(GRACE, connections.join_all()).await.ok();
    }

    /// Runs a function in the matcher's task. None if the matcher has ended.
    pub(crate) async fn ask<R: Send + 'static>(
        &self,
        call: impl FnOnce(&Book, &mut Clients) -> R + Send + 'static,
    ) -> Option<R> {
        let (reply, result) = oneshot::channel();
        let call: Call = Box::new(|book, clients| _ = reply.send(call(book, clients)).ok());
        self.matcher.send(call).await.ok()?;
        result.await.ok()
    }

    /// Serves one connection. Any error only ends that.
    async fn serve(self, mut socket: TcpStream) -> Option<()> {
        socket.set_nodelay(true).ok()?;
        let (input, mut output) = socket.split();
        let mut input = BufReader::new(input);
        output.write_all(b"your name?\n").await.ok()?;
        let client = read_line(&mut input).await?;
        let name = client.clone();
        let (connection, mut answers) = self.ask(move |_, clients| clients.connect(&name)).await?;

        {
            let mut requests = pin!(self.pass_requests(&client, connection, &mut input));
            let mut lines = Vec::new();
            loop {
                tokio::select! {
                    () = &mut requests, if !answers.is_closed() => answers.close(),
                    count = answers.recv_many(&mut lines, LINES_PER_WRITE) => match count {
                        0 => break,
                        _ => output.write_all((take(&mut lines).join("\n") + "\n").as_bytes()).await.ok()?,
                    },
                }
            }
        }

        // A socket that is closed with unread input is reset, which can cost the client its last answers.
        output.shutdown().await.ok()?;
        timeout(LINGER, io::copy(&mut input, &mut io::sink())).await.ok().map(drop)
    }

    /// Passes requests on until the client or the journal ends. Returns when each stored one has its answer.
    async fn pass_requests(
        &self,
        client: &str,
        connection: u64,
        input: &mut (impl AsyncBufRead + Unpin),
    ) {
        let mut last = Seq::ZERO;
        while let Some(line) = read_line(input).await {
            let client = client.to_owned();
            if let Some(request) = parse(&line) {
                // This waits while the matcher is too far behind. The socket is not read then, which slows the client.
                let sent = self.requests.send_stamped_async(Input { client, request }).await;
                let Ok(seq) = sent else { break };
                last = seq;
                continue;
            }

            // A query sees the client's own earlier requests.
            let Ok(_) = self.applied.wait_handled_async(last).await else { return };
            let answered = self.ask(move |book, clients| {
                // A later connection asks for its own fills, and must not get them twice.
                if clients.has(&client, connection) {
                    answer_query(&line, &client, book, clients);
                }
            });
            answered.await;
        }
        self.applied.wait_handled_async(last).await.ok();
    }
}

fn answer_query(line: &str, client: &str, book: &Book, clients: &mut Clients) {
    match line.strip_prefix("fills ").and_then(|number| number.parse().ok()) {
        Some(seen) => clients.resume_fills(client, book, seen),
        None if line == "orders" => clients.tell(client, Line::Answer(book.orders_of(client))),
        None => clients.tell(client, Line::Answer(USAGE.into())),
    }
}

/// Returns none at the end of the input, and for a line that is too long or not whole.
async fn read_line(input: &mut (impl AsyncBufRead + Unpin)) -> Option<String> {
    let mut line = String::new();
    input.take(LINE_BYTES_MAX).read_line(&mut line).await.ok()?;
    Some(line.strip_suffix('\n')?.trim().to_owned())
}

fn parse(line: &str) -> Option<Request> {
    match line.split_once(' ').map(|(id, rest)| (id.parse(), rest)) {
        Some((Ok(id), rest)) => Some(Request::Once { id, request: parse_without_id(rest)?.into() }),
        _ => parse_without_id(line),
    }
}

fn parse_without_id(line: &str) -> Option<Request> {
    let place = |side, price: &str, seconds: &str| {
        let life_ms = Duration::try_from_secs_f64(seconds.parse().ok()?)
            .ok()?
            .as_millis()
            .try_into()
            .unwrap_or(u32::MAX);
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
