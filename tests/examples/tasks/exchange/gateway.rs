//! The gateways: a task for each connection, which passes requests to the journal, and answers to the client.
//!
//! A client's first line is its name. The further lines are `buy PRICE SECONDS`, `sell PRICE SECONDS`, `cancel ORDER`
//! and `book`.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mainspring::SharedSender;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;

use super::book::{Input, Request, Side};

/// A client that leaves so many answers unread is disconnected.
const UNREAD_MAX: usize = 4096;
/// How long a client gets answers after its last request.
const LINGER: Duration = Duration::from_secs(1);
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const LINE_BYTES_MAX: u64 = 100;
const USAGE: &str = "say: buy PRICE SECONDS, sell PRICE SECONDS, cancel ORDER, or book";

/// The connected clients, by their names. A second connection with a name ends the first.
#[derive(Clone, Default)]
pub(crate) struct Clients(Arc<Mutex<HashMap<String, mpsc::Sender<String>>>>);

impl Clients {
    /// Passes a line to a client, if that is connected. It never waits.
    pub(crate) fn tell(&self, name: &str, line: String) {
        let mut clients = self.0.lock().expect("no holder panics");
        if clients.get(name).is_some_and(|client| client.try_send(line).is_err()) {
            clients.remove(name);
        }
    }

    fn connect(&self, name: &str) -> mpsc::Receiver<String> {
        let (sender, answers) = mpsc::channel(UNREAD_MAX);
        let mut clients = self.0.lock().expect("no holder panics");
        clients.retain(|_, client| !client.is_closed());
        clients.insert(name.to_owned(), sender);
        answers
    }
}

/// Serves clients for as long as the process runs.
pub(crate) async fn accept(listener: TcpListener, requests: SharedSender<Input>, clients: Clients) {
    loop {
        match listener.accept().await {
            Ok((socket, _)) => drop(tokio::spawn(serve(socket, requests.clone(), clients.clone()))),
            Err(error) => {
                // Most often the process has run out of descriptors. No event tells when one is free.
                eprintln!("a client cannot be accepted: {error}");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve(
    mut socket: TcpStream,
    requests: SharedSender<Input>,
    clients: Clients,
) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let (input, mut output) = socket.split();
    let mut lines = BufReader::new(input).take(LINE_BYTES_MAX).lines();
    output.write_all(b"your name?\n").await?;
    let Some(client) = lines.next_line().await? else { return Ok(()) };
    let mut answers = clients.connect(&client);

    let pass_requests = async {
        // The limit ends a line that is too long, and with it the connection.
        while lines.get_ref().limit() > 0 {
            lines.get_mut().set_limit(LINE_BYTES_MAX);
            let Some(line) = lines.next_line().await? else { break };
            let Some(request) = parse(&line) else {
                clients.tell(&client, USAGE.to_owned());
                continue;
            };
            let input = Input { client: client.clone(), request };
            requests.send_async(input).await.map_err(io::Error::other)?;
        }
        // A client that has closed only its own direction still reads.
        tokio::time::sleep(LINGER).await;
        Ok(())
    };
    let pass_answers = async {
        while let Some(answer) = answers.recv().await {
            output.write_all(format!("{answer}\n").as_bytes()).await?;
        }
        Ok(())
    };
    tokio::select! {
        end = pass_requests => end,
        end = pass_answers => end,
    }
}

fn parse(line: &str) -> Option<Request> {
    let place = |side, price: &str, seconds: &str| {
        let life_ms = (seconds.parse::<f64>().ok()? * 1000.0) as u32;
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
