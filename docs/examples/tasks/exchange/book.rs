//! The state of the exchange. It knows no clock, thread or file, so a replay of its inputs gives the same answers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, SystemTime};

use mainspring::journal::Timers;
use mainspring::journal::durable::{Context, StateMachine};
use serde::{Deserialize, Serialize};

use super::fills::{Fill, Fills};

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

/// What a client is told. Answers are events as well, so that each client gets all its lines in one order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Notice {
    pub(crate) client: String,
    pub(crate) line: Line,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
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
    /// The answers by client and id. Unlike a call with a key, a retry is answered in the order of the notices.
    answers: BTreeMap<String, BTreeMap<u64, String>>,
    fills: BTreeMap<String, Fills>,
    fills_kept: u16,
    /// The ranks of the orders of each side.
    queues: [BTreeSet<(u32, u64)>; 2],
    pub(crate) last_notice: u64,
}

impl StateMachine for Book {
    const SCHEMA: &str = "exchange/1";
    type Input = Input;
    type Output = ();
    type Event = Notice;

    fn apply(&mut self, Input { client, request }: Input, cx: &mut Context<Self>) {
        let mut filled = None;
        let answer = self.answer(&client, request, cx, &mut filled);
        self.tell(cx, &client, Line::Answer(answer));
        if let Some((id, Order { client: maker, price, .. })) = filled {
            self.tell(cx, &maker, Line::Answer(format!("order {id} filled at {price}")));
            for (client, order) in [(client, cx.seq().get()), (maker, id)] {
                let fill = self.fills.entry(client.clone()).or_default().add(
                    order,
                    price,
                    self.fills_kept.into(),
                );
                self.tell(cx, &client, Line::Fill(fill));
            }
        }
    }

    fn next_timer(&self) -> Option<SystemTime> {
        self.expiry.first()
    }

    fn on_timer(&mut self, cx: &mut Context<Self>) {
        while let Some(id) = self.expiry.take_due(cx.time()) {
            let client = self.remove(id).client;
            self.tell(cx, &client, Line::Answer(format!("order {id} expired")));
        }
    }
}

impl Book {
    pub(crate) fn new(fills_kept: u16) -> Self {
        Self { fills_kept, ..Self::default() }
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

    fn tell(&mut self, cx: &mut Context<Self>, client: &str, line: Line) {
        self.last_notice = cx.emit(Notice { client: client.into(), line });
    }

    /// Applies a request, and returns its answer. `filled` gets the resting order that it takes, with its id.
    fn answer(
        &mut self,
        client: &str,
        request: Request,
        cx: &Context<Self>,
        filled: &mut Option<(u64, Order)>,
    ) -> String {
        match request {
            Request::Place { side, price, life_ms } => {
                let (id, order) = (cx.seq().get(), Order { client: client.into(), side, price });
                if let Some((resting, price)) = self.best_match(&order) {
                    *filled = Some((resting, self.remove(resting)));
                    return format!("order {id} filled at {price}");
                }
                self.expiry.set(id, cx.time() + Duration::from_millis(life_ms.into()));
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
                let answer = format!("{id}: {}", self.answer(client, *request, cx, filled));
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
