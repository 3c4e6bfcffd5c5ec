//! A third family of histories: each topic and each job gets on, whatever else uses the same slow line.
//!
//! A seed chooses the line, its busy topics, and some *scenes* that run side by side. A scene checks what it receives,
//! and ends when all has come. A scene that does not end has starved.
//!
//! `pools` has the scenes with hung, broken and busy workers, and `stages` those with batches and closes. `shared` has
//! workers that share a receiver. `topics` has the busy topics, and what has to pass them. Each file also runs its
//! scenes alone, in each of their forms.

mod pools;
mod shared;
mod stages;
mod topics;

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use mainspring::Receiver;
use mainspring::node::{Delivery, Node};
use tokio::time::{Instant, sleep, timeout};

use crate::check::Violation;
use crate::log::{self, Entry, Log};
use crate::network::line::{Line, Settings};

/// Each scene ends within this time.
const PATIENCE: Duration = Duration::from_secs(300);

/// The line of a scene that runs alone.
const PLAIN: Settings = Settings {
    bytes_a_second: 125_000,
    one_way: Duration::from_millis(10),
    unhandled_max: 1 << 20,
};

pub const REQUIRED: &[(&str, &str)] = &[
    ("scene", "Request LargeJob GivenBack Broken BadJobs OtherInput LostBatch Close"),
    ("scene", "CollectedBatch SharedWorker"),
];

#[derive(Clone, Copy, Debug)]
pub enum Scene {
    Request,
    LargeJob,
    GivenBack,
    Broken,
    BadJobs,
    OtherInput,
    LostBatch,
    Close,
    CollectedBatch,
    SharedWorker,
}

impl Scene {
    const ALL: [Self; 10] = [
        Self::Request,
        Self::LargeJob,
        Self::GivenBack,
        Self::Broken,
        Self::BadJobs,
        Self::OtherInput,
        Self::LostBatch,
        Self::Close,
        Self::CollectedBatch,
        Self::SharedWorker,
    ];

    /// Plays a random form of the scene, beside so many busy topics.
    async fn play(self, line: &Line, busy_topics: usize) {
        let (boss, staff) = (&line.near, choose([&line.far, &line.far, &line.near]));
        match self {
            Self::Request => topics::request(line, busy_topics).await,
            Self::LargeJob => topics::large_job(line, busy_topics).await,
            Self::GivenBack => pools::given_back(boss, staff, choose(pools::LIMITS)).await,
            Self::Broken => pools::broken(boss, staff).await,
            Self::BadJobs => pools::bad_jobs(boss, staff, fastrand::bool()).await,
            Self::OtherInput => pools::other_input(boss, staff, choose(pools::Style::ALL)).await,
            Self::LostBatch => stages::lost_batch(boss, staff).await,
            Self::CollectedBatch => stages::collected_batch(boss, staff).await,
            Self::SharedWorker => shared::dying_handles(boss, staff, choose([1, 2, 8])).await,
            Self::Close => {
                stages::close(boss, staff, choose(stages::Closer::ALL), fastrand::u8(1..60)).await;
            }
        }
    }
}

pub fn play(seed: u64) {
    fastrand::seed(seed);
    let settings = Settings {
        bytes_a_second: choose([125_000, 250_000]),
        one_way: Duration::from_millis(choose([1, 10, 40])),
        unhandled_max: choose([64 << 10, 1 << 20, 8 << 20]),
    };
    let busy_topics = choose([0, 0, 0, 1, 6, 6, 50]);
    let scenes = fastrand::choose_multiple(Scene::ALL, fastrand::usize(1..=4));
    eprintln!("{settings:?}, {busy_topics} busy topics");

    run(settings, async |line| {
        let began = Instant::now();
        let busy = topics::BusyTopics::start(line, busy_topics).await;
        let play = async |scene: Scene| {
            let played = timeout(PATIENCE, scene.play(line, busy_topics)).await;
            log::set_time(began.elapsed().as_millis() as u64);
            log::add(
                played
                    .map_or_else(|_| Entry::Stuck(format!("{scene:?}")), |()| Entry::Played(scene)),
            );
        };
        tokio::join!(busy.assert_shared(line), join_all(scenes.into_iter().map(play)));
    });
}

pub fn violations(log: &Log) -> Vec<Violation> {
    let judge = |(_, entry): (_, &Entry)| match entry {
        Entry::Stuck(scene) => Some(Violation { promise: "gets on", detail: scene.clone() }),
        Entry::Panicked(text) => Some(Violation { promise: "no panic", detail: text.clone() }),
        _ => None,
    };
    log.entries().filter_map(judge).collect()
}

pub fn seen(log: &Log) -> BTreeSet<String> {
    let name = |(_, entry): (_, &Entry)| match entry {
        Entry::Played(scene) => Some(format!("scene {scene:?}")),
        _ => None,
    };
    log.entries().filter_map(name).collect()
}

fn choose<T, const N: usize>(choices: [T; N]) -> T {
    fastrand::choice(choices).unwrap()
}

fn run(settings: Settings, history: impl AsyncFnOnce(&Line)) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        timeout(2 * PATIENCE, history(&Line::new(settings))).await.expect("the history ends");
    });
}

/// Runs a scene alone, with a publisher's node and a subscriber's node: first two nodes, then one.
fn far_and_near(scene: impl AsyncFn(&Node, &Node)) {
    run(PLAIN, async |line| scene(&line.near, &line.far).await);
    run(PLAIN, async |line| scene(&line.near, &line.near).await);
}

fn worker(node: &Node, topic: &str) -> Receiver<Delivery<Bytes>> {
    node.topic::<Bytes>(topic)
        .unwrap()
        .subscribe_options()
        .pool("workers")
        .open_deliveries()
        .unwrap()
}

fn job(number: u8, len: usize) -> Bytes {
    vec![number; len].into()
}

async fn next<T: Send + 'static>(receiver: &mut Receiver<T>) -> T {
    receiver.recv_async().await.unwrap().1
}

/// Waits for a state of which no event tells.
async fn until(mut holds: impl FnMut() -> bool) {
    while !holds() {
        sleep(Duration::from_millis(10)).await;
    }
}
