//! A receiver that dies lets nothing pass unchecked, and the loss of one message concerns only that message.

use std::thread;
use std::time::Duration;

use mainspring::error::{HandledError, HandledTimeoutError};
use mainspring::{
    Drive, Engine, Event, Group, Idle, Merge, Progress, Receiver, StageEnded, TryRecvError,
};

use crate::support::executors::{block_on, counter, poll_until_asleep};
use crate::support::{seq, to_the_end};

/// A group with the members "check" and "desk". The desk is behind the check.
struct Pipeline {
    orders: Group<u64>,
    check: Receiver<u64>,
    checked: Progress,
    desk: Receiver<u64>,
}

fn pipeline(engine: &Engine) -> Pipeline {
    let orders = engine.options().capacity(16).group().unwrap();
    let (mut check, mut desk) = (orders.subscribe(), orders.subscribe());
    let checked = check.progress();
    desk.behind(std::slice::from_ref(&checked)).unwrap();
    Pipeline { orders, check, checked, desk }
}

fn present(receiver: &mut Receiver<u64>) -> Vec<u64> {
    std::iter::from_fn(|| Some(receiver.try_recv().ok()?.1)).collect()
}

/// Takes the notice of an early end. Returns how far the receiver in front had come.
fn take_end(receiver: &mut Receiver<u64>) -> u64 {
    let Ok(Event::Notice(_, notice)) = receiver.try_recv_event() else { panic!("no notice") };
    assert_eq!(receiver.try_recv(), Err(TryRecvError::Closed));
    notice.get::<StageEnded>().unwrap().handled().get()
}

fn outcome(progress: &Progress, number: u64) -> Option<bool> {
    match progress.wait_handled_timeout(seq(number), Duration::ZERO) {
        Err(HandledTimeoutError::Timeout) => None,
        result => Some(result.is_ok()),
    }
}

#[test]
fn no_order_passes_a_check_that_has_panicked() {
    to_the_end(|| {
        let Pipeline { orders, mut check, checked, mut desk } = pipeline(&Engine::new());
        let mut gateway = orders.broadcaster();
        (1..=10).for_each(|order| _ = gateway.send_stamped(order).unwrap());
        let check = thread::spawn(move || check.messages().for_each(|it| assert_ne!(it.1, 3)));

        assert_eq!(desk.messages().map(|(_, order)| order).collect::<Vec<_>>(), [1, 2]);
        assert!(check.join().is_err());
        assert_eq!(take_end(&mut desk), 2);
        assert_eq!(checked.wait_handled(seq(2)), Ok(seq(2)));
        assert_eq!(checked.wait_handled(seq(10)), Err(HandledError::Ended { handled: seq(2) }));
    });
}

#[test]
fn an_idle_check_that_is_dropped_while_it_has_a_source_ends_the_desk() {
    let Pipeline { orders, mut check, mut desk, .. } = pipeline(&Engine::new());
    let mut gateway = orders.broadcaster();
    gateway.send_stamped(1).unwrap();
    assert_eq!(present(&mut check), [1]);
    drop(check);
    gateway.send_stamped(2).unwrap();
    assert_eq!((present(&mut desk), take_end(&mut desk)), (vec![1], 1));
}

#[test]
fn a_check_that_has_ended_cleanly_ends_nothing_and_has_reached_each_number() {
    let engine = Engine::new();
    let Pipeline { orders, check, checked, mut desk } = pipeline(&engine);
    let mut direct = engine.sender(&desk.address()).unwrap();
    orders.broadcaster().send_stamped(1).unwrap();
    assert_eq!(check.into_iter().count(), 1);
    direct.send_stamped(2).unwrap();
    assert_eq!(present(&mut desk), [1, 2]);
    assert_eq!(desk.try_recv(), Err(TryRecvError::Empty));
    assert_eq!(outcome(&checked, 1000), Some(true));
}

