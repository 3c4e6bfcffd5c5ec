//! The subscriber's end of the links: a subscription of this node asks every other node for the messages of its topic.
//!
//! ```text
//!   stream ──▶ Arrivals ──messages, gaps──▶ the subscriber's Receiver
//!     ▲                                                │ progress, outcomes
//!     └─────── Reception ◀── Outcomes ◀────────────────┘
//! ```
//!
//! One task for each peer owns the link over all connections. If the publisher gives the link up, the task tells the
//! subscriber of the gap, and begins another link.
//!
//! `subscribe` adds a subscription to its hub. `destination` is where the messages go, and `reception` what only that
//! subscriber knows of a link. `arrivals` hands the messages over, and `stream` serves one stream.

mod arrivals;
mod destination;
mod reception;
mod stream;
mod subscribe;

pub(crate) use reception::{Closing, Reception, Recipient};
pub(crate) use subscribe::NewLocal;

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quinn::Connection;
use tokio::sync::watch;
use tokio::time::sleep;

use super::subscription::{Followed, History, Newcomer, Phase, Standing, Start};
use crate::Seq;
use crate::node::core::GOODBYE;
use crate::node::identity::random;
use crate::node::peers::Peer;
use crate::node::wire::readiness::when_woken;
use crate::node::wire::{
    FrameError, LinkEnd, PublisherTerms, SUBSCRIBE, Subscribed, read_frame, write_frame,
};
use crate::node::{Ended, Event, Refusal, Undeliverable};
use arrivals::{Arrivals, Failure};
use destination::Destination;
use destination::placed;
use stream::{Stop, Stream, announce};

/// The pause before a link is asked for again over the same connection.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause before a publisher is asked again that has no place for the subscription.
const REFUSED_PAUSE: Duration = Duration::from_secs(2);

/// Subscribes at another node, unless a task does so.
fn follow(to: &Arc<Destination>, peer: &Arc<Peer>, newcomer: Newcomer) {
    let phase = to.subscription.watch_phase();
    let Some(from) = to.subscription.follow(peer) else { return };
    let (core, to) = (to.hub.core.clone(), to.clone());
    // The clocks of two machines can differ, so the times alone do not decide.
    let is_older = newcomer == Newcomer::Peer && to.began < peer.id.life;
    core.tasks.spawn_link(async move {
        let origin = from.origin.clone();
        let history = &mut *origin.history.lock().await;
        history.is_older |= is_older;
        let link_id = random();
        Subscribing { link: None, link_id, is_asking: false, to, from, history, phase }.run().await;
    });
}

struct Subscribing<'a> {
    /// In a box, since the task has space for this struct twice, also while it only waits for a topic.
    link: Option<Box<Arrivals>>,
    link_id: u64,
    /// The publisher may have begun this link, and will say so. A drain waits for that.
    is_asking: bool,
    to: Arc<Destination>,
    from: Arc<Followed>,
    history: &'a mut History,
    phase: watch::Receiver<Phase>,
}

/// How an attempt to receive has ended.
enum Outcome {
    Stopped(Stop),
    Refused(Refusal),
    /// The peer has gone.
    Over(Ended),
    /// The way to the peer stays cut.
    Cut,
    /// The subscription has ended before it had a link.
    Withdrawn,
}

const BROKEN: Outcome = Outcome::Stopped(Stop::Broken);

