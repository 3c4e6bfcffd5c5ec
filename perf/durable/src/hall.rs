//! The domain: seats that customers hold for a time.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use mainspring::journal::Timers;
use mainspring::journal::durable::{Context, StateMachine};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
pub struct Hold {
    pub seats: Vec<u32>,
    pub customer: String,
    pub millis: u32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    Held,
    Taken(u32),
}

#[derive(Default, Serialize, Deserialize)]
pub struct Hall {
    customers: BTreeMap<u32, String>,
    holds: Timers<u32>,
}

impl Hall {
    /// Returns a hall whose highest seats are sold. Each takes about 100 bytes of a snapshot.
    pub fn with_sold(count: u32) -> Self {
        let customers = (0..count).map(|index| (u32::MAX - index, "c".repeat(93))).collect();
        Self { customers, ..Self::default() }
    }

    pub fn hold(&mut self, now: SystemTime, Hold { seats, customer, millis }: Hold) -> Answer {
        if let Some(&seat) = seats.iter().find(|seat| self.customers.contains_key(seat)) {
            return Answer::Taken(seat);
        }
        for seat in seats {
            self.customers.insert(seat, customer.clone());
            self.holds.set(seat, now + Duration::from_millis(millis.into()));
        }
        Answer::Held
    }

    pub fn expire(&mut self, now: SystemTime) {
        while let Some(seat) = self.holds.take_due(now) {
            self.customers.remove(&seat);
        }
    }
}

impl StateMachine for Hall {
    const SCHEMA: &str = "hall/1";
    type Input = Hold;
    type Output = Answer;
    type Event = ();

    fn apply(&mut self, hold: Hold, cx: &mut Context<Self>) -> Answer {
        self.hold(cx.time(), hold)
    }

    fn next_timer(&self) -> Option<SystemTime> {
        self.holds.first()
    }

    fn on_timer(&mut self, cx: &mut Context<Self>) {
        self.expire(cx.time());
    }
}
