//! A state machine in a stream: it follows, takes over, and claims only while its replay agrees.

use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use fastrand::Rng;
use mainspring::journal::Role;
use mainspring::journal::durable::{CallError, Durable, Error, Refusal, StateMachine};
use smol::future::poll_once;

use crate::bank::{
    Bank, Branch, Event, Input, LONG, Note, Rules, add_all, assert_fails, balance, drain, let_pass,
    snapshots,
};
use crate::book::{Book, LARGE, Ledger, POOL, containers};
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
    assert_eq!((drain(&mut events), snapshots(&b.disk)), (vec![(2, Event::Added(2))], vec![0]));
}

#[test]
fn a_writer_that_has_lost_its_lease_stands_by_again_and_makes_its_inputs_anew() {
    let (_, [a, b]) = machines();
    let (made, starts) = mpsc::channel();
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
    first.save().unwrap();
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
    assert_eq!((second.read(|it| it.since).unwrap(), snapshots(&b.disk)), (2, vec![0]));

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
    let (saving, saves) = mpsc::channel();
    rules.set(|it| it.on_save = Some(std::sync::Arc::new(move || _ = saving.send(()).ok())));
    let_pass(&a.disk, 86_400);
    saves.recv_timeout(LONG).unwrap();
    assert_eq!((bank.save().unwrap().get(), snapshots(&a.disk)), (1, vec![0, 1]));
}

#[test]
fn slabs_keep_their_ids_through_takeovers_with_a_small_state_and_a_large_one() {
    for (seed, (orders, ballast)) in containers().enumerate() {
        let (mut rng, mut ledger) = (Rng::with_seed(seed as u64), Ledger::default());
        let (_, machines) = machines::<2>();
        let start = |machine: &Machine| {
            machine.route.state.lock().piece_bytes = Some(256 << 10);
            let first = move || Book::<false>::new(orders(), ballast);
            machine.disk.folder().durable(first).stream(machine.stream()).open().unwrap()
        };
        let mut writer = start(&machines[0]);
        take_over(&machines[0], &writer);

        for machine in machines.iter().cycle().skip(1).take(crate::effort::repeats(10) as usize) {
            let standby = start(machine);
            for _ in 0..2 {
                ledger.trade(&writer, &mut rng, 12);
                writer.save().unwrap();
            }
            // The standby has followed past the snapshot, which may be at the last record.
            let count = rng.usize(..2) * 3;
            ledger.trade(&writer, &mut rng, count);
            if rng.bool() {
                writer.close().unwrap();
            }
            take_over(machine, &standby);
            ledger.trade(&standby, &mut rng, 6);
            ledger.check(&standby);
            let last = standby.stats().applied;
            ledger.check_state(machine.disk.folder().replay::<Book<false>>(last).unwrap().state());
            assert_eq!(standby.stats().differences, 0);
            writer = standby;
        }
    }
}

#[test]
fn a_standby_of_the_next_version_converts_the_state_that_a_restart_would() {
    // The state is reloaded only since a replay has differed, which a standby that has followed does not know.
    for count_after_save in [0, 7] {
        let (mut rng, mut ledger) = (Rng::with_seed(1), Ledger::default());
        let (_, [a, b]) = machines();
        a.route.state.lock().piece_bytes = Some(256 << 10);
        let old = a.disk.folder().durable(|| Book::<false>::new(POOL(), LARGE));
        let old = old.stream(a.stream()).open().unwrap();
        take_over(&a, &old);
        let new = b.disk.folder().durable::<Book<true>>(|| unreachable!());
        let new = new.stream(b.stream()).open().unwrap();
        for _ in 0..3 {
            ledger.trade(&old, &mut rng, 7);
            old.save().unwrap();
        }
        ledger.trade(&old, &mut rng, count_after_save);
        assert_eq!(old.stats().differences, 1);

        old.close().unwrap();
        take_over(&b, &new);
        ledger.trade(&new, &mut rng, 3);
        let last = new.close().unwrap();
        ledger.check_state(b.disk.folder().replay::<Book<true>>(last).unwrap().state());
    }
}

/// Has the next call of a machine's route wait for the test. Returns what tells that it waits, and what lets it go on
/// by its drop.
fn hold_next_call(machine: &Machine) -> (mpsc::Receiver<()>, mpsc::Sender<()>) {
    let ((entered, entries), (permit, permits)) = (mpsc::channel(), mpsc::channel());
    let mut route = machine.route.state.lock();
    route.meddling =
        Some((route.calls, Box::new(move || _ = entered.send(()).map(|()| permits.recv()))));
    (entries, permit)
}

