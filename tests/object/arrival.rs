//! A state whose arrival is required counts as delivered only if another node has it, whichever node is the home.

use std::task::Waker;
use std::time::{Duration, Instant};

use mainspring::object::{Exchange, HomeOffer, ObjectState, Site, Transmit};

use super::support::{OBJECT, observe, ready, state};

/// The key of the only peer.
const PEER: u64 = 0;

/// Carries what one site has for the other. Returns false if there is nothing.
fn carry(from: &mut Site, to: &mut Site) -> bool {
    let Some(Transmit { stream, large }) = from.transmit(PEER) else { return false };
    to.handle_stream(PEER, &stream).unwrap();
    if let Some((frame, data)) = large {
        to.handle_large(PEER, &[&frame[..], &data].concat()).unwrap();
    }
    true
}

fn converse(one: &mut Site, other: &mut Site) {
    // A poll that yields leaves one round without bytes.
    for _ in 0..2 {
        while carry(one, other) | carry(other, one) {}
    }
}

/// The observer's node leaves in order: after it has the last state, or while that is published.
fn is_delivered(offer: HomeOffer, last: &ObjectState, has_time: bool) -> bool {
    let now = Instant::now();
    let (exposer, mut here) = Exchange::builder().home(offer).simulated(2, "exposer", now);
    let (observer, mut there) = Exchange::builder().simulated(1, "observer", now);
    here.connect(PEER, 1, "observer", Waker::noop());
    there.connect(PEER, 2, "exposer", Waker::noop());
    for seconds in [1, 5] {
        converse(&mut here, &mut there);
        here.handle_time(now + Duration::from_secs(seconds));
        there.handle_time(now + Duration::from_secs(seconds));
    }
    let (_observing, stream) = observe(&observer);
    let mut exposing = exposer.object_expose_contract(OBJECT).build();
    converse(&mut here, &mut there);
    assert_eq!(exposer.snapshot().is_home, offer == HomeOffer::Always);

    let sink = ready(&mut exposing).unwrap();
    for (state, is_carried) in [(state(1), true), (last.clone(), has_time)] {
        exposer.require_arrival(&state);
        sink.publish(state).unwrap();
        if is_carried {
            converse(&mut here, &mut there);
        }
    }
    assert_eq!(stream.current().unwrap().data == last.data, has_time);
    there.leave();
    while carry(&mut there, &mut here) {}
    assert!(!here.is_connected(PEER) && exposer.snapshot().is_home);

    here.leave();
    here.has_delivered()
}

#[test]
fn a_state_that_meets_the_goodbye_of_its_observer_has_not_arrived() {
    let large = ObjectState::new(vec![7; 100 << 10].into());
    for offer in [HomeOffer::Always, HomeOffer::IfAlone] {
        for last in [&state(2), &large] {
            for has_time in [false, true] {
                let len = last.data.len();
                assert_eq!(is_delivered(offer, last, has_time), has_time, "{offer:?}, {len} bytes");
            }
        }
    }
}