impl Subscribing<'_> {
    async fn run(mut self) {
        self.from.origin.frontier.set_standing(Standing::Asking);
        self.to.tell_of_earlier_runs(&self.from.peer.id).await;
        let Some(reason) = self.follow_links().await else { return };
        let Destination { hub, subscription, address, .. } = &*self.to;
        let node = self.from.peer.id.clone();
        let was_open = subscription.is_open();
        match reason {
            Ended::Left => subscription.forget(&node),
            Ended::Removed => _ = hub.end_subscription(address.id(), reason),
            _ => {}
        }
        if was_open {
            self.tell_lost(reason);
        }
    }

    fn tell_lost(&self, reason: Ended) {
        let (node, hub) = (self.from.peer.id.clone(), &self.to.hub);
        hub.core.tell(&Event::Lost { node, topic: hub.name.clone(), reason });
    }

    /// Receives over one link after the other. Returns the reason if the other node has ended that.
    async fn follow_links(&mut self) -> Option<Ended> {
        let from = self.from.clone();
        let peer = &from.peer;
        let mut is_refused = false;
        loop {
            let outcome = {
                let lost = pin!(lost(&from));
                tokio::select! {
                    biased;
                    outcome = self.follow_stream() => outcome,
                    outcome = when_woken(lost) => outcome,
                }
            };
            let mut pause = PAUSE;
            match outcome {
                Outcome::Withdrawn => {
                    if self.is_asking && self.history.has_begun {
                        self.tell_gap(None, Ended::Down).await;
                    }
                    return None;
                }
                Outcome::Over(reason) => {
                    self.end_link(LinkEnd::uncounted(reason)).await;
                    return Some(reason);
                }
                Outcome::Cut => {
                    let was_attached = from.origin.frontier.standing() == Standing::Attached;
                    self.end_link(LinkEnd::uncounted(Ended::Cut)).await;
                    if was_attached && self.to.subscription.is_open() {
                        self.tell_lost(Ended::Cut);
                    }
                }
                Outcome::Refused(reason @ Refusal::TooManySubscriptions { .. }) => {
                    if !std::mem::replace(&mut is_refused, true) {
                        self.tell_refusal(reason);
                    }
                    self.is_asking = false;
                    pause = REFUSED_PAUSE;
                }
                Outcome::Refused(reason) => {
                    self.tell_refusal(reason);
                    return None;
                }
                Outcome::Stopped(Stop::Broken) => {}
                Outcome::Stopped(Stop::Ended(end)) => {
                    self.history.has_begun = true;
                    self.end_link(end).await;
                    if let Ended::Left | Ended::Removed = end.reason {
                        return Some(end.reason);
                    }
                }
                Outcome::Stopped(Stop::Failed(Failure::Closed)) => {
                    self.to.subscription.note_loss();
                    self.link = None;
                    return None;
                }
                Outcome::Stopped(Stop::Failed(Failure::Unreadable(_))) => {
                    self.history.has_sent = true;
                    self.end_link(LinkEnd::uncounted(Ended::Undecodable)).await;
                }
            }
            if self.link.is_none() {
                self.from.origin.frontier.set_standing(Standing::Asking);
            }
            tokio::select! {
                biased;
                _ = closing(&mut self.phase, self.is_asking), if self.link.is_none() => {}
                _ = peer.over() => {}
                () = sleep(pause) => {}
            }
        }
    }

    fn tell_refusal(&self, reason: Refusal) {
        let address = self.from.peer.address;
        self.to.hub.core.tell(&Event::Refused { address, has_asked: true, reason });
    }

    /// Asks for the messages, and receives them until the stream or the link ends.
    async fn follow_stream(&mut self) -> Outcome {
        let opened = async {
            let connection = self.connect().await?;
            self.open_stream(&connection).await
        };
        let mut stream = match opened.await {
            Ok(stream) => stream,
            Err(outcome) => return outcome,
        };
        let link = self.link.as_mut().expect("an open stream has a link");
        Outcome::Stopped(stream.receive(link, &self.from, &mut self.phase).await)
    }

    async fn connect(&mut self) -> Result<Connection, Outcome> {
        let Self { link, from, phase, is_asking, .. } = self;
        let meanwhile = async {
            let Some(link) = link else { return closing(phase, *is_asking).await };
            // The next stream meets a failure again.
            link.place().await.ok();
            link.publish();
            pending().await
        };
        tokio::select! {
            biased;
            _ = meanwhile => Err(Outcome::Withdrawn),
            connection = from.peer.connected() => connection.map_err(Outcome::Over),
        }
    }

    async fn open_stream(&mut self, connection: &Connection) -> Result<Stream, Outcome> {
        let (mut send, recv) = connection.open_bi().await.map_err(|_| BROKEN)?;
        let received = self.link.as_deref().map_or(0, Arrivals::received);
        let request = self.to.request(self.link_id, received, self.history.start);
        send.write_all(&[SUBSCRIBE]).await.map_err(|_| BROKEN)?;
        write_frame(&mut send, &request).await.map_err(|_| BROKEN)?;

        self.is_asking = true;
        let mut stream = Stream {
            send,
            recv: self.to.hub.core.reader(recv, connection),
            connection: connection.clone(),
        };
        let (joined_at, terms) = self.read_answer(&mut stream).await?;
        match &mut self.link {
            Some(link) if link.joined_at == joined_at => link.resume(),
            // In a box, since the task would keep the space for it.
            _ => stream.recv.read_ahead_during(Box::pin(self.begin_link(joined_at, terms))).await?,
        }
        Ok(stream)
    }

    /// Waits until the publisher accepts the subscription. Its node may have no such topic yet.
    async fn read_answer(
        &mut self,
        Stream { send, recv, .. }: &mut Stream,
    ) -> Result<(Seq, PublisherTerms), Outcome> {
        let Self { link, to, from, history, phase, .. } = self;
        let has_link = link.is_some();
        let answer = async {
            let stop = loop {
                match read_frame(recv).await {
                    Ok(Subscribed::Accepted { joined_at, terms }) => return Ok((joined_at, terms)),
                    // The link has ended, and its topic was freed.
                    Ok(Subscribed::Waiting(_)) if has_link => {
                        break Some(LinkEnd::uncounted(Ended::Down));
                    }
                    Ok(Subscribed::Waiting(PublisherTerms { sent_before: freed, .. })) => {
                        // The topic may have come and gone while there was no connection.
                        if freed > from.origin.frontier.remote() {
                            from.origin.frontier.add_gap_up_to(freed);
                            if history.expects_all() {
                                placed(to.send_gap(from, history, None, history.lack())).await;
                            }
                            from.origin.frontier.advance(freed, Seq::ZERO);
                        }
                        history.has_begun = true;
                        from.origin.frontier.set_standing(Standing::Attached);
                    }
                    Ok(Subscribed::Refused(reason)) => return Err(Outcome::Refused(reason)),
                    Err(FrameError::Reset(code)) => break LinkEnd::from_code(code),
                    Err(FrameError::Broken) => break None,
                    // An answer of a later version. Asking again would bring the same.
                    Ok(Subscribed::Unused) | Err(FrameError::Malformed) => {
                        return Err(Outcome::Refused(Refusal::OtherProtocol));
                    }
                }
            };
            Err(Outcome::Stopped(stop.into()))
        };
        let withdrawing = async {
            // The answer may be on its way, with messages behind it. A node without the topic ends the stream now.
            send.write_all(&announce(closing(phase, false).await)).await.ok();
            closing(phase, true).await;
            send.finish().ok();
            sleep(GOODBYE).await;
        };
        tokio::select! {
            biased;
            answer = answer => answer,
            () = withdrawing, if !has_link => Err(Outcome::Withdrawn),
        }
    }

    async fn begin_link(&mut self, joined_at: Seq, terms: PublisherTerms) -> Result<(), Outcome> {
        if self.link.is_some() {
            // The publisher has ended the link, and begun another one under its name.
            let link_id = self.link_id;
            self.end_link(LinkEnd::uncounted(Ended::Down)).await;
            self.link_id = link_id;
        }
        let formats = self.to.agree(&terms).map_err(Outcome::Refused)?;

        // Whether the node has sent something that no link has brought.
        let origin = self.from.origin.clone();
        let unknown = if self.history.has_begun { joined_at } else { Seq::ZERO };
        if terms.sent_before > origin.frontier.remote() {
            origin.frontier.add_gap_up_to(terms.sent_before.max(unknown));
            if self.history.expects_all() {
                self.history.has_sent = true;
                placed(self.to.send_gap(&self.from, self.history, None, self.history.lack())).await;
            }
        }
        self.history.start = None;
        self.history.has_begun = true;
        self.history.is_in_gap = false;
        origin.frontier.advance(joined_at, Seq::ZERO);
        origin.frontier.set_standing(Standing::Attached);
        let link = Arrivals::new(self.to.clone(), self.from.clone(), joined_at, formats);
        self.link = Some(Box::new(link));
        Ok(())
    }

    /// Ends the link, and tells the subscriber what it has not brought.
    async fn end_link(&mut self, end: LinkEnd) {
        let LinkEnd { reason, messages } = end;
        let mut received = 0;
        if let Some(link) = &mut self.link {
            link.seal().await;
            link.take_news();
            if link.is_loss(end) {
                self.to.subscription.note_loss();
            }
            received = link.received();

            // A publisher that has gone gives its messages to no other subscriber, so this one keeps what it has.
            let has_publisher = reason != Ended::Left && !self.from.peer.is_over();
            if has_publisher || matches!(*self.phase.borrow(), Phase::Ended(_)) {
                link.recall();
            }
            if self.to.subscription.plan.has_start() {
                let after = self.from.origin.frontier.remote();
                self.history.start = Some(Start { after, is_exact: false });
            }
        }
        let had_link = self.link.take().is_some();
        self.link_id = random();
        self.is_asking = false;
        self.history.has_sent |= received.max(messages.unwrap_or(0)) > 0;

        let count = match (reason, messages) {
            _ if !self.history.has_begun => Some(0),
            // The publisher goes on without the subscriber, so the gap grows.
            (Ended::Down | Ended::Undecodable | Ended::Cut, _) => None,
            (_, Some(messages)) => self.to.recipient.count_lacking(reason, messages, received),
            // The count was lost with the connection.
            (_, None) if had_link => None,
            // No link has brought the messages after the starting number.
            (_, None) if self.history.start.is_some_and(|start| start.is_exact) => None,
            // The publisher may have begun this link, and its acceptance was lost.
            (_, None) if self.from.peer.has_left_links() => None,
            (_, None) => Some(0),
        };
        if count != Some(0) {
            let own_end = *self.phase.borrow();
            let reason = if let Phase::Ended(reason) = own_end { reason } else { reason };
            self.tell_gap(count, reason).await;
        }
    }

    async fn tell_gap(&mut self, count: Option<u64>, reason: Ended) {
        placed(self.to.send_gap(&self.from, self.history, count, Undeliverable::Ended(reason)))
            .await;
    }
}

impl Drop for Subscribing<'_> {
    fn drop(&mut self) {
        // The task was cancelled with its runtime, or it has panicked.
        if let Some(link) = &self.link {
            self.history.has_sent |= link.received() > 0;
            drop(self.to.send_gap(
                &self.from,
                self.history,
                None,
                Undeliverable::Ended(Ended::Left),
            ));
            self.to.address.assign_sent();
        }
        self.from.origin.frontier.set_standing(Standing::Over);
    }
}

/// Waits until the peer has gone, or the way to it stays cut.
async fn lost(from: &Followed) -> Outcome {
    tokio::select! {
        biased;
        reason = from.peer.over() => Outcome::Over(reason),
        () = from.cut.notified() => Outcome::Cut,
    }
}

/// Waits until the subscription has ended, or until it drains if no answer `is_owed`.
async fn closing(phase: &mut watch::Receiver<Phase>, is_owed: bool) -> Phase {
    let is_it = |phase: &Phase| match phase {
        Phase::Open => false,
        Phase::Draining(_) => !is_owed,
        Phase::Ended(_) => true,
    };
    let found = phase.wait_for(is_it).await;
    found.map_or(Phase::Ended(Ended::Dropped), |phase| *phase)
}
