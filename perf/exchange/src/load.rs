//! The orders: 48 % new ones, 44.5 % cancellations, 0.5 % reductions, and 7 % that trade.
//!
//! That mix and the quantiles below are those of one hour of one stock on NASDAQ, in a sample file of LOBSTER.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;

use crate::book::{GATEWAYS, Kind, Order};

type Quantiles = [f64; 9];

const SHARES: Quantiles = [0.0, 0.1, 0.25, 0.5, 0.75, 0.9, 0.99, 0.999, 1.0];
const PAUSE_MICROS: Quantiles = [0.1, 2.7, 43.0, 459.0, 7660.0, 103e3, 646e3, 1475e3, 3e6];
const SIZE: Quantiles = [1.0, 17.0, 20.0, 100.0, 100.0, 200.0, 1000.0, 1100.0, 3000.0];
const LIFE_IN_ORDERS: Quantiles = [1.0, 2.0, 6.0, 19.0, 68.0, 246.0, 2700.0, 18_800.0, 50_000.0];
const TICKS_AWAY: Quantiles = [1.0, 5.0, 12.0, 20.0, 35.0, 85.0, 186.0, 421.0, 600.0];
const MIDDLE_PRICE: f64 = 58_500.0;

const SECONDS: f64 = 0.4;
const FLOOD_ORDERS: f64 = 400_000.0;

/// The orders of each gateway, each behind the time at which it is due.
pub(crate) type Schedule = [Vec<(Duration, Order)>; GATEWAYS];

/// Returns the orders of one run. The pauses are scaled to a mean rate, or to nothing.
pub(crate) fn schedule(rate: Option<f64>) -> Schedule {
    let count = rate.map_or(FLOOD_ORDERS, |rate| rate * SECONDS) as u64;
    let (mut rng, mut ends) = (Rng::with_seed(7), BTreeMap::new());
    let next = |id| (next_order(id, &mut ends, &mut rng), draw(&PAUSE_MICROS, &mut rng));
    let orders = Vec::from_iter((1..=count).map(next));
    let scale = rate.map_or(0.0, |_| SECONDS / orders.iter().map(|(_, pause)| pause).sum::<f64>());

    let (mut schedule, mut due) = (Schedule::default(), 0.0);
    for (order, pause) in orders {
        // All requests about one order pass one gateway.
        let gateway = Rng::with_seed(order.id).usize(..GATEWAYS);
        let request = schedule[gateway].len() as u32;
        due += pause * scale;
        let order = Order { gateway: gateway as u8, request, ..order };
        schedule[gateway].push((Duration::from_secs_f64(due), order));
    }
    schedule
}

/// `ends` has the cancellations and reductions that are to come, by their place in the run and their order's id.
fn next_order(id: u64, ends: &mut BTreeMap<(u64, u64), Order>, rng: &mut Rng) -> Order {
    let (is_buy, size) = (rng.bool(), draw(&SIZE, rng) as u32);
    if let Some(due) = ends.first_entry().filter(|it| it.key().0 <= id) {
        return due.remove();
    }
    let order = |kind, ticks_away: f64, size| {
        let price = (MIDDLE_PRICE + if is_buy { -ticks_away } else { ticks_away }) as u32;
        Order { gateway: 0, request: 0, sent: 0, kind, id, is_buy, price, size }
    };
    if rng.f64() < 0.125 {
        return order(Kind::Take, -12.0, size.min(100));
    }

    let new = order(Kind::Limit, draw(&TICKS_AWAY, rng), size);
    let kind = if rng.f64() < 0.011 { Kind::Reduce } else { Kind::Cancel };
    if rng.f64() < 0.937 {
        let place = id + draw(&LIFE_IN_ORDERS, rng) as u64;
        ends.insert((place, id), Order { kind, size: size / 2, ..new });
    }
    new
}

/// Draws a value. Between two quantiles, its logarithm is spread evenly.
fn draw(quantiles: &Quantiles, rng: &mut Rng) -> f64 {
    let share = rng.f64();
    let below = SHARES.partition_point(|it| *it <= share) - 1;
    let fraction = (share - SHARES[below]) / (SHARES[below + 1] - SHARES[below]);
    quantiles[below] * (quantiles[below + 1] / quantiles[below]).powf(fraction)
}
