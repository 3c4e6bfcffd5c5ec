//! The end of a node, in order or at once. A drop ends it at once, after a short form of the steps 2 and 3.
//!
//! | step | in order | at once |
//! |---|---|---|
//! | 1 | the subscriptions take nothing new, and finish what they have | |
//! | 2 | the topics refuse further messages | the same |
//! | 3 | the other nodes handle what was sent, and get the last states of objects and the reports of devices | |
//! | 4 | the links that are left report what is open, to both ends | the same |
//! | 5 | the members are told | |
//! | 6 | the connections close, and then the socket | the same |

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use super::core::{Core, GOODBYE, GRACE};
use super::registry::Stage;
use super::time::{now, real_now};
use crate::sync::Waiting;
use crate::{Progress, Seq};

/// The time for step 3 if step 1 has taken all that there was.
const LAST_DELIVERY: Duration = Duration::from_millis(200);
/// How long subscribers that stand still are awaited for messages of their own node. They keep those after the end.
const PATIENCE: Duration = Duration::from_secs(1);

/// How long the drop of a node waits for the other nodes in all. It also ends if they stand still for the patience.
const REST_MAX: Duration = Duration::from_secs(5);
/// How often it looks whether they do.
const LOOK: Duration = Duration::from_millis(50);

/// Begins to leave in order. The future does the rest, and returns whether nothing was lost.
pub(super) fn leave(core: Arc<Core>, within: Duration) -> impl Future<Output = bool> {
    let topics = core.topics.enter(Stage::Draining);
    let drains: Vec<_> = topics.iter().map(|topic| topic.drain()).collect();
    let mut published: Vec<_> = topics.into_iter().map(|topic| (topic.stats(), topic)).collect();
    published.retain(|(stats, _)| !stats.subscribers.is_empty());

    async move {
        let began = now();
        let rest = || within.saturating_sub(now() - began);
        let mut drained = core.tasks.spawn_detached(async {
            let mut is_whole = true;
            for drain in drains {
                is_whole &= drain.await;
            }
            is_whole
        });
        let in_time = timeout(within, &mut drained).await;
        if in_time.is_ok() {
            timeout(rest(), finish_local_work(&core)).await.ok();
        }

        if core.start_up.has_sent_early() {
            timeout(rest().max(LAST_DELIVERY), core.start_up.released()).await.ok();
        }
        let mut is_whole = !core.may_have_missed_member();
        is_whole &= deliver(&core, rest().max(LAST_DELIVERY)).await;
        is_whole &= core.monitors.report_within(rest().max(LAST_DELIVERY)).await;
        end_links(&core).await;
        core.gossip.leave().await;
        end_peers(&core).await;

        // All links have ended, so the drains know their results.
        let drained = match in_time {
            Err(_) => timeout(GOODBYE, drained).await,
            in_time => in_time,
        };
        is_whole &= matches!(drained, Ok(Ok(true)));
        // The last answers may have lost their subscribers meanwhile.
        is_whole &= published.iter().all(|(before, topic)| topic.stats().unheard == before.unheard);
        if !is_whole {
            core.topics.note_loss();
        }
        shut_down(&core).await;
        !core.topics.has_lost()
    }
}

/// Closes the topics, and blocks while other nodes handle their messages. The node runs on another thread.
pub(super) fn send_rest(core: &Core) {
    let topics = core.topics.enter(Stage::Closed);
    topics.iter().for_each(|topic| drop(topic.close()));
    let rests: Vec<_> = topics.iter().map(|topic| topic.send_rest()).collect();
    let mut sent = Waiting::new(async {
        for rest in rests {
            rest.await;
        }
    });

    let count =
        || topics.iter().flat_map(|it| it.stats().subscribers).map(|it| it.handled).sum::<u64>();
    let began = real_now();
    let (mut handled, mut moved_at) = (count(), began);
    while sent.wait_timeout(LOOK).is_none()
        && began.elapsed() < REST_MAX
        && moved_at.elapsed() < PATIENCE
    {
        let handled_before = handled;
        handled = count();
        if handled > handled_before {
            moved_at = real_now();
        }
    }
}

/// Ends a node at once. The topics refuse further messages when this returns; the future does the rest.
pub(super) fn abort(core: Arc<Core>) -> impl Future<Output = ()> {
    core.topics.enter(Stage::Closed).iter().for_each(|topic| drop(topic.close()));
    async move {
        tokio::join!(end_links(&core), core.monitors.report_within(GOODBYE));
        end_peers(&core).await;
        shut_down(&core).await;
    }
}

/// Closes the connections and the socket of a node that is being aborted, without its runtime.
///
/// The links have no time for their last words. Their other ends learn only that this node has left.
pub(super) fn cut_off(core: &Core) {
    core.topics.all().iter().for_each(|topic| topic.end_links(true));
    core.peers.end_all();
    core.monitors.end();
    core.port.flush();
    core.port.close();
}

/// Waits while subscribers work on messages of this node: that work may send to other nodes.
async fn finish_local_work(core: &Core) {
    let find = || core.topics.all().iter().flat_map(|topic| topic.given()).collect::<Vec<_>>();
    let reached = |given: &[(Progress, Seq)]| -> Vec<Seq> {
        given.iter().map(|(progress, seq)| progress.now().min(*seq)).collect()
    };
    // A message passes each subscriber at most once, unless it runs in a circle.
    let mut given = find();
    for _ in 0..given.len() {
        loop {
            let before = reached(&given);
            let handled = async {
                for (progress, seq) in &given {
                    progress.reached(*seq).await.ok();
                }
            };
            match timeout(PATIENCE, handled).await {
                Ok(()) => break,
                Err(_) if reached(&given) == before => return,
                Err(_) => {}
            }
        }
        let before = std::mem::replace(&mut given, find());
        if before.iter().map(|(_, seq)| seq).eq(given.iter().map(|(_, seq)| seq)) {
            return;
        }
    }
}

/// Steps 2 and 3. Returns false if a state of an object is lost. The topics keep their own accounts.
async fn deliver(core: &Core, within: Duration) -> bool {
    let topics = core.topics.enter(Stage::Closed);
    let closed: Vec<_> = topics.iter().map(|topic| topic.close()).collect();
    let layer = core.topics.layer().inspect(|layer| layer.leave());
    let delivered = async {
        for (topic, closed) in topics.iter().zip(closed) {
            closed.await.ok();
            topic.end_links(false);
        }
        core.tasks.links_ended().await;
    };
    let is_in_time = timeout(within, delivered).await.is_ok();
    layer.is_none_or(|layer| is_in_time && layer.has_delivered())
}

async fn end_links(core: &Core) {
    core.topics.all().iter().for_each(|topic| topic.end_links(true));
    core.topics.end_layer();
    timeout(GOODBYE, core.tasks.links_ended()).await.ok();
}

/// Ends the links whose other ends do not answer.
async fn end_peers(core: &Core) {
    core.peers.end_all();
    if timeout(GRACE, core.tasks.links_ended()).await.is_err() {
        core.topics.note_loss();
    }
}

async fn shut_down(core: &Core) {
    core.topics.end();
    core.monitors.end();
    core.events.end();
    core.transport.close().await;
    core.port.close();
    core.tasks.end();
}
