//! Real processes on the real disk: a service with small segments, snapshots and pruning is killed 200 times, while
//! another process follows it. A further one has a limit on the size of its files.
//!
//! The children are this program again. They print each entry with a digest of all entries up to it, so equal lines
//! mean equal histories.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader, Lines, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;
use std::{env, io, thread};

use mainspring::Seq;
use mainspring::journal::{self, Entry, Error, Journal, Postcard, Raw, Reader, Record, Timers};
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};

use crate::support::{Running, SCHEMA, engine_after};

const KILLS: u64 = 200;
/// The variable that makes this program a child: its life, 0 for the follower, and the folder.
const CHILD: &str = "MAINSPRING_JOURNAL_CHILD";
/// The message after which the children end.
const END: u64 = u64::MAX;

#[derive(Default, Serialize, Deserialize)]
struct State {
    digest: u64,
    timers: Timers<u64>,
}

impl State {
    fn load(folder: &Path) -> (Seq, Self) {
        let snapshot = journal::latest_snapshot(folder).unwrap();
        snapshot.map(|(seq, it)| (seq, postcard::from_bytes(&it).unwrap())).unwrap_or_default()
    }

    /// Applies an entry, and prints the digest. Returns false after the last one.
    fn apply(&mut self, entry: &Entry<u64>) -> bool {
        let mut hasher = DefaultHasher::new();
        (self.digest, entry.seq, entry.time).hash(&mut hasher);
        std::iter::from_fn(|| self.timers.take_due(entry.time)).for_each(|it| it.hash(&mut hasher));
        if let Record::Message(value) = entry.record {
            value.hash(&mut hasher);
            self.timers.set(value, entry.time + Duration::from_micros(value % 7 * 300));
        }
        self.digest = hasher.finish();
        say(&format!("entry {} {}", entry.seq, self.digest));
        entry.record != Record::Message(END)
    }
}

/// Prints a line with one write, past the capture of the test harness.
fn say(line: &str) {
    io::stdout().write_all(format!("\n{line}\n").as_bytes()).unwrap();
}

fn serve(folder: &Path, life: u64) {
    say("opening");
    let builder = Journal::open(folder, SCHEMA, Postcard).unwrap().segment_bytes(400);
    say(&format!("recovered {} 0", builder.last()));
    let engine = engine_after(builder.last());
    let (mut sender, input) = engine.channel();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    let (mut saved, mut state) = State::load(folder);
    let mut reader = journal.read_after(saved).unwrap();

    thread::scope(|scope| {
        scope.spawn(|| {
            // The last service saves and prunes once more: the last kill may have come between those two calls.
            let values = (life << 32..).take(if life > KILLS { 25 } else { usize::MAX });
            for value in values.chain([END]) {
                let seq = sender.send_stamped(value).unwrap();
                if value % 3 == 0 {
                    journal.wait_for(seq).unwrap();
                    say(&format!("acknowledged {seq} 0"));
                }
            }
        });
        while state.apply(&reader.recv_by(state.timers.first()).unwrap().unwrap()) {
            if reader.position().get() >= saved.get() + 25 {
                journal.save(reader.position(), &postcard::to_vec(&state).unwrap()).unwrap();
                journal.prune(std::mem::replace(&mut saved, reader.position())).unwrap();
            }
        }
    });
    journal.close().unwrap();
}

/// Follows the journal. If pruning overtakes it, it goes on from the newest snapshot.
fn follow(folder: &Path) {
    let follow_from_snapshot = || {
        let (saved, mut state) = State::load(folder);
        let mut reader = Reader::open(folder, SCHEMA, Postcard, saved)?;
        while state.apply(&reader.recv()?.unwrap()) {}
        Ok(())
    };
    while let Err(error) = follow_from_snapshot() {
        assert!(matches!(error, Error::Pruned { .. }), "{error}");
    }
}

/// A child. It is killed when the test ends, also if the test fails.
struct Process(Child);

