//! Frames keep their bytes for as long as they live, and an arena uses its memory again when they have gone.
//!
//! `tests/allocation/frames.rs` has the tests that count memory, and `lane/memory.rs` one for Miri.

use std::collections::{HashSet, VecDeque};
use std::io::{ErrorKind, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use mainspring::{Arena, ClaimError, Engine, Frame};

use crate::support::{forget, repeats, to_the_end};

/// A frame whose bytes all follow from its tag.
fn tagged(arena: &mut Arena, tag: u8, len: usize) -> Frame {
    let mut claim = arena.claim(len);
    claim.fill(tag);
    claim.commit(len)
}

#[track_caller]
fn assert_tagged(frame: &Frame, tag: u8, len: usize) {
    assert!(frame[..] == vec![tag; len], "the frame with tag {tag} and {len} bytes has changed");
    assert_eq!(frame.as_ptr().addr() % 8, 0);
}

#[test]
fn a_frame_has_two_words_and_acts_as_its_bytes() {
    assert_eq!(size_of::<Option<Frame>>(), size_of::<(usize, u64)>());
    let mut arena = Arena::new();
    let (frame, same, later) = (arena.copy(b"a\n"), arena.copy(b"a\n"), arena.copy(b"b"));
    assert!(frame == same && frame == b"a\n" && frame != later && frame < later);
    assert_eq!(frame.clone().as_ptr(), frame.as_ptr());
    assert_eq!(format!("{frame:?}"), r#"b"a\n""#);
    let set = HashSet::from([frame]);
    assert!(set.contains(&b"a\n"[..]));
}

#[test]
fn any_length_works_in_any_arena_and_outlives_it() {
    let lens = [0, 1, 7, 8, 64, 65, 8_193, 32_767, 32_768, 32_769, 262_145, 1 << 20, 3 << 20, 0];
    for capacity in [0, 1, 4_096, 1 << 20, 8 << 20] {
        let mut arena = Arena::with_capacity(capacity);
        assert!((capacity..capacity + 64).contains(&arena.capacity()));
        let frames = Vec::from_iter((1..).zip(lens).map(|(tag, len)| tagged(&mut arena, tag, len)));
        drop(arena);
        (1..).zip(lens).zip(&frames).for_each(|((tag, len), it)| assert_tagged(it, tag, len));
    }
}

#[test]
fn a_frame_can_have_a_gibibyte() {
    let mut arena = Arena::new();
    let mut claim = arena.claim(1 << 30);
    claim[(1 << 30) - 1] = 7;
    let frame = claim.commit(1 << 30);
    assert_eq!((frame.len(), frame[0], frame.last()), (1 << 30, 0, Some(&7)));
}

#[test]
fn a_chunk_of_many_mebibytes_has_its_frames_apart() {
    let mut arena = Arena::with_capacity(4 << 20);
    forget(arena.claim(4 << 20));
    let frames = Vec::from_iter((0..60).map(|tag| tagged(&mut arena, tag, 60_000)));
    (0..).zip(&frames).for_each(|(tag, frame)| assert_tagged(frame, tag, 60_000));
}

#[test]
fn a_claim_that_is_dropped_or_forgotten_costs_nothing() {
    let mut arena = Arena::with_capacity(4_096);
    let first = arena.claim(100).as_ptr();
    for _ in 0..1_000 {
        forget(arena.claim(100));
        assert_eq!(arena.try_claim(100).unwrap().as_ptr(), first);
    }
    assert!(arena.try_claim(4_096).is_ok());
}

#[test]
fn a_claim_is_written_up_to_its_length() {
    let mut arena = Arena::new();
    let mut claim = arena.claim(8);
    write!(claim, "{}-", 42).unwrap();
    assert_eq!(claim.written(), 3);
    assert_eq!(claim.write_all(b"too long").unwrap_err().kind(), ErrorKind::WriteZero);
    assert_eq!(claim.commit_written(), b"42-too l");
}

#[test]
fn lengths_beyond_the_limits_are_refused_and_harm_nothing() {
    let mut arena = Arena::with_capacity(4_096);
    let before = arena.copy(b"before");
    let mut panic_of = |misuse: fn(&mut Arena)| {
        *catch_unwind(AssertUnwindSafe(|| misuse(&mut arena)))
            .unwrap_err()
            .downcast::<String>()
            .unwrap()
    };
    assert_eq!(panic_of(|it| drop(it.claim(4).commit(5))), "cannot commit 5 bytes of a claim of 4");
    assert!(panic_of(|it| _ = it.claim(usize::MAX)).contains("is above the limit of"));
    assert_eq!(arena.try_claim(4_097).unwrap_err(), ClaimError::TooLong { len: 4_097, max: 4_096 });
    assert!(arena.copy(b"after") == b"after" && before == b"before");
}

#[test]
fn a_budget_is_used_whole_and_comes_back_with_the_last_clone() {
    let mut arena = Arena::with_capacity(1 << 20);
    let frames = Vec::from_iter(std::iter::from_fn(|| arena.try_copy(&[1; 1_024]).ok()));
    assert_eq!((frames.len(), arena.try_claim(1).unwrap_err()), (1_024, ClaimError::Full));

    let clone = frames[500].clone();
    drop(frames);
    assert_eq!(arena.try_claim(1 << 20).unwrap_err(), ClaimError::Full);
    assert!(arena.try_claim(500 << 10).is_ok(), "the blocks behind the clone are adjacent");
    drop(clone);
    assert!(arena.try_claim(1 << 20).is_ok());
}

#[test]
fn short_frames_of_long_claims_share_their_memory() {
    let mut arena = Arena::with_capacity(1 << 20);
    let receive = || Some(arena.try_claim(65_536).ok()?.commit(128));
    let frames = Vec::from_iter(std::iter::from_fn(receive));
    assert!(frames.len() * 128 > 400 << 10, "{} frames", frames.len());
}

/// Goal: no frame is ever written over, and no memory is lost. Method: random lengths, commits, clones and drops.
#[test]
fn random_frames_keep_their_bytes() {
    for seed in 0..repeats(400) {
        let mut random = fastrand::Rng::with_seed(seed);
        let capacity = 256 << random.usize(..13);
        let (mut arena, mut kept) = (Arena::with_capacity(capacity), VecDeque::new());
        for tag in 0..=255 {
            let bound = capacity >> random.usize(..9);
            let claimed = random.usize(..=bound);
            let len = if random.bool() { claimed } else { random.usize(..=claimed) };
            let claim =
                if random.bool() { Ok(arena.claim(claimed)) } else { arena.try_claim(claimed) };
            if let Ok(mut claim) = claim {
                claim.fill(tag);
                kept.push_back((claim.commit(len), tag, len));
            }
            if !kept.is_empty() && random.u8(..8) == 0 {
                kept.push_back(kept[random.usize(..kept.len())].clone());
            }
            while kept.len() > random.usize(..24) {
                let at = if random.bool() { 0 } else { random.usize(..kept.len()) };
                let (frame, tag, len) = kept.remove(at).unwrap();
                assert_tagged(&frame, tag, len);
            }
        }
        kept.drain(..).for_each(|(frame, tag, len)| assert_tagged(&frame, tag, len));
        assert!(arena.try_claim(capacity).is_ok(), "seed {seed}");
    }
}

#[test]
fn the_members_of_a_group_read_frames_while_the_arena_writes_on() {
    to_the_end(|| {
        let (count, len_of) = (repeats(40_000) as usize, |nth| nth * 7 % 600);
        let packets = Engine::new().options::<Frame>().capacity(64).group().unwrap();
        let members = [packets.subscribe(), packets.subscribe()].map(|mut rx| {
            thread::spawn(move || {
                let frames = rx.messages().enumerate();
                frames.map(|(nth, (_, it))| assert_tagged(&it, nth as u8, len_of(nth))).count()
            })
        });
        let (mut feed, mut arena) = (packets.broadcaster(), Arena::with_capacity(16 << 10));
        (0..count).for_each(|nth| feed.send(tagged(&mut arena, nth as u8, len_of(nth))).unwrap());
        drop((feed, arena));
        assert_eq!(members.map(|member| member.join().unwrap()), [count; 2]);
    });
}

/// `docs/hot_threads.md` has the rule.
#[test]
fn the_manuals_capacity_is_enough() {
    for seed in 0..repeats(200) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (slots, kept_max) = (1 << rng.u32(..8), rng.usize(..4));
        let mut random_len = || rng.usize(1..=1 << 16) >> rng.u32(..16);
        let (first, second) = (random_len(), random_len());
        let (frame, claim) = (first.min(second), first.max(second));
        let in_flight = 2 * (slots * frame.next_multiple_of(8) + 2 * claim);
        let for_kept = kept_max * (2 * claim + (96 << 10));
        let mut arena = Arena::with_capacity(in_flight.max(1 << 10) + for_kept);

        let (mut lane, mut kept) = (VecDeque::new(), VecDeque::new());
        for _ in 0..2_000 {
            let claimed = arena.try_claim(claim).unwrap_or_else(|it| panic!("seed {seed}: {it}"));
            lane.push_back(claimed.commit(frame));
            // The receiver works on one frame beyond those in the lane.
            if lane.len() > slots + 1 {
                kept.extend(lane.pop_front().filter(|_| rng.u8(..) == 0));
                kept.drain(..kept.len().saturating_sub(kept_max));
            }
        }
    }
}
