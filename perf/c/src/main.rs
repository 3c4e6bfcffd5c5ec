//! `cargo perf c`: messages of 64 bytes from one thread to another, through the C interface and beside it. The argument
//! is how many rounds, 15 by default.
//!
//! `shell` calls the C interface.

mod shell;

use std::error::Error;
use std::thread;
use std::time::Instant;

use gauge::{Better, Measure, Probe, Sample, Tally};
use mainspring::Engine;

const METHOD: &str = "One thread sends messages of 64 bytes to another one, which adds up a word of each. The C \
    functions are called through pointers, as from a shared library. Rust sends `[u8; 64]`, and libzmq uses PUSH and \
    PULL over inproc. Each queue holds 1,024 messages.";

const CAPACITY: usize = 1024;
const BATCH: usize = 64;

type Message = [u8; 64];
/// Carries so many messages, and returns the sum of their words.
type Run = fn(usize) -> u64;

/// A name, its run, and the messages of a round.
type Contender = (&'static str, Run, usize);

/// Each measure, and its contenders.
const CASES: [(&str, &[Contender]); 2] = [
    (
        "ns a message, in batches of 64",
        &[("mainspring", shell::batches, 1 << 23), ("Rust", rust_batches, 1 << 23)],
    ),
    (
        "ns a message, one by one",
        &[
            ("mainspring", shell::single, 1 << 22),
            ("Rust", rust_single, 1 << 22),
            ("libzmq", libzmq, 1 << 19),
        ],
    ),
];

fn main() -> Result<(), Box<dyn Error>> {
    let rounds = std::env::args().nth(1).map_or(Ok(15), |rounds| rounds.parse());
    let rounds = rounds.ok().filter(|rounds| *rounds > 0).ok_or("usage: c [ROUNDS]")?;
    let mut tally = Tally::new("c", METHOD.into())?;
    tally.version("libzmq", gauge::package_version("libzmq5"));
    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(rounds) {
        for (what, contenders) in CASES {
            for (name, run, count) in
                gauge::in_turn(round, contenders.len()).map(|at| contenders[at])
            {
                let ((sum, time), line_ns) = probe.around(|| {
                    let began = Instant::now();
                    (run(count), began.elapsed())
                });
                if sum != (count / BATCH * (0..BATCH).sum::<usize>()) as u64 {
                    return Err(format!("{name} has lost or changed messages").into());
                }
                let sample = Sample {
                    value: time.as_secs_f64() * 1e9 / count as f64,
                    line_ns: Some(line_ns),
                };
                tally.add(Measure { what, better: Better::Less }, name, sample);
            }
        }
    }
    Ok(tally.finish(&mut std::io::stdout())?)
}

/// The last word of each is its place in the batch.
fn messages() -> [Message; BATCH] {
    std::hint::black_box(std::array::from_fn(|place| {
        let mut message = [7; 64];
        message[56..].copy_from_slice(&(place as u64).to_le_bytes());
        message
    }))
}

fn word(message: &[u8]) -> u64 {
    u64::from_le_bytes(*message.last_chunk().expect("a whole message"))
}

fn rust_batches(count: usize) -> u64 {
    let (mut sender, mut receiver) =
        Engine::new().options::<Message>().capacity(CAPACITY).channel().unwrap();
    let messages = messages();
    thread::spawn(move || {
        (0..count / BATCH)
            .try_for_each(|_| sender.send_batch(messages.iter().copied()).ok().map(drop))
    });
    let mut sum = 0;
    while receiver.handle_batch_ref(BATCH, |_, message| sum += word(message)).is_ok() {}
    sum
}

fn rust_single(count: usize) -> u64 {
    let (mut sender, mut receiver) =
        Engine::new().options::<Message>().capacity(CAPACITY).channel().unwrap();
    let messages = messages();
    thread::spawn(move || (0..count).try_for_each(|at| sender.send(messages[at % BATCH])));
    receiver.messages().map(|(_, message)| word(&message)).sum()
}

fn libzmq(count: usize) -> u64 {
    let context = zmq::Context::new();
    let [push, pull] = [zmq::PUSH, zmq::PULL].map(|kind| context.socket(kind).unwrap());
    // An inproc pipe holds the sum of the two marks.
    push.set_sndhwm(CAPACITY as i32 / 2)
        .and_then(|()| pull.set_rcvhwm(CAPACITY as i32 / 2))
        .unwrap();
    pull.bind("inproc://messages").and_then(|()| push.connect("inproc://messages")).unwrap();

    let messages = messages();
    thread::spawn(move || (0..count).try_for_each(|at| push.send(&messages[at % BATCH][..], 0)));
    let mut message = zmq::Message::new();
    (0..count).map(|_| pull.recv(&mut message, 0).map_or(0, |()| word(&message))).sum()
}