impl Process {
    fn start(folder: &Path, life: u64) -> (Self, Lines<BufReader<ChildStdout>>) {
        let mut command = Command::new(env::current_exe().unwrap());
        command
            .args(["--nocapture", "processes::a_service"])
            .env(CHILD, format!("{life} {}", folder.display()));
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        (Self(child), lines)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

/// What the children have said.
#[derive(Default)]
struct History {
    digests: BTreeMap<u64, u64>,
    /// The highest number that a service has read, or has waited for.
    known: u64,
}

impl History {
    /// Returns whether the line is an entry.
    fn note(&mut self, line: &str) -> bool {
        let [kind, seq, digest] = line.split(' ').collect::<Vec<_>>()[..] else { return false };
        let (Ok(seq), Ok(digest)) = (seq.parse(), digest.parse()) else { return false };
        match kind {
            "recovered" => assert!(seq >= self.known, "{} is lost: {line}", self.known),
            "entry" => assert_eq!(*self.digests.entry(seq).or_insert(digest), digest, "{line}"),
            _ => {}
        }
        self.known = self.known.max(seq);
        kind == "entry"
    }
}

#[test]
fn a_service_and_its_follower_keep_one_history_through_200_kills() {
    if let Ok(child) = env::var(CHILD) {
        let (life, folder) = child.split_once(' ').unwrap();
        // A panic of any thread ends the child. So does the end of its parent, since it cannot print then.
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            report(panic);
            std::process::exit(1);
        }));
        return match life.parse().unwrap() {
            0 => follow(folder.as_ref()),
            life => serve(folder.as_ref(), life),
        };
    }

    let folder = tempfile::tempdir().unwrap();
    drop(Journal::<u64>::open(folder.path(), SCHEMA, Postcard).unwrap());
    let (mut follower, followed) = Process::start(folder.path(), 0);
    let followed = thread::spawn(|| Vec::from_iter(followed.map(Result::unwrap)));

    let (mut history, mut rng) = (History::default(), fastrand::Rng::with_seed(1));
    for life in 1..=KILLS + 1 {
        let (mut service, lines) = Process::start(folder.path(), life);
        let mut lines = lines.map(Result::unwrap).filter(|line| !line.is_empty());
        assert!(lines.any(|line| line == "opening"));
        if life <= KILLS {
            // Some kills meet the recovery.
            let count = if rng.u8(..8) == 0 { 0 } else { rng.usize(..90) };
            lines.by_ref().take(count).for_each(|line| _ = history.note(&line));
            // This is no wait for an event: it spreads the kills over the steps between two lines.
            thread::sleep(Duration::from_micros(rng.u64(..1500)));
            service.0.kill().unwrap();
        }
        lines.for_each(|line| _ = history.note(&line));
        assert_eq!(service.0.wait().unwrap().code(), (life > KILLS).then_some(0), "life {life}");
        if life % 10 == 0 {
            assert!(journal::check(folder.path(), |_, _| {}).unwrap().damage.is_empty());
        }
    }

    assert!(follower.0.wait().unwrap().success());
    let entries = followed.join().unwrap().iter().filter(|line| history.note(line)).count();
    let report = journal::check(folder.path(), |_, _| {}).unwrap();
    assert!(entries > 1000 && report.damage.is_empty(), "{entries} entries, {report:?}");
    assert!(report.segments[0].after.get() > 1000 && report.snapshots.len() == 2, "{report:?}");
}

#[test]
fn the_zeros_the_blocks_and_the_segments_keep_to_a_limit_on_the_size_of_files() {
    const LIMIT: u64 = 100_000;
    if let Some(folder) = env::var_os(CHILD) {
        setrlimit(Resource::Fsize, Rlimit { current: Some(LIMIT), maximum: Some(LIMIT) }).unwrap();
        let mut running = Running::start(Journal::open(folder, SCHEMA, Raw).unwrap()).unwrap();
        (0..15).for_each(|_| _ = running.store(vec![7; 10_000]).unwrap());
        assert!(matches!(running.store(vec![7; LIMIT as usize]), Err(Error::TooLarge { .. })));
        running.sender.send_batch(vec![vec![7; 40_000]; 16]).unwrap();
        return say(&format!("closed at {}", running.journal.close().unwrap()));
    }

    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env::current_exe().unwrap());
    let child = command.arg("processes::the_zeros").env(CHILD, folder.path()).output().unwrap();
    assert!(child.status.success(), "{child:?}");
    assert!(String::from_utf8_lossy(&child.stdout).contains("closed at 32\n"), "{child:?}");
}
