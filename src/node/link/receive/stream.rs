//! One stream of a link, at the subscriber's node: reads messages, and answers what the subscriber has handled.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use quinn::{Connection, SendStream};
use tokio::sync::watch;
use tokio::time::{Sleep, sleep};

use super::arrivals::{Arrivals, Failure};
use crate::Seq;
use crate::node::Ended;
use crate::node::link::record::{Incoming, Unreadable};
use crate::node::link::subscription::{Followed, Phase};
use crate::node::time::now;
use crate::node::wire::readiness::{Readiness, when_woken};
use crate::node::wire::{LinkEnd, Reader, skip_to_end};

/// How often the task looks how far the subscriber has come, while it goes on.
const LOOK: Duration = Duration::from_millis(5);
/// A link frees its buffers so long after any event. A busy one allocates them again, which costs little at this rate.
/// The lane stays until it has been unused for so long.
const SHRINK: Duration = Duration::from_millis(250);

pub(super) struct Stream {
    pub(super) send: SendStream,
    pub(super) recv: Reader,
    pub(super) connection: Connection,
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
pub(super) fn announce(phase: Phase) -> Vec<u8> {
    match phase {
        Phase::Draining(Ended::Dropped) => Incoming::drain(),
        Phase::Draining(_) | Phase::Ended(Ended::Left) => Incoming::stop(),
        Phase::Open | Phase::Ended(_) => Vec::new(),
    }
}

/// What the subscriber's program has changed.
enum Change {
    Phase(Phase),
    /// It waits for the publisher's clock to reach this number, or for none.
    Wanted(Seq),
}

async fn next_change(
    phase: &mut watch::Receiver<Phase>,
    wanted: &mut watch::Receiver<Seq>,
) -> Change {
    // The task itself keeps both senders.
    tokio::select! {
        biased;
        Ok(()) = phase.changed() => Change::Phase(*phase.borrow_and_update()),
        Ok(()) = wanted.changed() => Change::Wanted(*wanted.borrow_and_update()),
    }
}

struct Timers<'a> {
    look: Timer<'a>,
    shrink: Timer<'a>,
}

/// A timer that is ready once for each start.
struct Timer<'a> {
    sleep: Pin<&'a mut Sleep>,
    is_running: bool,
    readiness: Readiness,
}

impl<'a> Timer<'a> {
    fn new(sleep: Pin<&'a mut Sleep>) -> Self {
        Self { sleep, is_running: false, readiness: Readiness::new() }
    }

    /// Starts the timer, unless it runs.
    fn start(&mut self, time: Duration) {
        if !std::mem::replace(&mut self.is_running, true) {
            self.sleep.as_mut().reset((now() + time).into());
        }
    }

    fn poll(&mut self, cx: &Context<'_>) -> Poll<()> {
        if !self.is_running {
            return Poll::Pending;
        }
        ready!(self.readiness.poll(cx, |cx| self.sleep.as_mut().poll(cx)));
        self.is_running = false;
        Poll::Ready(())
    }
}

impl Stream {
    /// Receives messages until the stream or the link ends.
    pub(super) async fn receive(
        &mut self,
        link: &mut Arrivals,
        from: &Followed,
        phase: &mut watch::Receiver<Phase>,
    ) -> Stop {
        let mut wanted = from.origin.frontier.wanted.subscribe();
        // Both may have changed before this stream.
        wanted.mark_changed();
        phase.mark_changed();
        let mut is_wanted = false;

        let (look, shrink) = (pin!(sleep(LOOK)), pin!(sleep(SHRINK)));
        let mut timers = Timers { look: Timer::new(look), shrink: Timer::new(shrink) };
        let mut requests = Vec::new();
        loop {
            let change = {
                let change = pin!(next_change(phase, &mut wanted));
                self.exchange(link, &mut timers, requests, is_wanted, when_woken(change)).await
            };
            requests = match change {
                Ok(Change::Phase(phase @ Phase::Ended(_))) => {
                    return self.finish(link, &announce(phase)).await.into();
                }
                Ok(Change::Phase(phase)) => {
                    link.note_closing();
                    announce(phase)
                }
                Ok(Change::Wanted(seq)) => {
                    let was_wanted = std::mem::replace(&mut is_wanted, seq > Seq::ZERO);
                    // The publisher is also told that the last wait has ended.
                    if was_wanted || is_wanted { Incoming::want(seq) } else { Vec::new() }
                }
                Err(Stop::Failed(failure)) => return self.fail(link, from, failure).await,
                Err(stop) => return stop,
            };
        }
    }

