//! No job without a key waits for long beside a free worker.

use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use mainspring::Receiver;
use mainspring::node::{Delivery, Node, Slow, Topic, Undeliverable};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep, timeout};

use super::{PLAIN, far_and_near, job, next, run, until, worker};
use crate::network::line::{Line, Settings};

const JOB_BYTES: usize = 100;
/// Values of `capacity_bytes`.
pub const LIMITS: [usize; 3] = [usize::MAX, JOB_BYTES, 3 * JOB_BYTES];

type Worker = Receiver<Delivery<Bytes>>;

/// Returns a new worker that has begun a job. No other worker may be free.
async fn hung_worker(jobs: &Topic<Bytes>, staff: &Node) -> Worker {
    let mut hung = worker(staff, jobs.name());
    jobs.publisher().send_async(job(u8::MAX, JOB_BYTES)).await.unwrap();
    next(&mut hung).await;
    hung
}

/// A healthy worker gives each second job back once, beside a hung one.
pub async fn given_back(boss: &Node, staff: &Node, capacity_bytes: usize) {
    const JOBS: u8 = 6;
    let jobs = boss.topic_options().capacity_bytes(capacity_bytes).open("given back").unwrap();
    let _hung = hung_worker(&jobs, staff).await;
    let (mut healthy, theirs) =
        (worker(staff, jobs.name()), staff.topic::<Bytes>(jobs.name()).unwrap());
    jobs.broadcaster().send_batch((0..JOBS).map(|number| job(number, JOB_BYTES))).unwrap();

    let mut finished = Vec::new();
    while finished.len() < JOBS.into() {
        let (seq, Delivery { message, repeats, .. }) = healthy.recv_async().await.unwrap();
        match (message[0] % 2, repeats) {
            (0, 0) => assert!(theirs.give_back(&healthy, seq)),
            _ => finished.push(message[0]),
        }
    }
    finished.sort_unstable();
    assert!(finished.into_iter().eq(0..JOBS));
}

/// A broken worker gives a job back each time. The delays grow, and the last try waits for the busy worker.
pub async fn broken(boss: &Node, staff: &Node) {
    const REPEATS: u32 = 4;
    let jobs = boss.topic_options().redeliver(REPEATS).open("broken").unwrap();
    let mut busy = hung_worker(&jobs, staff).await;
    let (mut broken, theirs) =
        (worker(staff, jobs.name()), staff.topic::<Bytes>(jobs.name()).unwrap());
    jobs.publisher().send_async(job(1, JOB_BYTES)).await.unwrap();

    let mut earliest = Instant::now();
    for repeats in 0..REPEATS {
        let (seq, delivery) = broken.recv_async().await.unwrap();
        assert!(delivery.repeats == repeats && Instant::now() >= earliest);
        assert!(theirs.give_back(&broken, seq));
        earliest = Instant::now() + Duration::from_millis(100 << repeats);
    }
    assert!(timeout(Duration::from_secs(8), broken.recv_async()).await.is_err());
    assert_eq!(next(&mut busy).await.repeats, REPEATS);
}

/// Runs a worker that gives back each job for which `fails` holds. Returns the numbers of the other ones.
fn spawn_worker(
    staff: &Node,
    topic: &str,
    prefetch: usize,
    mut fails: impl FnMut(u8) -> bool + Send + 'static,
) -> UnboundedReceiver<u8> {
    let theirs = staff.topic::<Bytes>(topic).unwrap();
    let mut inbox = theirs.subscribe_options().pool("workers").prefetch(prefetch).open().unwrap();
    let (tell, finished) = unbounded_channel();
    tokio::spawn(async move {
        while let Ok((seq, message)) = inbox.recv_async().await {
            match fails(message[0]) {
                true => assert!(theirs.give_back(&inbox, seq)),
                false => tell.send(message[0]).unwrap(),
            }
        }
    });
    finished
}

