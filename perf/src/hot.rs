//! `cargo perf bytes`: messages of bytes beside a ring of bytes, and the latency of ends that spin beside a plain ring.

use std::hint::{black_box, spin_loop};
use std::io::Write;
use std::time::{Duration, Instant};
use std::{iter, thread};

use crossbeam_channel::TrySendError;
use gauge::{Better, Measure, Probe, Sample};
use mainspring::{Arena, Engine, Frame};
use nexus_logbuf::queue::{mpsc, spsc};

use crate::contenders::waiting::{spin_briefly, spin_until};
use crate::contenders::{Wait, Waits, several};
use crate::effort::Effort;
use crate::failure::{Failure, Result};
use crate::versions;

const METHOD: &str = "Senders copy each message once, and the receiver reads every 32nd byte. A channel holds 1,024 \
    messages of each sender, and a ring of bytes about as many. Each peer has its fastest wait. For the latency, \
    one thread sends 8 bytes each microsecond for 30 ms, and both ends spin. A latency lasts from when a message is \
    due until it is received.";

const CAPACITY: usize = 1024;

/// The bytes of all messages.
static BYTES: [u8; 1500] = [7; 1500];

/// A stream of bytes from some senders to one receiver.
struct Stream {
    what: &'static str,
    senders: u64,
    /// For each sender.
    messages: u64,
    /// The shortest and the longest message.
    lens: (usize, usize),
}

const STREAMS: [Stream; 3] = [
    Stream { what: "20 to 275 bytes, ns", senders: 1, messages: 1_000_000, lens: (20, 275) },
    Stream { what: "1,500 bytes, ns", senders: 1, messages: 300_000, lens: (1_500, 1_500) },
    Stream {
        what: "20 to 275 bytes from four senders, ns",
        senders: 4,
        messages: 250_000,
        lens: (20, 275),
    },
];

struct Contender {
    name: &'static str,
    waits: &'static [Wait],
    /// Returns the sum of what the receiver has read.
    run: fn(&Stream) -> u64,
}

const CONTENDERS: [Contender; 3] = [
    Contender { name: "mainspring", waits: &[Wait::Own], run: frames },
    Contender { name: "nexus-logbuf", waits: Wait::POLLING, run: ring_of_bytes },
    Contender { name: "crossbeam-channel", waits: Wait::ALL, run: vectors },
];

const LATENCY: &str = "median latency at 1 million messages a second, spinning, ns";
const LATENCY_MESSAGES: u32 = 30_000;

pub(crate) fn run(effort: Effort, out: &mut impl Write) -> Result<()> {
    let mut tally = effort.tally("bytes", METHOD)?;
    for peer in ["nexus-logbuf", "crossbeam-channel", "rtrb"] {
        tally.version(peer, versions::of(peer));
    }
    let sums = STREAMS.each_ref().map(|it| it.senders * it.each().map(read).sum::<u64>());

    let mut waits = Vec::new();
    for (stream, sent) in STREAMS.iter().zip(sums) {
        let try_each = |contender: &Contender| {
            let label = format_args!("{}, {}", stream.what, contender.name);
            let time = |wait| stream.time(contender, wait, sent);
            Waits::try_each(label, contender.waits, effort.tries(), time)
        };
        waits.push(CONTENDERS.iter().map(try_each).collect::<Result<Vec<_>>>()?);
    }

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(effort.rounds()) {
        for ((stream, sent), waits) in STREAMS.iter().zip(sums).zip(&mut waits) {
            let measure = Measure { what: stream.what, better: Better::Less };
            for at in gauge::in_turn(round, CONTENDERS.len()) {
                let contender = &CONTENDERS[at];
                let time = |wait| stream.time(contender, wait, sent);
                let (nanos, line_ns) = probe.around(|| waits[at].time_fastest(time));
                let sample = Sample { value: nanos?, line_ns: Some(line_ns) };
                tally.add(measure, contender.name, sample);
            }
        }
        let contenders = [("mainspring", spinning_ends as fn() -> f64), ("rtrb", spinning_ring)];
        for (name, run) in gauge::in_turn(round, contenders.len()).map(|at| contenders[at]) {
            let (value, line_ns) = probe.around(run);
            let sample = Sample { value, line_ns: Some(line_ns) };
            tally.add(Measure { what: LATENCY, better: Better::Less }, name, sample);
        }
    }
    Ok(tally.finish(out)?)
}

