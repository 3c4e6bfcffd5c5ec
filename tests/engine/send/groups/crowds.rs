//! Groups keep their promises among many members, broadcasters and other groups, most of which are silent.

use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use mainspring::parts::WithInbox;
use mainspring::{
    Address, Broadcaster, Drive, Engine, Event, Idle, Merge, Notice, Outbox, Receiver, RecvError,
    SharedReceiver, Skipped, parts,
};

use crate::support::channels::read_all;
use crate::support::executors::{now_or_never, poll_until_asleep};
use crate::support::lanes::lanes;
use crate::support::{by_hand_with, engines, repeats};

#[test]
fn a_member_counts_and_finds_the_message_of_each_rare_broadcaster() {
    let room = Engine::new().group();
    let (mut member, mut speakers) = (room.subscribe(), lanes![room.broadcaster(); 300]);
    for (line, speaker) in speakers.iter_mut().enumerate() {
        speaker.send(line).unwrap();
        assert_eq!((member.len(), read_all(&mut member)), (1, vec![line]));
    }
}

#[test]
fn a_merge_finds_the_next_broadcast_of_groups_that_have_become_quiet() {
    let engine = Engine::new();
    let mut feeds = Vec::from_iter((0..100).map(|_| engine.group().broadcaster()));
    let mut merge = Merge::new(feeds.iter().map(|feed| feed.group().subscribe())).unwrap();
    for feed in &mut feeds {
        (0..5).for_each(|quote| feed.send(quote).unwrap());
        assert_eq!(merge.try_handle_batch(9, |_, _| ()), Ok(5));
    }
    (0..2_000).for_each(|_| _ = merge.try_recv().unwrap_err());

    for feed in &mut feeds {
        feed.send(7).unwrap();
        assert_eq!(merge.try_recv().unwrap().1, 7);
    }
}

#[test]
fn a_broadcast_beside_a_held_shard_is_found_and_counted() {
    for asks_len in [false, true] {
        let mut feed = Engine::new().group().broadcaster();
        let mut member = feed.group().subscribe();
        assert!(member.try_recv().is_err());
        parts::hold_shard_and_stop(&member.address(), || feed.send(1).unwrap());
        assert!(!asks_len || member.len() == 1);
        assert_eq!(read_all(&mut member), [1]);
    }
}

/// Goal: order, exact gaps and progress behind bookmarks. Method: a member of three groups, with a sender and notices,
/// reads now and then.
#[test]
fn a_member_that_is_behind_in_several_groups_gets_one_order() {
    for seed in 0..repeats(1_000) {
        let mut random = fastrand::Rng::with_seed(seed);
        let capacity = if seed % 4 == 0 { 512 } else { 1 << random.u8(..4) };
        let engine =
            Engine::builder().capacity(capacity).inbox(1 << random.u8(..3)).build().unwrap();
        let groups = [(); 3].map(|()| engine.group());
        let mut member =
            if seed % 4 == 0 { groups[0].subscribe() } else { groups[0].subscribe_skipping() };
        let (address, progress) = (member.address(), member.progress());
        groups.iter().for_each(|group| group.join(&address).unwrap());
        let mut feeds = [0, 0, 1, 2].map(|group| groups[group].broadcaster());
        let mut own = engine.sender(&address).unwrap();

        // Each event is for the member, and each message has its number and whether it is a broadcast.
        let (mut sent, mut accounted, mut told) = (0, 0, 0);
        let mut read = |events: usize| {
            for event in std::iter::from_fn(|| member.try_recv_event().ok()).take(events) {
                let (seq, count, ends_gaps) = match event {
                    Event::Message(seq, (number, is_own)) if seq.get() == number => {
                        (seq, 1, is_own)
                    }
                    Event::Notice(seq, notice) => notice
                        .get::<Skipped>()
                        .map_or((seq, 1, true), |gap| (seq, gap.count, false)),
                    Event::Clock(seq) => (seq, 0, true),
                    other => panic!("{seed}: {other:?}"),
                };
                accounted += count;
                assert!(seq.get() > std::mem::replace(&mut told, seq.get()), "{seed}");
                assert!(accounted >= told && (!ends_gaps || accounted == told), "{seed}");
                assert!(count == 0 || progress.now() < seq, "{seed}");
            }
        };
        for _ in 0..300 {
            let feed = &mut feeds[random.usize(..4)];
            match random.u8(..40) {
                0 => read(random.usize(..20)),
                1 => *feed = feed.new_lane(),
                2 | 3 => {
                    assert!(feed.group().leave(&address) && feed.group().join(&address).is_ok());
                }
                4 => sent = engine.notify(&address, Notice::new(())).unwrap().wait().unwrap().get(),
                5 if own.len() < capacity => {
                    sent = own.send_stamped((sent + 1, true)).unwrap().get();
                }
                _ => sent = feed.send_stamped((sent + 1, false)).unwrap().get(),
            }
        }
        read(usize::MAX);
        assert_eq!((accounted, progress.now().get(), member.len()), (sent, sent, 0), "{seed}");
    }
}