/// Each third job fails at any worker, and the only untried one is in a long job of this pool, or of another one.
pub async fn bad_jobs(boss: &Node, staff: &Node, is_own_job: bool) {
    const JOBS: u8 = 90;
    let jobs = boss.topic_options().capacity(4).open::<Bytes>("bad jobs").unwrap();
    let mut busy = staff
        .topic::<Bytes>(jobs.name())
        .unwrap()
        .subscribe_options()
        .pool("workers")
        .prefetch(1)
        .open()
        .unwrap();
    if is_own_job {
        jobs.publisher().send_async(job(u8::MAX, 1)).await.unwrap();
        next(&mut busy).await;
    }
    let mut finished = spawn_worker(staff, jobs.name(), 2, |number| number % 3 == 0);
    jobs.wait_for_subscribers(2).await.unwrap();

    let (mut publisher, mut undelivered) = (jobs.publisher(), jobs.undelivered());
    for number in 0..JOBS {
        publisher.send_async(job(number, 1)).await.unwrap();
    }
    for _ in 0..2 * JOBS / 3 {
        finished.recv().await.unwrap();
    }
    // A bad job can be the last one that the worker gets. Only a later job shows that the worker is not broken.
    for _ in 0..JOBS / 3 {
        while undelivered.is_empty() {
            publisher.send_async(job(1, 1)).await.unwrap();
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(next(&mut undelivered).await.message[0] % 3, 0);
    }
}

/// How a worker reads two pools.
#[derive(Clone, Copy, Debug)]
pub enum Style {
    Merge,
    PolledMerge,
    Futures,
    Streams,
}

impl Style {
    pub const ALL: [Self; 4] = [Self::Merge, Self::PolledMerge, Self::Futures, Self::Streams];

    /// Begins one job, and stays in it.
    async fn work(self, mut first: Worker, mut second: Worker, begun: UnboundedSender<()>) {
        let mut merge;
        match self {
            Self::Merge => {
                merge = first.merge(second).unwrap();
                merge.recv_async().await.unwrap();
            }
            Self::PolledMerge => {
                merge = first.merge(second).unwrap();
                until(|| merge.try_recv().is_ok()).await;
            }
            Self::Futures => tokio::select! {
                _ = first.recv_async() => {}
                _ = second.recv_async() => {}
            },
            Self::Streams => tokio::select! {
                _ = first.next() => {}
                _ = second.next() => {}
            },
        }
        begun.send(()).unwrap();
        pending::<()>().await;
    }
}

/// All workers but one are in a long job of another pool. A job reaches the free one without visiting each other.
pub async fn other_input(boss: &Node, staff: &Node, style: Style) {
    const WORKERS: usize = 7;
    let [reports, mails] = ["reports", "mails"].map(|name| boss.topic::<Bytes>(name).unwrap());
    let (tell, mut begun) = unbounded_channel();
    for count in 1..=WORKERS {
        tokio::spawn(style.work(worker(staff, "reports"), worker(staff, "mails"), tell.clone()));
        reports.wait_for_subscribers(count).await.unwrap();
        mails.wait_for_subscribers(count).await.unwrap();

        let topic = if count < WORKERS { &reports } else { &mails };
        topic.publisher().send_async(job(0, 1)).await.unwrap();
        assert!(timeout(Duration::from_secs(20), begun.recv()).await.is_ok(), "{style:?}");
    }
}

#[test]
fn a_repeat_does_not_wait_for_a_hung_worker() {
    for limit in LIMITS {
        far_and_near(async |boss, staff| given_back(boss, staff, limit).await);
    }
}

#[test]
fn a_broken_worker_gets_a_repeat_later_each_time_and_never_its_last_try() {
    far_and_near(broken);
}

#[test]
fn bad_jobs_do_not_fill_a_pool_beside_a_worker_with_a_long_job() {
    for is_own_job in [true, false] {
        far_and_near(async |boss, staff| bad_jobs(boss, staff, is_own_job).await);
    }
}

/// Hundreds of last tries come due at once. A worker that counted as failing would get only ten of them a second.
#[test]
fn many_last_tries_do_not_delay_the_valid_jobs_behind_them() {
    run(Settings { bytes_a_second: 10_000_000, ..PLAIN }, async |Line { near, .. }| {
        let jobs = near.topic_options().capacity(200).open::<Bytes>("jobs").unwrap();
        let _busy = hung_worker(&jobs, near).await;
        let mut finished = spawn_worker(near, "jobs", 8, |number| number % 2 == 0);
        let mut publisher = jobs.publisher();
        tokio::spawn(async move {
            for number in (0..=u8::MAX).cycle().take(2000) {
                publisher.send_async(job(number, 1)).await.unwrap();
            }
        });
        for _ in 0..1000 {
            timeout(Duration::from_secs(8), finished.recv()).await.unwrap();
        }
    });
}

#[test]
fn jobs_that_a_worker_cannot_decode_wait_for_a_busy_one_only_until_they_fill_the_pool() {
    run(PLAIN, async |line| {
        let jobs = line.near.topic_options().capacity(4).open::<u32>("jobs").unwrap();
        let mut busy = jobs.subscribe_options().pool("a").prefetch(1).open().unwrap();
        let mut publisher = jobs.publisher();
        publisher.send_async(0).await.unwrap();
        next(&mut busy).await;

        let small = line.far.topic::<u8>("jobs").unwrap();
        let mut outdated = small.subscribe_options().pool("a").prefetch(2).open().unwrap();
        tokio::spawn(async move { while outdated.recv_async().await.is_ok() {} });
        for (pairs, undelivered) in [(10, 0), (40, 50 - 4 * 3)] {
            for number in [1000, 1].repeat(pairs) {
                publisher.send_async(number).await.unwrap();
            }
            sleep(Duration::from_secs(20)).await;
            assert_eq!(jobs.stats().undelivered, undelivered);
        }
    });
}

/// The broken worker has finished some jobs before, and the publisher hears of these together with its first failures.
#[test]
fn a_worker_that_breaks_costs_no_job_beside_a_slow_one() {
    const JOBS: u8 = 20;
    far_and_near(async |boss, staff| {
        let jobs = boss.topic::<Bytes>("jobs").unwrap();
        let mut slow = hung_worker(&jobs, staff).await;
        let mut tries = 0..;
        let mut finished = spawn_worker(staff, "jobs", 64, move |_| tries.next() >= Some(3));
        jobs.wait_for_subscribers(2).await.unwrap();
        jobs.broadcaster().send_batch((0..JOBS).map(|number| job(number, 1))).unwrap();

        for _ in 3..JOBS {
            sleep(Duration::from_secs(20)).await;
            assert_eq!(jobs.stats().undelivered, 0);
            next(&mut slow).await;
        }
        assert_eq!(std::iter::from_fn(|| finished.try_recv().ok()).count(), 3);
    });
}

#[test]
fn a_last_try_waits_for_an_untried_worker_that_gets_on() {
    far_and_near(async |boss, staff| {
        let jobs = boss.topic::<Bytes>("jobs").unwrap();
        let mut slow = hung_worker(&jobs, staff).await;
        let _finished = spawn_worker(staff, "jobs", 64, |number| number < 5);
        jobs.wait_for_subscribers(2).await.unwrap();
        jobs.broadcaster().send_batch((0..20).map(|number| job(number, 1))).unwrap();

        let mut open = 5;
        while open > 0 {
            sleep(Duration::from_secs(4)).await;
            assert_eq!(jobs.stats().undelivered, 0);
            open -= u8::from(next(&mut slow).await.message[0] < 5);
        }
    });
}

#[test]
fn a_worker_that_is_busy_with_another_input_is_not_idle() {
    for style in Style::ALL {
        far_and_near(async |boss, staff| other_input(boss, staff, style).await);
    }
}

#[test]
fn a_merge_that_polls_is_idle_also_behind_a_long_round_trip() {
    run(Settings { one_way: Duration::from_millis(300), ..PLAIN }, async |line| {
        other_input(&line.near, &line.far, Style::PolledMerge).await;
    });
}

#[test]
fn a_last_try_that_waits_for_a_hung_worker_leaves_bytes_for_the_free_one() {
    far_and_near(async |boss, staff| {
        let jobs =
            boss.topic_options().capacity_bytes(JOB_BYTES).redeliver(1).open("jobs").unwrap();
        let theirs = staff.topic::<Bytes>("jobs").unwrap();
        let mut hung = theirs.subscribe_options().pool("workers").prefetch(1).open().unwrap();
        let mut publisher = jobs.publisher();
        publisher.send_keyed_async("key", job(0, JOB_BYTES)).await.unwrap();
        next(&mut hung).await;

        let mut free = worker(staff, "jobs");
        for number in 1..5 {
            publisher.send_async(job(number, JOB_BYTES)).await.unwrap();
            let (seq, delivery) = free.recv_async().await.unwrap();
            assert_eq!(delivery.message[0], number);
            assert!(number > 1 || theirs.give_back(&free, seq));
        }
    });
}

#[test]
fn a_job_never_returns_to_a_worker_that_cannot_decode_it() {
    run(PLAIN, async |line| {
        let jobs = line.near.topic_options().redeliver(9).open::<u32>("jobs").unwrap();
        let mut busy = jobs.subscribe_options().pool("a").prefetch(1).open().unwrap();
        let (mut publisher, mut undelivered) = (jobs.publisher(), jobs.undelivered());
        publisher.send_async(1).await.unwrap();
        next(&mut busy).await;

        let texts = line.far.topic::<String>("jobs").unwrap();
        let mut outdated = texts.subscribe_options().pool("a").open().unwrap();
        publisher.send_async(2).await.unwrap();
        assert!(timeout(Duration::from_secs(5), outdated.recv_async()).await.is_err());

        drop(busy);
        for _ in 0..2 {
            assert!(matches!(next(&mut undelivered).await.reason, Undeliverable::NotDecodable(_)));
        }
        assert_eq!(jobs.stats().subscribers[0].sent, 2);
    });
}

#[test]
fn the_jobs_that_wait_at_a_worker_stay_within_its_limit_and_each_begun_one_makes_space() {
    const WAITING_MAX: usize = 3;
    run(Settings { unhandled_max: WAITING_MAX * 1000, ..PLAIN }, async |line| {
        let mut stage = worker(&line.far, "jobs");
        stage.stage();
        let jobs = line.near.topic::<Bytes>("jobs").unwrap();
        jobs.wait_for_subscribers(1).await.unwrap();
        jobs.broadcaster().send_batch((0..64).map(|number| job(number, 1000))).unwrap();
        sleep(Duration::from_secs(3)).await;
        assert_eq!(stage.len(), WAITING_MAX);

        // A tick for each three jobs would take more than two seconds.
        let began = Instant::now();
        for number in 0..64 {
            assert_eq!(next(&mut stage).await.message[0], number);
            assert!(stage.len() <= WAITING_MAX);
        }
        assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    });
}

#[test]
fn a_pool_takes_a_whole_prefetch_beyond_its_capacity_for_a_full_worker() {
    for slow in [Slow::Wait, Slow::Skip] {
        run(Settings { unhandled_max: 1000, ..PLAIN }, async |line| {
            let _worker = worker(&line.far, "jobs");
            let jobs = line.near.topic_options().slow(slow).capacity(4).open("jobs").unwrap();
            let mut publisher = jobs.publisher();
            for number in 0..64 + 4 {
                publisher.send_async(job(number, 1000)).await.unwrap();
            }
            sleep(Duration::from_secs(1)).await;
            assert_eq!(jobs.stats().undelivered, 0);
        });
    }
}
