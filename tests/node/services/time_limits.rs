//! A worker or a server that hangs costs the others nothing, and what has ended stays ended.

use std::time::Duration;

use bytes::Bytes;
use mainspring::node::AskError;
use mainspring::supervise::{Child, Kept, Supervisor};

use super::{QUICK_KEY, STUCK_KEY, far_and_near, next, until, worker};
use crate::support::{LONG, done, pair};

const LIMIT: Duration = Duration::from_millis(400);

#[test]
fn keys_leave_a_worker_that_hangs_in_the_job_of_another_publisher() {
    let (here, there) = pair();
    let theirs = there.topic::<u32>("jobs").unwrap();
    let open = |id: &str| theirs.subscribe_options().pool("a").id(id).open().unwrap();
    let (mut stuck, mut quick) = (open("stuck"), open("quick"));
    theirs.publisher().send_keyed(&STUCK_KEY, 1).unwrap();
    assert_eq!(next(&mut stuck), 1);

    let jobs = here.topic_options().job_timeout(LIMIT).open::<u32>("jobs").unwrap();
    done(jobs.wait_for_subscribers(2)).unwrap();
    jobs.publisher().send_keyed(&STUCK_KEY, 2).unwrap();
    assert_eq!(next(&mut quick), 2);
}

#[test]
fn a_stuck_server_leaves_the_others_their_share_of_the_bytes() {
    far_and_near(|here, there| {
        let service = here.topic_options().capacity_bytes(1500).open_service("s").unwrap();
        let serve = |id: &str| there.service::<Bytes, u8>("s").unwrap().serve_as(id).unwrap();
        let (_stuck, mut quick) = (serve("stuck"), serve("quick"));
        done(service.wait_for_servers(2)).unwrap();
        let ask = |key: u8| service.ask_keyed(&key, Bytes::from(vec![0; 800])).within(LONG);
        let _held = [ask(STUCK_KEY), ask(STUCK_KEY)];
        assert_eq!(ask(STUCK_KEY).wait(), Err(AskError::Busy));

        let within_share = ask(QUICK_KEY);
        assert_eq!(ask(QUICK_KEY).wait(), Err(AskError::Busy));
        next(&mut quick).1.send(1).unwrap();
        assert_eq!(within_share.wait(), Ok(1_u8));
    });
}

#[test]
fn an_ask_that_nothing_polls_is_abandoned_at_its_time_limit() {
    far_and_near(|here, there| {
        let mut inbox = there.service::<u32, u32>("s").unwrap().serve().unwrap();
        let service = here.service::<u32, u32>("s").unwrap();
        done(service.wait_for_servers(1)).unwrap();
        for was_polled_once in [false, true] {
            let ask = service.ask(1);
            let (_, reply) = next(&mut inbox);

            let mut ask = ask.within(Duration::from_millis(20));
            let early = was_polled_once.then(|| futures_util::FutureExt::now_or_never(&mut ask));
            until(|| reply.is_closed());
            let outcome = early.flatten().unwrap_or_else(|| ask.wait());
            assert_eq!(outcome, Err(AskError::Timeout { may_have_run: true }));
        }
    });
}

#[test]
fn a_job_that_is_finished_beside_a_long_one_cannot_be_given_back() {
    far_and_near(|here, there| {
        let (receiver, theirs) = (worker(there, "a", 8), there.topic::<u32>("jobs").unwrap());
        let (address, inbox) = (receiver.address(), Kept::new(receiver));
        let (report, results) = std::sync::mpsc::channel();
        let child = Child::thread("worker", move |cx| {
            let (Ok(long), Ok(short)) = (inbox.lend(&cx), inbox.lend(&cx)) else { return };
            let seqs = [short.seq(), long.seq(), long.seq()];
            short.done();
            report.send(seqs.map(|seq| theirs.give_back(address.clone(), seq))).unwrap();
            long.done();
            while inbox.lend(&cx).map(|loan| loan.done()).is_ok() {}
        });
        let _app = Supervisor::builder("app").child(child).start_blocking().unwrap();

        let mut publisher = here.topic::<u32>("jobs").unwrap().publisher();
        (0..2).for_each(|job| publisher.send(job).unwrap());
        assert_eq!(results.recv_timeout(LONG), Ok([false, true, false]));
    });
}

#[test]
fn the_jobs_behind_a_hung_one_are_recalled_under_a_steady_backlog() {
    far_and_near(|here, there| {
        let (mut hung, jobs) = (worker(there, "a", 4), here.topic::<u32>("jobs").unwrap());
        let mut publisher = jobs.publisher();
        (0..500).for_each(|job| publisher.send(job).unwrap());
        assert_eq!(next(&mut hung).message, 0);

        let (mut busy, mut left_behind) = (worker(there, "a", 4), 3);
        until(|| {
            publisher.send(u32::MAX).unwrap();
            left_behind -= u32::from(next(&mut busy).message < 4);
            left_behind == 0
        });
    });
}

#[test]
fn a_job_that_has_not_begun_cannot_be_given_back() {
    far_and_near(|here, there| {
        let (mut inbox, theirs) = (worker(there, "a", 8), there.topic::<u32>("jobs").unwrap());
        let mut publisher = here.topic::<u32>("jobs").unwrap().publisher();
        (0..2).for_each(|job| publisher.send(job).unwrap());
        until(|| inbox.len() == 2);
        let (first, _) = inbox.recv_timeout(LONG).unwrap();
        assert!(!(1..100).any(|later| theirs.give_back(&inbox, (first.get() + later).into())));
    });
}
