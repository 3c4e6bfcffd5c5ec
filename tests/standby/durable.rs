//! A state machine in a stream: it follows, takes over, and claims only while its replay agrees.

use std::time::{Duration, Instant};

use mainspring::journal::Role;
use mainspring::journal::durable::{CallError, Durable, Error, Refusal, StateMachine};

use crate::bank::{
    Bank, Branch, Event, Input, LONG, Rules, add_all, assert_fails, balance, drain, let_pass,
    snapshots,
};
use crate::machine::{LEASE, Machine, finish, machines, within};

fn standby(machine: &Machine, rules: Rules) -> Durable<Bank> {
    rules.on(&machine.disk).stream(machine.stream()).open().unwrap()
}

/// Moves the clock of a standby until it has taken over.
pub(crate) fn take_over<M: StateMachine>(machine: &Machine, standby: &Durable<M>) {
    let began = Instant::now();
    while within(Duration::from_millis(1), standby.wait_for_role_async(Role::Writer))
        .transpose()
        .unwrap()
        .is_none()
    {
        assert!(began.elapsed() < LONG, "the standby does not take over");
        machine.route.state.lock().clock += LEASE;
    }
}

fn writer(machine: &Machine, rules: Rules) -> Durable<Bank> {
    let bank = standby(machine, rules);
    take_over(machine, &bank);
    bank
}

#[test]
fn a_standby_refuses_calls_and_reads_and_takes_over_with_keys_and_events() {
    let (_, [a, b]) = machines();
    let first = writer(&a, Rules::default());
    first.call_once("a", Input::Add(5)).unwrap();
    let second = standby(&b, Rules::default());
    assert_eq!((second.role(), second.stats().journal.role), (Role::Standby, Role::Standby));
    assert_fails!(second.call(Input::Add(1)), CallError::Refused(Refusal::Standby));
    assert_fails!(second.read(|_| ()), Error::Standby);
    assert_fails!(second.save(), Error::Standby);
    assert_eq!(second.read_stale(|bank| bank.balance).unwrap(), 5);

    let mut events = second.events_after(1);
    add_all(&first, [2]);
    first.close().unwrap();
    assert_eq!(finish(second.role_changed(Role::Standby)).unwrap(), Role::Writer);
    assert_eq!(second.call_once("a", Input::Add(5)).unwrap().count, 1);
    assert_eq!((drain(&mut events), snapshots(&b.disk)), (vec![(2, Event::Added(2))], vec![0, 2]));
}

#[test]
fn a_writer_that_has_lost_its_lease_stands_by_again_and_makes_its_inputs_anew() {
    let (_, [a, b]) = machines();
    let (made, starts) = std::sync::mpsc::channel();
    let builder = Rules::default().on(&a.disk).inputs(move |_, _| Ok(made.send(())?));
    let first = builder.stream(a.stream()).open().unwrap();
    take_over(&a, &first);
    add_all(&first, [1]);
    let second = writer(&b, Rules::default());

    assert_fails!(first.call_once("a", Input::Add(2)), CallError::Unknown);
    assert_fails!(first.read(|_| ()), Error::Standby);
    finish(first.wait_for_role_async(Role::Standby)).unwrap();
    assert_eq!(second.call_once("a", Input::Add(2)).unwrap().balance, 3);
    drop(second);
    finish(first.wait_for_role_async(Role::Writer)).unwrap();
    assert_eq!(
        (first.call_once("a", Input::Add(2)).unwrap().count, starts.try_iter().count()),
        (2, 2)
    );
    assert!(!first.stats().has_failed);
}

#[test]
fn a_standby_whose_replay_differs_claims_only_behind_a_later_snapshot() {
    let ((_, [a, b, c]), rules) = (machines(), Rules::new());
    let first = writer(&a, rules);
    add_all(&first, [1]);
    let second = standby(&b, rules);
    // The amount 13 is another one for each thread that applies it.
    rules.set(|it| it.on_apply = Some(std::sync::Arc::new(move || rules.set(|it| it.bonus += 1))));
    add_all(&first, [13, 1]);
    finish(second.wait_for_role_async(Role::Mirror)).unwrap();
    assert_eq!(second.stats().differences, 1);
    assert_fails!(second.read_stale(|_| ()), Error::Standby);
    assert_fails!(rules.on(&c.disk).stream(c.stream()).open(), Error::Differs { .. });

    for _ in 0..3 {
        b.let_it_look();
        b.route.state.lock().clock += LEASE;
    }
    add_all(&first, [1]);
    let seen = balance(&first);
    first.close().unwrap();
    finish(second.wait_for_role_async(Role::Writer)).unwrap();
    assert_eq!(balance(&second), seen);
}

#[test]
fn version_2_stands_by_for_version_1_and_an_outdated_standby_ends() {
    let (_, [a, b, c]) = machines();
    let first = writer(&a, Rules::default());
    let second = b.disk.folder().durable(Branch::default).stream(b.stream()).open().unwrap();
    add_all(&first, [5, 2]);
    take_over(&b, &second);
    assert_eq!((second.read(|it| it.since).unwrap(), snapshots(&b.disk)), (2, vec![0, 2]));

    let outdated = standby(&c, Rules::default());
    assert_eq!(second.call(Input::Add(1).into()).unwrap().balance, 8);
    assert_fails!(finish(outdated.ended()), Error::OtherMachine { .. });
}

#[test]
fn a_standby_outlasts_the_pruning_and_closes_at_once() {
    let (_, [a, b]) = machines();
    let builder = Rules::default().on(&a.disk).history(Duration::ZERO, 0);
    let first = builder.stream(a.stream()).open().unwrap();
    take_over(&a, &first);
    let second = standby(&b, Rules::default());
    b.route.state.lock().is_cut = true;
    for _ in 0..4 {
        add_all(&first, [1; 100]);
        first.save().unwrap();
    }
    b.route.state.lock().is_cut = false;
    take_over(&b, &second);
    assert_eq!(balance(&second), 400);

    first.call(Input::Add(1)).unwrap_err();
    finish(first.wait_for_role_async(Role::Standby)).unwrap();
    first.close().unwrap();
    assert_fails!(first.wait_for_role(Role::Writer), Error::Closed);
}

#[test]
fn an_idle_writer_records_a_tick_for_its_daily_snapshot() {
    let ((_, [a]), rules) = (machines(), Rules::new());
    let bank = writer(&a, rules);
    let (saving, saves) = std::sync::mpsc::channel();
    rules.set(|it| it.on_save = Some(std::sync::Arc::new(move || _ = saving.send(()).ok())));
    let_pass(&a.disk, 86_400);
    saves.recv_timeout(LONG).unwrap();
    assert_eq!((bank.save().unwrap().get(), snapshots(&a.disk)), (1, vec![0, 1]));
}

#[test]
fn the_stream_of_a_bare_journal_is_refused() {
    let (_, [a, b]) = machines();
    let mut bare = a.writer().unwrap();
    bare.store_all([1]);
    assert_fails!(Rules::default().on(&b.disk).stream(b.stream()).open(), Error::BareJournal);
    bare.store_all([2]);
}