#[test]
fn no_sender_blocks_on_a_desk_that_has_ended_and_is_kept() {
    for engine in
        [Engine::new(), Engine::builder().drive(Drive::thread(Idle::Park)).build().unwrap()]
    {
        to_the_end(move || {
            let Pipeline { orders, check, mut desk, .. } = pipeline(&engine);
            let (mut gateway, mut auditor) = (orders.broadcaster(), orders.subscribe());
            let mut direct = engine.sender(&desk.address()).unwrap();
            drop(check);
            let broadcasting = thread::spawn(move || gateway.send_batch(0..1000).unwrap());
            let sending =
                thread::spawn(move || (0..).take_while(|&it| direct.send(it).is_ok()).count());

            assert_eq!(desk.messages().count(), 0);
            assert_eq!(auditor.messages().count(), broadcasting.join().unwrap());
            assert_eq!(sending.join().unwrap(), desk.into_unread().len());
        });
    }
}

#[test]
fn the_unread_broadcasts_of_a_desk_that_has_ended_hold_up_no_broadcaster() {
    let Pipeline { orders, check, mut desk, .. } = pipeline(&Engine::new());
    let (mut gateway, mut auditor) = (orders.broadcaster(), orders.subscribe());
    let sent = (0..).take_while(|&it| gateway.try_send(it).is_ok()).count();
    assert_eq!(present(&mut auditor).len(), sent);
    drop(check);

    assert_eq!(take_end(&mut desk), 0);
    assert_eq!((0..).take_while(|&it| gateway.try_send(it).is_ok()).count(), sent);
}

#[test]
fn an_early_end_goes_through_a_chain_whose_receivers_are_kept() {
    let engine = Engine::new();
    let mut channels = [(); 3].map(|()| engine.channel::<u64>());
    for order in 0..2 {
        channels.iter_mut().for_each(|(sender, _)| _ = sender.send_stamped(order).unwrap());
    }
    let [(_, mut check), (_, mut desk), (_, mut books)] = channels;
    desk.behind(&[check.progress()]).unwrap();
    books.behind(&[desk.progress()]).unwrap();
    assert_eq!(check.messages().take(2).count(), 2);
    drop(check);

    assert_eq!((present(&mut desk), take_end(&mut desk)), (vec![0], 3));
    assert_eq!((present(&mut books), take_end(&mut books)), (vec![0], 3));
}

#[test]
fn a_retired_check_lets_all_pass_and_still_fails_the_wait_for_what_it_has_left() {
    let Pipeline { orders, mut check, checked, mut desk } = pipeline(&Engine::new());
    let mut gateway = orders.broadcaster();
    (1..=2).for_each(|order| _ = gateway.send_stamped(order).unwrap());
    check.recv().unwrap();
    check.retire();
    assert_eq!(present(&mut desk), [1, 2]);
    assert_eq!([1, 2].map(|order| outcome(&checked, order)), [Some(true), Some(false)]);
}

#[test]
fn a_skipping_member_ends_nothing() {
    let orders = Engine::new().group();
    let (mut chart, mut desk) = (orders.subscribe_skipping(), orders.subscribe());
    desk.behind(&[chart.progress()]).unwrap();
    let mut gateway = orders.broadcaster();
    gateway.send_stamped(1).unwrap();
    drop(chart);
    assert_eq!(desk.try_recv(), Ok((seq(1), 1)));
}

#[test]
fn no_later_order_passes_a_check_that_was_removed_or_has_closed_itself() {
    for is_removed in [true, false] {
        let Pipeline { orders, mut check, checked, mut desk } = pipeline(&Engine::new());
        let mut gateway = orders.broadcaster();
        gateway.send_stamped(1).unwrap();
        assert_eq!(present(&mut check), [1]);
        if is_removed {
            assert!(orders.remove(&check.address()));
        } else {
            check.close();
        }
        let missed = gateway.send_stamped(2).unwrap().get();

        assert_eq!(present(&mut desk), [1]);
        assert!(take_end(&mut desk) < missed);
        assert_eq!(check.into_iter().count(), 0);
        assert_eq!([1, missed].map(|it| outcome(&checked, it)), [Some(true), Some(false)]);
    }
}

