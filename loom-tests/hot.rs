//! Frames, and ends that spin.
//!
//! Loom sees the bytes of a block as one cell. It reports a race if an arena writes or frees them while a frame may
//! still be read.

use loom::thread;
use mainspring::{Arena, RecvError};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;

models! {
    an_arena_writes_again_only_after_the_last_clone, 3, 10;
    the_last_frame_or_the_arena_frees_the_memory, 3, 4;
    spinning_ends_pass_each_message, 2, 10;
}

fn an_arena_writes_again_only_after_the_last_clone() {
    must_reach(&["full", "written again"]);
    let mut arena = Arena::with_capacity(64);
    let frame = arena.copy(&[1; 64]);
    let readers =
        [frame.clone(), frame].map(|frame| thread::spawn(move || assert_eq!(frame[0], 1)));
    reach(if arena.try_copy(&[2; 64]).is_ok() { "written again" } else { "full" });
    readers.into_iter().for_each(|reader| reader.join().unwrap());
    assert!(arena.try_claim(64).is_ok());
}

/// The frames are dropped before or after the arena has counted them.
fn the_last_frame_or_the_arena_frees_the_memory() {
    let mut arena = Arena::with_capacity(64);
    let frames = [arena.copy(&[1]), arena.copy(&[1])];
    let readers = frames.map(|frame| thread::spawn(move || assert_eq!(frame.clone()[0], 1)));
    drop(arena);
    readers.into_iter().for_each(|reader| reader.join().unwrap());
}

/// Only the receiver waits: loom cannot explore two threads that spin for each other.
fn spinning_ends_pass_each_message() {
    let (mut tx, mut rx) = engine(2, 2).options().spin().channel().unwrap();
    let sender = thread::spawn(move || (0..2).try_for_each(|value| tx.send(value)).unwrap());
    assert_eq!([(); 3].map(|()| rx.recv().map(|it| it.1)), [Ok(0), Ok(1), Err(RecvError::Closed)]);
    sender.join().unwrap();
}
