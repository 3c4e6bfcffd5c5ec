//! The forms of receiving, and what the model expects of each result.

use std::collections::VecDeque;
use std::mem::forget;

use mainspring::{Event, TryRecvError};

use super::{Parcel, World};

impl World {
    /// True if there was a message.
    pub(super) fn receive(&mut self, at: usize, way: usize) -> bool {
        let rx = &mut self.readers[at].as_mut().unwrap().rx;
        let mut got = Vec::new();
        let found = match way {
            0 => rx.try_recv().map(|(seq, parcel)| got.push((seq.get(), parcel.clone()))),
            1 => rx.try_recv_ref().map(|parcel| got.push((parcel.seq().get(), parcel.clone()))),
            2 => rx.try_recv_event().map(|event| match event {
                Event::Message(seq, parcel) => got.push((seq.get(), parcel.clone())),
                Event::Clock(clock) => self.note_clock(at, clock.get()),
                event => panic!("what is that: {}", matches!(event, Event::Clock(_))),
            }),
            3 => {
                let each =
                    |seq: mainspring::Seq, parcel: &Parcel| got.push((seq.get(), parcel.clone()));
                rx.try_handle_batch_ref(3, each).map(|_| ())
            }
            4 => rx
                .try_handle_batch(2, |seq, parcel| got.push((seq.get(), parcel.clone())))
                .map(|_| ()),
            _ => rx.try_recv_ref().map(|parcel| {
                got.push((parcel.seq().get(), parcel.clone()));
                if parcel.there.is_some() && self.broadcasts.contains_key(&parcel.seq().get()) {
                    forget(parcel);
                }
            }),
        };
        let some = !got.is_empty();
        for (number, parcel) in got {
            self.received(at, number, &parcel);
        }
        if let Err(error) = found {
            self.found_nothing(at, error);
        }
        some
    }

    pub(super) fn received(&mut self, at: usize, number: u64, parcel: &Parcel) {
        self.learn(number, parcel);
        let is_broadcast = self.broadcasts.get(&number) == Some(&(parcel.handle, parcel.id));
        let now = self.now();
        let reader = self.readers[at].as_mut().unwrap();
        assert!(number > reader.told && number <= now, "O4: {number} after {}", reader.told);
        reader.told = number;
        if is_broadcast {
            let owed = reader.owed.pop_front().map(|(number, _)| number);
            assert_eq!(owed, Some(number), "a gap, or not for this member");
        } else {
            assert!(!self.broadcasts.contains_key(&number), "O1: {number} is a broadcast's");
            let first = reader.owed.front().is_none_or(|&(owed, _)| owed > number);
            assert!(first, "a broadcast before {number} was not received");
            let lane = reader.alone.get_mut(&parcel.handle).expect("for this receiver");
            assert_eq!(lane.pop_front(), Some(parcel.id), "first in, first out");
        }
    }

    /// O5.
    fn note_clock(&mut self, at: usize, clock: u64) {
        let reader = self.readers[at].as_mut().unwrap();
        assert!(clock > reader.told, "O4: clock {clock} after {}", reader.told);
        assert!(reader.owed.front().is_none_or(|&(owed, _)| owed > clock), "O5");
        reader.told = clock;
    }

    fn found_nothing(&mut self, at: usize, error: TryRecvError) {
        let reader = self.readers[at].as_mut().unwrap();
        assert_eq!(reader.owed.front(), None, "owed, and not there");
        assert_eq!(reader.rx.missed(), reader.missed, "missed");
        if error == TryRecvError::Closed {
            let rest: usize = reader.alone.values().map(VecDeque::len).sum();
            assert_eq!(rest, 0, "closed before everything was received");
        }
        // Every later message has a higher number than the clock.
        let reached = self.readers[at].as_mut().unwrap().rx.caught_up_to().get();
        assert_eq!(reached, self.now());
    }
}
