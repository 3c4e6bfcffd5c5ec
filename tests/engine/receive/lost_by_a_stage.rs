//! However a stage loses a message, no receiver behind it gets that message, and each is told.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use mainspring::error::{HandledError, HandledTimeoutError};
use mainspring::{Broadcaster, Engine, Event, Group, Progress, Receiver, StageEnded};

use crate::support::executors::{counter, poll_till_parked, poll_until_asleep};
use crate::support::seq;

/// An order whose `clone` panics if it is marked.
#[derive(Debug)]
struct Order {
    panics: bool,
}

impl Clone for Order {
    fn clone(&self) -> Self {
        if self.panics {
            resume_unwind(Box::new("a clone panics"));
        }
        Self { panics: false }
    }
}

/// A journal and a desk behind it, with the orders 1 to 3. The journal has received the first, and has not handled it.
struct Service {
    orders: Group<Order>,
    journal: Receiver<Order>,
    behind: Behind,
}

struct Behind {
    desk: Receiver<Order>,
    on_disk: Progress,
    _gateway: Broadcaster<Order>,
}

fn service(second_panics: bool) -> Service {
    let orders = Engine::new().group();
    let (mut journal, mut desk) = (orders.subscribe(), orders.subscribe());
    let on_disk = journal.stage();
    desk.behind(std::slice::from_ref(&on_disk)).unwrap();
    let mut gateway = orders.broadcaster();
    gateway.send_batch([false, second_panics, false].map(|panics| Order { panics })).unwrap();
    gateway.stamped().unwrap();
    journal.recv().unwrap();
    Service { orders, journal, behind: Behind { desk, on_disk, _gateway: gateway } }
}

impl Behind {
    /// The desk gets the first order and the notice, and nothing else.
    #[track_caller]
    fn assert_ends_after_the_first(mut self) {
        assert_eq!(self.desk.try_recv_ref().map(|order| order.seq()), Ok(seq(1)));
        assert_eq!(self.desk.try_recv_ref().err(), Some(mainspring::TryRecvError::Notice));
        let Ok(Event::Notice(_, notice)) = self.desk.try_recv_event() else { panic!("no notice") };
        assert_eq!(notice.get::<StageEnded>().unwrap().handled(), seq(1));
        assert!(self.desk.try_recv().unwrap_err().is_closed());
        assert_eq!(
            (self.on_disk.now(), self.on_disk.wait_handled(seq(2))),
            (seq(1), Err(HandledError::Ended { handled: seq(1) }))
        );
    }
}

/// Goal: a removed stage can still handle what it has received, and ends after that, although it lives on.
#[test]
fn a_removed_stage_ends_before_what_it_has_missed() {
    let Service { orders, mut journal, mut behind } = service(false);
    orders.remove(&journal.address());
    assert!(journal.recv().is_err());
    assert_eq!(journal.missed(), 2);
    assert!(behind.desk.try_recv().unwrap_err().is_empty());

    journal.handled(seq(3));
    behind.assert_ends_after_the_first();
}

#[test]
fn a_removed_stage_that_is_dropped_without_a_look_ends_early() {
    let Service { orders, mut journal, behind } = service(false);
    journal.handled(seq(1));
    orders.remove(&journal.address());
    drop(journal);
    behind.assert_ends_after_the_first();
}

/// Goal: a stage that is removed with nothing unread lets no later broadcast pass, and ends by a look or by its drop.
#[test]
fn a_removed_stage_is_not_idle() {
    for is_dropped in [false, true] {
        let orders = Engine::new().group();
        let (mut journal, mut desk) = (orders.subscribe(), orders.subscribe());
        let (on_disk, mut gateway) = (journal.stage(), orders.broadcaster());
        desk.behind(std::slice::from_ref(&on_disk)).unwrap();
        gateway.send(Order { panics: false }).unwrap();
        let (first, _) = journal.recv().unwrap();
        journal.handled(first);

        orders.remove(&journal.address());
        gateway.send_stamped(Order { panics: false }).unwrap();
        assert_eq!(on_disk.now(), first);
        let mut journal = (!is_dropped).then_some(journal);
        assert!(journal.iter_mut().all(|journal| journal.try_recv().is_err()));
        Behind { desk, on_disk, _gateway: gateway }.assert_ends_after_the_first();
    }
}

/// Goal: a parked stage learns of its removal from a group that has no broadcaster yet.
#[test]
fn a_parked_stage_wakes_for_its_removal() {
    let orders = Engine::new().group::<Order>();
    let mut journal = orders.subscribe();
    let (on_disk, address, (waker, woken)) = (journal.stage(), journal.address(), counter());
    let mut receiving = journal.recv_async();
    poll_until_asleep(&mut receiving, &waker);

    let before = woken.count();
    orders.remove(&address);
    assert!(woken.count() > before);
    poll_till_parked(&mut receiving, &waker);
    assert_eq!(
        on_disk.wait_handled_timeout(seq(1), Duration::ZERO),
        Err(HandledTimeoutError::Ended { handled: seq(0) })
    );
}

/// Goal: a later `handled` does not carry the progress over a message whose `clone` has panicked.
#[test]
fn a_stage_ends_before_a_clone_that_panics() {
    for in_a_batch in [false, true] {
        let Service { mut journal, behind, .. } = service(true);
        let receive = || match in_a_batch {
            true => journal.handle_batch(9, |_, _| ()).map(drop),
            false => journal.recv().map(drop),
        };
        assert!(catch_unwind(AssertUnwindSafe(receive)).is_err());
        let (third, _) = journal.recv().unwrap();
        journal.handled(third);
        behind.assert_ends_after_the_first();
    }
}

/// Goal: what a receiver has lost before it became a stage does not end the stage.
#[test]
fn an_earlier_loss_ends_no_stage() {
    let orders = Engine::new().group();
    let (mut journal, mut gateway) = (orders.subscribe(), orders.broadcaster());
    gateway.send_batch([true, false].map(|panics| Order { panics })).unwrap();
    assert!(catch_unwind(AssertUnwindSafe(|| journal.recv().map(drop))).is_err());

    let on_disk = journal.stage();
    let (second, _) = journal.recv().unwrap();
    journal.handled(second);
    assert_eq!(on_disk.wait_handled(second), Ok(second));
}
