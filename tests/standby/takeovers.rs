//! When a standby claims, and what becomes of the old writer.

use std::time::Duration;

use mainspring::Seq;
use mainspring::journal::{Error, Postcard, Raw, Record, Role, StreamRefusal};

use crate::machine::{LEASE, Machine, finish, machines, orders, serve, writer_of};
use crate::support::{
    LONG, Running, SCHEMA, assert_fails, drain, engine_after, message, messages, messages_of,
    read_after,
};

const SHORT: Duration = Duration::from_millis(100);

#[test]
fn the_same_loop_reads_on_a_writer_a_standby_and_a_mirror() {
    let (_, [a, b, c]) = machines();
    let (standby, mirror) = (b.mirror().unwrap(), c.mirror().unwrap());
    let mut outside = c.disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
    let [mut standing, mut mirrored] =
        [&standby, &mirror].map(|it| it.read_after(SCHEMA, Raw, Seq::ZERO).unwrap());
    let mut writer = a.writer().unwrap();
    standby.stand_by("b");
    let roles = [writer.journal.stats(), standby.stats(), mirror.stats()].map(|it| it.role);
    assert_eq!(roles, [Role::Writer, Role::Standby, Role::Mirror]);

    writer.store_all(1..=4);
    let mut written = writer.journal.read_after(Seq::ZERO).unwrap();
    for index in 1..=5 {
        let due = Some(std::time::UNIX_EPOCH);
        let entry = written.recv_by(due).unwrap().unwrap();
        assert_eq!(entry.record == Record::Tick, index == 5);
        for reader in [&mut standing, &mut mirrored, &mut outside] {
            assert_eq!(reader.recv_by(due).unwrap().unwrap(), entry);
        }
    }

    // The close ends a lease of a day at once.
    writer.journal.close().unwrap();
    assert_eq!(standing.recv_timeout(LONG).unwrap(), None);
    writer_of(standby).unwrap().store_all([6]);
    assert_eq!(mirrored.recv().unwrap().unwrap().record, Record::Message(message(6)));
    assert_eq!((mirror.close().unwrap().get(), mirrored.recv().unwrap()), (6, None));
    assert_fails!(mirror.into_journal(SCHEMA, Raw), Error::Closed);
}

#[test]
fn only_one_leader_that_reports_the_same_end_for_a_lease_causes_a_claim() {
    let (world, [a, b]) = machines();
    let mut writer = a.writer().unwrap();
    let standby = b.mirror().unwrap();
    standby.stand_by("b");
    let most_of_a_lease_passes = || {
        b.let_it_look();
        b.route.state.lock().clock += LEASE * 3 / 5;
        b.let_it_look();
        assert_eq!(standby.stats().role, Role::Standby);
    };
    most_of_a_lease_passes();
    writer.store_all([1]);
    most_of_a_lease_passes();
    world.lock().term += 1;
    most_of_a_lease_passes();
    b.route.state.lock().is_cut = true;
    b.let_it_look();
    b.route.state.lock().is_cut = false;
    most_of_a_lease_passes();
    assert!(standby.stats().retries > 0);

    b.route.state.lock().clock += LEASE * 3 / 5;
    assert_eq!(finish(standby.claimed()).unwrap().get(), 1);
    assert_fails!(writer.store(message(2)), Error::Fenced);
    assert_fails!(writer.journal.save(1.into(), b"state"), Error::Fenced);
    assert_eq!(a.files(), b.files());
}

#[test]
fn an_idle_writer_learns_of_a_takeover() {
    let (_, [mut a, b]) = machines();
    a.lease = SHORT;
    let writer = a.writer().unwrap();
    let _new = b.writer().unwrap();
    assert_fails!(finish(writer.journal.ended()), Error::Fenced);
}

#[test]
fn a_standby_with_a_slow_program_skips_nothing_and_keeps_the_lease() {
    let (world, [a, mut b]) = machines();
    b.lease = SHORT;
    let standby = b.mirror().unwrap();
    let mut reader = standby.read_after(SCHEMA, Raw, Seq::ZERO).unwrap();
    a.writer().unwrap().store_all(1..=10);
    let standby = b.claim(standby).unwrap();

    let claim = world.lock().last();
    world.wait_until(|it| it.last() >= claim + 10);
    assert_eq!(messages_of(&drain(&mut reader).0), messages(1..=10));
    assert_eq!(b.stream().status().unwrap().writer.as_deref(), Some("standby"));
    drop(standby.into_journal(SCHEMA, Raw).unwrap());
    assert_eq!(b.stream().status().unwrap().writer, None);
}

