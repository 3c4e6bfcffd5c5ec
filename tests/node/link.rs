//! The two halves of a link, without a network: whatever happens to the streams between them, the subscriber gets each
//! message exactly once, in order, and never a clock that is ahead of its messages.

use std::collections::VecDeque;

use fastrand::Rng;
use mainspring::Seq;
use mainspring::node::record::{
    Incoming, Malformed, Outgoing, Record, Request, Status, Unreadable,
};

/// A publisher, a subscriber, and what is on its way between them.
struct Link {
    outgoing: Outgoing,
    incoming: Incoming,
    /// The numbers of the messages that were pushed.
    pushed: Vec<Seq>,
    /// How many the subscriber has got.
    got: usize,
    to_subscriber: VecDeque<u8>,
    to_publisher: VecDeque<u8>,
}

/// The content of a message, from its number: short ones and long ones.
fn body(seq: Seq) -> Vec<u8> {
    let len = if seq.get().is_multiple_of(7) { 300 } else { seq.get() as usize % 9 };
    (0..len).map(|at| (seq.get() as usize).wrapping_mul(31).wrapping_add(at) as u8).collect()
}

impl Link {
    fn new(joined_at: u64) -> Self {
        let joined_at = Seq::new(joined_at);
        Self {
            outgoing: Outgoing::new(joined_at),
            incoming: Incoming::new(joined_at, 1000),
            pushed: Vec::new(),
            got: 0,
            to_subscriber: VecDeque::new(),
            to_publisher: VecDeque::new(),
        }
    }

    fn push(&mut self, seq: u64) {
        let seq = Seq::new(seq);
        self.pushed.push(seq);
        let append = |out: &mut Vec<u8>| -> Result<(), !> {
            out.extend_from_slice(&body(seq));
            Ok(())
        };
        let Ok(()) = self.outgoing.push(seq, append);
    }

    /// Writes to the stream what the publisher has for it.
    fn write(&mut self) {
        self.outgoing.flush();
        while let Some(bytes) = self.outgoing.next_write() {
            self.to_subscriber.extend(bytes);
        }
    }

    /// So many bytes arrive at the subscriber, which checks all that it is told.
    fn read(&mut self, mut most: usize) {
        while most > 0 && !self.to_subscriber.is_empty() {
            let space = self.incoming.free_space();
            let len = space.len().min(most).min(self.to_subscriber.len());
            for (byte, arrived) in space.iter_mut().zip(self.to_subscriber.drain(..len)) {
                *byte = arrived;
            }
            most -= len;
            self.incoming.add_received(len);
            while let Some(record) = self.incoming.next_record().unwrap() {
                match record {
                    Record::Message(seq, bytes) => {
                        assert_eq!((Some(&seq), bytes), (self.pushed.get(self.got), &*body(seq)));
                        self.got += 1;
                    }
                    Record::Clock(clock) => {
                        let earlier = self.pushed.iter().filter(|&&seq| seq <= clock).count();
                        assert!(self.got >= earlier, "the clock is ahead of {earlier} messages");
                    }
                }
            }
        }
        assert_eq!(self.incoming.received(), self.got as u64);
    }

    /// The subscriber has handled so many messages, and so many bytes of all acknowledgements arrive.
    fn acknowledge(&mut self, handled: u64, most: usize) -> Vec<Request> {
        self.to_publisher.extend(Incoming::acknowledge(handled));
        let len = most.min(self.to_publisher.len());
        let arrived: Vec<u8> = self.to_publisher.drain(..len).collect();
        hear(&mut self.outgoing, &arrived).unwrap()
    }

    /// What is on its way is lost, and another stream takes over.
    fn reconnect(&mut self) {
        self.to_subscriber.clear();
        self.to_publisher.clear();
        self.incoming.resume();
        self.outgoing.resume(self.incoming.received()).unwrap();
    }
}

#[test]
fn a_stream_may_break_after_any_byte() {
    let whole = {
        let mut link = Link::new(5);
        (6..40).for_each(|seq| link.push(seq));
        link.write();
        link.to_subscriber.len()
    };
    for broken_at in 0..=whole {
        let mut link = Link::new(5);
        (6..20).for_each(|seq| link.push(seq));
        link.write();
        (20..40).for_each(|seq| link.push(seq));
        link.write();
        link.read(broken_at);
        link.reconnect();
        link.write();
        link.read(usize::MAX);
        assert_eq!(link.got, 34, "broken after {broken_at} bytes");
    }
}

/// Everything at once, for many seeds: `MAINSPRING_SEEDS` sets how many.
#[test]
fn no_message_is_lost_repeated_or_out_of_order() {
    let seeds = std::env::var("MAINSPRING_SEEDS").map_or(2000, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let mut rng = Rng::with_seed(seed);
        let bits = rng.u32(1..62);
        let mut seq = rng.u64(0..1 << bits);
        let (mut link, mut handled) = (Link::new(seq), 0);
        for _ in 0..rng.usize(1..200) {
            match rng.u32(0..12) {
                0..4 => {
                    // Other messages of the engine have numbers, too.
                    let bits = rng.u32(0..12);
                    seq += rng.u64(1..=1 << bits);
                    link.push(seq);
                }
                4 => link.write(),
                5 => {
                    link.outgoing.push_clock(Seq::new(seq + 1));
                    seq += 1;
                }
                6..9 => link.read(rng.usize(0..400)),
                9..11 => {
                    handled = rng.u64(handled..=link.incoming.received());
                    link.acknowledge(handled, rng.usize(0..20));
                }
                _ => link.reconnect(),
            }
        }
        link.reconnect();
        link.write();
        link.read(usize::MAX);
        assert_eq!(link.got, link.pushed.len(), "seed {seed}");
        link.acknowledge(link.got as u64, usize::MAX);
        assert!(link.outgoing.is_settled(), "seed {seed}");
        assert_eq!(link.outgoing.kept_bytes(), 0, "seed {seed}");
    }
}

