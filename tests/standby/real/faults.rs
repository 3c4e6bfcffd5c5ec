//! Three servers and three processes of a service go through one fault after the other.
//!
//! `cargo faults` tries 200 failures of processes and disks, and `cargo partitions` tries 40 cuts of the network.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use mainspring::journal::{self, Reader};

use super::network::{Network, Partition, Roles};
use super::service::{self, Event, Order, SNAPSHOT_EVERY};
use super::{Site, has_server};
use crate::namespaces::is_in_own_network;
use crate::signals::send_signal;
use crate::support::drain;

/// The variable that makes this program a process of the service: its life, the URL, and its folder.
const CHILD: &str = "MAINSPRING_TEST_ROLE";
const TEST: &str = "real::faults::no_fault_loses_or_doubles_a_confirmed_record";
/// So many faults share their servers and their journal.
const ROUND: usize = 20;
/// A round mostly waits, so several run side by side.
const ROUNDS_AT_ONCE: usize = 2;
const PAUSE_MAX: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, Debug)]
enum Fault {
    WriterIsKilled,
    WriterIsFrozen,
    WriterCloses,
    AllMachinesAreLost,
    WriterLosesItsDisk,
    StandbyIsKilled,
    StandbyIsFrozen,
    LeaderIsKilled,
    LeaderIsFrozen,
    ServerLosesItsDisk,
    LeaderAndWriterAreKilled,
    TwoServersAreKilled,
    AllServersAreKilled,
    Cut(Partition),
}

use Fault::*;

/// A short run takes the first ones.
const FAULTS: [Fault; 13] = [
    WriterIsKilled,
    WriterIsFrozen,
    WriterCloses,
    AllMachinesAreLost,
    WriterLosesItsDisk,
    StandbyIsKilled,
    StandbyIsFrozen,
    LeaderIsKilled,
    LeaderIsFrozen,
    ServerLosesItsDisk,
    LeaderAndWriterAreKilled,
    TwoServersAreKilled,
    AllServersAreKilled,
];

/// A drop kills it.
struct Process {
    child: Child,
    life: u64,
    stands_by: bool,
}

impl Drop for Process {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

struct Round {
    machines: [Option<Process>; 3],
    site: Site,
    /// None if all processes share the loopback interface.
    network: Option<Network>,
    lives: u64,
    reports: mpsc::Sender<(u64, Instant, Event)>,
    events: mpsc::Receiver<(u64, Instant, Event)>,
    /// For each life that has claimed, the last number before it.
    claims: BTreeMap<u64, u64>,
    /// What any process has confirmed or read.
    seen: BTreeSet<Order>,
    /// The newest confirmed order, and when it came.
    newest: Option<(Order, Instant)>,
    /// The longest time between two confirmations since the last fault.
    pause: Duration,
}

impl Round {
    fn start_missing(&mut self) {
        for (index, machine) in self.machines.iter_mut().enumerate().filter(|(_, it)| it.is_none())
        {
            self.lives += 1;
            let (life, url) = (self.lives, self.site.cluster.url("quotes"));
            let mut command = match &self.network {
                Some(network) => network.command_on_machine(index),
                None => Command::new("env"),
            };
            command.arg(env::current_exe().unwrap());
            command.env(
                CHILD,
                format!("{life} {url} {}", self.site.folder(&index.to_string()).display()),
            );
            command
                .args(["--exact", TEST, "--nocapture"])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped());
            let mut child = command.spawn().unwrap();

            let lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
            let mut events = lines.filter_map(|line| serde_json::from_str(&line).ok());
            let reports = self.reports.clone();
            thread::spawn(move || {
                events.try_for_each(|event| reports.send((life, Instant::now(), event)))
            });
            *machine = Some(Process { child, life, stands_by: false });
        }
    }

    fn machine_of(&self, life: u64) -> Option<usize> {
        self.machines.iter().position(|it| it.as_ref().is_some_and(|it| it.life == life))
    }

