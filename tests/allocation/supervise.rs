//! Devices keep no memory of the links that they had, and a report needs none.

use mainspring::Engine;
use mainspring::supervise::{Device, LinkMode};

use super::{asked_by, kept_by};

fn watcher_of(target: &Device) -> Device {
    let watcher = Device::new();
    watcher.link(target, LinkMode::Monitor);
    watcher
}

#[test]
fn d2_a_live_device_keeps_nothing_of_a_million_watchers() {
    let (target, steady) = (Device::new(), Device::new());
    assert_eq!(kept_by(|| (0..1_000_000).for_each(|_| drop(watcher_of(&target)))), 0);
    let relink = |_| {
        steady.link(&target, LinkMode::Peer);
        steady.unlink(&target, LinkMode::Peer);
    };
    assert_eq!(kept_by(|| (0..1000).for_each(relink)), 0);
    let at_once = kept_by(|| drop(Vec::from_iter((0..50_000).map(|_| watcher_of(&target)))));
    assert!(at_once < 1024, "{at_once} bytes");
}

#[test]
fn d13_an_end_allocates_nothing() {
    let target = Device::new();
    let watchers: Vec<_> = (0..100).map(|_| watcher_of(&target)).collect();
    assert_eq!(asked_by(|| drop(target)), (0, 0));
    assert!(watchers.iter().all(|watcher| watcher.receive().is_some()));
}

#[test]
fn a_live_device_forgets_receivers_senders_and_waits_that_are_gone() {
    let (engine, device) = (Engine::new(), Device::new());
    let round = |_| {
        let (tx, rx) = engine.channel::<u8>();
        device.owns(&tx).unwrap();
        rx.monitor(&device).unwrap();
        assert!(rx.monitor(&device).unwrap().cancel());
        assert!(device.stopping().wait_timeout(std::time::Duration::ZERO).is_err());
    };
    (0..100).for_each(round);
    let kept = kept_by(|| (0..3000).for_each(round));
    assert!(kept < 20_000, "{kept} bytes");
}
