//! Frames allocate nothing within the capacity of their arena, and memory beyond it returns.

use std::collections::VecDeque;

use mainspring::parts::WithInbox;
use mainspring::{Arena, Engine, Frame};

use super::{asked_by, kept_by};

#[test]
fn within_the_capacity_nothing_is_allocated_or_freed() {
    let (mut arena, mut kept) = (Arena::with_capacity(4 << 20), VecDeque::with_capacity(8));
    let pinned = arena.copy(b"kept for ever");
    let mut asked = (0, 0);
    let grown = kept_by(|| {
        asked = asked_by(|| {
            for len in [0, 20, 1_500, 70_000, 300_000].into_iter().cycle().take(2_000) {
                kept.truncate(7);
                kept.push_front(arena.claim(len).commit(len));
            }
        });
    });
    assert_eq!((asked, grown, &pinned[..]), ((0, 0), 0, &b"kept for ever"[..]));
}

#[test]
fn a_full_budget_allocates_nothing() {
    let (mut arena, mut kept) = (Arena::with_capacity(4_096), Vec::with_capacity(100));
    assert_eq!(asked_by(|| kept.extend((0..100).flat_map(|_| arena.try_copy(&[0; 64])))), (0, 0));
    assert_eq!(kept.len(), 64);
}

#[test]
fn memory_beyond_the_capacity_returns_after_a_burst() {
    let mut arena = Arena::with_capacity(64 << 10);
    let burst =
        |arena: &mut Arena| drop(Vec::from_iter((0..20_000).map(|_| arena.copy(&[0; 1_000]))));
    assert!(kept_by(|| burst(&mut arena)) < 300 << 10, "all but the last region");

    let mut arena = Arena::with_capacity(64 << 10);
    let grown = kept_by(|| {
        burst(&mut arena);
        (0..300).for_each(|_| drop(arena.copy(&[0; 1_000])));
    });
    assert_eq!(grown, 0);
    assert_eq!(kept_by(|| drop(arena.claim(10 << 20).commit(10 << 20))), 0);
}

#[test]
fn the_last_frame_frees_the_memory_of_its_arena() {
    let mut frame: Option<Frame> = None;
    let grown = kept_by(|| frame = Some(Arena::with_capacity(1 << 20).copy(b"last")));
    assert!(grown >= 1 << 20);
    assert_eq!(kept_by(|| drop(frame)), -grown);
}

#[cfg(feature = "net")]
#[test]
fn a_frame_becomes_bytes_without_a_copy() {
    let frame = Arena::new().copy(&[7; 10_000]);
    let (start, bytes) = (frame.as_ptr(), bytes::Bytes::from(frame));
    assert_eq!((bytes.as_ptr(), &bytes[..]), (start, &[7; 10_000][..]));
}

#[test]
fn a_skipping_member_that_never_reads_keeps_its_memory_level() {
    let quotes = Engine::new().options::<u64>().capacity(1 << 10).inbox(8).group().unwrap();
    let (_chart, mut feeds) = (quotes.subscribe_skipping(), [(); 3].map(|()| quotes.broadcaster()));
    let mut send = |nth: usize| _ = feeds[nth % 3].send_stamped(0).unwrap();
    // Each lane has been full a few times.
    (0..10_000).for_each(&mut send);
    assert_eq!(asked_by(|| (0..20_000).for_each(&mut send)), (0, 0));
}

#[test]
fn broadcasters_that_come_and_go_leave_nothing_at_a_skipping_member() {
    let quotes = Engine::new().options::<u64>().capacity(1 << 10).inbox(4).group().unwrap();
    let (mut chart, _open) = (quotes.subscribe_skipping(), quotes.broadcaster());
    let visit = |quote| _ = quotes.broadcaster().send_stamped(quote).unwrap();
    // The member keeps one capacity of their messages.
    (0..1_500).for_each(visit);
    let grown = kept_by(|| (1_500..4_000).for_each(visit));
    assert!(grown < 100 << 10, "{grown} bytes");
    assert_eq!(chart.try_recv().map(|(_, quote)| quote), Ok(chart.missed()));
}

#[test]
fn a_long_claim_that_is_dropped_keeps_no_memory_and_widens_no_budget() {
    let mut arena = Arena::with_capacity(64 << 10);
    let grown = kept_by(|| {
        _ = arena.claim(10 << 20);
        assert!(arena.try_claim(1 << 20).is_err());
        arena.copy(b"short");
    });
    assert_eq!(grown, 0);
}
