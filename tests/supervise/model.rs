//! Random events: one at a time against a model of OTP's supervisor, and overlapping against invariants.

use fastrand::Rng;
use mainspring::supervise::{AutoShutdown, Backoff, Reason, Restart, State, Strategy, Supervisor};

use crate::stage::{Stage, now, root, secs};
use crate::support::repeats;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const STRATEGIES: [Strategy; 3] = [Strategy::OneForOne, Strategy::OneForAll, Strategy::RestForOne];
const RESTARTS: [Restart; 3] = [Restart::Permanent, Restart::Transient, Restart::Temporary];
const PERIOD: u64 = 5;

#[derive(Clone, Copy)]
struct Spec {
    name: &'static str,
    restart: Restart,
    is_significant: bool,
    runs: bool,
    failing_starts: u32,
}

/// A supervisor that finishes each event before it takes the next, as OTP's does.
#[derive(Default)]
struct Otp {
    strategy: Strategy,
    auto_shutdown: AutoShutdown,
    intensity: usize,
    children: Vec<Spec>,
    time: u64,
    restarts: Vec<u64>,
    has_ended: bool,
    log: Vec<String>,
}

impl Otp {
    fn start(&mut self, at: usize) -> bool {
        let child = &mut self.children[at];
        child.runs = child.failing_starts == 0;
        child.failing_starts = child.failing_starts.saturating_sub(1);
        self.log.push(format!("{}{}", if child.runs { '+' } else { '!' }, child.name));
        child.runs
    }

    fn stop(&mut self, at: usize) {
        if std::mem::take(&mut self.children[at].runs) {
            self.log.push(format!("-{}", self.children[at].name));
        }
        if self.children[at].restart == Restart::Temporary {
            self.children.remove(at);
        }
    }

    fn stop_from(&mut self, first: usize) {
        (first..self.children.len()).rev().for_each(|at| self.stop(at));
    }

    fn shut_down(&mut self) {
        self.stop_from(0);
        self.has_ended = true;
    }

    fn exit(&mut self, at: usize, is_fault: bool) {
        let child = self.children[at];
        self.stop(at);
        let is_last = !self.children.iter().any(|it| it.is_significant && it.runs);
        if child.restart == Restart::Permanent || child.restart == Restart::Transient && is_fault {
            self.restart(at);
        } else if child.is_significant
            && (is_last || self.auto_shutdown == AutoShutdown::AnySignificant)
        {
            self.shut_down();
        }
    }

    fn restart(&mut self, at: usize) {
        self.restarts.push(self.time);
        if self.restarts.iter().filter(|&&it| it + PERIOD >= self.time).count() > self.intensity {
            return self.shut_down();
        }
        let mut group = at..at + 1;
        if self.strategy != Strategy::OneForOne {
            let first = if self.strategy == Strategy::OneForAll { 0 } else { at };
            self.stop_from(first);
            group = first..self.children.len();
        }
        if let Some(failed) = group.find(|&at| !self.start(at)) {
            self.restart(failed);
        }
    }
}

/// Lets one random event happen to both.
fn apply_event(random: &mut Rng, otp: &mut Otp, stage: &Stage, tree: &Supervisor) {
    let name = random.choice(NAMES).unwrap();
    let Some(at) = otp.children.iter().position(|child| child.name == name) else {
        let (restart, failing_starts) = (random.choice(RESTARTS).unwrap(), random.u32(..8) / 7);
        let is_significant = restart != Restart::Permanent && random.u8(..4) == 0;
        otp.children.push(Spec { name, restart, is_significant, runs: false, failing_starts });
        let starts = otp.start(otp.children.len() - 1);
        otp.children.pop_if(|_| !starts);
        stage.fail_starts(name, failing_starts);
        let child = stage.child(name).restart(restart);
        let added = tree.add(if is_significant { child.significant() } else { child });
        return assert_eq!(stage.finish(added).is_ok(), starts);
    };
    match random.u8(..10) {
        kind @ 0..4 if otp.children[at].runs => {
            otp.exit(at, kind > 0);
            stage.tell(name, if kind > 0 { Err("failure") } else { Ok(()) });
        }
        0..5 => {
            let starts = !otp.children[at].runs && otp.start(at);
            assert_eq!(stage.finish(tree.restart(name)).is_ok(), starts);
        }
        5 => {
            otp.stop(at);
            stage.finish(tree.terminate(name)).unwrap();
        }
        6 => {
            otp.stop(at);
            otp.children.retain(|child| child.name != name);
            stage.finish(tree.remove(name)).unwrap();
        }
        7 => {
            otp.children[at].failing_starts = random.u32(..3);
            stage.fail_starts(name, otp.children[at].failing_starts);
        }
        _ => {
            let seconds = random.u64(1..5);
            otp.time += seconds;
            assert_eq!(stage.pass(seconds), "");
        }
    }
}