#[test]
fn a_removed_member_that_has_joined_again_handles_later_broadcasts() {
    let orders = Engine::new().group();
    let (mut check, mut gateway) = (orders.subscribe(), orders.broadcaster());
    let checked = check.progress();
    check.keep_open().unwrap();
    assert!(orders.remove(&check.address()));
    assert_eq!(outcome(&checked, gateway.send_stamped(1).unwrap().get()), Some(false));

    orders.join(&check.address()).unwrap();
    let later = gateway.send_stamped(2).unwrap().get();
    assert_eq!(outcome(&checked, later), None);
    assert_eq!(present(&mut check), [2]);
    assert_eq!(outcome(&checked, later), Some(true));
}

#[test]
fn the_desk_waits_for_a_running_job_and_passes_over_a_lost_one_in_each_form() {
    type Read = fn(Receiver<u64>) -> Box<dyn FnMut() -> Vec<u64>>;
    let forms: [Read; 4] = [
        |mut desk| Box::new(move || present(&mut desk)),
        |mut desk| {
            Box::new(move || std::iter::from_fn(|| Some(*desk.try_recv_ref().ok()?)).collect())
        },
        |mut desk| {
            Box::new(move || {
                let mut orders = Vec::new();
                desk.try_handle_batch(9, |_, order| orders.push(order)).ok();
                orders
            })
        },
        |desk| {
            let mut merge = Merge::from(desk);
            Box::new(move || std::iter::from_fn(|| Some(merge.try_recv().ok()?.1)).collect())
        },
    ];
    for form in forms {
        let Pipeline { orders, check, checked, mut desk } = pipeline(&Engine::new());
        let (executed, mut gateway) = (desk.progress(), orders.broadcaster());
        gateway.send_batch(1..=5).unwrap();
        let (mut read, good) = (form(desk), check.into_shared());
        let dying = good.clone();
        assert_eq!([&good, &good, &dying].map(|it| it.recv().unwrap().1), [1, 2, 3]);
        assert_eq!(std::iter::from_fn(|| good.try_recv().ok()).count(), 2);
        assert_eq!((read(), checked.now()), (vec![1, 2], seq(2)));

        drop(dying);
        assert_eq!(read(), [4, 5]);
        for progress in [checked, executed] {
            assert_eq!([2, 3, 4].map(|it| outcome(&progress, it)), [true, false, true].map(Some));
        }
    }
}

#[test]
fn a_batch_passes_over_a_lost_job_in_its_middle() {
    let Pipeline { orders, check, mut desk, .. } = pipeline(&Engine::new());
    let (worker, mut gateway) = (check.into_shared(), orders.broadcaster());
    gateway.send_batch(1..=5).unwrap();
    for order in 1..=5 {
        let handle = worker.clone();
        let (job, _) = handle.recv().unwrap();
        if order != 3 {
            handle.handled(job);
        }
    }

    let mut executed = Vec::new();
    while desk.try_handle_batch(9, |_, order| executed.push(order)).is_ok() {}
    assert_eq!(executed, [1, 2, 4, 5]);
}

#[test]
fn the_end_of_a_job_wakes_the_desk() {
    let Pipeline { orders, check, mut desk, .. } = pipeline(&Engine::new());
    let (worker, mut gateway) = (check.into_shared(), orders.broadcaster());
    gateway.send(1).unwrap();
    let (job, _) = worker.recv().unwrap();
    let (mut executing, (waker, wake_ups)) = (Box::pin(desk.recv_async()), counter());
    poll_until_asleep(&mut executing, &waker);

    let before = wake_ups.count();
    worker.handled(job);
    assert!(wake_ups.count() > before);
    assert_eq!(block_on(executing), Ok((job, 1)));
}

#[test]
fn a_shared_desk_does_not_count_a_lost_job_as_unread() {
    let Pipeline { orders, check, desk, .. } = pipeline(&Engine::new());
    let (check, desk, mut gateway) =
        (check.into_shared(), desk.into_shared(), orders.broadcaster());
    (1..=2).for_each(|order| _ = gateway.send_stamped(order).unwrap());
    assert_eq!(check.clone().try_recv().unwrap().1, 1);
    check.handled(check.try_recv().unwrap().0);

    assert_eq!(desk.try_recv().unwrap().1, 2);
    assert_eq!((desk.len(), desk.missed()), (0, 1));
}
