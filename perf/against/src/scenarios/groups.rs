//! The calls of a group, on one thread.

use std::hint::black_box;
use std::sync::Arc;

use mainspring::{Broadcaster, Engine, Receiver};

use crate::load::time_each;

/// Returns a chat room with three members, which once had `peak` more.
fn room(peak: usize) -> (Broadcaster<Arc<u64>>, [Receiver<Arc<u64>>; 3]) {
    let group = Engine::new().group();
    let mut speaker = group.broadcaster();
    let mut crowd = Vec::from_iter((0..peak).map(|_| group.subscribe()));
    let mut members = [(); 3].map(|()| group.subscribe());
    speaker.send(Arc::new(0)).unwrap();
    for member in crowd.iter_mut().chain(&mut members) {
        member.recv().unwrap();
    }
    (speaker, members)
}

/// A broadcast with a destructor, which each of three members receives.
pub(crate) fn line(peak: usize) -> f64 {
    let (mut speaker, mut members) = room(peak);
    time_each(|number| {
        speaker.send(Arc::new(number)).unwrap();
        for member in &mut members {
            assert_eq!(*member.recv().unwrap().1, number);
        }
    })
}

/// The `len` of a broadcaster with one unread message.
pub(crate) fn len(peak: usize) -> f64 {
    let (mut speaker, _members) = room(peak);
    speaker.send_stamped(Arc::new(0)).unwrap();
    time_each(|_| assert_eq!(black_box(&speaker).len(), 1))
}

/// A member joins a room, receives one message, and leaves.
pub(crate) fn join_and_leave() -> f64 {
    let group = Engine::new().group();
    let mut speaker = group.broadcaster();
    time_each(|number| {
        let mut member = group.subscribe();
        speaker.send(number).unwrap();
        assert_eq!(member.recv().unwrap().1, number);
    })
}

/// A broadcast with a destructor, to a group without members.
pub(crate) fn to_no_member(engine: Engine) -> f64 {
    let group = engine.group();
    let mut speaker = group.broadcaster();
    time_each(|number| speaker.send(Arc::new(number)).unwrap())
}
