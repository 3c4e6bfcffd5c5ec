//! Each handle of a shared worker gets a job, whatever the prefetch, and a handle that dies loses only its own.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use mainspring::node::{Delivery, Node, Topic};
use mainspring::{Seq, SharedReceiver};
use tokio::time::sleep;

use super::{PLAIN, far_and_near, job, run, until};

const HANDLES: usize = 8;
const JOBS: u8 = 60;

type Handle = SharedReceiver<Delivery<Bytes>>;

/// Returns a topic whose jobs wait, and the only worker.
fn begin(boss: &Node, staff: &Node, prefetch: usize) -> (Topic<Bytes>, Handle) {
    let jobs = boss.topic_options().require_pool("workers").open::<Bytes>("shared").unwrap();
    jobs.broadcaster().send_batch((0..JOBS).map(|number| job(number, 100))).unwrap();
    let theirs = staff.topic::<Bytes>(jobs.name()).unwrap();
    let options = theirs.subscribe_options().pool("workers").prefetch(prefetch);
    (jobs, options.open_deliveries().unwrap().into_shared())
}

/// Each handle finishes its job, and waits for the next one. Returns their numbers and repeats.
async fn next_jobs(handles: &[Handle]) -> Vec<(u8, u32)> {
    let jobs = join_all(handles.iter().map(Handle::recv_async)).await;
    jobs.into_iter().map(|it| it.unwrap().1).map(|it| (it.message[0], it.repeats)).collect()
}

/// Finishes jobs until the publisher has no more. Returns their numbers and repeats.
async fn finish_rest(jobs: &Topic<Bytes>, handle: &Handle) -> Vec<(u8, u32)> {
    let (mut rest, mut flushed) = (Vec::new(), jobs.flush());
    loop {
        tokio::select! {
            biased;
            Ok((_, it)) = handle.recv_async() => rest.push((it.message[0], it.repeats)),
            result = &mut flushed => return result.map(|()| rest).unwrap(),
        }
    }
}

/// All handles have a job at the same time. Half of them die with it, and the others finish theirs.
pub async fn dying_handles(boss: &Node, staff: &Node, prefetch: usize) {
    let (jobs, inbox) = begin(boss, staff, prefetch);
    let mut handles = vec![inbox.clone(); HANDLES];
    let mut seen = next_jobs(&handles).await;
    until(|| inbox.len() == prefetch).await;
    assert_eq!(jobs.stats().pools[0].workers[0].held as usize, HANDLES + prefetch);

    handles.truncate(HANDLES / 2);
    let lost = seen[HANDLES / 2..].iter().map(|(number, _)| (*number, 1));
    let mut expected: Vec<_> = (0..JOBS).map(|number| (number, 0)).chain(lost).collect();
    handles.drain(..).for_each(|handle| handle.handled(Seq::MAX));
    seen.extend(finish_rest(&jobs, &inbox).await);
    seen.sort_unstable();
    expected.sort_unstable();
    assert_eq!(seen, expected);
}

#[test]
fn a_handle_that_dies_loses_only_its_own_job() {
    for prefetch in [1, 2, 8] {
        far_and_near(async |boss, staff| dying_handles(boss, staff, prefetch).await);
    }
}

/// The cut loses the packet with the new count of running jobs.
#[test]
fn running_jobs_do_not_count_against_the_prefetch_after_a_cut() {
    for seconds in [1, 2, 3] {
        run(PLAIN, async |line| {
            let (jobs, inbox) = begin(&line.near, &line.far, 1);
            let handles = vec![inbox.clone(); HANDLES];
            let mut seen = Vec::new();
            for busy in [2, 4, HANDLES] {
                seen.extend(next_jobs(&handles[..busy]).await);
                line.cut_for(Duration::from_secs(seconds));
                // The time is virtual. No event tells that no further job comes.
                sleep(Duration::from_secs(seconds + 10)).await;
                assert_eq!(
                    (inbox.len(), jobs.stats().pools[0].workers[0].held),
                    (1, busy as u64 + 1)
                );
            }

            handles.iter().for_each(|handle| handle.handled(Seq::MAX));
            seen.extend(finish_rest(&jobs, &inbox).await);
            seen.sort_unstable();
            assert!(seen.into_iter().eq((0..JOBS).map(|number| (number, 0))));
        });
    }
}
