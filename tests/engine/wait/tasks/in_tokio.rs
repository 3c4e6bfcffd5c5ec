//! A task of tokio uses tokio's cooperative budget. Blocking calls and other executors do not depend on it.

use std::future::{poll_fn, ready};
use std::pin::{Pin, pin};
use std::task::Poll;

use mainspring::{Engine, Receiver, Seq};
use smol::future::zip;
use tokio::task::coop::{consume_budget, has_budget_remaining, unconstrained};

use crate::support::executors::{counter, now_or_never, poll_until_asleep};

const JOBS: u32 = 1000;

fn backlog(engine: &Engine) -> Receiver<u32> {
    let (mut tx, rx) = engine.channel();
    tx.send_batch(0..JOBS).unwrap();
    rx
}

/// The first branch is pending, and must not take the last unit. The yields set the two budgets out of step.
#[tokio::test]
async fn a_biased_select_passes_over_no_branch_that_is_ready() {
    let engine = Engine::new();
    let (mut idle, _rx) = engine.channel::<u32>();
    let (mut own, shared) = (backlog(&engine), backlog(&engine).into_shared());
    let (tx, _results) = engine.channel();
    let tx = tx.into_shared();
    for round in 0..3 * JOBS {
        tokio::select! {
            biased;
            () = idle.closed() => unreachable!(),
            _ = own.recv_async(), if round / JOBS == 0 => {}
            _ = shared.recv_async(), if round / JOBS == 1 => {}
            _ = tx.send_async(round), if round / JOBS == 2 => {}
            () = ready(()) => panic!("stopped in round {round}"),
        }
        if round % 300 == 0 {
            tokio::task::yield_now().await;
        }
    }
}

/// Calls that overlap may change places, but tokio's budget gives them no reason to.
#[tokio::test]
async fn joined_sends_of_a_shared_sender_keep_their_order() {
    let (tx, rx) = Engine::new().channel();
    let tx = tx.into_shared();
    let mut sends = Vec::from_iter((0..JOBS).map(|job| tx.send_async(job)));
    poll_fn(|cx| {
        sends.retain_mut(|sending| Pin::new(sending).poll(cx).is_pending());
        if sends.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    drop(sends);
    drop(tx);
    assert!(rx.into_iter().map(|(_, job)| job).eq(0..JOBS));
}

#[tokio::test]
async fn a_select_over_busy_receivers_yields() {
    let engine = Engine::new();
    let (mut first, mut second) = (backlog(&engine), backlog(&engine));
    let other = tokio::spawn(async {});
    for _ in 0..JOBS {
        tokio::select! {
            _ = first.recv_async() => {}
            _ = second.recv_async() => {}
        }
    }
    assert!(other.is_finished());
}

#[tokio::test]
async fn our_budget_stops_no_task_that_tokio_does_not_limit() {
    let drain = async || {
        let (tx, mut rx) = Engine::new().channel();
        let tx = tx.into_shared();
        for job in 0..JOBS {
            tx.send_async(job).await.unwrap();
        }
        drop(tx);
        while rx.recv_async().await.is_ok() {}
    };
    let unlimited = tokio::spawn(async move { now_or_never(&mut pin!(unconstrained(drain()))) });
    let blocking = tokio::task::spawn_blocking(move || now_or_never(&mut pin!(drain())));
    assert!(unlimited.await.unwrap().and(blocking.await.unwrap()).is_some());
}

#[tokio::test]
async fn our_budget_holds_on_a_thread_that_has_only_entered_a_runtime() {
    let runtime = tokio::runtime::Handle::current();
    let drain = move || {
        let (_entered, mut rx) = (runtime.enter(), backlog(&Engine::new()));
        now_or_never(&mut pin!(async { while rx.recv_async().await.is_ok() {} }))
    };
    assert!(std::thread::spawn(drain).join().unwrap().is_none());
}

#[tokio::test]
async fn a_nested_executor_sleeps_while_its_futures_wait() {
    let engine = Engine::new();
    let ((_a, mut first), (_b, mut second)) = (engine.channel::<u32>(), engine.channel::<u32>());
    while has_budget_remaining() {
        consume_budget().await;
    }
    let receives = zip(first.recv_async(), second.recv_async());
    let mut all = pin!(zip(receives, engine.clock().reached(Seq::MAX)));
    let (waker, wakes) = counter();
    poll_until_asleep(&mut all, &waker);
    let before = wakes.count();
    poll_until_asleep(&mut all, &waker);
    assert_eq!(wakes.count(), before);
}

/// The send polls the receiver of the work queue, for the call that waits.
#[tokio::test]
async fn a_call_that_serves_a_shared_receiver_uses_no_budget() {
    let (mut tx, rx) = Engine::new().channel();
    let jobs = rx.into_shared();
    for job in 0..JOBS {
        let mut waiting = jobs.recv_async();
        assert!(now_or_never(&mut waiting).is_none());
        tx.send(job).unwrap();
        drop(waiting);
        assert_eq!(jobs.recv().unwrap().1, job);
    }
    assert!(has_budget_remaining());
}
