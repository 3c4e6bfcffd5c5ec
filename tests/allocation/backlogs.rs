//! The memory of inboxes: little while a receiver is idle, bounded by its lanes while it is stuck, and returned after a
//! rare backlog and after ends are dropped.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use mainspring::{Broadcaster, Engine, Group, Merge, Receiver, Sender, parts};

use super::{asked_by, kept_by};
use crate::lanes::lanes;

/// What the manual gives for one run in an overflow queue.
const RUN_BYTES: usize = 32;

/// Sends so many broadcasts, each of which is a run of its own.
fn send_runs(engine: &Engine, feed: &mut Broadcaster<u8>, count: usize) {
    for _ in 0..count {
        feed.try_send(0).unwrap();
        engine.pass();
        // A backlog joins runs whose numbers are adjacent.
        engine.marker().mark().unwrap();
    }
}

fn read_all(rx: &mut Receiver<u8>) -> usize {
    std::iter::from_fn(|| rx.try_recv().ok()).count()
}

fn group_of(engine: &Engine, capacity: usize) -> Group<u8> {
    engine.options().capacity(capacity).group().unwrap()
}

#[test]
fn an_idle_receiver_or_member_takes_at_most_four_kilobytes() {
    const COUNT: usize = 1000;
    let engine = Engine::new();
    let group = engine.group::<u8>();
    let mut feed = group.broadcaster();
    let kinds: [(&str, &dyn Fn() -> Receiver<u8>); 3] = [
        ("a receiver", &|| engine.receiver()),
        ("a member", &|| group.subscribe()),
        ("a skipping member", &|| group.subscribe_skipping()),
    ];
    for (kind, make) in kinds {
        let mut receivers = Vec::new();
        let bytes = kept_by(|| {
            receivers.extend((0..COUNT).map(|_| make()));
            for _ in 0..40 {
                send_runs(&engine, &mut feed, 1);
                receivers.iter_mut().for_each(|rx| _ = read_all(rx));
            }
        });
        let each = bytes / COUNT as isize;
        assert!(each <= 4096, "{kind} takes {each} bytes");
    }
}

/// The bound of the manual is broadcasters × capacity × 56 bytes, for any number of members. A queue grows by doubling.
#[test]
fn stuck_members_take_what_the_lanes_allow() {
    for (members, broadcasters, capacity) in [(3, 2, 256), (80, 4, 2048)] {
        let engine = Engine::new();
        let group = group_of(&engine, capacity);
        let mut stuck: Vec<_> = (0..members).map(|_| group.subscribe()).collect();
        let mut feeds: Vec<_> = (0..broadcasters).map(|_| group.broadcaster()).collect();
        feeds.iter_mut().for_each(|feed| send_runs(&engine, feed, 1));

        let bytes = kept_by(|| {
            for _ in 1..capacity {
                feeds.iter_mut().for_each(|feed| send_runs(&engine, feed, 1));
            }
            assert!(feeds.iter_mut().all(|feed| feed.try_send(0).is_err()));
        });
        let bound = broadcasters * capacity * 56;
        assert!((bound / 2..=2 * bound).contains(&(bytes as usize)), "{bytes} bytes of {bound}");
        assert!(stuck.iter_mut().all(|rx| read_all(rx) == broadcasters * capacity));
    }
}

/// Its broadcasters go on for ever, and others come and go.
#[test]
fn a_stuck_skipping_member_takes_no_more_as_time_passes() {
    for capacity in [16, 256] {
        let engine = Engine::new();
        let group = group_of(&engine, capacity);
        let (mut stuck, mut feed) = (group.subscribe_skipping(), group.broadcaster());
        let mut rounds = |count| {
            for round in 0..count {
                send_runs(&engine, &mut feed, 3);
                send_runs(&engine, &mut group.broadcaster(), round % 3);
                if round % 16 == 0 {
                    assert!(group.leave(&stuck.address()));
                    group.join(&stuck.address()).unwrap();
                }
            }
        };
        // Keeps the receiver open while it is no member.
        let _source = engine.sender(&stuck.address()).unwrap();

        let early = kept_by(|| rounds(1_500));
        let later = kept_by(|| rounds(6_000));
        assert!(later <= early / 4, "{early} bytes after 1,500 rounds, then {later} more");
        assert_eq!(read_all(&mut stuck) as u64 + stuck.missed(), 7_500 * 4);
    }
}

