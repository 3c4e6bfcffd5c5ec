//! Both ends of a link, fed with any bytes. The fuzzer `tree` runs the same checks.

use std::task::Waker;
use std::time::Duration;

use mainspring::Engine;
use mainspring::object::*;

pub(crate) const ATTACH: &[u8] = &[2, 0];
/// Declares a contract for the object `1`, without tags.
pub(crate) const OBSERVE: &[u8] = &[4, 0, 0, 0, 1, b'1', 0];
pub(crate) const READY: &[u8] = &[8];

const IDLE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) fn frames(frames: &[&[u8]]) -> Vec<u8> {
    frames.iter().flat_map(|frame| [&(frame.len() as u16).to_le_bytes(), *frame].concat()).collect()
}

/// Runs a conversation in which both sides observe and expose. `change` may change each message on its way.
///
/// Checks that the client cannot write what it may only observe, and that nothing stays. Returns whether the
/// conversation has lasted.
pub(crate) fn converse(mut change: impl FnMut(&mut Vec<u8>)) -> bool {
    let exchanges = [(); 2].map(|()| Exchange::builder().state_max(100_000).on(&Engine::new()));
    let [root, leaf] = &exchanges;
    let rights = Rights::none().observe_all().expose(TagDescriptor::new(1).unwrap());
    let mut listener = ListenerLink::new(root, "leaf", rights, 10, Waker::noop());
    let mut client = ClientLink::new(leaf, 1).unwrap();

    // The root exposes the tag 0, and the leaf the tag 1.
    let observers = [(root, 0), (root, 1), (leaf, 0)]
        .map(|(it, tag)| it.object_observe_contract(([tag], 1)).build());
    let mut exposers = [0, 1].map(|side| exchanges[side].tag_expose_contract(side).build());
    let guarded = ObjectDescriptor::new([0], 1).unwrap();
    let mut sinks = [Vec::new(), Vec::new()];
    let mut rng = fastrand::Rng::with_seed(1);

    let mut talk = || {
        let mut welcome = listener.welcome(IDLE_TIMEOUT)?;
        change(&mut welcome);
        client.connect(&welcome, Waker::noop())?;
        for turn in 0..16 {
            let side = 1 - turn % 2;
            sinks[side].extend(exposers[side].recv_timeout(Duration::ZERO));
            let len = if turn / 2 == 3 { 20_000 } else { 300 };
            let data: Vec<_> =
                (0..len).map(|at| if at == 0 { side as u8 } else { rng.u8(..) }).collect();
            sinks[side].retain(|sink| sink.publish(ObjectState::new(data.clone().into())).is_ok());

            let message = if side == 0 { listener.transmit() } else { client.transmit() };
            let mut message = message?.unwrap_or_default();
            change(&mut message);
            let handled =
                if side == 0 { client.handle(&message) } else { listener.handle(&message) };
            assert!(root.state(&guarded).is_none_or(|state| state.data.first() == Some(&0)));
            handled?;
        }
        Ok::<(), CloseReason>(())
    };
    let has_lasted = talk().is_ok();

    drop((listener, client, observers, exposers, sinks));
    for snapshot in exchanges.map(|exchange| exchange.snapshot()) {
        assert!(snapshot.is_home && snapshot.objects.is_empty() && snapshot.tags.is_empty());
    }
    has_lasted
}

/// The first byte chooses a message. The others go in front of it, and are a first message, too.
pub(crate) fn check_bytes(bytes: &[u8]) {
    let Some((&at, bytes)) = bytes.split_first() else { return };
    _ = Hello::read(bytes);
    let mut messages = 0..;
    converse(|message| {
        if messages.next() == Some(at % 17) {
            message.splice(..0, bytes.iter().copied());
        }
    });
}

#[test]
fn a_conversation_with_changed_bytes_leaves_nothing_behind() {
    assert!(converse(|_| ()));
    let has_lasted = |seed: &u64| {
        let mut rng = fastrand::Rng::with_seed(*seed);
        converse(|message| {
            if !message.is_empty() && rng.u8(..8) == 0 {
                let at = rng.usize(..message.len().min(60));
                message[at] = rng.u8(..) >> rng.u8(..8);
            }
        })
    };
    let lasted = (0..500).filter(has_lasted).count();
    assert!((50..450).contains(&lasted), "{lasted}");
}

#[test]
fn any_frame_at_any_moment_leaves_nothing_behind() {
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..500 {
        let fields: Vec<_> = (0..rng.usize(..12)).map(|_| rng.u8(..3)).collect();
        let frame = frames(&[&[&[rng.u8(..34)], &fields[..]].concat()]);
        check_bytes(&[&[rng.u8(..)], &frame[..]].concat());
    }
}

#[test]
fn a_listener_takes_no_input_from_a_client_that_leaves_its_answers_unread() {
    let mut listener =
        ListenerLink::new(&Exchange::new(), "asker", Rights::all(), 10, Waker::noop());
    listener.handle(&frames(&[ATTACH, OBSERVE, READY])).unwrap();
    let sync = frames(&[&[16, 1]]).repeat(100);
    let taken =
        (0..1000).take_while(|_| listener.wants_input() && listener.handle(&sync).is_ok()).count();
    assert!(taken < 1000);

    while listener.transmit().unwrap().is_some() {}
    assert!(listener.wants_input());
}

#[test]
fn a_listener_says_where_each_frame_ends_however_the_bytes_arrive() {
    let bytes = frames(&[ATTACH, OBSERVE, READY]);
    for message_len in 1..=bytes.len() {
        let mut listener =
            ListenerLink::new(&Exchange::new(), "any", Rights::all(), 10, Waker::noop());
        let (mut handled, mut ends) = (0, Vec::new());
        for mut message in bytes.chunks(message_len) {
            while !message.is_empty() {
                let frame = message.split_off(..listener.frame_len(message)).unwrap();
                listener.handle(frame).unwrap();
                handled += frame.len();
                ends.push(handled);
            }
        }
        assert!([4, 13, 16].iter().all(|end| ends.contains(end)), "{ends:?}");
        assert_eq!(listener.contracts(), 1);
    }
}
