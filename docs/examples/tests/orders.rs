//! The order service as processes, through a panic, a kill, a new shard and SIGTERM: each order has one outcome.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::signals::send_signal;

const LONG: Duration = Duration::from_secs(120);
/// Enough that each of three shards has some.
const ACCOUNTS: usize = 60;

/// A process of the example. It is killed when the test ends, also if the test fails.
struct Process {
    child: Child,
    lines: Receiver<String>,
}

impl Process {
    fn start(home: &Path, role: &str) -> Self {
        // `cargo test` builds the examples, unless it is told to run a single file.
        let mut command = crate::example("orders");
        command.args(role.split(' ')).env("XDG_STATE_HOME", home);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();

        let output = BufReader::new(child.stdout.take().unwrap());
        let (printed, lines) = channel();
        thread::spawn(move || output.lines().try_for_each(|line| printed.send(line.unwrap())));
        Self { child, lines }
    }

    fn shard(home: &Path, id: &str) -> Self {
        let shard = Self::start(home, &format!("shard {id}"));
        assert_eq!(shard.next_line().unwrap(), format!("shard {id} is ready"));
        shard
    }

    /// Returns none at the end of the output.
    fn next_line(&self) -> Option<String> {
        let line = self.lines.recv_timeout(LONG);
        assert_ne!(line, Err(RecvTimeoutError::Timeout));
        line.ok()
    }

    fn signal(&self, name: &str) {
        send_signal(&self.child, name);
    }

    fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    #[track_caller]
    fn assert_ends_well(mut self) {
        assert_eq!(self.next_line(), None);
        assert_eq!(self.child.wait().unwrap().code(), Some(0));
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

struct Gateway {
    process: Process,
    /// How many orders have their outcomes, and how many were written.
    settled: usize,
    written: usize,
}

impl Gateway {
    fn start(home: &Path) -> Self {
        Self { process: Process::start(home, "gateway"), settled: 0, written: 0 }
    }

    fn write(&mut self, orders: &str) {
        self.process.child.stdin.as_ref().unwrap().write_all(orders.as_bytes()).unwrap();
        self.written += orders.lines().count();
    }

    /// Returns the outcomes since the last call, in the order of the lines. Only a gateway that ends has fewer.
    fn outcomes(&mut self) -> Vec<String> {
        let mut outcomes = BTreeMap::new();
        while self.settled + outcomes.len() < self.written
            && let Some(line) = self.process.next_line()
        {
            let (number, outcome) = line.split_once(' ').unwrap();
            let earlier = outcomes.insert(number.parse::<usize>().unwrap(), outcome.to_owned());
            assert_eq!(earlier, None, "a second outcome: {line}");
        }
        let first = self.settled + 1;
        self.settled += outcomes.len();
        assert!(outcomes.keys().copied().eq(first..=self.settled), "from {first}: {outcomes:?}");
        outcomes.into_values().collect()
    }

    fn place(&mut self, orders: &str) -> Vec<String> {
        self.write(orders);
        let outcomes = self.outcomes();
        assert_eq!(self.settled, self.written, "the gateway has ended");
        outcomes
    }

    /// Places an order for each account, and returns the shard that has filled it.
    #[track_caller]
    fn owners(&mut self) -> Vec<String> {
        let outcomes = self.place(&round());
        outcomes.iter().map(|outcome| filled_by(outcome).expect(outcome).to_owned()).collect()
    }
}

/// One order for each account.
fn round() -> String {
    (0..ACCOUNTS).map(|account| format!("account-{account} 1\n")).collect()
}

fn filled_by(outcome: &str) -> Option<&str> {
    Some(outcome.strip_prefix("filled by ")?.split_once(':')?.0)
}

fn position(outcome: &str) -> usize {
    outcome.split_once("the position is ").expect(outcome).1.parse().unwrap()
}

#[track_caller]
fn repeat_until(mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < LONG);
    }
}

#[test]
fn each_order_has_one_outcome_through_a_panic_a_kill_a_new_shard_and_sigterm() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let limit = Process::start(home, "limit 1000000");
    let [mut a, b] = ["a", "b"].map(|id| Process::shard(home, id));
    let [mut east, mut west] = [(); 2].map(|()| Gateway::start(home));

    // Both gateways send an account to the same shard.
    let owners = east.owners();
    assert_eq!(west.owners(), owners);
    assert!(["a", "b"].iter().all(|id| owners.iter().any(|owner| owner == id)), "{owners:?}");

    // A panic costs its own order, and the positions. The order behind it waits for the next life.
    let outcomes = east.place("ada 5\nada 0\nada 2\nada\n");
    assert_eq!([position(&outcomes[0]), position(&outcomes[2])], [5, 2]);
    assert!(outcomes[1].ends_with("may have run"), "{outcomes:?}");
    assert_eq!(outcomes[3], "error: give an account and a quantity");

    // A kill costs orders of that shard alone. Then the other shard has its accounts.
    b.signal("STOP");
    east.write(&round());
    west.write(&round());
    b.signal("KILL");
    for gateway in [&mut east, &mut west] {
        let outcomes = gateway.outcomes();
        assert!(outcomes.iter().any(|it| it.ends_with("may have run")), "{outcomes:?}");
        for (outcome, owner) in outcomes.iter().zip(&owners) {
            let is_lost = owner == "b" && outcome.starts_with("error: ");
            assert!(is_lost || filled_by(outcome) == Some("a"), "{owner}: {outcome}");
        }
        assert_eq!(gateway.owners(), ["a"; ACCOUNTS]);
    }

    // The shard returns under its id, and gets its accounts back. A new shard takes some, and no other one moves.
    let b = Process::shard(home, "b");
    assert_eq!(east.owners(), owners);
    let c = Process::shard(home, "c");
    let with_c = east.owners();
    assert!(with_c.iter().any(|owner| owner == "c"), "{with_c:?}");
    assert!(with_c.iter().zip(&owners).all(|(now, before)| now == "c" || now == before));
    assert_eq!(west.owners(), with_c);

    // A shard ends in the middle of the traffic, and each order is filled.
    (0..10).for_each(|_| west.write(&round()));
    a.signal("TERM");
    repeat_until(|| !east.owners().is_empty() && a.has_ended());
    a.assert_ends_well();
    let outcomes = west.outcomes();
    assert_eq!(
        outcomes.iter().filter_map(|it| filled_by(it)).count(),
        10 * ACCOUNTS,
        "{outcomes:?}"
    );
    assert!(east.owners().iter().all(|owner| owner != "a"));

    // A gateway ends in the middle of the traffic. It has told of each order that a shard has filled.
    assert_eq!(position(&west.place("bob 1\n")[0]), 1);
    west.write(&"bob 1\n".repeat(2000));
    west.process.signal("TERM");
    let positions: Vec<_> = west.outcomes().iter().map(|outcome| position(outcome)).collect();
    west.process.assert_ends_well();
    assert!(positions.iter().copied().eq(2..positions.len() + 2), "{positions:?}");
    assert_eq!(position(&east.place("bob 1\n")[0]), positions.len() + 2);

    // Another limit takes over, and reaches both shards.
    let mut lower_limit = Process::start(home, "limit 0");
    limit.signal("TERM");
    limit.assert_ends_well();
    repeat_until(|| east.place(&round()).iter().all(|it| it.ends_with("the limit is 0")));
    assert!(!lower_limit.has_ended());

    for process in [east.process, b, c, lower_limit] {
        process.signal("TERM");
        process.assert_ends_well();
    }
}

#[test]
fn the_example_is_short() {
    assert!(include_str!("../tasks/orders.rs").lines().count() <= 150);
}
