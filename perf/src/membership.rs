//! `cargo perf membership`: foca and mainspring's `cluster` on the same simulated network.
//!
//! Each row is a scenario, run with the same seed for both. The time is virtual, so the figures do
//! not depend on the machine; only that of the processor does.

mod foca;

use std::io::{self, Write};
use std::time::Duration;

use gauge::{Better, Measure, Sample, Tally};
use simulator::member::Member;
use simulator::{Network, Process, World};

use self::foca::FocaMember;
use crate::versions;

const SECOND: Duration = Duration::from_secs(1);

/// No scenario is watched for longer.
const PATIENCE: Duration = Duration::from_secs(600);

/// The seconds of a wait.
fn seconds(took: Option<Duration>) -> f64 {
    took.unwrap_or(PATIENCE).as_secs_f64()
}

/// A scenario, for both. Less is better.
struct Row {
    about: &'static str,
    foca: fn(u64) -> f64,
    mainspring: fn(u64) -> f64,
}

macro_rules! rows {
    ($($about:literal => $run:ident($($argument:expr),*);)*) => {
        &[$(Row {
            about: $about,
            foca: |seed| $run::<FocaMember>(seed, $($argument),*),
            mainspring: |seed| $run::<Member>(seed, $($argument),*),
        }),*]
    };
}

const ROWS: &[Row] = rows! {
    "64 members start within a second: seconds until nearly all know each other" => form(64);
    "the same with 512" => form(512);
    "one of 64 crashes: seconds until all know" => crash(0.0);
    "the same with 20 % loss" => crash(0.2);
    "one of 64 leaves, with 20 % loss: seconds until all know" => leave();
    "64 members, 20 % loss for 5 minutes: false ends" => lose(0.2);
    "one of 64 reads 1.5 s late for 5 minutes: false ends" => slow();
    "4 of 64 stop for 8 s, 20 times: false ends" => stop();
    "two halves of 64 are apart for a minute: seconds until they rejoin" => part_heals();
    "the same: false ends within a half" => part_ends();
};

/// Runs all scenarios, with one round for each seed, and prints the table.
pub(crate) fn run(seeds: usize, out: &mut impl Write) -> io::Result<()> {
    const PEER: &str = "foca";
    let method = format!(
        "Both run in a simulator, with a seed for each round. Simulated figures are means, in virtual time; a wait \
         counts as {PATIENCE:?} at most. A false end is the end of a member whose process runs."
    );
    let mut tally = Tally::new("membership", method)?;
    tally.version(PEER, versions::of(PEER));

    // Each sum has mainspring's part, and then foca's.
    let mut sums = [[0.0; 2]; ROWS.len()];
    let mut bytes = [0.0; 2];
    let mut done = 0.0;
    while let Some(round) = tally.next_round(seeds) {
        let seed = round as u64 + 1;
        for (row, [ours, theirs]) in ROWS.iter().zip(&mut sums) {
            *ours += (row.mainspring)(seed);
            *theirs += (row.foca)(seed);
        }
        for side in gauge::in_turn(round, 2) {
            let cost = [rest::<Member>, rest::<FocaMember>][side](seed);
            bytes[side] += cost.bytes;
            let measure =
                Measure { what: "512 at rest: µs of CPU a second, each", better: Better::Less };
            tally.add(
                measure,
                ["mainspring", PEER][side],
                Sample { value: cost.cpu_us, line_ns: None },
            );
        }
        done += 1.0;
    }

    let rows = ROWS.iter().map(|row| row.about).zip(sums);
    for (what, [ours, theirs]) in rows.chain([("512 at rest: bytes a second, each", bytes)]) {
        tally.add_simulated(what, PEER, ours / done, theirs / done);
    }
    tally.finish(out)
}

/// A cluster in which nearly all know each other.
fn settled<P: Process>(members: u32, loss: f64, seed: u64) -> World<P> {
    let mut world = World::new(members as usize, Network::lan(0.0), seed);
    start_all(&mut world, members);
    world.run_until(PATIENCE, |world| world.share_known() >= 0.999);
    world.run(10 * SECOND);
    world.network = Network::lan(loss);
    world.false_ends.clear();
    world
}

