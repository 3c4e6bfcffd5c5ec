//! What a mirror does with folders and streams that were pruned, restored, damaged or mixed up.

use mainspring::Seq;
use mainspring::journal::server_calls::Label;
use mainspring::journal::{Error, Raw, Stream, StreamRefusal};

use crate::decoding::message::{Kind, StreamMessage};
use crate::machine::{Machine, finish, machines, orders, save_and_prune, serve, writer_of};
use crate::simulation::{Fault, PIECE, Stored, World};
use crate::support::{
    HEADER, Running, SCHEMA, assert_fails, closed_journal, message, messages, read_after, segment,
};

/// Asserts that a standby on this machine neither claims nor changes its folder, and returns its error.
fn refusal_of(machine: &Machine) -> Result<(), Error> {
    let state =
        || (machine.files(), machine.disk.names("stream"), machine.route.world.lock().last());
    let before = state();
    let result = machine.claim(machine.disk.folder().mirror(&machine.stream()).unwrap()).map(drop);
    assert_eq!(state(), before);
    result
}

#[test]
fn after_a_prune_at_any_number_a_new_folder_has_the_same_book() {
    for count in 1..=10 {
        let (world, [a, b]) = machines();
        let mut writer = a.writer().unwrap();
        writer.store_all(1..=count);
        let saved = writer.journal.last();
        writer.journal.save(saved, &messages(1..=count).join(&b',')).unwrap();
        // The segment with the snapshot's number may begin only now.
        writer.store_all([count + 1]);
        writer.journal.prune(saved).unwrap();
        assert_eq!((b.book(), b.files()), (messages(1..=count + 1), a.files()));
        assert!(world.lock().purged >= count as u64);
    }
}

#[test]
fn a_mirror_has_not_caught_up_at_the_old_end_of_a_deposed_leader() {
    let (world, [a]) = machines();
    let mut writer = a.writer().unwrap();
    for count in 1..=8 {
        writer.store_all([count]);
        // Without the cut, a mirror that has reported too early would soon get the rest.
        let caught_up = (1..100).find_map(|cut_at| {
            let b = Machine::new(&world);
            let route = b.route.clone();
            let cut = move || route.state.lock().is_cut = true;
            b.route.state.lock().fault = Some((0, Fault::Deposed));
            b.route.state.lock().meddling = Some((cut_at, Box::new(cut)));
            b.mirror().ok().map(|mirror| mirror.last())
        });
        assert_eq!(caught_up, Some(writer.journal.last()));
    }
}

#[test]
fn the_next_prune_repeats_a_failed_purge() {
    let (world, [a]) = machines();
    let mut writer = a.writer().unwrap();
    writer.store_all(1..=8);
    world.lock().refuses_purges = true;
    assert_fails!(save_and_prune(&writer, &messages(1..=8)), Error::Unreachable { .. });
    world.lock().refuses_purges = false;
    writer.store_all([9]);
    writer.journal.prune(8.into()).unwrap();
    assert!(world.lock().purged > 6);
}

#[test]
fn blocks_pass_between_the_pieces_of_a_snapshot_also_over_a_restart_of_the_mirror() {
    let (world, [a, b]) = machines();
    let Running { journal, mut sender, engine: _engine } = a.writer().unwrap();
    journal.wait_for(sender.send_stamped(message(1)).unwrap()).unwrap();
    let state = vec![b'x'; 4 * PIECE];
    let is_block = |(_, bytes): &(Label, bytes::Bytes)| {
        StreamMessage::decode(bytes).unwrap().0.piece.kind == Kind::Blocks
    };
    // No event tells that the writer's thread waits for the lock, so the test tries until a block has passed.
    let passed = (0..10_000).find_map(|_| {
        let (first, mut sender) = (world.lock().last() + 1, sender.new_lane());
        let last = journal.last();
        let mut route = a.route.state.lock();
        let send = move || {
            sender.send(message(2)).unwrap();
            std::thread::yield_now();
        };
        route.meddling = Some((route.calls, Box::new(send)));
        drop(route);
        journal.save(last, &state).unwrap();
        journal.wait_for((last.get() + 1).into()).unwrap();
        let stored = world.lock();
        stored
            .messages
            .range(first..stored.last())
            .find(|(_, it)| is_block(it))
            .map(|(index, _)| (*index, last))
    });
    let (block, saved) = passed.expect("no block has passed");

    let mut rest = world.lock().messages.split_off(&(block + 1));
    b.mirror().unwrap().close().unwrap();
    world.lock().messages.append(&mut rest);
    b.mirror().unwrap().close().unwrap();
    assert_eq!(b.disk.folder().latest_snapshot().unwrap(), Some((saved, state)));
}

