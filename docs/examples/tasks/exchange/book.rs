//! The state of the exchange. It knows no clock, thread or file, so a replay of its inputs gives the same answers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, SystemTime};

use mainspring::Seq;
use mainspring::journal::{Entry, Record, Timers};
use serde::{Deserialize, Serialize};

use super::fills::{Fill, Fills};

/// Names the encoding of [`Input`] and of [`Book`]. Only a variant at the end, and a default field of
/// the book, can be added without a new name.
pub(crate) const SCHEMA: &str = "exchange/1";
/// For so many of its highest ids, a client gets its answer again.
const ANSWERS_KEPT: usize = 16;

/// A request of a client. A journal cannot hold a connection, so the answer finds the client by its name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Input {
    pub(crate) client: String,
    pub(crate) request: Request,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Place {
        side: Side,
        price: u32,
        life_ms: u32,
    },
    Cancel {
        order: u64,
    },
    ShowBook,
    /// A request that is applied once, however often its client sends it under this id.
    Once {
        id: u64,
        request: Box<Self>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Side {
    Buy,
    Sell,
}

/// What a client is told.
pub(crate) enum Line {
    Answer(String),
    Fill(Fill),
}

/// An order for one unit.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Order {
    client: String,
    side: Side,
    price: u32,
}

impl Order {
    /// Returns its place in the queue of its side: the best price comes first, and of equal prices the oldest.
    fn rank(&self, id: u64) -> (u32, u64) {
        (if self.side == Side::Buy { u32::MAX - self.price } else { self.price }, id)
    }
}

/// The resting orders. The id of an order is the sequence number of its request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Book {
    orders: BTreeMap<u64, Order>,
    expiry: Timers<u64>,
    /// The answers by client and id. They are part of the state, so a retry is also known after a restart.
    #[serde(default)]
    answers: BTreeMap<String, BTreeMap<u64, String>>,
    #[serde(default)]
    fills: BTreeMap<String, Fills>,
    #[serde(skip)]
    fills_kept: u16,
    /// The ranks of the orders of each side.
    #[serde(skip)]
    queues: [BTreeSet<(u32, u64)>; 2],
}

impl Book {
    /// Adds what a snapshot does not have.
    pub(crate) fn prepared(mut self, fills_kept: u16) -> Self {
        for (id, order) in &self.orders {
            self.queues[order.side as usize].insert(order.rank(*id));
        }
        Self { fills_kept, ..self }
    }

    /// Returns when the next order expires.
    pub(crate) fn next_expiry(&self) -> Option<SystemTime> {
        self.expiry.first()
    }

    /// Returns a line with the resting orders of a client.
    pub(crate) fn orders_of(&self, client: &str) -> String {
        let own = self.orders.iter().filter(|(_, order)| order.client == client);
        own.fold("your orders:".into(), |line, (id, _)| format!("{line} {id}"))
    }

    /// Returns the lines for a client that has seen its fills up to this number.
    pub(crate) fn fills_after(&self, client: &str, seen: u64) -> Vec<String> {
        let none = Fills::default();
        self.fills.get(client).unwrap_or(&none).lines_after(seen)
    }

    /// Applies an entry. `tell` gets a client's name and a line for it.
    pub(crate) fn apply(&mut self, entry: Entry<Input>, mut tell: impl FnMut(&str, Line)) {
        while let Some(id) = self.expiry.take_due(entry.time) {
            tell(&self.remove(id).client, Line::Answer(format!("order {id} expired")));
        }
        // A tick has only moved the time. The inputs never skip, so there is no gap.
        let Record::Message(Input { client, request }) = entry.record else { return };

        let mut filled = None;
        let answer = self.answer(&client, request, (entry.seq, entry.time), &mut filled);
        tell(&client, Line::Answer(answer));
        if let Some((id, Order { client: maker, price, .. })) = filled {
            tell(&maker, Line::Answer(format!("order {id} filled at {price}")));
            for (client, order) in [(client, entry.seq.get()), (maker, id)] {
                let fills = self.fills.entry(client.clone()).or_default();
                tell(&client, Line::Fill(fills.add(order, price, self.fills_kept.into())));
            }
        }
    }

    /// Applies a request, and returns its answer. `filled` gets the resting order that it takes, with its id.
    fn answer(
        &mut self,
        client: &str,
        request: Request,
        (seq, time): (Seq, SystemTime),
        filled: &mut Option<(u64, Order)>,
    ) -> String {
        match request {
            Request::Place { side, price, life_ms } => {
                let (id, order) = (seq.get(), Order { client: client.into(), side, price });
                if let Some((resting, price)) = self.best_match(&order) {
                    *filled = Some((resting, self.remove(resting)));
                    return format!("order {id} filled at {price}");
                }
                self.expiry.set(id, time + Duration::from_millis(life_ms.into()));
                self.queues[side as usize].insert(order.rank(id));
                self.orders.insert(id, order);
                format!("order {id} rests")
            }
            Request::Cancel { order } => {
                if self.orders.get(&order).is_none_or(|it| it.client != client) {
                    return format!("order {order} is not yours, or has ended");
                }
                self.remove(order);
                format!("order {order} cancelled")
            }
            Request::ShowBook => self.to_string(),
            Request::Once { id, request } => self.known_answer(client, id).unwrap_or_else(|| {
                let answer =
                    format!("{id}: {}", self.answer(client, *request, (seq, time), filled));
                self.remember(client, id, answer.clone());
                answer
            }),
        }
    }

    /// Returns the answer for an id that was applied, or may have been.
    fn known_answer(&self, client: &str, id: u64) -> Option<String> {
        let answers = self.answers.get(client)?;
        let is_forgotten = answers.len() == ANSWERS_KEPT && answers.keys().all(|kept| id < *kept);
        if is_forgotten {
            Some(format!("{id}: the id is too old"))
        } else {
            answers.get(&id).cloned()
        }
    }

    fn remember(&mut self, client: &str, id: u64, answer: String) {
        let answers = self.answers.entry(client.into()).or_default();
        answers.insert(id, answer);
        if answers.len() > ANSWERS_KEPT {
            answers.pop_first();
        }
    }

    /// Returns the id and the price of the best resting order, if a new one can take it.
    fn best_match(&self, new: &Order) -> Option<(u64, u32)> {
        let other_side = if new.side == Side::Buy { Side::Sell } else { Side::Buy };
        let &(_, id) = self.queues[other_side as usize].first()?;
        let price = self.orders[&id].price;
        let crosses = if new.side == Side::Buy { price <= new.price } else { price >= new.price };
        crosses.then_some((id, price))
    }

    fn remove(&mut self, id: u64) -> Order {
        self.expiry.cancel(&id);
        let order = self.orders.remove(&id).expect("the order rests");
        self.queues[order.side as usize].remove(&order.rank(id));
        order
    }
}

impl fmt::Display for Book {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "book of {}", self.orders.len())?;
        self.orders.iter().try_for_each(|(id, it)| write!(f, ", {id}: {:?} {}", it.side, it.price))
    }
}