    /// Sends the `requests`. Then delivers messages, and tells the publisher what is handled, until the next change.
    async fn exchange(
        &mut self,
        link: &mut Arrivals,
        Timers { look, shrink }: &mut Timers<'_>,
        mut requests: Vec<u8>,
        is_wanted: bool,
        mut change: impl Future<Output = Change> + Unpin,
    ) -> Result<Change, Stop> {
        // The task looks now and then how far the subscriber has come. If it has not moved, the task waits for `news`.
        // It always waits for urgent news.
        let mut news: Option<Pin<Box<_>>> = None;
        let mut is_shrunk = false;
        loop {
            if is_wanted {
                link.publish();
            }
            if !requests.is_empty() && !self.write(requests).await {
                return Err(skip_to_end(&mut self.recv).await.into());
            }

            if !std::mem::take(&mut is_shrunk) {
                shrink.start(SHRINK);
            }
            if news.is_none() && (link.is_open() || link.is_close_due()) {
                look.start(LOOK);
                news = link.urgent_count().map(|count| Box::pin(link.news(count)));
            }
            requests = tokio::select! {
                biased;
                change = &mut change => return Ok(change),
                () = poll_fn(|cx| look.poll(cx)) => {
                    let requests = link.take_news();
                    // No event tells that a stage has read a message.
                    let waits = requests.is_empty() && link.is_open() && !link.is_close_due();
                    news = waits.then(|| Box::pin(link.news(1)));
                    requests
                }
                Some(()) = async { news.as_mut()?.await; Some(()) } => {
                    news = None;
                    link.take_news()
                }
                () = poll_fn(|cx| shrink.poll(cx)) => {
                    is_shrunk = link.shrink();
                    Vec::new()
                }
                step = step(&mut self.recv, &self.connection, link) => {
                    step?;
                    news = None;
                    if link.is_news_due() { link.take_news() } else { Vec::new() }
                }
            };
        }
    }

    /// Sends requests to the publisher. False if this half of the stream has broken.
    async fn write(&mut self, requests: Vec<u8>) -> bool {
        // Without a copy: answers can be large, and no send window limits what quinn buffers.
        self.recv.read_ahead_during(self.send.write_chunk(requests.into())).await.is_ok()
    }

    async fn fail(&mut self, link: &mut Arrivals, from: &Followed, failure: Failure) -> Stop {
        if let Failure::Unreadable(Unreadable::Malformed) = failure {
            from.peer.reject();
            return Stop::Broken;
        }
        match (self.finish(link, &[]).await, failure) {
            // The next stream tells how far the subscriber had come.
            (None, Failure::Closed) => Stop::Broken,
            (_, failure) => Stop::Failed(failure),
        }
    }

    /// Tells the publisher how far the subscriber has come, and waits until it has ended the link.
    async fn finish(&mut self, link: &mut Arrivals, request: &[u8]) -> Option<LinkEnd> {
        self.recv.read_ahead_during(Box::pin(link.seal())).await;
        link.recall();
        // If this half has broken, the other one tells why.
        self.write([&link.take_news(), request].concat()).await;
        self.send.finish().ok();
        skip_to_end(&mut self.recv).await
    }
}

/// Reads if nothing is left to deliver, and delivers one run or gap. Cancel safe.
async fn step(recv: &mut Reader, connection: &Connection, link: &mut Arrivals) -> Result<(), Stop> {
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
        _ = async { connection.closed().await } => Err(Stop::Broken),
    }
}