#[test]
fn the_reader_of_a_mirror_behind_the_purge_goes_on_from_the_snapshot() {
    let (_, [a, b]) = machines();
    let (mut writer, mut confirmed) = (a.writer().unwrap(), 0);
    serve(&mut writer, &mut confirmed, 1).unwrap();
    let mirror = b.mirror().unwrap();
    let mut reader = mirror.read_after(SCHEMA, Raw, Seq::ZERO).unwrap();
    reader.recv().unwrap();
    b.route.state.lock().is_cut = true;
    b.let_it_look();
    serve(&mut writer, &mut confirmed, 16).unwrap();
    b.route.state.lock().is_cut = false;

    assert_fails!(reader.recv(), Error::Pruned { .. });
    let (saved, state) = b.disk.folder().latest_snapshot().unwrap().unwrap();
    assert_eq!(state, orders(15).join(&b','));
    assert_eq!(
        mirror.read_after(SCHEMA, Raw, saved).unwrap().recv().unwrap().unwrap().seq.get(),
        16
    );
    assert_eq!((mirror.stats().messages_behind, b.files()), (0, a.files()));
}

#[test]
fn a_folder_with_records_that_the_stream_has_lost_has_diverged() {
    let (world, [a, b]) = machines();
    let mut writer = a.writer().unwrap();
    writer.store_all(1..=4);
    let backup = world.lock().clone();
    writer.store_all([5]);
    b.book();
    *world.lock() = backup;
    assert_fails!(writer.store(message(6)), Error::Diverged { .. });
    drop(writer);
    assert_fails!(refusal_of(&a), Error::Diverged { .. });
    assert_fails!(refusal_of(&b), Error::Diverged { .. });

    // A machine without these records notices nothing.
    let mut unaware = Machine::new(&world).writer().unwrap();
    save_and_prune(&unaware, &messages(1..=4)).unwrap();
    unaware.store_all(7..=9);
    assert_fails!(refusal_of(&a), Error::Diverged { .. });
    assert_fails!(refusal_of(&b), Error::Diverged { .. });
}

#[test]
fn no_reader_passes_a_message_that_is_missing_or_changed() {
    let spoilers: [fn(&mut Stored, u64); 3] = [
        |stored, index| _ = stored.messages.remove(&index),
        |stored, index| stored.messages.get_mut(&index).unwrap().1 = "foreign".into(),
        |stored, index| {
            let bytes = &mut stored.messages.get_mut(&index).unwrap().1;
            *bytes = StreamMessage { sum_before: 0, ..StreamMessage::decode(bytes).unwrap().0 }
                .encode()
                .0
                .into();
        },
    ];
    for spoil in spoilers {
        let (world, [a, b]) = machines();
        let mut writer = a.writer().unwrap();
        writer.store_all([1]);
        b.book();
        let index = world.lock().last() + 1;
        writer.store_all(2..=5);
        spoil(&mut world.lock(), index);
        assert_fails!(refusal_of(&b), Error::Diverged { .. });
        assert_eq!(read_after(&b.disk, 0).unwrap().len(), 1);
    }
}

#[test]
fn a_purge_without_a_snapshot_replaces_no_folder() {
    let (world, [a, b, c]) = machines();
    let mut writer = a.writer().unwrap();
    writer.store_all([1]);
    b.book();
    writer.store_all(2..=8);
    world.lock().purged = 9;
    assert_fails!(refusal_of(&b), Error::Diverged { .. });
    assert_fails!(refusal_of(&c), Error::Diverged { .. });
    assert_fails!(c.stream().status(), Error::Stream { reason: StreamRefusal::Altered, .. });
}

#[test]
fn a_backup_becomes_a_copy_unless_it_has_another_history_or_journal() {
    let (world, backup) = (World::default(), closed_journal(4));
    let [a, b, c] = [0; 3].map(|seed| Machine::with(&world, backup.fork(seed)));
    a.create().unwrap();
    a.writer().unwrap().store_all(5..=7);
    assert_eq!(b.book(), messages(1..=7));

    Running::on(&c.disk).store_all([9]);
    assert_fails!(refusal_of(&c), Error::Diverged { .. });
    let foreign = Machine::with(&world, closed_journal(4));
    assert_fails!(
        refusal_of(&foreign),
        Error::Stream { reason: StreamRefusal::ForeignFolder(_), .. }
    );

    save_and_prune(&a.writer().unwrap(), &messages(1..=7)).unwrap();
    let old = Machine::with(&world, backup);
    assert_fails!(refusal_of(&old), Error::Stream { reason: StreamRefusal::OldFolder(_), .. });
}

#[test]
fn an_old_writer_cannot_reach_a_new_stream_of_the_same_name() {
    let (world, [a, b, c]) = machines();
    let mut old = a.writer().unwrap();
    serve(&mut old, &mut 0, 7).unwrap();
    let mirror = b.mirror().unwrap();
    *world.lock() = Stored::default();
    assert_fails!(finish(mirror.claimed()), Error::Stream { reason: StreamRefusal::Missing, .. });
    assert_fails!(c.mirror(), Error::Stream { reason: StreamRefusal::Missing, .. });

    b.create().unwrap();
    assert_fails!(old.store(message(1)), Error::Stream { reason: StreamRefusal::Recreated, .. });
    drop(old);
    assert_eq!([a.book(), c.book()], [orders(7), orders(7)]);
}

