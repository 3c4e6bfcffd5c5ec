//! A peer that sends what no node sends.

use std::task::Waker;
use std::time::{Duration, Instant};

use mainspring::object::*;

use super::cluster::ready;

/// A home and a member, connected, before the first byte. Each is the other's peer 0.
fn pair() -> [(Exchange, Site); 2] {
    let now = Instant::now();
    [(2, HomeOffer::Always), (1, HomeOffer::Never)].map(|(id, offer)| {
        let builder = Exchange::builder().home(offer).contracts_max(10).state_max(1000);
        let (exchange, mut site) = builder.simulated(id, "node", now);
        site.handle_time(now + Duration::from_secs(1));
        site.connect(0, 3 - id, "peer", Waker::noop());
        (exchange, site)
    })
}

/// Sends frames to a home that has granted the sink of object 1 as channel 1. Checks that its own object goes on.
fn refusal(frames: impl IntoIterator<Item: AsRef<[u8]>>) -> Violation {
    let [(home, mut site), _] = pair();
    let mut observer = home.object_observe_contract((1,)).build();
    let send = |site: &mut Site, frame: &[u8]| {
        site.handle_stream(0, &[&(frame.len() as u16).to_le_bytes(), frame].concat())
    };
    let (attach, declare, is_ready) = ([2, 0], [4, 0, 0, 0, 1, b'1', 1, 1, 1], [8]);
    [&attach[..], &declare, &is_ready].iter().for_each(|frame| send(&mut site, frame).unwrap());
    site.transmit(0).unwrap();
    let mut standby = home.object_expose_contract((1,)).build();
    let violation =
        frames.into_iter().find_map(|frame| send(&mut site, frame.as_ref()).err()).unwrap();
    site.remove(0);
    ready(&mut standby).unwrap().publish(ObjectState::new(vec![9].into())).unwrap();
    assert_eq!(*ready(&mut ready(&mut observer).unwrap()).unwrap().data, [9]);
    assert_eq!(home.snapshot().objects.len(), 1);
    violation
}

#[test]
fn contracts_without_end_from_one_peer() {
    let declare = |id| [4, id, id, 0, 1, b'2', 0];
    assert_eq!(refusal((1..30).map(declare)), Violation::TooManyContracts);
}

#[test]
fn hostile_descriptor_large_state_and_bad_delta_end_only_that_peer() {
    let update = |rest: &[u8]| [&[14, 1, 0, 0, 1, 0, 0], rest].concat();
    assert_eq!(refusal([[4, 1, 1, 0, 1, b'[', 0]]), Violation::Malformed);
    assert_eq!(refusal([update(&[0; 1002])]), Violation::TooLarge);
    let whole = update(&[0; 11]);
    // Differences that copy ten bytes, and announce 1 GiB and 11.
    assert_eq!(
        refusal([&whole, &update(&[2, 128, 128, 128, 128, 4, 0, 0, 10])]),
        Violation::TooLarge
    );
    assert_eq!(refusal([&whole, &update(&[2, 11, 0, 0, 10])]), Violation::BadDelta);
}

#[test]
fn a_peer_that_asks_and_never_reads() {
    let sync = [16, 255, 255, 255, 255, 255, 255, 255, 255, 255, 1];
    assert_eq!(refusal(std::iter::repeat_n(sync, 1 << 20)), Violation::Unread);
}

#[test]
fn a_conversation_with_changed_bytes_leaves_nothing_behind() {
    let mut refused = 0;
    for seed in 0..1000 {
        let (mut rng, mut nodes) = (fastrand::Rng::with_seed(seed), pair());
        let observers = [0, 1].map(|it| nodes[it].0.object_observe_contract(([it], 1)).build());
        let mut exposers = [0, 1].map(|it| nodes[it].0.tag_expose_contract(1 - it).build());
        let mut sinks = Vec::new();
        for from in (0..10).map(|turn| turn % 2) {
            sinks.extend(ready(&mut exposers[from]));
            sinks.retain(|sink| {
                sink.publish(ObjectState::new(vec![1; rng.usize(..400)].into())).is_ok()
            });
            let Some(Transmit { mut stream, .. }) = nodes[from].1.transmit(0) else { continue };
            if rng.u8(..4) == 0 {
                let at = rng.usize(..stream.len().min(60));
                stream[at] = rng.u8(..) >> rng.u8(..8);
            }
            if nodes[1 - from].1.handle_stream(0, &stream).is_err() {
                refused += 1;
                break;
            }
        }
        drop((observers, exposers));
        for (exchange, site) in nodes {
            drop(site);
            assert!(exchange.snapshot().objects.is_empty(), "seed {seed}");
        }
    }
    assert!((100..900).contains(&refused), "{refused}");
}