#[test]
fn a_writer_whose_disk_hangs_loses_its_lease() {
    let (world, [mut a, b]) = machines();
    a.lease = SHORT;
    let mut writer = a.writer().unwrap();
    a.disk.stall(true);
    let seq = writer.sender.send_stamped(message(1)).unwrap();
    let has_block = |it: &crate::simulation::Stored| {
        it.messages[&it.last()].0 == mainspring::journal::server_calls::Label::Data
    };
    world.wait_until(has_block);
    let waited = writer.journal.wait_for_timeout(seq, 3 * SHORT);
    let is_silent = has_block(&world.lock());
    let new = b.writer();
    a.disk.stall(false);

    assert_fails!(waited, Error::Timeout);
    assert!(is_silent);
    assert_eq!(new.unwrap().journal.last(), seq);
    assert_fails!(finish(writer.journal.ended()), Error::Fenced);
}

#[test]
fn a_writer_that_was_frozen_over_a_takeover_and_a_prune_is_fenced() {
    let (world, [a, b]) = machines();
    let mut frozen = a.writer().unwrap();
    let next = world.lock().last() + 1;
    serve(&mut b.writer().unwrap(), &mut 0, 11).unwrap();
    assert!(world.lock().purged >= next);
    assert_fails!(frozen.store(message(1)), Error::Fenced);
}

#[test]
fn a_writer_that_is_cut_off_confirms_nothing_and_a_mirror_keeps_trying() {
    let (_, [a, b, c]) = machines();
    let (mut writer, mirror) = (a.writer().unwrap(), c.mirror().unwrap());
    let mut reader = writer.journal.read_after(Seq::ZERO).unwrap();
    [&a, &c].iter().for_each(|it| it.route.state.lock().is_cut = true);
    assert_fails!(writer.store(message(1)), Error::Unreachable { .. });
    assert_fails!(reader.recv(), Error::Unreachable { .. });
    assert_eq!(read_after(&a.disk, 0).unwrap(), []);

    b.writer().unwrap().store_all([2]);
    let cut_at = c.route.state.lock().clock;
    c.route.state.wait_until(|it| it.clock > cut_at + Duration::from_secs(130));
    c.route.state.lock().is_cut = false;
    let entry = mirror.read_after(SCHEMA, Raw, Seq::ZERO).unwrap().recv().unwrap().unwrap();
    assert_eq!(entry.record, Record::Message(message(2)));
}

#[test]
fn an_input_counts_a_message_as_handled_only_when_the_stream_has_it() {
    let (world, [a]) = machines();
    let builder = a.mirror().unwrap().into_journal(SCHEMA, Raw).unwrap();
    let engine = engine_after(Seq::ZERO);
    let (mut sender, mut input) = engine.channel();
    let progress = input.progress();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    let mut send = || finish(progress.wait_handled_async(sender.send_stamped(message(1)).unwrap()));
    send().unwrap();
    world.lock().is_full = true;
    send().unwrap_err();
    assert_fails!(journal.close(), Error::Stream { reason: StreamRefusal::Full(_), .. });
}

#[test]
fn timeouts_grow_until_a_slow_link_passes() {
    let (_, [a, b]) = machines();
    let mut writer = a.writer().unwrap();
    [&a, &b].iter().for_each(|it| it.route.state.lock().transfer_time = Duration::from_secs(3));
    writer.store_all([1]);
    assert_eq!((writer.journal.stats().retries, b.book()), (6, messages([1])));
}

#[test]
fn two_machines_write_in_turn_and_time_goes_on_beside_a_clock_that_is_behind() {
    let (_, [a, b]) = machines();
    a.disk.state().nanos = 1 << 50;
    let mut confirmed = 0;
    for (count, machine) in (1..).zip([&a, &b, &a, &b]) {
        let mut writer = machine.writer().unwrap();
        machine.disk.state().monotonic += Duration::from_secs(2);
        serve(&mut writer, &mut confirmed, count).unwrap();
    }
    assert_eq!((a.book(), b.book()), (orders(4), orders(4)));
    let entries = read_after(&a.disk, 0).unwrap();
    assert!(entries.is_sorted_by(|a, b| a.time + Duration::from_secs(1) < b.time));
}

