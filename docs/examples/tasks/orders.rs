//! An order service of several processes, without a broker.
//!
//! ```text
//!   gateway ─┬─ by account ─┬▶ shard a ◀─┬─ limit: a shared object
//!   gateway ─┘              └▶ shard b ◀─┘
//!
//!   orders limit 100 & orders shard a & orders shard b &
//!   echo ada 30 | orders gateway    # when both shards have said that they are ready
//! ```
//!
//! Each order gets an answer, or an error that says whether it may have run. At SIGTERM a process first finishes the
//! orders that it has taken. The positions are in memory only: they begin at 0 after a crash, and at a new shard.

#![expect(clippy::print_stdout, reason = "an example shows what it gets")]

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use futures_util::StreamExt;
use mainspring::node::{Node, Service};
use mainspring::object::{Exchange, JsonSerializeState, ObjectDescriptor, ObjectState};
use mainspring::supervise::{Child, Context, Kept, Restart, Supervisor};
use mainspring::{Engine, Reply};
use serde::{Deserialize, Serialize};
#[cfg(unix)]
use tokio::signal::unix::{Signal as Stop, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{CtrlC as Stop, ctrl_c};

type Failure = Box<dyn std::error::Error + Send + Sync>;
type Orders = Service<Order, String>;
type Inbox = Kept<(Order, Reply<String>)>;

/// The name of the object that has the largest position of an account.
const LIMIT: (&str,) = ("limit",);
const PATIENCE: Duration = Duration::from_secs(60);
const OPEN_ORDERS_MAX: usize = 64;

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    account: String,
    quantity: u32,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let stop = cfg_select! { unix => signal(SignalKind::terminate())?, _ => ctrl_c()? };
    let node = Node::builder().start(&Engine::new())?;
    let words: Vec<String> = std::env::args().skip(1).collect();
    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["gateway"] => gateway(node.service("orders")?, stop).await?,
        ["shard", id] => shard(node.service("orders")?, Exchange::of(&node), id, stop).await?,
        ["limit", limit] => expose_limit(Exchange::of(&node), limit.parse()?, stop).await?,
        _ => return Err("usage: orders gateway | shard ID | limit QUANTITY".into()),
    }
    if node.leave(PATIENCE).await { Ok(()) } else { Err("something was lost at the end".into()) }
}

/// Places an order for each line of standard input, and prints its outcome with the line's number.
async fn gateway(orders: Orders, mut stop: Stop) -> Result<(), Failure> {
    let (mut typed, lines) = Engine::new().channel();
    std::thread::spawn(move || io::stdin().lines().try_for_each(|line| typed.send(line)));
    orders.wait_for_running_servers(PATIENCE).await?;

    let lines = lines.take_until(stop.recv()).enumerate();
    let placed = lines.for_each_concurrent(OPEN_ORDERS_MAX, async |(index, (_, line))| {
        let outcome = place(&orders, line).await.unwrap_or_else(|error| format!("error: {error}"));
        println!("{} {outcome}", index + 1);
    });
    placed.await;
    Ok(())
}

async fn place(orders: &Orders, line: io::Result<String>) -> Result<String, Failure> {
    let line = line?;
    let (account, quantity) = line.split_once(' ').ok_or("give an account and a quantity")?;
    let order = Order { account: account.to_owned(), quantity: quantity.trim().parse()? };
    Ok(orders.ask_keyed(account, order).within(PATIENCE).await?)
}

/// Serves the accounts that its id selects. The inbox outlives each crash of the book.
async fn shard(orders: Orders, config: Exchange, id: &str, mut stop: Stop) -> Result<(), Failure> {
    let _observer = config.object_observe_contract(LIMIT).build(); // keeps the limit up to date
    tokio::time::timeout(PATIENCE, config.read_async(LIMIT)).await??;

    let requests = orders.serve_as(id)?;
    let (address, inbox, name) = (requests.address(), Kept::new(requests), id.to_owned());
    let book = Child::thread("book", move |cx| keep_book(&cx, &inbox, &config, &name));
    let tree = Supervisor::builder(id).intensity(100, Duration::from_secs(1));
    let tree = tree.child(book.restart(Restart::Transient)).start_blocking()?;
    orders.attached(address.clone(), PATIENCE).await?;
    println!("shard {id} is ready");

    tokio::select! {
        _ = stop.recv() => {}
        end = tree.ended() => return Err(end.reason.to_string().into()),
    }
    if orders.drain(address).await { Ok(()) } else { Err("an order is unfinished".into()) }
}

/// One life of a book. A panic drops the reply, which is an error at the gateway.
fn keep_book(cx: &Context, inbox: &Inbox, config: &Exchange, id: &str) -> Result<(), Failure> {
    let limit_name = ObjectDescriptor::try_from(LIMIT)?;
    let mut positions = HashMap::<String, u64>::new();
    while let Ok(request) = inbox.lend(cx) {
        let (Order { account, quantity }, reply) = request.done(); // the next life does not get it
        assert!(quantity > 0, "a bug, to give the supervisor something to do");

        let limit: u64 = config.state(&limit_name).ok_or("there is no limit")?.json()?;
        let position = positions.entry(account).or_default();
        let answer = if *position + u64::from(quantity) > limit {
            format!("refused by {id}: the limit is {limit}")
        } else {
            *position += u64::from(quantity);
            format!("filled by {id}: the position is {position}")
        };
        reply.send(answer).ok(); // the gateway may have given up
    }
    Ok(())
}

/// Offers the limit to the shards. A second process stands by, and takes over when this one ends.
async fn expose_limit(config: Exchange, limit: u64, mut stop: Stop) -> Result<(), Failure> {
    let contract = config.object_expose_contract(LIMIT).build();
    let mut elections = std::pin::pin!(contract.take_until(stop.recv()));
    let mut _current; // the state is live as long as its sink
    while let Some(sink) = elections.next().await {
        sink.publish(ObjectState::new(limit).json_serialize())?;
        _current = sink;
    }
    Ok(())
}