/// Sends pictures, and returns how many the lane has kept at most.
fn kept_at_most(viewers: usize, mut feed: Broadcaster<Arc<()>>, is_shared: bool) -> usize {
    let mut viewers = Vec::from_iter((0..viewers).map(|_| feed.group().subscribe()));
    let (shared, picture) = (feed.new_lane().into_shared(), Arc::new(()));
    let round = |_| {
        if is_shared { shared.send(picture.clone()) } else { feed.send(picture.clone()) }.unwrap();
        viewers.iter_mut().for_each(|viewer| drop(viewer.recv().unwrap()));
        Arc::strong_count(&picture) - 1
    };
    let most = (0..300).map(round).max().unwrap();
    if is_shared {
        shared.reclaim();
    } else {
        feed.reclaim();
    }
    assert_eq!(Arc::strong_count(&picture), 1);
    most
}

#[test]
fn broadcasts_are_dropped_soon_after_their_last_reader() {
    for is_shared in [false, true] {
        let kept = [0, 1, 64]
            .map(|viewers| kept_at_most(viewers, Engine::new().group().broadcaster(), is_shared));
        assert!(kept[0] == 1 && kept[1] <= 64 && kept[2] <= 64, "{kept:?}");
        let prefaulted = Engine::new().options().prefault().group().unwrap();
        assert_eq!(kept_at_most(1, prefaulted.broadcaster(), is_shared), 300);
    }
}

#[test]
fn the_next_send_drops_what_the_last_member_has_left() {
    let (mut feed, picture) = (Engine::new().group().broadcaster(), Arc::new(()));
    let viewer = feed.group().subscribe();
    (0..10).for_each(|_| feed.send(picture.clone()).unwrap());
    assert!(parts::is_streaming(&feed));
    drop(viewer);
    for _ in 0..5 {
        feed.send(picture.clone()).unwrap();
        assert_eq!(Arc::strong_count(&picture), 2);
    }
}

/// Goal: no form of sending or receiving loses its place when a lane goes on in its next ring or piece.
#[test]
fn runs_and_batches_span_the_rings_of_a_lane() {
    for seed in 0..repeats(200) {
        let (mut random, engine) =
            (fastrand::Rng::with_seed(seed), Engine::builder().capacity(128).build().unwrap());
        let (mut tx, mut rx) = engine.channel::<[u64; 64]>();
        let (shared, mut feed) = (tx.new_lane().into_shared(), engine.group().broadcaster());
        feed.group().join(&rx.address()).unwrap();
        let (mut sent, mut received) = (0, Vec::new());
        for most in (1..40).chain([60; 30]) {
            let count = random.usize(..=most).min(128 - rx.len());
            let values = (sent..sent + count as u64).map(|value| [value; 64]);
            sent += count as u64;
            match (seed % 3, random.bool()) {
                (0, true) => assert_eq!(tx.send_batch(values).ok(), Some(count)),
                (0, false) => values.for_each(|value| tx.try_send(value).unwrap()),
                (1, true) => assert_eq!(feed.send_batch(values).ok(), Some(count)),
                (1, false) => values.for_each(|value| feed.try_send(value).unwrap()),
                (_, true) => assert_eq!(shared.send_batch(values).ok(), Some(count)),
                (_, false) => shared
                    .try_reserve_many(count)
                    .unwrap()
                    .zip(values)
                    .for_each(|(permit, value)| permit.send(value).unwrap()),
            }
            let count = random.usize(..=most / 2);
            match random.u8(..4) {
                0 => received.extend((0..count).flat_map(|_| rx.try_recv()).map(|it| it.1[63])),
                1 => received.extend((0..count).flat_map(|_| rx.try_recv_ref().map(|it| it[63]))),
                2 => _ = rx.try_handle_batch(count, |_, value| received.push(value[63])),
                _ => _ = rx.try_handle_batch_ref(count, |_, value| received.push(value[63])),
            }
        }
        let rest = if seed % 3 == 1 { read_all(&mut rx) } else { rx.into_unread() };
        assert!(received.into_iter().chain(rest.iter().map(|it| it[63])).eq(0..sent), "{seed}");
    }
}