#[test]
fn a_read_waits_once_the_lease_has_run_out_and_never_returns_what_a_successor_has_changed() {
    for has_successor in [false, true] {
        let (_, [mut a, b]) = machines();
        a.lease = Duration::from_millis(100);
        let first = writer(&a, Rules::default());
        add_all(&first, [5]);

        // The acknowledgement of a mark comes after its lease, and that of the next mark does not come.
        let (entries, late) = hold_next_call(&a);
        entries.recv().unwrap();
        // No event tells that a lease has run out: a read compares its end with the clock.
        thread::sleep(a.lease);
        let (entries, permit) = hold_next_call(&a);
        drop(late);
        entries.recv().unwrap();

        let mut read = Box::pin(first.read_async(|bank| bank.balance));
        assert!(smol::block_on(poll_once(&mut read)).is_none());
        assert_eq!(first.read_stale(|bank| bank.balance).unwrap(), 5);
        let blocking = thread::spawn({
            let first = first.clone();
            move || first.read(|bank| bank.balance)
        });
        let second = has_successor.then(|| writer(&b, Rules::default()));
        second.iter().for_each(|second| add_all(second, [-5]));
        drop(permit);
        for result in [finish(read), blocking.join().unwrap()] {
            assert!(
                matches!((has_successor, &result), (false, Ok(5)) | (true, Err(Error::Standby))),
                "{result:?}"
            );
        }
    }
}

#[test]
fn a_close_releases_the_lease_while_the_state_is_being_encoded() {
    let ((_, [a, b]), rules) = (machines(), Rules::new());
    let first = rules.on(&a.disk).snapshot_every(2).stream(a.stream()).open().unwrap();
    take_over(&a, &first);
    let second = standby(&b, rules);
    let (entries, permit) = rules.hold_saves();
    add_all(&first, [1, 2]);
    entries.recv().unwrap();

    let closed = first.close_async();
    finish(second.wait_for_role_async(Role::Writer)).unwrap();
    assert_eq!(second.call(Input::Add(4)).unwrap().balance, 7);
    drop(permit);
    assert_eq!((finish(closed).unwrap().get(), snapshots(&a.disk)), (2, vec![0]));
    assert_eq!(first.stats().failed_snapshots, 0);
}

#[test]
fn a_close_gives_up_a_snapshot_that_is_on_its_way_to_the_stream() {
    let (_, [a, b]) = machines();
    let first = writer(&a, Rules::default());
    a.route.state.lock().piece_bytes = Some(1 << 20);
    first.call(Input::Note(Note("x".repeat(1 << 20)))).unwrap();
    first.save().unwrap();
    add_all(&first, [1]);
    a.route.state.lock().piece_bytes = None;

    let (entries, permit) = hold_next_call(&a);
    let saving = thread::spawn({
        let first = first.clone();
        move || first.save()
    });
    entries.recv().unwrap();
    let closed = first.close_async();
    while first.read(|_| ()).is_ok() {
        thread::yield_now();
    }
    drop(permit);
    assert_eq!(finish(closed).unwrap().get(), 2);
    assert_fails!(saving.join().unwrap(), Error::Closed);
    assert_eq!((balance(&writer(&b, Rules::default())), snapshots(&b.disk)), (1, vec![0, 1]));
}

#[test]
fn a_start_saves_what_brief_writers_have_left_unsaved() {
    let ((_, [a]), rules) = (machines(), Rules::new());
    a.route.state.lock().piece_bytes = Some(1 << 20);
    let bank = writer(&a, rules);
    bank.call(Input::Note(Note("x".repeat(20_000)))).unwrap();
    bank.close().unwrap();
    assert_eq!(snapshots(&a.disk), [0]);

    // With this history, a snapshot is due after 4 KiB.
    let bank = rules.on(&a.disk).history(Duration::MAX, 0).stream(a.stream()).open().unwrap();
    take_over(&a, &bank);
    assert_eq!(snapshots(&a.disk), [0, 1]);
}

#[test]
fn snapshots_that_are_thinned_out_still_count_for_the_size_of_the_stream() {
    const HISTORY: u64 = 100_000;
    let (world, [a]) = machines();
    a.route.state.lock().piece_bytes = Some(1 << 20);
    let builder = Rules::default().on(&a.disk).history(Duration::MAX, HISTORY).event_bytes_max(0);
    let bank = builder.stream(a.stream()).open().unwrap();
    take_over(&a, &bank);
    bank.call(Input::Note(Note("x".repeat(2000)))).unwrap();
    for _ in 0..80 {
        add_all(&bank, [1]);
        bank.save().unwrap();
    }
    let kept = snapshots(&a.disk);
    assert!(kept.len() <= 16 && (31..50).contains(&kept[0]), "{kept:?}");
    world.lock().assert_one_chain();
}

#[test]
fn the_stream_of_a_bare_journal_is_refused() {
    let (_, [a, b]) = machines();
    let mut bare = a.writer().unwrap();
    bare.store_all([1]);
    assert_fails!(Rules::default().on(&b.disk).stream(b.stream()).open(), Error::BareJournal);
    bare.store_all([2]);
}
