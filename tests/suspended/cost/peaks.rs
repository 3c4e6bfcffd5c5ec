//! A call of a group takes as many instructions after a peak of handles as without one.

use mainspring::parts::WithInbox;
use mainspring::{Broadcaster, Engine, Group, Outbox, Receiver};

use crate::stepping::{install, instructions_of};

/// How many handles of each kind the group has had.
const PEAK: usize = 4_000;
const CAPACITY: usize = 2;

/// A group, and the newest of its handles, which have the highest keys in its tables.
struct Room {
    group: Group<u8>,
    member: Receiver<u8>,
    stuck: Receiver<u8>,
    speaker: Broadcaster<u8>,
    _outbox: Outbox,
}

impl Room {
    fn after(peak: usize) -> Self {
        let engine = Engine::builder().capacity(CAPACITY).inbox(1).build().unwrap();
        let group = engine.group();
        let outbox = || {
            let mut outbox = engine.outbox();
            outbox.add_group(&group).unwrap();
            outbox
        };

        let members = Vec::from_iter((0..peak).map(|_| group.subscribe()));
        let (member, stuck) = (group.subscribe(), group.subscribe_skipping());
        drop(members);
        let outboxes = Vec::from_iter((0..peak).map(|_| outbox()));
        let _outbox = outbox();
        drop(outboxes);
        let speakers = Vec::from_iter((0..peak).map(|_| group.broadcaster()));
        let speaker = group.broadcaster();
        drop(speakers);
        Self { group, member, stuck, speaker, _outbox }
    }

    fn say_lines(&mut self) {
        for _ in 0..2 * CAPACITY {
            self.speaker.send(0).unwrap();
            self.member.recv().unwrap();
        }
    }

    fn ask_for_lengths(&mut self) {
        assert!(self.speaker.len() + self.member.len() + self.stuck.len() > 0);
    }

    fn let_a_member_visit(&mut self) {
        assert!(self.group.leave(&self.group.subscribe().address()));
    }

    fn let_a_broadcaster_visit(&mut self) {
        self.group.broadcaster().send(0).unwrap();
        self.member.recv().unwrap();
    }
}

#[test]
fn a_past_peak_of_handles_costs_the_calls_of_a_group_nothing() {
    let _stepping = install();
    let mut rooms = [0, PEAK].map(Room::after);
    let calls = [
        Room::say_lines,
        Room::ask_for_lengths,
        Room::let_a_member_visit,
        Room::let_a_broadcaster_visit,
    ];
    for (nth, call) in calls.into_iter().enumerate() {
        let [usual, after_peak] = rooms.each_mut().map(|room| {
            // The first calls may clear up after the peak.
            (0..3).for_each(|_| call(room));
            instructions_of(|| call(room))
        });
        assert!(
            after_peak < usual + usual / 2,
            "call {nth}: {after_peak} instructions, not {usual}"
        );
    }
}
