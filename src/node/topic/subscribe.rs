//! The subscriber's side of the links: a subscription of this node asks every other node for the messages of its topic.
//!
//! ```text
//!   stream ──▶ Incoming ──messages──▶ Sender ──▶ the subscriber's Receiver
//!     ▲                                                │ progress
//!     └───────────────── acknowledgements ◀────────────┘
//! ```
//!
//! There is one link for each other node, and one task that owns it over all connections. The subscriber's receiver
//! says how far it has handled its messages. That is what the publisher is told, not what has merely arrived.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quinn::{Connection, ReadError, RecvStream, SendStream};
use tokio::sync::watch;

use super::arrivals::{Arrivals, Failure, Wrap};
use super::state::{AnySubscription, Frontier, TopicState};
use crate::node::codec::Message;
use crate::node::event::Event;
use crate::node::identity::NodeId;
use crate::node::link::{Incoming, Unreadable};
use crate::node::peers::Peer;
use crate::node::reason::{Ended, Refusal};
use crate::node::waiting::now;
use crate::node::wire::{FrameError, SUBSCRIBE, Subscribe, Subscribed, read_frame, write_frame};
use crate::{Address, Progress, Seq};

/// How often the task looks how far the subscriber has come, while it goes on.
const LOOK: Duration = Duration::from_millis(5);
/// The pause before a link is asked for again over the same connection.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause before a publisher is asked again that has no place for the subscription.
const REFUSED_PAUSE: Duration = Duration::from_secs(2);

/// A subscription of this node.
pub(super) struct Subscription<T: Message, U: Send + 'static> {
    /// Weak, since the topic has a list of its subscriptions.
    topic: Weak<TopicState<T>>,
    /// Names it among those of this node.
    id: u64,
    /// Where the messages of other nodes go.
    address: Address<U>,
    /// Where those of this node go: a member of the topic's group.
    member: Address<T>,
    progress: Progress,
    /// The progress of `member`, if a task forwards its messages to `address`.
    forwarded: Option<Progress>,
    wrap: Wrap<T, U>,
    ended: watch::Sender<Option<Ended>>,
    /// How far it has come with the messages of each node. A node that was held for down comes back as another peer.
    frontiers: Mutex<Frontiers>,
}

type Frontiers = HashMap<NodeId, (Arc<Peer>, Arc<Frontier>)>;

impl<T: Message, U: Send + 'static> Subscription<T, U> {
    pub(super) fn new(
        topic: &Arc<TopicState<T>>,
        id: u64,
        (address, member): (Address<U>, Address<T>),
        (progress, forwarded): (Progress, Option<Progress>),
        wrap: Wrap<T, U>,
    ) -> Arc<Self> {
        let (topic, ended, frontiers) =
            (Arc::downgrade(topic), watch::Sender::new(None), Mutex::default());
        Arc::new(Self { topic, id, address, member, progress, forwarded, wrap, ended, frontiers })
    }
}

impl<T: Message, U: Send + 'static> AnySubscription for Subscription<T, U> {
    fn id(&self) -> u64 {
        self.id
    }

    fn ids(&self) -> [u64; 2] {
        [self.address.id(), self.member.id()]
    }

    fn forwarded(&self) -> Option<Progress> {
        self.forwarded.clone()
    }

    fn follow(self: Arc<Self>, peer: &Arc<Peer>) {
        let Some(topic) = self.topic.upgrade() else { return };
        let frontier = Arc::<Frontier>::default();
        let mut frontiers = self.frontiers.lock();
        let is_followed = |(known, frontier): &(Arc<Peer>, Arc<Frontier>)| {
            Arc::ptr_eq(known, peer) && !frontier.reached.borrow().is_over
        };
        if frontiers.get(&peer.id).is_some_and(is_followed) {
            return;
        }
        let entry = (peer.clone(), frontier.clone());
        let is_interrupted = frontiers.insert(peer.id.clone(), entry).is_some();
        drop(frontiers);
        let core = topic.core.clone();
        let subscribing = Subscribing {
            ended: self.ended.subscribe(),
            topic,
            subscription: self,
            peer: peer.clone(),
            frontier,
            link_id: fastrand::u64(..),
            link: None,
            is_interrupted,
            is_refused: false,
        };
        core.spawn_link(subscribing.run());
    }

    fn frontier(&self, node: &NodeId) -> Option<Arc<Frontier>> {
        self.frontiers.lock().get(node).map(|(_, frontier)| frontier.clone())
    }

    fn end(&self, reason: Ended) {
        self.ended.send_if_modified(|ended| {
            let is_new = ended.is_none();
            ended.get_or_insert(reason);
            is_new
        });
        if let Some(topic) = self.topic.upgrade() {
            match reason {
                Ended::Removed => topic.group.remove(&self.member),
                _ => topic.group.leave(&self.member),
            };
        }
    }
}