/// The broadcaster gets the sender's key before a pass has learned of the sender's end.
#[test]
fn a_stuck_skipping_member_takes_no_more_after_a_sender_has_left() {
    let engine = Engine::new();
    let group = group_of(&engine, 16);
    let stuck = group.subscribe_skipping();
    let (sender, _first) = (engine.sender(&stuck.address()).unwrap(), group.broadcaster());
    drop(sender);
    let mut feed = group.broadcaster();
    let bytes = kept_by(|| send_runs(&engine, &mut feed, 10_000));
    assert!(bytes < 1_000 * RUN_BYTES as isize, "{bytes} bytes");
}

#[test]
fn a_prefaulted_sender_allocates_nothing_for_its_first_messages() {
    let (tx, mut rx) = Engine::new().options::<u8>().prefault().channel().unwrap();
    let mut senders = [tx.new_lane(), tx];
    let asked = asked_by(|| {
        senders.iter_mut().for_each(|tx| tx.send(0).unwrap());
        senders.iter_mut().for_each(|tx| _ = tx.send_stamped(0).unwrap());
        assert_eq!(read_all(&mut rx), 4);
    });
    assert_eq!(asked, (0, 0));
}

#[test]
fn a_backlog_that_repeats_allocates_nothing() {
    for (len, skips) in [(100, false), (100, true), (5_000, false), (5_000, true)] {
        let engine = Engine::new();
        let group = group_of(&engine, 8192);
        let mut rx = if skips { group.subscribe_skipping() } else { group.subscribe() };
        let mut feed = group.broadcaster();
        // A quiet time lies between two backlogs.
        let mut round = |_| {
            send_runs(&engine, &mut feed, len);
            assert_eq!(read_all(&mut rx), len);
            for _ in 0..len {
                send_runs(&engine, &mut feed, 1);
                assert_eq!(read_all(&mut rx), 1);
            }
        };
        (0..2).for_each(&mut round);
        assert_eq!(asked_by(|| (0..4).for_each(&mut round)), (0, 0), "{len} runs");
    }
}

#[test]
fn a_prefaulted_member_allocates_nothing_for_its_first_backlog() {
    let engine = Engine::new();
    let group = engine.options().capacity(4096).prefault().group().unwrap();
    let mut members = [group.subscribe(), group.subscribe_skipping()];
    let mut feeds = [group.broadcaster(), group.broadcaster()];
    feeds.iter_mut().for_each(|feed| send_runs(&engine, feed, 1));
    assert!(members.iter_mut().all(|rx| read_all(rx) == 2));

    let asked = asked_by(|| {
        feeds.iter_mut().for_each(|feed| send_runs(&engine, feed, 4096));
        assert!(members.iter_mut().all(|rx| read_all(rx) == 2 * 4096));
    });
    assert_eq!(asked, (0, 0));
}

#[test]
fn a_prefaulted_group_with_one_broadcaster_takes_fifty_bytes_for_each_slot() {
    let engine = Engine::new();
    let mut handles = None;
    let bytes = kept_by(|| {
        let group = engine.options::<u64>().capacity(65_536).prefault().group().unwrap();
        handles = Some((group.subscribe(), group.broadcaster()));
    });
    assert!(bytes < 65_536 * (50 + 8) + 32_768, "{bytes} bytes");
}

