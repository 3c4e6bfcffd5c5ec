//! The look: each form of receiving has one source numbered without a pass, and no busy source hides another.

use std::time::Duration;

use mainspring::{Engine, Event, Group, Merge, Notice, Receiver, Seq, parts};

use crate::support::executors::block_on;

/// Each message is sent when the receiver has read the one before. Now and then a pass serves other lanes.
///
/// Only a `Sender` reserves its own numbers. The stamped calls of a broadcaster or an outbox wait for a pass.
#[test]
fn single_messages_need_no_pass_in_any_form() {
    const COUNT: u64 = 640;
    type Form = fn(&mut Receiver<u64>) -> u64;
    let forms: [Form; 10] = [
        |rx| rx.recv().unwrap().1,
        |rx| rx.try_recv().unwrap().1,
        |rx| block_on(rx.recv_async()).unwrap().1,
        |rx| rx.recv_timeout(Duration::MAX).unwrap().1,
        |rx| only_value(|take| rx.recv_batch(8, take).unwrap()),
        |rx| only_value(|take| rx.try_recv_batch(8, take).unwrap()),
        |rx| *rx.try_recv_ref().unwrap(),
        |rx| message_of(rx.recv_event().unwrap()),
        |rx| message_of(rx.try_recv_event().unwrap()),
        |rx| message_of(block_on(rx.recv_event_async()).unwrap()),
    ];
    for (form, receive) in forms.iter().enumerate() {
        for kind in
            ["sender", "stamped", "stamped async", "progress", "behind", "broadcaster", "outbox"]
        {
            let engine = Engine::new();
            let group = engine.group();
            let mut rx = group.subscribe();
            let mut ahead = engine.receiver::<u64>();
            let _progress = (kind == "progress").then(|| rx.progress());
            rx.behind(&Vec::from_iter((kind == "behind").then(|| ahead.progress()))).unwrap();
            let mut send = source_of_kind(kind, &engine, &group, &rx);

            let before = parts::passes(&engine).unwrap();
            for value in 0..COUNT {
                send(value);
                assert_eq!(receive(&mut rx), value);
            }
            let passes = parts::passes(&engine).unwrap() - before;
            assert!(passes < COUNT / 32, "{passes} passes for form {form} of a {kind}");
        }
    }
}

/// Returns the value of a batch that has one message.
fn only_value(batch: impl FnOnce(&mut dyn FnMut(Seq, u64)) -> usize) -> u64 {
    let mut last = 0;
    assert_eq!(batch(&mut |_, value| last = value), 1);
    last
}

fn message_of(event: Event<u64>) -> u64 {
    let Event::Message(_, value) = event else { panic!("{event:?} is no message") };
    value
}

fn source_of_kind(
    kind: &str,
    engine: &Engine,
    group: &Group<u64>,
    rx: &Receiver<u64>,
) -> Box<dyn FnMut(u64)> {
    match kind {
        "broadcaster" => {
            let mut all = group.broadcaster();
            Box::new(move |value| all.send(value).unwrap())
        }
        "stamped" => {
            let mut tx = engine.sender(&rx.address()).unwrap();
            Box::new(move |value| _ = tx.send_stamped(value).unwrap())
        }
        "stamped async" => {
            let mut tx = engine.sender(&rx.address()).unwrap();
            Box::new(move |value| _ = block_on(tx.send_stamped_async(value)).unwrap())
        }
        "outbox" => {
            let mut out = engine.outbox();
            let to = out.add(&rx.address()).unwrap();
            Box::new(move |value| out.send(to, value).unwrap())
        }
        _ => {
            let mut tx = engine.sender(&rx.address()).unwrap();
            Box::new(move |value| tx.send(value).unwrap())
        }
    }
}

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