#[test]
fn the_messages_that_are_not_handled_come_back() {
    for acknowledged in 0..=10 {
        let mut link = Link::new(0);
        (1..=5).for_each(|seq| link.push(seq));
        link.write();
        (6..=10).for_each(|seq| link.push(seq));
        link.write();
        link.read(usize::MAX);
        link.acknowledge(acknowledged, usize::MAX);
        link.push(11);
        let mut rest = Vec::new();
        link.outgoing.flush();
        let kept = link.outgoing.kept_from(link.outgoing.acknowledged());
        rest.extend(kept.map(|entry| entry.bytes.to_vec()));
        let expected: Vec<_> = (acknowledged + 1..=11).map(|seq| body(Seq::new(seq))).collect();
        assert_eq!(rest, expected);
    }
}

#[test]
fn a_message_that_cannot_be_encoded_was_never_there() {
    let mut link = Link::new(0);
    link.push(1);
    let failed = link.outgoing.push(Seq::new(2), |out| {
        out.extend_from_slice(&[1; 500]);
        Err("too large")
    });
    assert_eq!(failed, Err("too large"));
    link.push(3);
    link.write();
    link.read(usize::MAX);
    assert_eq!(link.got, 2);
}

#[test]
fn requests_may_arrive_in_pieces() {
    let mut link = Link::new(0);
    (1..=300).for_each(|seq| link.push(seq));
    link.write();
    let all = [Incoming::acknowledge(200), Incoming::want(Seq::new(1 << 40)), Incoming::stop()];
    let mut requests = Vec::new();
    for byte in all.concat() {
        requests.extend(hear(&mut link.outgoing, &[byte]).unwrap());
    }
    let expected = [Request::Acknowledged(200), Request::Wanted(Seq::new(1 << 40)), Request::Stop];
    assert_eq!(requests, expected);
}

#[test]
fn a_status_arrives_unless_it_names_jobs_that_were_not_sent() {
    let mut link = Link::new(0);
    (1..=3).for_each(|seq| link.push(seq));
    link.write();
    let status = Status {
        query: 2,
        begun_below: 3,
        begun_total: u64::MAX,
        others_waiting: 9,
        is_idle: true,
    };
    assert_eq!(status.to_request()[..4], [22, 14, 2, 3]);
    assert_eq!(hear(&mut link.outgoing, &status.to_request()), Ok(vec![Request::Status(status)]));
    let ahead = Status { begun_below: 4, ..status };
    assert_eq!(hear(&mut link.outgoing, &ahead.to_request()), Err(Malformed));
}

/// What a peer with other plans could send.
#[test]
fn nonsense_is_refused_and_takes_no_memory() {
    let mut link = Link::new(0);
    link.push(1);
    link.write();
    assert_eq!(link.outgoing.resume(2), Err(Malformed)); // more than was sent
    assert_eq!(hear(&mut link.outgoing, &Incoming::acknowledge(2)), Err(Malformed));
    // An unknown kind, and a number without end.
    for nonsense in [&[9][..], &[1, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255, 255]] {
        assert_eq!(hear(&mut Outgoing::new(Seq::ZERO), nonsense), Err(Malformed));
    }

    let read = |bytes: &[u8]| {
        let mut incoming = Incoming::new(Seq::new(5), 1000);
        incoming.free_space()[..bytes.len()].copy_from_slice(bytes);
        incoming.add_received(bytes.len());
        incoming.next_record().map(|record| record.is_some())
    };
    // A length of 2^62, a message above the limit, a number that overflows, a clock that goes back, an unknown kind.
    assert_eq!(
        read(&[1, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x40]),
        Err(Unreadable::Malformed)
    );
    assert_eq!(read(&[1, 0xe9, 0x07]), Err(Unreadable::TooLong));
    assert_eq!(read(&[[0xff; 9].as_slice(), &[1, 0]].concat()), Err(Unreadable::Malformed));
    assert_eq!(read(&[0, 1, 4]), Err(Unreadable::Malformed));
    assert_eq!(read(&[0, 7]), Err(Unreadable::Malformed));
    // What is not whole yet is no error.
    assert_eq!(read(&[1, 0xe8, 0x07]), Ok(false));
}

#[test]
fn random_bytes_end_in_an_error_or_in_records() {
    let mut rng = Rng::with_seed(7);
    for _ in 0..20_000 {
        let bytes: Vec<u8> = (0..rng.usize(0..40)).map(|_| rng.u8(..)).collect();
        let mut outgoing = Outgoing::new(Seq::ZERO);
        hear(&mut outgoing, &bytes).ok();
        let mut incoming = Incoming::new(Seq::ZERO, 100);
        incoming.free_space()[..bytes.len()].copy_from_slice(&bytes);
        incoming.add_received(bytes.len());
        while let Ok(Some(_)) = incoming.next_record() {}
    }
}

/// Handles bytes from the subscriber, as an account does. Returns what they ask for.
fn hear(outgoing: &mut Outgoing, data: &[u8]) -> Result<Vec<Request>, Malformed> {
    let requests = outgoing.read_requests(data)?;
    requests.iter().try_for_each(|request| outgoing.handle_request(request))?;
    Ok(requests)
}