    fn note(&mut self, (life, time, event): (u64, Instant, Event)) {
        match (event, self.machine_of(life)) {
            (Event::StandsBy, Some(index)) => {
                self.machines[index].as_mut().unwrap().stands_by = true;
            }
            (Event::Claimed(last), _) => _ = self.claims.insert(life, last),
            (Event::Read(order), _) => _ = self.seen.insert(order),
            (Event::Confirmed(order), _) => {
                self.seen.insert(order);
                self.pause =
                    self.pause.max(self.newest.map_or(Duration::ZERO, |(_, before)| time - before));
                self.newest = self.newest.max(Some((order, time)));
            }
            (Event::Ended(Some(error)), _) => panic!("life {life} has failed: {error}"),
            (Event::Ended(None), Some(index)) => self.machines[index] = None,
            (Event::StandsBy | Event::Ended(None), None) => {}
        }
    }

    /// Takes events, and starts each process again that has ended.
    fn run_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + PAUSE_MAX;
        loop {
            Vec::from_iter(self.events.try_iter()).into_iter().for_each(|event| self.note(event));
            self.start_missing();
            if is_done(self) {
                return;
            }
            let event = self.events.recv_timeout(deadline - Instant::now());
            self.note(event.expect("the service does not go on"));
        }
    }

    /// Waits until so many further orders are confirmed.
    fn go_on(&mut self, orders: u64) {
        let last = |it: &Self| it.newest.map_or(0, |(order, _)| order.seq);
        self.run_until(|_| true);
        let target = last(self) + orders;
        self.run_until(|it| last(it) >= target);
    }

    fn lose_disk(&mut self, machine: usize) {
        self.machines[machine] = None;
        fs::remove_dir_all(self.site.folder(&machine.to_string())).unwrap();
    }

    /// Freezes a process over two prunes.
    fn freeze(&mut self, machine: usize) {
        let process = self.machines[machine].as_ref().unwrap();
        send_signal(&process.child, "STOP");
        self.go_on(3 * SNAPSHOT_EVERY);
        send_signal(&self.machines[machine].as_ref().unwrap().child, "CONT");
    }

    /// Keeps the network cut until the service has gone on for more than a lease.
    fn partition(&mut self, partition: Partition, roles: Roles) {
        self.network.as_mut().unwrap().cut(partition, roles);
        self.go_on(6 * SNAPSHOT_EVERY);
        self.network.as_mut().unwrap().mend();
    }

    fn suffer(&mut self, fault: Fault, rng: &mut fastrand::Rng) {
        self.go_on(rng.u64(1..SNAPSHOT_EVERY));
        let writer = |it: &Self| it.machine_of(it.newest?.0.life);
        self.run_until(|it| {
            writer(it).is_some() && it.machines.iter().flatten().all(|it| it.stands_by)
        });
        let (writer, life) = (writer(self).unwrap(), self.newest.unwrap().0.life);
        let standby = (writer + rng.usize(1..3)) % 3;
        let (leader, any) = (self.site.leader(), rng.usize(..3));
        // The fault comes at any moment between two orders.
        thread::sleep(Duration::from_micros(rng.u64(..40_000)));
        self.pause = Duration::ZERO;

        let servers = &mut self.site.cluster.servers;
        match fault {
            WriterIsKilled => self.machines[writer] = None,
            WriterIsFrozen => self.freeze(writer),
            WriterCloses => self.machines[writer].as_mut().unwrap().child.stdin = None,
            AllMachinesAreLost => (0..3).for_each(|machine| self.lose_disk(machine)),
            WriterLosesItsDisk => self.lose_disk(writer),
            StandbyIsKilled => self.machines[standby] = None,
            StandbyIsFrozen => self.freeze(standby),
            LeaderIsKilled => servers[leader].kill(),
            LeaderIsFrozen => {
                self.site.signal(leader, "STOP");
                self.go_on(5);
                self.site.signal(leader, "CONT");
            }
            ServerLosesItsDisk => {
                servers[any].kill();
                fs::remove_dir_all(servers[any].disk()).unwrap();
            }
            LeaderAndWriterAreKilled => {
                servers[leader].kill();
                self.machines[writer] = None;
            }
            TwoServersAreKilled | AllServersAreKilled => {
                let count = if matches!(fault, TwoServersAreKilled) { 2 } else { 3 };
                (any..any + count).for_each(|server| servers[server % 3].kill());
                self.site.heal();
            }
            Cut(partition) => self.partition(partition, Roles { leader, writer, standby }),
        }
        self.go_on(5);
        let is_replaced = self.newest.unwrap().0.life != life;
        if is_replaced || matches!(fault, WriterIsFrozen | WriterCloses) {
            self.run_until(|it| it.machine_of(life).is_none());
        }
        self.site.heal();
        if matches!(fault, Cut(_)) {
            self.site.wait_for_routes();
        }
        let outcome =
            if self.newest.unwrap().0.life == life { "the writer stays" } else { "a takeover" };
        println!("{fault:?}: {outcome}, after {:.1} s", self.pause.as_secs_f64());
    }

    /// Stops all processes, and compares what they have seen with each folder, and with a new one.
    fn check(mut self) -> usize {
        self.machines = Default::default();
        self.reports = mpsc::channel().0;
        Vec::from_iter(self.events.iter()).into_iter().for_each(|event| self.note(event));
        // This claim fences a block that is still on its way.
        drop(self.site.writer("new"));

        let book = book_in(&self.site.folder("new"));
        for machine in ["0", "1", "2"] {
            self.site.mirror(machine).close().unwrap();
            assert!(
                book_in(&self.site.folder(machine)) == book,
                "machine {machine} has another book"
            );
        }
        assert!(book.is_sorted_by(|a, b| a.seq < b.seq));
        assert_eq!(
            self.seen.iter().find(|it| book.binary_search(it).is_err()),
            None,
            "an order is lost"
        );
        for order in &book {
            let claim = self.claims[&order.life];
            assert_eq!(
                order.seq,
                claim + 1 + order.count,
                "{order:?} is doubled, or follows a loss"
            );
            let is_fenced = self.claims.values().any(|other| claim < *other && *other < order.seq);
            assert!(!is_fenced, "a fenced writer has stored {order:?}");
        }
        book.len()
    }
}

