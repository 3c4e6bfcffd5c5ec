//! Questions to a thread that owns a map: each request carries its reply.
//!
//! ```text
//!  clients ──request, with its Reply──▶ the owner of the map
//!     ▲                                      │
//!     └──────── Answer, with a number ◀──────┘
//! ```
//!
//! The map needs no lock, and an answer needs no channel of its own. Requests and answers stand in one total order: an
//! answer reflects every request to the map with a lower sequence number, and whatever a client sends after it has
//! received the answer gets a higher one. `cargo run --example ask`

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Write};
use std::thread::{self, JoinHandle};

use mainspring::{AnswerError, Engine, Reply, Seq, SharedSender};

/// A request to the owner of the map.
pub(crate) enum Request {
    Put(String, u64, Reply<Option<u64>>),
    Get(String, Reply<Option<u64>>),
    Sum(Reply<u64>),
}

/// Sends requests to the owner of the map. The clones share one lane.
#[derive(Clone)]
pub(crate) struct Map {
    engine: Engine,
    requests: SharedSender<Request>,
}

impl Map {
    /// Starts the thread that owns the map. It returns the map when the last clone has been dropped.
    pub(crate) fn start(engine: &Engine) -> (Self, JoinHandle<BTreeMap<String, u64>>) {
        let (requests, mut asked) = engine.channel();
        let owner = thread::spawn(move || {
            let mut map = BTreeMap::new();
            for (_, request) in asked.messages() {
                // If the client no longer waits, `send` returns the answer, and it is dropped here.
                match request {
                    Request::Put(key, value, reply) => reply.send(map.insert(key, value)).ok(),
                    Request::Get(key, reply) => reply.send(map.get(&key).copied()).ok(),
                    Request::Sum(reply) => reply.send(map.values().sum()).ok(),
                };
            }
            map
        });
        (Self { engine: engine.clone(), requests: requests.into_shared() }, owner)
    }

    /// Sends a request, and waits for the answer.
    pub(crate) fn ask<R: Send + 'static>(
        &self,
        request: impl FnOnce(Reply<R>) -> Request,
    ) -> Result<(Seq, R), AnswerError> {
        let (reply, mut answer) = self.engine.reply();
        // If the owner has gone, the request comes back and its reply is dropped here. Then `wait` returns an error.
        self.requests.send(request(reply)).ok();
        answer.wait()
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let (map, owner) = Map::start(&Engine::new());
    let clients: Vec<_> = (0..4)
        .map(|client| {
            let map = map.clone();
            thread::spawn(move || map.ask(|reply| Request::Put(format!("{client}"), client, reply)))
        })
        .collect();
    for client in clients {
        let (seq, before) = client.join().expect("it only asks")?;
        writeln!(io::stdout(), "{seq:>3}  put, before: {before:?}")?;
    }
    let (seq, three) = map.ask(|reply| Request::Get("3".to_owned(), reply))?;
    writeln!(io::stdout(), "{seq:>3}  3 is {three:?}")?;
    let (seq, sum) = map.ask(Request::Sum)?;
    writeln!(io::stdout(), "{seq:>3}  the sum is {sum}")?;
    drop(map);
    let map = owner.join().expect("it only answers");
    Ok(writeln!(io::stdout(), "{} keys", map.len())?)
}
