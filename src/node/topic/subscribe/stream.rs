//! One stream of a link, at the subscriber's node: reads messages, and answers what the subscriber has handled.

use std::pin::{Pin, pin};
use std::time::Duration;

use quinn::SendStream;
use tokio::sync::watch;

use super::arrivals::{Arrivals, Failure};
use crate::Seq;
use crate::node::link::{Incoming, Unreadable};
use crate::node::peers::Peer;
use crate::node::reason::Ended;
use crate::node::time::now;
use crate::node::topic::subscription::{Followed, Phase};
use crate::node::wire::{LinkEnd, Reader, skip_to_end};

/// How often the task looks how far the subscriber has come, while it goes on.
const LOOK: Duration = Duration::from_millis(5);
/// A link frees its buffers so long after any event. A busy one allocates them again, which costs little at this rate.
const SHRINK: Duration = Duration::from_millis(250);

pub(super) struct Stream {
    pub(super) send: SendStream,
    pub(super) recv: Reader,
}

/// How a stream has ended.
pub(super) enum Stop {
    /// Another stream takes over.
    Broken,
    /// The publisher has ended the link.
    Ended(LinkEnd),
    /// The subscriber's node has ended the link.
    Failed(Failure),
}

impl From<Option<LinkEnd>> for Stop {
    fn from(end: Option<LinkEnd>) -> Self {
        end.map_or(Self::Broken, Self::Ended)
    }
}

/// The request that tells a publisher why the subscription goes into this phase.
pub(super) fn announce(phase: Phase, peer: &Peer) -> Vec<u8> {
    match phase {
        Phase::Draining(Ended::Dropped) if peer.abilities.has_accounts() => Incoming::drain(),
        Phase::Draining(_) | Phase::Ended(Ended::Left) => Incoming::stop(),
        Phase::Open | Phase::Ended(_) => Vec::new(),
    }
}

impl Stream {
    /// Receives messages until the stream or the link ends.
    pub(super) async fn receive(
        mut self,
        link: &mut Arrivals,
        from: &Followed,
        phase: &mut watch::Receiver<Phase>,
    ) -> Stop {
        let mut wanted = from.origin.frontier.wanted.subscribe();
        // Both may have changed before this stream.
        wanted.mark_changed();
        phase.mark_changed();
        let mut is_wanted = false;

        // The task looks now and then how far the subscriber has come. If it has not moved, the task waits for `news`.
        // It always waits for urgent news.
        let mut timer = pin!(tokio::time::sleep(LOOK));
        let mut is_timed = false;
        let mut news: Option<Pin<Box<_>>> = None;
        let mut shrink_timer = pin!(tokio::time::sleep(SHRINK));
        let mut is_shrunk = false;
        loop {
            if news.is_none() && link.is_open() {
                if !std::mem::replace(&mut is_timed, true) {
                    timer.as_mut().reset((now() + LOOK).into());
                }
                news = link.urgent_count().map(|count| Box::pin(link.news(count)));
            }
            let requests = tokio::select! {
                biased;
                Ok(()) = phase.changed() => {
                    let phase = *phase.borrow_and_update();
                    let request = announce(phase, &from.peer);
                    if let Phase::Ended(_) = phase {
                        return self.finish(link, &request).await.into();
                    }
                    request
                }
                Ok(()) = wanted.changed() => {
                    let wanted = *wanted.borrow_and_update();
                    let was_wanted = std::mem::replace(&mut is_wanted, wanted > Seq::ZERO);
                    // The publisher is also told that the last wait has ended.
                    if was_wanted || is_wanted { Incoming::want(wanted) } else { Vec::new() }
                }
                () = timer.as_mut(), if is_timed => {
                    is_timed = false;
                    let requests = link.take_news();
                    news = (requests.is_empty() && link.is_open()).then(|| Box::pin(link.news(1)));
                    requests
                }
                Some(()) = async { news.as_mut()?.await; Some(()) } => {
                    news = None;
                    link.take_news()
                }
                () = shrink_timer.as_mut(), if !is_shrunk => {
                    link.shrink();
                    is_shrunk = true;
                    continue;
                }
                step = step(&mut self.recv, link) => {
                    news = None;
                    match step {
                        Ok(()) if link.is_news_due() => link.take_news(),
                        Ok(()) => Vec::new(),
                        Err(Stop::Failed(failure)) => return self.fail(link, from, failure).await,
                        Err(stop) => return stop,
                    }
                }
            };
            if std::mem::take(&mut is_shrunk) {
                shrink_timer.as_mut().reset((now() + SHRINK).into());
            }
            if is_wanted {
                link.publish();
            }
            if !requests.is_empty() && !self.write(&requests).await {
                return skip_to_end(&mut self.recv).await.into();
            }
        }
    }

    /// Sends requests to the publisher. False if this half of the stream has broken.
    async fn write(&mut self, requests: &[u8]) -> bool {
        self.recv.read_ahead_during(self.send.write_all(requests)).await.is_ok()
    }

    async fn fail(self, link: &mut Arrivals, from: &Followed, failure: Failure) -> Stop {
        let request = match failure {
            Failure::Unreadable(Unreadable::Malformed) => {
                from.peer.reject();
                return Stop::Broken;
            }
            Failure::Undecodable(_) => Incoming::undecodable(),
            Failure::Closed | Failure::Unreadable(Unreadable::TooLong) => Vec::new(),
        };
        match (self.finish(link, &request).await, failure) {
            // The next stream tells how far the subscriber had come.
            (None, Failure::Closed) => Stop::Broken,
            (_, failure) => Stop::Failed(failure),
        }
    }

    /// Tells the publisher how far the subscriber has come, and waits until it has ended the link.
    async fn finish(mut self, link: &mut Arrivals, request: &[u8]) -> Option<LinkEnd> {
        self.recv.read_ahead_during(link.seal()).await;
        link.give_back_unbegun();
        // If this half has broken, the other one tells why.
        self.write(&[&link.take_news(), request].concat()).await;
        self.send.finish().ok();
        skip_to_end(&mut self.recv).await
    }
}

/// Reads if nothing is left to deliver, and delivers one run or gap. Cancel safe.
async fn step(recv: &mut Reader, link: &mut Arrivals) -> Result<(), Stop> {
    if let Some(bytes) = link.backlog_max() {
        recv.set_bytes_max(bytes);
    }
    if let Some(space) = link.free_space() {
        let len = recv.read(space).await.map_err(LinkEnd::of_stream)?;
        link.add_received(len);
    }
    tokio::select! {
        biased;
        delivered = link.deliver() => delivered.map_err(Stop::Failed),
        // A subscriber that does not read learns of the end, too.
        end = recv.read_ahead() => Err(LinkEnd::of_stream(end).into()),
    }
}