#[test]
fn a_quiet_lane_writes_only_to_its_first_kilobytes() {
    let (mut tx, mut rx) = Engine::new().channel();
    let slot_of_next = |_| {
        tx.send([0_u64; 8]).unwrap();
        rx.recv_ref().unwrap().as_ptr().addr()
    };
    let slots = std::collections::BTreeSet::from_iter((0..3_000).map(slot_of_next));
    assert!(slots.last().unwrap() - slots.first().unwrap() < 4_096);
}

#[test]
fn no_lane_that_ends_later_costs_a_closed_member_a_message() {
    let room = Engine::builder().capacity(4).build().unwrap().group();
    let (mut member, mut old) = (room.subscribe_skipping(), room.broadcaster());
    (0..3).for_each(|line| _ = old.send_stamped(line).unwrap());
    (3..8).for_each(|line| room.broadcaster().send(line).unwrap());
    member.close();
    drop(old);
    assert_eq!(read_all(&mut member), [0, 1, 2, 4, 5, 6, 7]);
}

#[test]
fn the_end_of_a_lane_or_a_membership_moves_no_progress_past_a_notice() {
    let engine = Engine::new();
    let ((mut tx, mut rx), mut feed) = (engine.channel(), engine.group().broadcaster());
    let (address, progress) = (rx.address(), rx.progress());
    feed.group().join(&address).unwrap();
    assert!(tx.send(0).is_ok() && feed.send(0).is_ok() && read_all(&mut rx).len() == 2);
    let notices =
        [(); 3].map(|()| engine.notify(&address, Notice::new(())).unwrap().wait().unwrap());
    feed.group().leave(&address);
    feed.send_stamped(1).unwrap();
    drop(tx);
    engine.run_until_idle();
    for seq in notices {
        assert!(matches!(rx.try_recv_event(), Ok(Event::Notice(at, _)) if at == seq));
        assert!(progress.now() < seq);
    }
}

#[test]
fn a_lane_does_not_concern_members_from_before_or_after_its_time() {
    let (engine, value) = (by_hand_with(4, 4), Arc::new(()));
    let room = engine.group();
    let mut early = room.subscribe();
    room.leave(&early.address());
    let mut speaker = room.broadcaster();
    speaker.send(value.clone()).unwrap();
    let late = room.subscribe();
    drop(speaker);
    assert_eq!((early.len(), late.len(), Arc::strong_count(&value)), (0, 0, 1));
    engine.run_until_idle();
    assert!(early.try_recv().unwrap_err().is_empty());
}

/// The dispatcher thread can meet a join in the pass for which the call waits.
#[test]
fn a_try_finds_its_broadcast_while_others_join() {
    let engine = Engine::builder().drive(Drive::thread(Idle::Park)).build().unwrap();
    let (mut feed, other) = (engine.group().broadcaster(), engine.group::<()>());
    let mut merge = Merge::from(feed.group().subscribe());
    let joins = repeats(20_000);
    let visitor = std::thread::spawn(move || {
        for _ in 0..joins {
            drop(other.subscribe());
        }
    });
    for value in (0_u64..).take_while(|_| !visitor.is_finished()) {
        feed.send(value).unwrap();
        assert_eq!(merge.try_recv().map(|it| it.1), Ok(value));
    }
    visitor.join().unwrap();
}

