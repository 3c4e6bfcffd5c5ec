//! A receiver polls the lanes that stream, and no others.

use mainspring::{Engine, Merge, parts};

use crate::support::channels::{read_all, silent_merge};
use crate::support::lanes::lanes;

/// Returns how many tails of lanes a call reads. Only a debug build counts them.
fn reads_of(call: impl FnOnce()) -> u64 {
    let before = parts::lane_reads();
    call();
    parts::lane_reads() - before
}

#[test]
fn a_member_polls_no_rare_broadcaster() {
    let room = Engine::new().group();
    let (mut member, mut speakers) = (room.subscribe(), lanes![room.broadcaster(); 300]);
    for (line, speaker) in speakers.iter_mut().enumerate() {
        speaker.send(line).unwrap();
        let passes = parts::shard_passes(&member.address());
        assert!(reads_of(|| _ = (member.len(), read_all(&mut member))) < 16);
        assert_eq!(parts::shard_passes(&member.address()), passes);
    }
}

#[test]
fn a_merge_stops_polling_the_groups_that_have_become_quiet() {
    let engine = Engine::new();
    let mut feeds = Vec::from_iter((0..100).map(|_| engine.group().broadcaster()));
    let mut merge =
        Merge::new(feeds.iter().map(|feed| feed.group().subscribe().unordered())).unwrap();
    for feed in &mut feeds {
        (0..5).for_each(|quote| feed.send(quote).unwrap());
        assert!(parts::is_streaming(feed));
        assert_eq!(merge.try_handle_batch(9, |_, _| ()), Ok(5));
    }
    (0..2_000).for_each(|_| _ = merge.try_recv().unwrap_err());
    assert!(feeds.iter().filter(|feed| parts::is_streaming(feed)).count() <= 3);
}

/// A sender that passes fences rings the doorbell, so the merge need not poll its lane.
#[test]
fn a_merge_stops_polling_its_silent_inputs() {
    let engine = Engine::new();
    for inputs in [5, 6, 7, 8, 10, 100, 300] {
        let (senders, _merge) = silent_merge(&engine, inputs);
        let streaming = senders.iter().filter(|tx| !parts::passes_fences(tx)).count();
        assert!(streaming <= 3, "{streaming} of {inputs} senders do not ring");
    }
}

/// Eager lanes would cost such a feed ten times as much.
#[test]
fn busy_lanes_that_take_turns_begin_to_stream() {
    let room = Engine::new().group();
    let (_member, mut feeds) = (room.subscribe(), lanes![room.broadcaster(); 20]);
    (0..2_000).for_each(|quote| feeds[quote % 20].send(quote).unwrap());
    assert!(feeds.iter().all(parts::is_streaming));
}
