//! The state of the exchange. It knows no clock, thread or file, so a replay of its inputs gives the same answers.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use mainspring::journal::{Entry, Record, Timers};
use serde::{Deserialize, Serialize};

/// Names the encoding of [`Input`] and of [`Book`]. A change of either needs a new name.
pub(crate) const SCHEMA: &str = "exchange/1";

/// A request of a client. A journal cannot hold a connection, so the answer finds the client by its name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Input {
    pub(crate) client: String,
    pub(crate) request: Request,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    Place { side: Side, price: u32, life_ms: u32 },
    Cancel { order: u64 },
    ShowBook,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Side {
    Buy,
    Sell,
}

/// An order for one unit.
#[derive(Debug, Serialize, Deserialize)]
struct Order {
    client: String,
    side: Side,
    price: u32,
}

/// The resting orders. The id of an order is the sequence number of its request.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Book {
    orders: BTreeMap<u64, Order>,
    expiry: Timers<u64>,
}

impl Book {
    /// Returns when the next order expires.
    pub(crate) fn next_expiry(&self) -> Option<std::time::SystemTime> {
        self.expiry.first()
    }

    /// Applies an entry. `tell` gets a client's name and a line for it.
    pub(crate) fn apply(&mut self, entry: Entry<Input>, mut tell: impl FnMut(&str, String)) {
        while let Some(id) = self.expiry.take_due(entry.time) {
            self.end(id, "expired", &mut tell);
        }
        // A tick has only moved the time. The inputs never skip, so there is no gap.
        let Record::Message(Input { client, request }) = entry.record else { return };

        match request {
            Request::Place { side, price, life_ms } => {
                let (id, order) = (entry.seq.get(), Order { client, side, price });
                if let Some((resting, price)) = self.best_match(&order) {
                    tell(&order.client, format!("order {id} filled at {price}"));
                    self.end(resting, &format!("filled at {price}"), &mut tell);
                } else {
                    tell(&order.client, format!("order {id} rests"));
                    self.expiry.set(id, entry.time + Duration::from_millis(life_ms.into()));
                    self.orders.insert(id, order);
                }
            }
            Request::Cancel { order } => match self.orders.get(&order) {
                Some(own) if own.client == client => self.end(order, "cancelled", &mut tell),
                _ => tell(&client, format!("order {order} is not yours, or has ended")),
            },
            Request::ShowBook => tell(&client, self.to_string()),
        }
    }

    /// Returns the id and the price of the best resting order that a new one can take. Of equal prices, the oldest.
    fn best_match(&self, new: &Order) -> Option<(u64, u32)> {
        let others = self.orders.iter().filter(|(_, order)| order.side != new.side);
        let others = others.map(|(id, order)| (*id, order.price));
        match new.side {
            Side::Buy => others.filter(|it| it.1 <= new.price).min_by_key(|it| it.1),
            Side::Sell => others.filter(|it| it.1 >= new.price).min_by_key(|it| u32::MAX - it.1),
        }
    }

    fn end(&mut self, id: u64, how: &str, tell: &mut impl FnMut(&str, String)) {
        self.expiry.cancel(&id);
        if let Some(order) = self.orders.remove(&id) {
            tell(&order.client, format!("order {id} {how}"));
        }
    }
}

impl fmt::Display for Book {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "book of {}", self.orders.len())?;
        self.orders.iter().try_for_each(|(id, it)| write!(f, ", {id}: {:?} {}", it.side, it.price))
    }
}