/// The worker's first look takes the sender's ring, and cannot run the pass.
#[test]
fn a_task_does_not_park_after_the_end_of_its_last_sender() {
    let engine = Engine::new();
    let (sender, mut member) = engine.channel();
    let mut speaker = engine.group().broadcaster();
    speaker.group().join(&member.address()).unwrap();
    let silent = sender.new_lane();
    speaker.send(1).unwrap();
    let _group = speaker.group().clone();
    drop((sender, speaker));
    assert_eq!(read_all(&mut member), [1]);
    poll_until_asleep(&mut member.recv_async(), Waker::noop());

    let (address, worker) = (member.address(), member.into_shared());
    let mut call = worker.recv_async();
    parts::hold_shard(&address, || {
        drop(silent);
        assert_eq!(now_or_never(&mut call), None);
    });
    assert_eq!(now_or_never(&mut call), Some(Err(RecvError::Closed)));
}

/// Sends by random ones of many sources, in bursts, and compares `len` with the number of messages on their way.
fn check_len<R>(
    engine: &Engine,
    receivers: usize,
    combine: impl FnOnce(Vec<Receiver<u8>>) -> R,
    len: fn(&R) -> usize,
    receive: fn(&mut R) -> bool,
) {
    let receiver = |_| engine.options().inbox(4).receiver().unwrap();
    let receivers = Vec::from_iter((0..receivers).map(receiver));
    let mut random = fastrand::Rng::with_seed(1);
    let source = |address: &Address<u8>, kind: usize| -> Box<dyn FnMut()> {
        if kind == 0 {
            let mut sender = engine.sender(address).unwrap();
            Box::new(move || sender.send(0).unwrap())
        } else if kind == 1 {
            let mut broadcaster = engine.group().broadcaster();
            broadcaster.group().join(address).unwrap();
            Box::new(move || broadcaster.send(0).unwrap())
        } else {
            let mut outbox = engine.outbox();
            let target = outbox.add(address).unwrap();
            Box::new(move || outbox.send(target, 0).unwrap())
        }
    };
    let addresses = Vec::from_iter(receivers.iter().map(Receiver::address));
    let nth_source = |nth: usize| source(&addresses[nth % addresses.len()], nth % 3);
    let mut sources = Vec::from_iter((0..210).map(nth_source));
    let (mut reader, mut unread) = (combine(receivers), 0);

    for step in 0..repeats(4_000) {
        let nth = random.usize(..sources.len());
        match random.u8(..16) {
            0 => sources[nth] = nth_source(nth),
            1 => engine.run_until_idle(),
            2..=9 if unread < 500 => {
                let count = if step % 64 == 0 { 300 } else { random.usize(1..4) };
                (0..count).for_each(|_| sources[nth]());
                unread += count;
            }
            _ => unread -= (0..1 << random.u8(..7)).take_while(|_| receive(&mut reader)).count(),
        }
        // A count leaves traces by which the next one finds the same lanes.
        if random.u8(..4) == 0 {
            assert_eq!(len(&reader), unread, "at step {step}");
        }
    }
}

#[test]
fn len_finds_each_message_among_many_silent_sources() {
    for engine in engines().into_iter().take(2) {
        check_len(&engine, 1, |mut all| all.remove(0), Receiver::len, |it| it.try_recv().is_ok());
        let share = |mut all: Vec<Receiver<u8>>| all.remove(0).into_shared();
        check_len(&engine, 1, share, SharedReceiver::len, |it| it.try_recv().is_ok());
        for inputs in [2, 105] {
            let merge = |all| Merge::<u8>::new(all).unwrap();
            check_len(&engine, inputs, merge, Merge::len, |it| it.try_recv().is_ok());
        }
    }
}