fn book_in(folder: &Path) -> Vec<Order> {
    let report = journal::check(folder, |_, _| {}).unwrap();
    assert!(report.damage.is_empty() && report.segments[0].after.get() > 0, "{report:?}");
    let (saved, book) = service::load(folder).unwrap();
    let (entries, end) = drain(&mut Reader::open_raw(folder, saved).unwrap());
    end.unwrap();
    book.into_iter().chain(entries.into_iter().map(service::order_in)).collect()
}

/// Returns how many orders were stored.
fn run_round(seed: usize, faults: &[Fault]) -> usize {
    let network = matches!(faults[0], Cut(_)).then(|| Network::new(seed as u8));
    let site = match &network {
        Some(network) => Site::on(&network.servers(), "").unwrap(),
        None => Site::bare(3, "").unwrap(),
    };
    site.stream.create(site.folder("first"), 3).unwrap();

    let (reports, events) = mpsc::channel();
    let mut round = Round {
        machines: Default::default(),
        site,
        network,
        lives: 0,
        reports,
        events,
        claims: BTreeMap::new(),
        seen: BTreeSet::new(),
        newest: None,
        pause: Duration::ZERO,
    };
    let mut rng = fastrand::Rng::with_seed(seed as u64);
    faults.iter().for_each(|fault| round.suffer(*fault, &mut rng));
    round.check()
}

#[test]
fn no_fault_loses_or_doubles_a_confirmed_record() {
    if let Ok(words) = env::var(CHILD) {
        let [life, url, folder] = words.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{words}")
        };
        return service::run(life.parse().unwrap(), url, folder.as_ref());
    }
    run_rounds(&FAULTS, 4);
}

#[test]
fn no_partition_loses_or_doubles_a_confirmed_record() {
    if is_in_own_network(&Network::SETUP) {
        run_rounds(&Partition::ALL.map(Cut), 1);
    }
}

/// Tries as many faults as `MAINSPRING_FAULTS` says, or else the first ones.
fn run_rounds(kinds: &[Fault], first: usize) {
    let asked = env::var("MAINSPRING_FAULTS").ok().map(|it| it.parse().unwrap());
    if !has_server() {
        return assert!(asked.is_none(), "a long run needs a server");
    }

    let mut faults = Vec::from_iter(kinds.iter().copied().cycle().take(asked.unwrap_or(first)));
    fastrand::Rng::with_seed(1).shuffle(&mut faults);
    let rounds = parking_lot::Mutex::new(faults.chunks(ROUND).enumerate());
    let work = || {
        for (seed, faults) in std::iter::from_fn(|| rounds.lock().next()) {
            println!("round {seed}: {} orders, and none is lost", run_round(seed, faults));
        }
    };
    thread::scope(|scope| (0..ROUNDS_AT_ONCE).for_each(|_| _ = scope.spawn(work)));
}
