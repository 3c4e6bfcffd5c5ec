//! Sends lines by a rule. Only a retained line goes out without a subscriber.

use bytes::Bytes;
use mainspring::node::{Publisher, Topic};
use mainspring::{Broadcaster, Engine, GroupTarget, Outbox, SendError, TrySendError};

use crate::command::input::Rule;

pub(super) enum Distributor {
    ToAll(Publisher<Bytes>),
    /// The key selects the worker of each pool.
    ToAllWithKey(Publisher<Bytes>),
    /// Sends without a subscriber, too: the topic retains the line.
    Feed(Broadcaster<Bytes>),
    ByKey(Outbox, GroupTarget<Bytes>),
    InTurn(Outbox, GroupTarget<Bytes>),
}

impl Distributor {
    pub(super) fn new(engine: &Engine, topic: &Topic<Bytes>, rule: &Rule, has_key: bool) -> Self {
        let to_one = match rule {
            Rule::Broadcast if has_key => return Self::ToAllWithKey(topic.publisher()),
            Rule::Broadcast => return Self::ToAll(topic.publisher()),
            Rule::Hash(_) => Self::ByKey,
            Rule::RoundRobin => Self::InTurn,
        };
        let mut outbox = engine.outbox();
        let target = outbox.add_group(topic.group()).expect("the topic is of this engine");
        to_one(outbox, target)
    }

    pub(super) fn try_send(&mut self, line: Bytes, key: &[u8]) -> Result<(), TrySendError<Bytes>> {
        match self {
            Self::ToAll(all) => all.try_send(line),
            Self::Feed(all) => all.try_send(line),
            Self::ToAllWithKey(all) => all.try_send_keyed(key, line),
            Self::ByKey(outbox, target) => outbox.try_send_keyed(*target, key, line),
            Self::InTurn(outbox, target) => outbox.try_send_next(*target, line),
        }
    }

    /// Waits for a free slot, but not for a subscriber.
    pub(super) async fn send(&mut self, line: Bytes, key: &[u8]) -> Result<(), SendError<Bytes>> {
        match self {
            Self::ToAll(all) => all.send_or_return_async(line).await,
            Self::Feed(all) => all.send_async(line).await,
            Self::ToAllWithKey(all) => all.send_keyed_or_return_async(key, line).await,
            Self::ByKey(outbox, target) => outbox.send_keyed_async(*target, key, line).await,
            Self::InTurn(outbox, target) => outbox.send_next_async(*target, line).await,
        }
    }
}
