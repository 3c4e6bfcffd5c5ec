//! Programs with typed topics. Each build has its own copy of them.

use std::collections::BTreeMap;

use mainspring::node::{Event, Node, NodeId, Refusal};
use mainspring::{Engine, Seq};
use serde::{Deserialize, Serialize};

use crate::process::{LONG, Outcome, expect};

const ORDERS: u64 = 10_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Order {
    number: u64,
    item: String,
    side: Side,
    limit: Option<Option<f64>>,
    notes: BTreeMap<(u8, bool), Vec<u8>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Side {
    Buy,
    Sell { lots: i128 },
}

pub(crate) fn order(number: u64) -> Order {
    let is_even = number.is_multiple_of(2);
    Order {
        number,
        item: format!("café {number}"),
        side: if is_even { Side::Buy } else { Side::Sell { lots: i128::MIN + i128::from(number) } },
        limit: [None, Some(None), Some(Some(1.25))][number as usize % 3],
        notes: BTreeMap::from([((number as u8, is_even), vec![7; number as usize % 300])]),
    }
}

/// Sends orders. Then waits for a number of the other node's clock, and for the answer before that number.
pub(crate) fn ask() -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let totals = node.topic::<u64>("totals")?;
    let mut answers = totals.subscribe()?;
    let orders = node.topic::<Order>("orders")?;
    orders.wait_for_subscribers(1).wait()?;
    let mut undelivered = orders.undelivered();
    let mut sender = orders.broadcaster();
    for number in 0..ORDERS {
        sender.send(order(number))?;
    }

    let token = std::io::stdin().lines().next().ok_or("no input")??;
    let (answerer, clock): (NodeId, Seq) = serde_json::from_str(&token)?;
    totals.reached(&answers, &answerer, clock).wait()?;
    expect(answers.try_recv()?.1, ORDERS)?;
    expect(answers.try_recv().is_err(), true)?;

    orders.flush().wait()?;
    expect(undelivered.try_recv().is_err(), true)?;
    expect(node.leave(LONG).wait(), true)
}

/// Checks the orders, answers, and prints a later number of its clock. Leaves when its input ends.
pub(crate) fn answer() -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let mut orders = node.topic::<Order>("orders")?.subscribe()?;
    for number in 0..ORDERS {
        expect(orders.recv_timeout(LONG)?.1, order(number))?;
    }
    expect(orders.try_recv().is_err(), true)?;

    let totals = node.topic::<u64>("totals")?;
    totals.wait_for_subscribers(1).wait()?;
    totals.broadcaster().send_stamped(ORDERS)?;
    // No message of the topic has this number, so only a record of the clock can tell it.
    let (mut other, _unread) = node.engine().channel();
    let clock = other.send_stamped(()).map_err(|error| error.to_string())?;
    println!("{}", serde_json::to_string(&(node.id(), clock))?);

    std::io::stdin().lines().for_each(drop);
    expect(node.leave(LONG).wait(), true)
}

/// Opens a topic with a schema of its own, and prints a line when it is told of the refusal.
pub(crate) fn refuse(is_subscriber: bool) -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let mut events = node.events();
    let schema = if is_subscriber { "order/1" } else { "order/2" };
    let orders = node.topic_options().schema(schema).open::<Order>("orders")?;
    let _subscriber = is_subscriber.then(|| orders.subscribe()).transpose()?;
    loop {
        if let Event::Refused { reason: Refusal::OtherSchema { expected, found, .. }, .. } =
            events.recv_timeout(LONG)?.1
        {
            println!("{expected} {found}");
            break;
        }
    }
    std::io::stdin().lines().for_each(drop);
    Ok(())
}
