//! The matcher: the one task that owns the book. It applies the journal's entries, and runs the gateways' calls.

use std::collections::HashMap;

use mainspring::Seq;
use mainspring::journal::AsyncReader;
use tokio::sync::mpsc;

use super::Result;
use super::book::{Book, Input, Line};

/// What a gateway asks of the matcher. It is not recorded, so it cannot change the book.
pub(crate) type Call = Box<dyn FnOnce(&Book, &mut Clients) + Send>;

/// The connected clients.
pub(crate) struct Clients {
    by_name: HashMap<String, Client>,
    connections: u64,
    /// A client that leaves so many lines unread is disconnected.
    unread_max: usize,
}

struct Client {
    connection: u64,
    lines: mpsc::Sender<String>,
    wants_fills: bool,
}

impl Clients {
    /// Returns the id of a new connection, and its lines. A second connection with one name ends the first.
    pub(crate) fn connect(&mut self, name: &str) -> (u64, mpsc::Receiver<String>) {
        let (lines, received) = mpsc::channel(self.unread_max);
        self.connections += 1;
        let connection = self.connections;
        self.by_name.retain(|_, client| !client.lines.is_closed());
        self.by_name.insert(name.to_owned(), Client { connection, lines, wants_fills: false });
        (connection, received)
    }

    /// Whether this is still the connection of a client.
    pub(crate) fn has(&self, name: &str, connection: u64) -> bool {
        self.by_name.get(name).is_some_and(|client| client.connection == connection)
    }

    /// Passes a line to a client, if that is connected. It never waits.
    pub(crate) fn tell(&mut self, name: &str, line: Line) {
        let Some(client) = self.by_name.get(name) else { return };
        let text = match line {
            Line::Answer(text) => text,
            Line::Fill(fill) if client.wants_fills => fill.to_string(),
            Line::Fill(_) => return,
        };
        if client.lines.try_send(text).is_err() {
            self.by_name.remove(name);
        }
    }

    /// Passes the fills after a number, and each new one from now on. No entry comes in between, so none is missed.
    pub(crate) fn resume_fills(&mut self, name: &str, book: &Book, seen: u64) {
        if let Some(client) = self.by_name.get_mut(name) {
            client.wants_fills = true;
        }
        book.fills_after(name, seen).into_iter().for_each(|it| self.tell(name, Line::Answer(it)));
    }
}

/// Applies the stored entries, and then the new ones, until the journal has closed or failed. Returns the last number.
///
/// No client is connected during the recovery, so the old answers reach none.
pub(crate) async fn run(
    mut entries: AsyncReader<Input>,
    mut book: Book,
    mut calls: mpsc::Receiver<Call>,
    unread_max: usize,
) -> Result<Seq> {
    let mut clients = Clients { by_name: HashMap::new(), connections: 0, unread_max };
    loop {
        tokio::select! {
            entry = entries.recv_by(book.next_expiry()) => match entry? {
                Some(entry) => book.apply(entry, |client, line| clients.tell(client, line)),
                None => return Ok(entries.position()),
            },
            Some(call) = calls.recv() => call(&book, &mut clients),
        }
    }
}