/// Goal: the longest backlog fits. Method: each message is a run, the member does not read, and a lost message of the
/// first lane follows each kept one of the others.
#[test]
fn a_prefaulted_group_allocates_nothing_for_lost_messages_between_kept_ones() {
    for (capacity, lanes) in [(1, 1), (1, 2), (256, 1), (256, 2), (256, 3)] {
        let engine = Engine::new();
        let group = engine.options().capacity(capacity).prefault().group().unwrap();
        let mut stuck = group.subscribe_skipping();
        let mut busy = group.broadcaster();
        let mut others = Vec::from_iter((1..lanes).map(|_| group.broadcaster()));
        send_runs(&engine, &mut busy, 1);
        assert_eq!(read_all(&mut stuck), 1);

        let asked = asked_by(|| {
            for nth in 0..capacity * others.len() {
                send_runs(&engine, &mut others[nth / capacity], 1);
                send_runs(&engine, &mut busy, 1);
            }
            send_runs(&engine, &mut busy, 20 * capacity);
            assert!(read_all(&mut stuck) > capacity * others.len());
        });
        assert_eq!(asked, (0, 0), "{lanes} lanes of {capacity}");
    }
}

#[test]
fn memory_returns_after_a_rare_large_backlog() {
    for skips in [false, true] {
        let engine = Engine::new();
        let group = group_of(&engine, 16_384);
        let mut rx = if skips { group.subscribe_skipping() } else { group.subscribe() };
        let mut feed = group.broadcaster();
        send_runs(&engine, &mut feed, 1);

        let at_peak = kept_by(|| send_runs(&engine, &mut feed, 10_000));
        let afterwards = at_peak + kept_by(|| assert_eq!(read_all(&mut rx), 10_001));
        assert!(at_peak > 300_000 && afterwards < 1024, "{at_peak} bytes, then {afterwards}");
    }
}

#[test]
fn memory_returns_when_backlogs_have_stopped() {
    let engine = Engine::new();
    let (mut tx, mut rx) = engine.options::<u8>().capacity(4096).channel().unwrap();
    tx.send(0).unwrap();
    rx.recv().unwrap();

    let while_repeated = kept_by(|| {
        for _ in 0..3 {
            (0..2_000).for_each(|_| parts::send_with_pass(&mut tx, 0).unwrap());
            assert_eq!(read_all(&mut rx), 2_000);
        }
    });
    let change = kept_by(|| {
        for _ in 0..70_000 {
            tx.send(0).unwrap();
            rx.recv().unwrap();
        }
    });
    let afterwards = while_repeated + change;
    assert!(while_repeated > 60_000 && afterwards < 1024, "{while_repeated}, then {afterwards}");
}

#[test]
fn memory_returns_after_ends_are_dropped() {
    const COUNT: usize = 10_000;
    let engine = Engine::builder().capacity(4).build().unwrap();
    let (first, mut rx) = engine.channel::<u8>();
    let group = engine.group::<u8>();
    let mut feed = group.broadcaster();

    let of_channels = kept_by(|| {
        let mut channels: Vec<_> = (0..COUNT).map(|_| engine.channel::<u8>()).collect();
        for (tx, rx) in &mut channels {
            tx.send(0).unwrap();
            rx.recv().unwrap();
        }
    });
    let of_senders = kept_by(|| {
        let mut senders = lanes![first.new_lane(); COUNT];
        senders.iter_mut().for_each(|tx| tx.send(0).unwrap());
        drop(senders);
        assert_eq!(read_all(&mut rx), COUNT);
    });
    let of_members = kept_by(|| {
        let mut members: Vec<_> = (0..COUNT).map(|_| group.subscribe()).collect();
        send_runs(&engine, &mut feed, 1);
        assert!(members.iter_mut().all(|rx| read_all(rx) == 1));
        drop(members);
    });
    // Each had taken more than 1,000 bytes. A large engine keeps a stock for further channels.
    let each = [of_channels, of_senders, of_members].map(|bytes| bytes / COUNT as isize);
    assert!(each.iter().all(|&bytes| bytes <= 100), "{each:?} bytes stay for each");
}

