//! The peak of a process's resident memory. Each scenario takes megabytes, so that single pages do not count.

use std::fs;

use mainspring::Engine;

use crate::load::fan_in;

/// Returns the bytes by which the scenario raises the peak.
pub(crate) fn peak_of<T>(scenario: fn() -> T) -> f64 {
    let before = peak_bytes();
    let _kept = scenario();
    peak_bytes() - before
}

fn peak_bytes() -> f64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim_end_matches("kB").trim().parse::<f64>().unwrap() * 1024.0
}

/// 5,000 channels, each of which has carried one message.
pub(crate) fn channels() -> impl Sized {
    let engine = Engine::new();
    let mut channels = Vec::from_iter((0..5_000).map(|_| engine.channel::<u64>()));
    for (sender, receiver) in &mut channels {
        sender.send(7).unwrap();
        assert_eq!(receiver.recv().unwrap().1, 7);
    }
    channels
}

/// 10,000 senders of one channel, each of which has sent one message.
pub(crate) fn senders() -> impl Sized {
    let (mut senders, mut receiver) = fan_in(10_000);
    for sender in &mut senders {
        sender.send(7).unwrap();
        assert_eq!(receiver.recv().unwrap().1, 7);
    }
    (senders, receiver)
}

/// 5,000 members of a group, which lag by 100 broadcasts and then receive them.
pub(crate) fn members() -> impl Sized {
    let group = Engine::new().group::<u64>();
    let mut members = Vec::from_iter((0..5_000).map(|_| group.subscribe()));
    let mut speaker = group.broadcaster();
    speaker.send_batch(0..100).unwrap();
    for member in &mut members {
        assert!(member.messages().map(|(_, number)| number).take(100).eq(0..100));
    }
    (speaker, members)
}

/// Four groups with 65,536 prefaulted slots, each with one broadcaster and one member.
pub(crate) fn prefaulted_groups() -> impl Sized {
    let engine = Engine::new();
    [(); 4].map(|()| {
        let group = engine.options::<u64>().capacity(65_536).prefault().group().unwrap();
        let mut member = group.subscribe();
        let mut speaker = group.broadcaster();
        speaker.send(7).unwrap();
        assert_eq!(member.recv().unwrap().1, 7);
        (speaker, member)
    })
}

/// A receiver is dropped with 100,000 unread messages of 256 bytes, which have a destructor.
pub(crate) fn dropped_backlog() {
    const BACKLOG: usize = 100_000;
    let (mut sender, receiver) = Engine::new().options().capacity(BACKLOG).channel().unwrap();
    for _ in 0..BACKLOG {
        sender.send((String::new(), [7_u64; 29])).unwrap();
    }
    drop(receiver);
}
