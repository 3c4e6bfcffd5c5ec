//! The look: no busy source hides another.

use mainspring::{Engine, Merge, Notice};

/// Checks that the message of a rare source is received before the third one that a busy source sends after it.
fn check_turns(
    mut rare: impl FnMut(u64),
    mut busy: impl FnMut(u64),
    mut recv: impl FnMut() -> u64,
) {
    for round in 0..100 {
        rare(1);
        let mut sum = 0;
        for _ in 0..3 {
            busy(0);
            sum += recv();
        }
        assert_eq!((sum, recv()), (1, 0), "in round {round}");
    }
}

#[test]
fn a_busy_broadcaster_hides_no_other() {
    let group = Engine::new().group();
    let (mut rx, mut busy, mut rare) =
        (group.subscribe(), group.broadcaster(), group.broadcaster());
    check_turns(|it| rare.send(it).unwrap(), |it| busy.send(it).unwrap(), || rx.recv().unwrap().1);
}

#[test]
fn a_busy_input_of_a_merge_hides_no_other() {
    let engine = Engine::new();
    let ((mut busy, first), (mut rare, second)) = (engine.channel(), engine.channel());
    let mut all = Merge::new([first, second]).unwrap();
    check_turns(|it| rare.send(it).unwrap(), |it| busy.send(it).unwrap(), || all.recv().unwrap().1);
}

/// The steps of the first member fill the inbox of the second, which so never has to look at its own lane.
#[test]
fn the_steps_of_one_member_hide_no_lane_of_another() {
    let engine = Engine::new();
    let group = engine.options().spin().group().unwrap();
    let (mut first, mut second) = (group.subscribe(), group.subscribe());
    let (mut all, mut tx) = (group.broadcaster(), engine.sender(&second.address()).unwrap());
    for _ in 0..3 {
        tx.send(1).unwrap();
        let rounds = (0..1000).position(|_| {
            all.send(0).unwrap();
            first.recv().unwrap();
            second.recv().unwrap().1 == 1
        });
        assert!(rounds.is_some_and(|rounds| rounds <= 66), "{rounds:?}");
        second.recv().unwrap();
    }
}

/// A receiver with a prepared notice leaves its looks to passes.
#[test]
fn a_busy_input_of_a_merge_hides_none_that_needs_a_pass() {
    let engine = Engine::new();
    let ((mut busy, first), second) = (engine.channel(), engine.receiver());
    let mut out = engine.outbox();
    let to = out.add(&second.address()).unwrap();
    let _notice = engine.marker().prepare_notice(&second.address(), Notice::new(())).unwrap();
    let mut all = Merge::new([first, second]).unwrap();
    let rare = |it| out.send(to, it).unwrap();
    check_turns(rare, |it| busy.send(it).unwrap(), || all.recv().unwrap().1);
}