/// Stamps so many messages, and then receives them.
fn stamp_and_read((tx, rx): &mut (Sender<u8>, Receiver<u8>), len: usize) {
    (0..len).for_each(|_| _ = tx.send_stamped(0).unwrap());
    assert_eq!(read_all(rx), len);
}

/// Returns a channel that has made its first stamped calls, one too few to open its lane.
fn almost_open_channel() -> (Sender<u8>, Receiver<u8>) {
    let mut ends = Engine::builder().capacity(1 << 16).build().unwrap().channel();
    stamp_and_read(&mut ends, 7);
    assert!(!parts::is_open(&ends.0));
    ends
}

/// What the manual gives for the cells of a lane without a backlog.
const CELL_BYTES: isize = 1300;

#[test]
fn an_open_lane_keeps_the_cells_for_a_short_backlog() {
    let mut ends = almost_open_channel();
    let first = kept_by(|| [1, 8].into_iter().for_each(|len| stamp_and_read(&mut ends, len)));
    assert!(parts::is_open(&ends.0) && first < 700, "{first} bytes");
    assert_eq!(asked_by(|| (0..10_000).for_each(|_| stamp_and_read(&mut ends, 8))), (0, 0));

    let bytes = kept_by(|| stamp_and_read(&mut ends, 64));
    assert!(bytes <= 1024, "{bytes} bytes");
    assert_eq!(asked_by(|| (1..=64).for_each(|len| stamp_and_read(&mut ends, len))), (0, 0));
}

/// The sender does not call again, and the receiver reads no more than the backlog.
#[test]
fn the_cells_of_a_backlog_are_bounded_and_its_receiver_frees_them() {
    for len in [145, 401, 913, 5000, 1 << 16] {
        let (mut tx, mut rx) = almost_open_channel();
        // The slots grow now.
        tx.send_batch(vec![0; 1 << 16]).unwrap();
        read_all(&mut rx);
        parts::open_with_next_call(&mut tx);
        assert_eq!(tx.send_stamped(0).unwrap(), rx.recv().unwrap().0);

        let peak = kept_by(|| (0..len).for_each(|_| _ = tx.send_stamped(0).unwrap()));
        assert!(peak <= 17 * len + CELL_BYTES, "{peak} bytes for {len} stamps");
        let left = peak + kept_by(|| (0..len).for_each(|_| _ = rx.recv().unwrap()));
        assert!(left <= 0, "{left} bytes after {len} stamps");

        tx.send_stamped(0).unwrap();
        assert!(parts::is_open(&tx), "the sender is as fast as before");
    }
}

#[test]
fn a_receiver_that_is_dropped_frees_the_cells_of_its_backlog() {
    let (mut tx, rx) = almost_open_channel();
    let bytes = kept_by(|| {
        (0..5000).for_each(|_| _ = tx.send_stamped(0).unwrap());
        drop(rx);
    });
    assert!(bytes < CELL_BYTES, "{bytes} bytes");
}

#[test]
fn the_allotments_of_senders_that_take_turns_leave_no_memory() {
    let engine = Engine::builder().capacity(1 << 14).build().unwrap();
    let ((first, one), (second, other)) = (engine.channel::<u8>(), engine.channel());
    // In order, the lanes would open, and then need no allotment.
    let inputs = [one, other].map(Receiver::unordered);
    let (mut senders, mut merge) = ([first, second], Merge::new(inputs).unwrap());
    let mut round = |len: usize| {
        for nth in 0..len {
            senders[nth % 2].send(0).unwrap();
            senders[nth % 2].stamped().unwrap();
        }
        assert_eq!(std::iter::from_fn(|| merge.try_recv().ok()).count(), len);
    };
    round(20);
    let bytes = kept_by(|| round(20_000));
    assert!(bytes < 16 << 10, "{bytes} bytes");
}

