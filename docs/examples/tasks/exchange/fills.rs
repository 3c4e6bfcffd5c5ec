//! The last fills of one client. They are part of the state, so a client that was away can ask for them.

use std::collections::VecDeque;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The numbers count the fills of one client, from 1.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Fill {
    number: u64,
    order: u64,
    price: u32,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Fills {
    count: u64,
    kept: VecDeque<Fill>,
}

impl Fills {
    /// Adds a fill, and keeps only the last `kept_max`.
    pub(crate) fn add(&mut self, order: u64, price: u32, kept_max: usize) -> Fill {
        self.count += 1;
        let fill = Fill { number: self.count, order, price };
        self.kept.push_back(fill);
        self.kept.drain(..self.kept.len().saturating_sub(kept_max));
        fill
    }

    /// Returns the lines for a client that has seen all fills up to this number.
    pub(crate) fn lines_after(&self, seen: u64) -> Vec<String> {
        let forgotten = self.count - self.kept.len() as u64;
        let loss = (seen < forgotten).then(|| format!("lost: fills {} to {forgotten}", seen + 1));
        let missed = self.kept.iter().filter(|fill| fill.number > seen).map(Fill::to_string);
        loss.into_iter().chain(missed).chain([format!("fills: {} so far", self.count)]).collect()
    }
}

impl fmt::Display for Fill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fill {}: order {} at {}", self.number, self.order, self.price)
    }
}