impl Stream {
    /// The messages of one sender. A multiplicative hash spreads their lengths.
    fn each(&self) -> impl Iterator<Item = &'static [u8]> {
        let (shortest, spread) = (self.lens.0, (self.lens.1 - self.lens.0 + 1) as u64);
        let len = move |nth: u64| ((nth.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) * spread) >> 32;
        (0..self.messages).map(move |nth| black_box(&BYTES[..shortest + len(nth) as usize]))
    }

    /// The bytes of so many messages as a channel holds, as a power of two.
    fn bytes_in_flight(&self) -> usize {
        (CAPACITY * usize::midpoint(self.lens.0, self.lens.1)).next_power_of_two()
    }

    /// Returns the nanoseconds for a message.
    fn time(&self, contender: &Contender, wait: Wait, sent: u64) -> Result<f64> {
        wait.set();
        let began = Instant::now();
        let received = (contender.run)(self);
        let nanos = began.elapsed().as_nanos() as f64 / (self.senders * self.messages) as f64;
        if received == sent {
            Ok(nanos)
        } else {
            Err(Failure::Wrong { what: "sum", sent, received }.of(contender.name))
        }
    }
}

fn read(bytes: &[u8]) -> u64 {
    bytes.iter().step_by(32).map(|&byte| u64::from(byte)).sum()
}

fn frames(stream: &Stream) -> u64 {
    let (tx, mut rx) = Engine::new().channel::<Frame>();
    thread::scope(|scope| {
        for mut tx in several(tx, stream.senders as usize, mainspring::Sender::new_lane) {
            scope.spawn(move || {
                let mut arena = Arena::with_capacity(2 * stream.bytes_in_flight());
                stream.each().try_for_each(|bytes| tx.send(arena.copy(bytes)))
            });
        }
        rx.messages().map(|(_, frame)| read(&frame)).sum()
    })
}

fn vectors(stream: &Stream) -> u64 {
    let (tx, rx) = crossbeam_channel::bounded(stream.senders as usize * CAPACITY);
    thread::scope(|scope| {
        for tx in vec![tx; stream.senders as usize] {
            let send = move |bytes: &[u8]| {
                let mut unsent = Some(bytes.to_vec());
                spin_briefly(|| {
                    unsent = tx.try_send(unsent.take()?).err().map(TrySendError::into_inner);
                    unsent.is_none().then_some(())
                });
                unsent.map_or(Ok(()), |bytes| tx.send(bytes))
            };
            scope.spawn(move || stream.each().try_for_each(send));
        }
        let receive = || spin_briefly(|| rx.try_recv().ok()).or_else(|| rx.recv().ok());
        iter::from_fn(receive).map(|bytes| read(&bytes)).sum()
    })
}

/// The two rings have methods of the same names, and no common trait. Neither can wait, so their ends poll.
macro_rules! through_ring {
    ($stream:expr, $senders:expr, $rx:expr) => {
        thread::scope(|scope| {
            for mut tx in $senders {
                scope.spawn(move || {
                    for bytes in $stream.each() {
                        spin_until(|| {
                            let mut claim = tx.try_claim(bytes.len()).ok()?;
                            claim.copy_from_slice(bytes);
                            claim.commit();
                            Some(())
                        });
                    }
                });
            }
            let next = |_| spin_until(|| $rx.try_claim().map(|record| read(&record)));
            (0..$stream.senders * $stream.messages).map(next).sum()
        })
    };
}

fn ring_of_bytes(stream: &Stream) -> u64 {
    if stream.senders == 1 {
        let (tx, mut rx) = spsc::new(stream.bytes_in_flight());
        through_ring!(stream, [tx], rx)
    } else {
        let (tx, mut rx) = mpsc::new(stream.senders as usize * stream.bytes_in_flight());
        through_ring!(stream, vec![tx; stream.senders as usize], rx)
    }
}

/// Returns the median latency in nanoseconds. Each message is the time at which it is due.
fn median_latency(mut send: impl FnMut(u64) + Send, mut receive: impl FnMut() -> u64) -> f64 {
    // Time for the sending thread to start.
    let (origin, start) = (Instant::now(), Duration::from_millis(2));
    let now = move || origin.elapsed().as_nanos() as u64;
    let mut latencies = vec![u64::MAX; LATENCY_MESSAGES as usize];
    thread::scope(|scope| {
        scope.spawn(move || {
            for nth in 0..LATENCY_MESSAGES {
                let due = (start + nth * Duration::from_micros(1)).as_nanos() as u64;
                while now() < due {}
                send(due);
            }
        });
        for latency in &mut latencies {
            let due = receive();
            *latency = now().saturating_sub(due);
        }
    });
    *latencies.select_nth_unstable(LATENCY_MESSAGES as usize / 2).1 as f64
}

fn spinning_ends() -> f64 {
    let (mut tx, mut rx) =
        Engine::new().options().spin().channel().expect("the drive is the default");
    median_latency(
        move |due| tx.send(due).expect("the receiver reads all"),
        move || rx.recv().expect("the sender sends all").1,
    )
}

fn spinning_ring() -> f64 {
    let (mut tx, mut rx) = rtrb::RingBuffer::new(CAPACITY);
    let send = move |due| {
        while tx.push(due).is_err() {
            spin_loop();
        }
    };
    let receive = move || loop {
        match rx.pop() {
            Ok(due) => break due,
            Err(_) => spin_loop(),
        }
    };
    median_latency(send, receive)
}