#[test]
fn a_lane_that_stamps_now_and_then_takes_no_memory_for_that() {
    let (mut tx, mut rx) = Engine::new().channel::<u8>();
    let mut round = |is_stamped| {
        tx.send_batch([0; 5]).unwrap();
        if is_stamped {
            _ = tx.send_stamped(0).unwrap();
        } else {
            tx.send(0).unwrap();
        }
        assert_eq!(read_all(&mut rx), 6);
    };
    (0..1000).for_each(|_| round(false));
    assert!(kept_by(|| (0..1000).for_each(|_| round(true))) <= 0);
}

#[test]
fn a_prefaulted_lane_opens_and_fills_without_an_allocation() {
    let (tx, mut rx) = Engine::new().options::<u8>().prefault().channel().unwrap();
    let mut senders = [tx.new_lane(), tx];
    let asked = asked_by(|| {
        for tx in &mut senders {
            (0..1024).for_each(|_| _ = tx.send_stamped(0).unwrap());
            assert_eq!(read_all(&mut rx), 1024);
        }
    });
    assert!(senders.iter().all(parts::is_open));
    assert_eq!(asked, (0, 0));
}

#[test]
fn many_prefaulted_broadcasters_wait_for_a_member_without_an_allocation() {
    let engine = Engine::new();
    let group = engine.options::<u8>().capacity(1).prefault().group().unwrap();
    let _stuck = group.subscribe();
    let mut feeds = Vec::from_iter((0..40).map(|_| group.broadcaster()));
    feeds.iter_mut().for_each(|feed| feed.send(0).unwrap());
    let mut waits = Vec::from_iter(feeds.iter_mut().map(|feed| feed.send_async(0)));
    let mut cx = Context::from_waker(Waker::noop());
    let mut park = |wait: &mut _| {
        // A task yields before it parks.
        (0..3).for_each(|_| assert!(Future::poll(Pin::new(&mut *wait), &mut cx).is_pending()));
    };
    park(&mut waits[0]);
    // The list of the sweeper grows. A task can sweep, but no hot thread does.
    parts::sweep(&engine);
    assert_eq!(asked_by(|| waits[1..].iter_mut().for_each(park)), (0, 0));
}

#[test]
fn a_room_takes_no_memory_for_a_member_in_a_lane() {
    let room = group_of(&Engine::new(), 16);
    let mut clients = Vec::new();
    let bytes = kept_by(|| {
        clients.extend((0..200).map(|_| (room.broadcaster(), room.subscribe())));
        clients.iter_mut().for_each(|(speaker, _)| speaker.send(0).unwrap());
        assert!(clients.iter_mut().all(|(_, member)| read_all(member) == 200));
    });
    assert!(bytes / 200 < 10_000, "{bytes} bytes");
}

#[test]
fn a_shared_broadcaster_drops_old_messages_without_an_allocation() {
    let (feed, picture) = (Engine::new().group().broadcaster().into_shared(), Arc::new(()));
    let mut member = feed.group().subscribe();
    let mut rounds =
        || (0..1_000).for_each(|_| drop((feed.send(picture.clone()), member.recv().unwrap())));
    rounds();
    assert_eq!(
        asked_by(|| {
            rounds();
            feed.reclaim();
        }),
        (0, 0)
    );
}

#[test]
fn rooms_that_have_gone_leave_nothing_with_a_member() {
    for (skips, lines) in [(false, 0), (false, 1), (true, 1)] {
        let engine = Engine::new();
        let mut rx = if skips { engine.group().subscribe_skipping() } else { engine.receiver() };
        rx.keep_open().unwrap();
        let mut visit = |_| {
            let room = group_of(&engine, 4);
            room.join(&rx.address()).unwrap();
            send_runs(&engine, &mut room.broadcaster(), lines);
            assert!(skips || lines == 0 || read_all(&mut rx) == lines);
        };
        (0..100).for_each(&mut visit);
        let bytes = kept_by(|| (0..3_000).for_each(&mut visit));
        assert!(bytes < 100_000, "{bytes} bytes");
    }
}