#[test]
fn an_outbox_that_follows_each_change_selects_as_a_new_one_does() {
    let engine = Engine::new();
    let (group, mut outbox) = (engine.group(), engine.outbox());
    let _keeps_members_open = group.broadcaster();
    let mut members = Vec::from_iter((0..40).map(|_| group.subscribe()));
    let target = outbox.add_group(&group).unwrap();
    let mut random = fastrand::Rng::with_seed(1);

    for round in 0..120 {
        for _ in 0..random.u8(1..4) {
            let member = members.remove(random.usize(..members.len()));
            member.keep_open().unwrap();
            match random.u8(..4) {
                0 => drop(member),
                1 => member.close(),
                2 => assert!(group.remove(&member.address())),
                _ => {
                    assert!(group.leave(&member.address()));
                    group.join(&member.address()).unwrap();
                    members.push(member);
                }
            }
            members.resize_with(40, || group.subscribe());
        }

        // One turn for each member, in the order of joining.
        (0..40).for_each(|turn| outbox.send_next(target, turn).unwrap());
        let turns = Vec::from_iter(members.iter_mut().map(read_all));
        assert!((0..40).all(|nth| turns[nth] == [(turns[0][0] + nth) % 40]), "{turns:?}");

        if round % 30 == 29 {
            let mut keys_by = |outbox: &mut Outbox, target| {
                (0..200).for_each(|key| outbox.send_keyed(target, &key, key).unwrap());
                Vec::from_iter(members.iter_mut().map(read_all))
            };
            let mut new = engine.outbox();
            let new_target = new.add_group(&group).unwrap();
            assert_eq!(keys_by(&mut outbox, target), keys_by(&mut new, new_target));
        }
    }
}

#[test]
fn an_outbox_frees_the_lane_of_a_dropped_member_that_no_key_selects() {
    let engine = Engine::new();
    let (group, mut outbox) = (engine.group(), engine.outbox());
    let mut members = Vec::from_iter((0..20).map(|_| group.subscribe()));
    let target = outbox.add_group(&group).unwrap();
    outbox.send_keyed(target, &7, ()).unwrap();
    members.retain(|member| !member.is_empty());
    outbox.send_keyed(target, &7, ()).unwrap();
    assert!(format!("{outbox:?}").contains("targets: 1,"), "{outbox:?}");
}

#[test]
fn members_that_come_and_go_take_no_turns_from_the_others() {
    for visitors in 1..=3 {
        let engine = Engine::new();
        let (group, mut outbox) = (engine.group(), engine.outbox());
        let members = Vec::from_iter((0..64).map(|_| group.subscribe()));
        let target = outbox.add_group(&group).unwrap();
        for _ in 0..3 * (64 + visitors) {
            let _visitors = Vec::from_iter((0..visitors).map(|_| group.subscribe()));
            outbox.send_next(target, ()).unwrap();
        }
        assert!(members.iter().all(|member| member.len() == 3));
    }
}

#[test]
fn an_outbox_reports_a_closed_engine_also_after_its_members_have_changed() {
    let engine = Engine::new();
    let (group, mut outbox) = (engine.group(), engine.outbox());
    let [dropped, _stays] = [group.subscribe(), group.subscribe()];
    let target = outbox.add_group(&group).unwrap();
    drop(dropped);
    assert!(engine.close(Duration::ZERO).is_clean());
    assert!(outbox.try_send_next(target, ()).unwrap_err().is_closed());
}

#[test]
fn len_leaves_out_what_a_member_has_lost_among_silent_broadcasters() {
    let room = Engine::builder().capacity(4).build().unwrap().group();
    let mut member = room.subscribe_skipping();
    let mut writers: Vec<_> = (0..50).map(|_| room.broadcaster()).collect();
    writers.iter_mut().for_each(|writer| writer.send(0).unwrap());
    assert_eq!(read_all(&mut member).len(), 50);

    writers[0].send(1).unwrap();
    (2..=9).for_each(|line| writers[1].send(line).unwrap());
    assert_eq!((member.len(), read_all(&mut member)), (5, vec![1, 6, 7, 8, 9]));
}

#[test]
fn reports_keep_the_order_of_members_and_lanes_when_one_goes() {
    let engine = Engine::new();
    let group = engine.group::<u8>();
    let [gone, first, _second, _third] = [(); 4].map(|()| group.subscribe());
    let [silent, mut speakers @ ..] = [(); 4].map(|()| group.broadcaster());
    for (speaker, lines) in speakers.iter_mut().zip(1..) {
        speaker.send_batch(0..lines).unwrap();
    }
    drop((gone, silent));
    engine.run_until_idle();

    assert_eq!(speakers[0].slowest().unwrap().member, first.address());
    let stats = engine.stats();
    assert!(stats.receivers[0].lanes.iter().map(|lane| lane.sent).eq(1..=3));
}