/// The task of one link.
struct Subscribing<T: Message, U: Send + 'static> {
    topic: Arc<TopicState<T>>,
    subscription: Arc<Subscription<T, U>>,
    ended: watch::Receiver<Option<Ended>>,
    peer: Arc<Peer>,
    frontier: Arc<Frontier>,
    link_id: u64,
    link: Option<Arrivals<U>>,
    /// An earlier link has ended before its time.
    is_interrupted: bool,
    /// The publisher has refused the subscription.
    is_refused: bool,
}

/// How a stream has ended.
enum Outcome {
    /// Another stream takes over.
    Broken,
    /// The link is over.
    Over(Ended),
    /// The link is over, and the publisher knows that.
    Refused(Refusal),
    /// The publisher has ended the link. A new one is needed.
    Anew,
}

impl From<FrameError> for Outcome {
    fn from(_: FrameError) -> Self {
        Self::Broken
    }
}

impl<T: Message, U: Send + 'static> Subscribing<T, U> {
    async fn run(mut self) {
        let reason = loop {
            let connection = match self.peer.connected().await {
                Ok(connection) => connection,
                Err(reason) => break Some(reason),
            };
            if self.link.is_none() && self.ended.borrow().is_some() {
                break None; // the publisher has never heard of it
            }
            let (peer, mut ended) = (self.peer.clone(), self.ended.clone());
            let is_removed = |ended: &Option<Ended>| *ended == Some(Ended::Removed);
            let was_removed = is_removed(&ended.borrow());
            let outcome = tokio::select! {
                outcome = self.follow_stream(&connection) => outcome,
                reason = peer.over() => Outcome::Over(reason),
                // Its receiver may be stuck, and hold up the stream. The next stream tells how far it has come.
                _ = ended.wait_for(is_removed), if !was_removed => Outcome::Broken,
            };
            match outcome {
                Outcome::Broken => tokio::time::sleep(PAUSE).await,
                Outcome::Over(reason) => break Some(reason),
                Outcome::Refused(reason) => {
                    let may_change = matches!(reason, Refusal::TooManySubscriptions { .. });
                    if !std::mem::replace(&mut self.is_refused, true) {
                        let address = self.peer.address;
                        let event = Event::Refused { address, has_asked: true, reason };
                        self.topic.core.events.send(&event);
                    }
                    if !may_change {
                        break None;
                    }
                    tokio::select! {
                        () = tokio::time::sleep(REFUSED_PAUSE) => {}
                        _ = end_of(&mut self.ended) => {}
                    }
                }
                Outcome::Anew => {
                    (self.link, self.link_id) = (None, fastrand::u64(..));
                    self.is_interrupted = true;
                    tokio::time::sleep(PAUSE).await;
                }
            }
        };
        self.frontier.reached.send_modify(|reached| reached.is_over = true);
        if reason == Some(Ended::Left) {
            // This run of the node does not come back.
            self.subscription.frontiers.lock().remove(&self.peer.id);
        }
        let own_end = *self.ended.borrow();
        if reason == Some(Ended::Removed) {
            self.topic.end_subscription(self.subscription.address.id(), Ended::Removed);
        }
        if let (Some(reason), None) = (reason, own_end) {
            let (node, topic) = (self.peer.id.clone(), self.topic.name.clone());
            self.topic.core.events.send(&Event::Lost { node, topic, reason });
        }
    }

    /// Asks for the messages, and receives them until the stream or the link ends.
    async fn follow_stream(&mut self, connection: &Connection) -> Outcome {
        match self.open_stream(connection).await {
            Ok((send, recv)) => self.receive(send, recv).await,
            Err(outcome) => outcome,
        }
    }

    async fn open_stream(
        &mut self,
        connection: &Connection,
    ) -> Result<(SendStream, RecvStream), Outcome> {
        let (mut send, mut recv) = connection.open_bi().await.map_err(|_| Outcome::Broken)?;
        send.write_all(&[SUBSCRIBE]).await.map_err(|_| Outcome::Broken)?;
        let request = Subscribe {
            topic: self.topic.name.clone(),
            schema: self.topic.schema.clone(),
            subscription: self.subscription.id,
            link: self.link_id,
            received: self.link.as_ref().map_or(0, |link| link.incoming.received()),
        };
        write_frame(&mut send, &request).await?;
        let answer = tokio::select! {
            answer = read_frame(&mut recv) => answer?,
            // The other node may have no such topic yet.
            _ = self.ended.wait_for(Option::is_some), if self.link.is_none() => {
                send.finish().ok();
                return Err(Outcome::Over(Ended::Dropped));
            }
        };
        let had_link = self.link.is_some();
        match (answer, &mut self.link) {
            (Subscribed::Accepted { joined_at }, Some(link)) if link.joined_at == joined_at => {
                link.incoming.resume();
            }
            (Subscribed::Accepted { joined_at }, link) => {
                let Ok(sender) = self.topic.core.engine.sender(&self.subscription.address) else {
                    return Err(Outcome::Over(Ended::Dropped));
                };
                *link = Some(Arrivals::new(joined_at, self.topic.message_max, sender));
                // The publisher may have ended a link without messages, and begun another one.
                let is_interrupted = self.is_interrupted || had_link;
                let interrupted_until = is_interrupted.then_some(joined_at);
                self.frontier.reached.send_modify(|reached| {
                    (reached.remote, reached.interrupted_until) = (joined_at, interrupted_until);
                });
            }
            (Subscribed::Refused(reason), _) => return Err(Outcome::Refused(reason)),
            (Subscribed::Ended(reason @ (Ended::Removed | Ended::Left)), _) => {
                return Err(Outcome::Over(reason));
            }
            (Subscribed::Ended(_), _) => return Err(Outcome::Anew),
        }
        Ok((send, recv))
    }

    async fn receive(&mut self, mut send: SendStream, mut recv: RecvStream) -> Outcome {
        let Self { topic, subscription, ended, frontier, link: Some(link), peer, .. } = self else {
            return Outcome::Anew;
        };
        let progress = &subscription.progress;
        let mut wanted = frontier.wanted.subscribe();
        wanted.mark_changed(); // a wait may have begun before this stream
        // At first the task looks now and then how far the subscriber has come. If it has not moved, the task waits for
        // the first unhandled message, `awaited`.
        let mut timer = pin!(tokio::time::sleep(LOOK));
        let (mut is_timed, mut awaited, mut is_stopping) = (false, None, false);
        let mut has_wanted = false;
        loop {
            if !is_timed && awaited.is_none() && link.has_unhandled() {
                timer.as_mut().reset((now() + LOOK).into());
                is_timed = true;
            }
            let handled = tokio::select! {
                biased;
                reason = end_of(ended), if !is_stopping => {
                    if reason != Ended::Left {
                        break;
                    }
                    is_stopping = true;
                    if send.write_all(&Incoming::stop()).await.is_err() {
                        return Outcome::Broken;
                    }
                    continue;
                }
                Ok(()) = wanted.changed() => {
                    let wanted = *wanted.borrow_and_update();
                    if wanted > Seq::ZERO {
                        link.publish(frontier).await;
                    }
                    // The publisher is also told that the last wait has ended.
                    if std::mem::replace(&mut has_wanted, wanted > Seq::ZERO) || has_wanted {
                        let request = Incoming::want(wanted);
                        if send.write_all(&request).await.is_err() {
                            return Outcome::Broken;
                        }
                    }
                    continue;
                }
                () = timer.as_mut(), if is_timed => {
                    is_timed = false;
                    let handled = link.find_handled(progress).await;
                    if handled.is_none() {
                        awaited = link.first_unhandled().map(|seq| (seq, progress.reached(seq)));
                    }
                    handled
                }
                seq = reached(&mut awaited), if awaited.is_some() => {
                    awaited = None;
                    let handled = link.find_handled(progress).await;
                    if link.first_unhandled().is_some_and(|first| first <= seq) {
                        // Only a dropped receiver counts as having handled what it has not.
                        end_of(ended).await;
                        break;
                    }
                    handled
                }
                read = recv.read(link.incoming.free_space()) => {
                    match read {
                        Ok(Some(len)) => link.add_received(len),
                        Err(ReadError::Reset(code)) => {
                            return Ended::from_code(code).map_or(Outcome::Broken, Outcome::Over);
                        }
                        Ok(None) | Err(_) => return Outcome::Broken,
                    }
                    match link.deliver(&topic.received, &peer.id, subscription.wrap).await {
                        Ok(()) => {}
                        Err(Failure::Closed) => {
                            end_of(ended).await;
                            break;
                        }
                        Err(Failure::Unreadable(error)) => {
                            if error == Unreadable::Malformed {
                                peer.reject();
                            }
                            return Outcome::Broken;
                        }
                        Err(Failure::Undecodable(error)) => {
                            link.find_handled(progress).await;
                            let handled = Incoming::acknowledge(link.handled());
                            let last = [handled, Incoming::undecodable()].concat();
                            if send.write_all(&last).await.is_err() {
                                return Outcome::Broken;
                            }
                            end_stream(send, recv).await;
                            let topic = topic.name.clone();
                            return Outcome::Refused(Refusal::Undecodable { topic, error });
                        }
                    }
                    if frontier.is_awaited(link.incoming.clock()) {
                        link.publish(frontier).await;
                    }
                    if link.is_much() { link.find_handled(progress).await } else { None }
                }
            };
            if let Some(messages) = handled
                && send.write_all(&Incoming::acknowledge(messages)).await.is_err()
            {
                return Outcome::Broken;
            }
        }
        // The subscriber has ended: the publisher is told how far it has come.
        link.find_handled(progress).await;
        let last = Incoming::acknowledge(link.handled());
        if send.write_all(&last).await.is_err() || !end_stream(send, recv).await {
            return Outcome::Broken;
        }
        Outcome::Over(Ended::Dropped)
    }
}

/// Waits until the subscriber has handled a message. Returns its number.
async fn reached<F: Future + Unpin>(awaited: &mut Option<(Seq, F)>) -> Seq {
    match awaited {
        Some((seq, reached)) => {
            reached.await;
            *seq
        }
        None => std::future::pending().await,
    }
}

/// Waits for the end of a subscription.
async fn end_of(ended: &mut watch::Receiver<Option<Ended>>) -> Ended {
    match ended.wait_for(Option::is_some).await.as_deref() {
        Ok(Some(reason)) => *reason,
        _ => Ended::Dropped,
    }
}

/// Ends this half of a stream, and waits until the publisher has ended the link. Returns false if it has not.
async fn end_stream(mut send: SendStream, mut recv: RecvStream) -> bool {
    let mut passed_over = [0; 4096];
    if send.finish().is_err() {
        return false;
    }
    loop {
        match recv.read(&mut passed_over).await {
            Ok(Some(_)) => {}
            Ok(None) => return true,
            Err(ReadError::Reset(code)) => return Ended::from_code(code).is_some(),
            Err(_) => return false,
        }
    }
}