#[test]
fn a_supervisor_does_what_otp_does() {
    for seed in 0..repeats(2000) {
        let (mut random, stage) = (Rng::with_seed(seed), Stage::new());
        let (strategy, intensity) = (random.choice(STRATEGIES).unwrap(), random.usize(..10));
        let auto_shutdown =
            if random.bool() { AutoShutdown::AnySignificant } else { AutoShutdown::AllSignificant };
        let mut otp = Otp { strategy, auto_shutdown, intensity, ..Otp::default() };
        let builder = root(strategy, []).intensity(intensity as u32, secs(PERIOD));
        let tree = stage.start(builder.auto_shutdown(auto_shutdown));
        while !otp.has_ended {
            apply_event(&mut random, &mut otp, &stage, &tree);
            assert_eq!(stage.run(), std::mem::take(&mut otp.log).join(" "), "seed {seed}");
            assert_eq!(now(tree.ended()).is_some(), otp.has_ended, "seed {seed}");
            let listed = tree.tree().children;
            let listed = listed.iter().map(|it| (&*it.name, it.state == State::Running));
            assert!(listed.eq(otp.children.iter().map(|it| (it.name, it.runs))), "seed {seed}");
        }
    }
}

/// Tasks are polled in random order, between commands, crashes and deadlines. No child runs twice, the tree comes to
/// rest, every command is answered, and a stop leaves no child behind.
#[test]
fn overlapping_events_leave_nothing_undone() {
    for seed in 0..repeats(1000) {
        let (mut random, stage) = (Rng::with_seed(seed), Stage::new());
        let pool = Supervisor::pool("pool", 0, stage.child("w")).intensity(u32::MAX, secs(1));
        let builder = if seed % 4 == 0 { pool } else { root(Strategy::OneForOne, []) };
        let tree = stage.start(builder.strategy(random.choice(STRATEGIES).unwrap()));
        let (mut commands, mut log) = (Vec::new(), String::new());
        let get_ready = |name| stage.life(name).iter().for_each(|cx| cx.ready());
        for _ in 0..200 {
            let name = random.choice(NAMES).unwrap();
            match random.u8(..24) {
                0..3 => {
                    let child = if random.bool() { stage.child(name) } else { stage.deaf(name) };
                    let child = if random.bool() { child } else { child.ready_within(secs(2)) };
                    let backoff = Backoff::exponential(secs(random.u64(..2))..=secs(3));
                    let child = child.backoff(backoff).stop_within(secs(random.u64(..3)));
                    commands.push(tree.add(child.restart(random.choice(RESTARTS).unwrap())));
                }
                3 => commands.push(tree.terminate(name)),
                4 => commands.push(tree.remove(name)),
                5 => commands.push(tree.restart(name)),
                6 => stage.fail_starts(name, 1),
                7 => tree.child(name).iter().for_each(|line| line.kill()),
                8 | 9 => stage.tell(name, random.choice([Ok(()), Err("failure")]).unwrap()),
                10..14 => get_ready(name),
                14 => log += &stage.pass(1),
                _ => _ = stage.step(random.usize(..)),
            }
        }
        let comes_to_rest = (0..200).any(|_| {
            NAMES.into_iter().for_each(get_ready);
            log += &stage.pass(1);
            seed % 3 == 0
                || tree
                    .tree()
                    .children
                    .iter()
                    .all(|it| matches!(it.state, State::Running | State::Ended))
        });
        assert!(comes_to_rest, "seed {seed}: {}", tree.tree());
        let stopped = tree.stop();
        (0..20).for_each(|_| log += &stage.pass(1));
        assert_eq!(now(stopped).map(|end| end.reason), Some(Reason::Stopped), "seed {seed}");
        assert!(commands.into_iter().all(|command| now(command).is_some()), "seed {seed}");
        assert!(
            !log.contains("TWICE") && NAMES.iter().all(|it| stage.life(it).is_none()),
            "seed {seed}"
        );
    }
}