#[test]
fn dropping_a_receiver_takes_no_memory_for_its_backlog() {
    const BACKLOG: usize = 10_000;
    let ends: [fn(Receiver<_>); 3] =
        [drop, |rx| drop(rx.into_shared()), |rx| drop(Merge::new([rx]).unwrap())];
    for end in ends {
        let engine = Engine::new();
        let (mut tx, rx) = engine.options().capacity(BACKLOG).channel().unwrap();
        let mut outbox = engine.outbox();
        let target = outbox.add(&rx.address()).unwrap();
        let alive = Arc::new(());
        tx.send_batch(vec![alive.clone(); BACKLOG]).unwrap();
        outbox.send(target, alive.clone()).unwrap();
        engine.run_until_idle();

        let (_, bytes) = asked_by(|| end(rx));
        assert!(bytes < BACKLOG * size_of_val(&alive) / 10, "{bytes} bytes");
        assert_eq!(Arc::strong_count(&alive), 1);
        assert_eq!(engine.stats().discarded, BACKLOG as u64 + 1);
    }
}

#[test]
fn a_short_lived_sender_takes_no_memory_for_the_senders_that_have_yet_to_send() {
    let bytes_among = |waiting| {
        let (mut tx, mut rx) = Engine::new().channel();
        tx.send(0).unwrap();
        let mut senders: Vec<_> = (0..waiting).map(|_| tx.new_lane()).collect();
        let mut send_results = || {
            senders.drain(senders.len() - 20..).rev().for_each(|mut sender| {
                sender.send(1).unwrap();
                assert!(read_all(&mut rx) > 0);
            });
        };
        send_results();
        asked_by(send_results).1
    };
    let (few, many) = (bytes_among(100), bytes_among(5000));
    assert!(many <= 2 * few, "{few} bytes among few, and {many} among many");
}

#[test]
fn a_spinning_send_allocates_nothing_for_the_place_of_another_sender() {
    let engine = Engine::new();
    let (mut hot, first) = engine.options::<u8>().spin().channel().unwrap();
    let ((mut plain, second), address) = (engine.channel(), first.address());
    let mut merge = first.merge(second).unwrap();
    for round in 0..30 {
        match round {
            ..3 => plain.send(1).unwrap(),
            _ => _ = parts::hold_shard_and_stop(&address, || plain.send(1).unwrap()),
        }
        let (allocations, _) = asked_by(|| hot.send(2).unwrap());
        assert_eq!([(); 2].map(|()| merge.recv().unwrap().1), [1, 2]);
        assert!(round < 3 || allocations == 0, "round {round}");
    }
}

/// To free a large ring can take a system call.
#[test]
fn a_spinning_merge_leaves_outgrown_cells_to_their_sender() {
    let engine = Engine::new();
    let (_tx, hot) = engine.options::<u8>().spin().channel().unwrap();
    let (mut tx, plain) = engine.channel();
    let mut merge = Merge::new([hot, plain.unordered()]).unwrap();
    parts::open_with_next_call(&mut tx);
    assert_eq!(tx.send_stamped(0).unwrap(), merge.recv().unwrap().0);

    let peak = kept_by(|| (0..500).for_each(|_| _ = tx.send_stamped(0).unwrap()));
    assert!(parts::is_open(&tx));
    assert_eq!(kept_by(|| (0..500).for_each(|_| _ = merge.recv().unwrap())), 0);

    // Plain messages let the lane close. The next stamped call then frees the cells.
    for _ in 0..1000 {
        tx.send(0).unwrap();
        merge.recv().unwrap();
    }
    assert!(!parts::is_open(&tx));
    let left = peak + kept_by(|| _ = tx.send_stamped(0).unwrap());
    assert!(peak > CELL_BYTES && left <= 0, "{left} of {peak} bytes are left");
}