fn start_all<P: Process>(world: &mut World<P>, members: u32) {
    for id in 0..members {
        world.start(id, (id > 0).then_some(0));
        world.run(SECOND / members);
    }
}

fn form<P: Process>(seed: u64, members: u32) -> f64 {
    let mut world = World::<P>::new(members as usize, Network::lan(0.0), seed);
    start_all(&mut world, members);
    seconds(world.run_until(PATIENCE, |world| world.share_known() >= 0.999))
}

/// The time until all others know that the watched member has gone.
fn until_known<P: Process>(world: &mut World<P>) -> f64 {
    let others = world.living();
    let known = |world: &World<P>| world.watch.as_ref().map_or(0, |watch| watch.known.len());
    seconds(world.run_until(PATIENCE, |world| known(world) + 1 >= others))
}

fn crash<P: Process>(seed: u64, loss: f64) -> f64 {
    const CRASHES: u32 = 10;
    let mut world = settled::<P>(64, loss, seed);
    let times = (0..CRASHES).map(|_| {
        let id = world.choose();
        world.crash(id);
        until_known(&mut world)
    });
    times.sum::<f64>() / f64::from(CRASHES)
}

fn leave<P: Process>(seed: u64) -> f64 {
    let mut world = settled::<P>(64, 0.2, seed);
    let id = world.choose();
    world.leave(id);
    until_known(&mut world)
}

/// How many lives ended although their processes ran: at least half of the others saw the end, or
/// the process had to take a new life.
fn ended<P: Process>(world: &World<P>) -> f64 {
    let seen_by_many = world.false_ends.values().filter(|&&count| 2 * count >= world.living());
    seen_by_many.count().max(world.totals.renewals as usize) as f64
}

fn lose<P: Process>(seed: u64, loss: f64) -> f64 {
    let mut world = settled::<P>(64, loss, seed);
    world.run(300 * SECOND);
    ended(&world)
}

fn slow<P: Process>(seed: u64) -> f64 {
    let mut world = settled::<P>(64, 0.0, seed);
    let id = world.choose();
    world.delay(id, Duration::from_millis(1500));
    world.run(300 * SECOND);
    ended(&world)
}

fn stop<P: Process>(seed: u64) -> f64 {
    let mut world = settled::<P>(64, 0.0, seed);
    for _ in 0..20 {
        (1..=4).for_each(|id| world.pause(id, 8 * SECOND));
        world.run(9 * SECOND);
    }
    ended(&world)
}

fn part<P: Process>(seed: u64) -> (World<P>, Option<Duration>) {
    let mut world = settled::<P>(64, 0.0, seed);
    (0..32).for_each(|id| world.assign(id, 1));
    for is_cut in [true, false] {
        world.cut(0, 1, is_cut);
        world.cut(1, 0, is_cut);
        if is_cut {
            world.run(60 * SECOND);
        }
    }
    let took = world.run_until(PATIENCE, |world| world.share_known() >= 0.999);
    (world, took)
}

fn part_heals<P: Process>(seed: u64) -> f64 {
    seconds(part::<P>(seed).1)
}

fn part_ends<P: Process>(seed: u64) -> f64 {
    part::<P>(seed).0.totals.false_ends as f64
}

const REST: Duration = Duration::from_secs(300);

/// What one member takes in one second.
struct Cost {
    bytes: f64,
    cpu_us: f64,
}

fn rest<P: Process>(seed: u64) -> Cost {
    const MEMBERS: f64 = 512.0;
    let mut world = settled::<P>(512, 0.0, seed);
    let before = world.totals.clone();
    world.run(REST);
    let bytes = world.totals.bytes + world.totals.stream_bytes - before.bytes - before.stream_bytes;
    let computed = world.totals.computed - before.computed;
    let each = MEMBERS * REST.as_secs_f64();
    Cost { bytes: bytes as f64 / each, cpu_us: computed.as_secs_f64() * 1e6 / each }
}