#[test]
fn only_the_stream_changes_a_mirrored_folder_until_its_file_is_deleted() {
    let (_, [a]) = machines();
    a.writer().unwrap().store_all(1..=2);
    let folder = a.disk.folder();
    assert_fails!(folder.clone().open(SCHEMA, Raw), Error::Mirrored { .. });
    assert_fails!(folder.cut(&mut |_, _| {}), Error::Mirrored { .. });
    assert_fails!(a.disk.fork(0).folder().copy_to(&folder, &mut |_, _| {}), Error::Mirrored { .. });
    let mirror = a.mirror().unwrap();
    assert_fails!(a.mirror(), Error::InUse { .. });
    drop(mirror);

    // A user's file of that name was never in the way of a plain journal.
    for content in [None, Some(b"notes".to_vec())] {
        a.disk.put("stream", content);
        Running::on(&a.disk).store_all([3]);
    }
    assert_fails!(
        Machine::with(&World::default(), a.disk.clone()).create(),
        Error::Io { action: "replace", .. }
    );
}

#[test]
fn damage_in_a_folder_is_reported_and_never_uploaded() {
    let (world, [a]) = machines();
    a.writer().unwrap().store_all(1..=5);
    a.disk.edit("stream", |bytes| bytes[20] ^= 1);
    assert_eq!(a.book(), messages(1..=5));

    a.disk.edit(&segment(0), |bytes| bytes[HEADER + 40] ^= 1);
    let second = World::default();
    assert_fails!(Machine::with(&second, a.disk.fork(0)).create(), Error::Damaged { .. });
    assert_eq!(second.lock().token, None);
    a.disk.edit(&segment(3), |bytes| bytes[HEADER + 40] ^= 1);
    assert_fails!(a.mirror(), Error::Damaged { .. });
    assert_eq!(Machine::new(&world).book(), messages(1..=5));
}

#[test]
fn no_text_of_a_stream_shows_its_password() {
    let stream = Stream::at("tls://user:se%40cr/et@one:1,[::1]/book").unwrap();
    assert_eq!(stream.to_string(), "tls://one:1,[::1]/book");
    assert!(!format!("{:?}", stream.user("user", "secret")).contains("secret"));
    for rest in [
        "",
        "@one",
        "@one/",
        "@/book",
        "@one,/book",
        "@one:99999/book",
        "@one/a.b",
        "/book",
        "@one,nats://two/book",
        "@one,user:secret@two/book",
    ] {
        let error = Stream::at(&format!("nats://user:secret{rest}")).unwrap_err();
        assert!(!format!("{error} {error:?}").contains("secret"));
        assert!(matches!(error, Error::Stream { reason: StreamRefusal::Url(_), .. }));
    }
}

#[test]
fn a_mirror_can_begin_at_any_point_of_a_purge() {
    let (world, [a, b]) = machines();
    let (mut writer, mut confirmed) = (a.writer().unwrap(), 0);
    serve(&mut writer, &mut confirmed, 6).unwrap();
    b.book();
    serve(&mut writer, &mut confirmed, 16).unwrap();
    let all = world.lock().purged;
    for purged in 0..all {
        world.lock().purged = purged;
        assert_eq!(Machine::new(&world).book(), orders(16));
        assert_eq!(Machine::with(&world, b.disk.fork(0)).book(), orders(16));
    }
}

#[test]
fn a_mirror_shows_how_far_its_readers_are_behind_and_prepares_its_threads() {
    let (_world, [a, b]) = machines();
    let mut writer = a.writer().unwrap();
    writer.store_all(1..=4);
    let (started, names) = std::sync::mpsc::channel();
    let note = move || started.send(std::thread::current().name().unwrap().to_owned()).unwrap();
    let mirror = b.disk.folder().mirror(&b.stream().on_thread_start(note)).unwrap();
    let reader_after = |seq| mirror.read_after(SCHEMA, Raw, Seq::new(seq)).unwrap();
    let behind = || Vec::from_iter(mirror.stats().readers.iter().map(|it| it.records_behind));

    let (_stuck, mut live) = (reader_after(1).name("stuck"), reader_after(4).into_async().unwrap());
    assert_eq!(behind(), [3, 0]);
    writer.store_all(5..=11);
    (5..=11).for_each(|_| drop(finish(live.recv())));
    let _late = reader_after(8);
    assert_eq!(behind(), [10, 1, 3]);
    assert_fails!(reader_after(0).limit_backlog(1), Error::NoWriter);

    drop(writer);
    let mut writer = writer_of(b.claim(mirror).unwrap()).unwrap();
    writer.store_all([12]);
    let mut names = Vec::from_iter(names.iter().take(4));
    names.sort();
    assert_eq!(names, ["journal", "lease", "mirror", "read"].map(|it| format!("mainspring-{it}")));
}
