//! Actors: tasks that own their state, each with a typed inbox, in one total order with all others.
//!
//! ```text
//!  customers ──ask──▶ Shop ──ask──▶ Stock ◀──tell── a lorry
//!                       └──▶ audit ◀──┘   every message that an actor received, causes before effects
//! ```
//!
//! A [`Handle`] sends messages to an actor. `tell` waits for a free slot in the actor's inbox, `ask` for the answer.
//! When the last handle is dropped, the actor handles the messages that are left, and its task returns its state.
//! Actors that hold handles of each other never end. Actors that ask each other at the same time deadlock.
//!
//! The question has a place in the total order, the answer needs none. So the answer comes through tokio's `oneshot`:
//! a channel of the engine is made for many messages, and costs about a microsecond to create.
//! `cargo run --example actor` prints the audit.

use std::error::Error;
use std::fmt;
use std::io::{self, Write};

use mainspring::{Engine, SendError, Seq, SharedSender};
use tokio::sync::oneshot::{self, error::RecvError};
use tokio::task::{JoinHandle, JoinSet, coop, spawn_blocking};

/// The state of a task, and how it handles a message.
pub(crate) trait Actor: Send + 'static {
    const NAME: &'static str;
    type Message: fmt::Debug + Send + 'static;
    type Answer: Send + 'static;
    fn handle(&mut self, message: Self::Message) -> impl Future<Output = Self::Answer> + Send;
}

/// A message in an inbox, with the way back for its answer after an `ask`.
type Request<A> = (<A as Actor>::Message, Option<oneshot::Sender<<A as Actor>::Answer>>);

/// Sends messages to an actor.
pub(crate) struct Handle<A: Actor>(SharedSender<Request<A>>);

impl<A: Actor> Handle<A> {
    /// Sends a message. If the actor has panicked, the message comes back.
    pub(crate) async fn tell(&self, message: A::Message) -> Result<(), SendError<Request<A>>> {
        self.0.send_async((message, None)).await
    }

    /// Sends a message, and waits for the answer.
    pub(crate) async fn ask(&self, message: A::Message) -> Result<A::Answer, RecvError> {
        let (reply, answer) = oneshot::channel();
        // If the actor has ended, the reply is dropped here, and `answer` returns an error.
        self.0.send_async((message, Some(reply))).await.ok();
        answer.await
    }
}

impl<A: Actor> Clone for Handle<A> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// A line of the audit: the actor's name, the sequence number of its message, and the message.
pub(crate) type Entry = (&'static str, Seq, String);
type Audit = SharedSender<Entry>;
type Started<A> = (Handle<A>, JoinHandle<A>);

/// Starts an actor. Its task ends with its state when the last handle has gone.
pub(crate) fn start<A: Actor>(engine: &Engine, mut actor: A, audit: Audit) -> Started<A> {
    let (sender, mut inbox) = engine.channel::<Request<A>>();
    let task = tokio::spawn(async move {
        while let Ok((number, (message, reply))) = inbox.recv_async().await {
            // All actors share the audit's lane, and the entry is sent before the actor handles the message. So
            // entries of messages that the actor sends have higher numbers: causes stand before effects.
            let entry = (A::NAME, number, format!("{message:?}"));
            audit.send_async(entry).await.ok();
            let answer = actor.handle(message).await;
            reply.map(|reply| reply.send(answer).ok());
            // An inbox that is never empty is always ready. The task yields all the same, so that others run.
            coop::consume_budget().await;
        }
        actor
    });
    (Handle(sender.into_shared()), task)
}

/// The number of items that are left to sell.
pub(crate) struct Stock(pub(crate) u32);

#[derive(Debug)]
pub(crate) enum ToStock {
    Delivered(u32),
    Take(u32),
}

impl Actor for Stock {
    const NAME: &'static str = "stock";
    type Message = ToStock;
    type Answer = bool;

    async fn handle(&mut self, message: ToStock) -> bool {
        let left = match message {
            ToStock::Delivered(count) => self.0.checked_add(count),
            ToStock::Take(count) => self.0.checked_sub(count),
        };
        self.0 = left.unwrap_or(self.0);
        left.is_some()
    }
}

/// Takes items out of the stock, and counts those that it has sold.
pub(crate) struct Shop(Handle<Stock>, pub(crate) u32);

#[derive(Debug)]
pub(crate) struct Order(u32);

impl Actor for Shop {
    const NAME: &'static str = "shop";
    type Message = Order;
    type Answer = bool;

    async fn handle(&mut self, Order(count): Order) -> bool {
        let taken = self.0.ask(ToStock::Take(count)).await == Ok(true);
        self.1 += if taken { count } else { 0 };
        taken
    }
}

/// Runs the shop for customers that order one item each. Returns the items sold, the items left, and the audit.
pub(crate) async fn day(customers: usize) -> Result<(u32, u32, Vec<(Seq, Entry)>), Box<dyn Error>> {
    let engine = Engine::new();
    let (audit, mut entries) = engine.channel();
    let auditor = spawn_blocking(move || entries.messages().collect());
    let audit = audit.into_shared();
    let (stock, stock_task) = start(&engine, Stock(0), audit.clone());
    let (shop, shop_task) = start(&engine, Shop(stock.clone(), 0), audit);
    let shops = std::iter::repeat_n(shop, customers);
    let orders: JoinSet<_> = shops.map(|shop| async move { shop.ask(Order(1)).await }).collect();
    for _ in 0..4 {
        stock.tell(ToStock::Delivered(5)).await?;
    }
    drop(stock); // The shop has a handle of the stock, and the customers have handles of the shop.
    orders.join_all().await.into_iter().collect::<Result<Vec<_>, _>>()?;
    let sold = shop_task.await?.1; // The shop has dropped the last handle of the stock.
    Ok((sold, stock_task.await?.0, auditor.await?))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (sold, left, audit) = day(25).await?;
    for (_, (actor, number, what)) in audit {
        writeln!(io::stdout(), "{number:>4}  {actor:5}  {what}")?;
    }
    Ok(writeln!(io::stdout(), "sold {sold}, left {left}")?)
}