#[test]
fn a_snapshot_after_the_close_allows_a_new_schema_until_a_standby_claims() {
    let (_, [a, b, c]) = machines();
    let mut old = a.writer().unwrap();
    old.store_all(1..=2);
    let last = old.journal.close().unwrap();
    old.journal.save(last, b"state").unwrap();

    let (standby, mirror) = (b.mirror().unwrap(), c.mirror().unwrap());
    assert_eq!(b.disk.folder().latest_snapshot().unwrap(), Some((last, b"state".into())));
    assert_fails!(mirror.read_after("test/2", Raw, 1.into()), Error::OtherSchema { .. });
    assert_fails!(mirror.read_after(SCHEMA, Raw, 3.into()), Error::Ahead { .. });
    let [mut stale, mut upgraded] =
        [SCHEMA, "test/2"].map(|it| mirror.read_after(it, Raw, last).unwrap());
    Running::start(standby.into_journal("test/2", Raw).unwrap()).unwrap().store_all([3]);

    assert_eq!(upgraded.recv().unwrap().unwrap().record, Record::Message(message(3)));
    assert_fails!(stale.recv(), Error::OtherSchema { .. });
    assert_fails!(stale.recv(), Error::OtherSchema { .. });
    assert_fails!(old.journal.save(last, b"other"), Error::InUse { .. });
}

#[test]
fn the_shape_travels_with_the_segments_and_binds_only_with_a_record() {
    let (world, [a, b, c]) = machines();
    let unused = b.mirror().unwrap().into_journal::<String>(SCHEMA, Postcard).unwrap();
    drop(unused.start(&engine_after(Seq::ZERO)).unwrap());

    let builder = a.mirror().unwrap().into_journal(SCHEMA, Postcard).unwrap().segment_bytes(1);
    let engine = engine_after(Seq::ZERO);
    let (mut sender, input) = engine.channel::<(u64, bool)>();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    (1..=5).for_each(|it| _ = journal.wait_for(sender.send_stamped((it, true)).unwrap()).unwrap());
    journal.save(4.into(), b"state").and_then(|()| journal.prune(4.into())).unwrap();
    journal.close().unwrap();
    assert!(world.lock().purged > 5);

    let second = crate::simulation::World::default();
    Machine::with(&second, a.disk.fork(0)).create().unwrap();
    for machine in [b, c, Machine::new(&second)] {
        let mirror = machine.mirror().unwrap();
        assert_eq!(machine.files(), a.files());
        assert_fails!(
            mirror.read_after::<(bool, u64)>(SCHEMA, Postcard, 4.into()),
            Error::OtherType { .. }
        );
        assert_fails!(
            mirror.into_journal::<(bool, u64)>(SCHEMA, Postcard),
            Error::OtherType { .. }
        );
    }
}

#[test]
fn one_server_that_refuses_ends_no_writer_while_the_others_elect() {
    let (_, [a]) = machines();
    let mut writer = a.writer().unwrap();
    {
        let (state, mut route) = (a.route.state.clone(), a.route.state.lock());
        (route.refusing, route.is_cut) = (Some(1), true);
        route.meddling = Some((route.calls + 100, Box::new(move || state.lock().is_cut = false)));
    }
    writer.store_all([1]);
    a.route.state.lock().is_cut = true;
    assert_fails!(writer.store(message(2)), Error::Unreachable { cause, .. } if cause.contains("login"));
}

#[test]
fn a_writer_that_a_reader_holds_back_keeps_its_lease_and_saves() {
    let (world, [mut a]) = machines();
    a.lease = Duration::from_millis(100);
    let mut writer = a.writer().unwrap();
    let _reader = writer.journal.read_after(Seq::ZERO).unwrap().limit_backlog(0).unwrap();
    writer.store_all([1]);
    writer.sender.send_stamped(message(2)).unwrap();
    writer.journal.save(Seq::new(1), b"state").unwrap();
    writer.journal.prune(Seq::new(1)).unwrap();

    let stored = world.lock().last();
    world.wait_until(|it| it.last() >= stored + 3);
    assert_eq!((writer.journal.last().get(), writer.journal.close().unwrap().get()), (1, 2));
}
