//! A handle that spins sweeps no other channel. A sweep would show in the clock, since it numbers unread messages.

use mainspring::{Engine, Merge, TryRecvError};

use crate::support::channels::spinning;
use crate::support::seq;

#[test]
fn a_spinning_end_sweeps_no_other_channel() {
    let engine = Engine::new();
    let ((mut tx, mut rx), (mut other, _unread)) = (spinning(&engine, 64), engine.channel());
    other.send(0_u8).unwrap();
    for round in 0..2_000 {
        let count = if round % 3 == 0 { 20 } else { 1 };
        tx.send_batch(0..count).unwrap();
        (0..count).for_each(|value| assert_eq!(rx.recv().unwrap().1, value));
    }
    assert_eq!(rx.try_recv_event(), Err(TryRecvError::Empty));
    assert!((0..2_000).all(|_| rx.try_recv() == Err(TryRecvError::Empty)));
    assert_eq!(engine.clock().now(), seq(667 * 20 + 1_333));
}

#[test]
fn no_input_of_a_spinning_merge_sweeps() {
    let engine = Engine::new();
    let (_hot, spinning) = engine.options().spin().channel().unwrap();
    let ((mut tx, plain), (mut other, mut unread)) = (engine.channel(), engine.channel());
    let mut merge = Merge::new([spinning, plain]).unwrap();
    let mut pass_on = |value| {
        tx.send(value).unwrap();
        merge.recv().unwrap().0
    };
    other.send(0).unwrap();
    unread.recv().unwrap();
    let first = pass_on(0);

    other.send(1).unwrap();
    assert_eq!((1..=2000).map(pass_on).last().unwrap().get(), first.get() + 2000);
}
