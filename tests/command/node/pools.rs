//! `mainspring subscribe --pool` and `publish --slow`: workers share lines, and a slow subscriber can be passed over.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};

use serde_json::Value;

use super::delivery::{LONG, lines_of};
use super::{Running, User, send_signal, text};

impl User {
    /// Starts a subscriber of the topic `t`, whose output is the file `name`.
    fn subscribe(&self, name: &str, options: &[&str]) -> Running {
        Running(self.start(&[&["subscribe", "t"], options].concat(), name))
    }

    fn worker(&self, id: &str) -> Running {
        self.subscribe(id, &["--pool=workers", "--id", id])
    }

    /// Publishes 600 lines with 60 keys, and returns them.
    #[track_caller]
    fn publish_jobs(&self, options: &[&str]) -> Vec<String> {
        let jobs: Vec<_> = (0..600).map(|job| format!("{job:03} key{}", job % 60)).collect();
        let output = self.publish(&[&["t"], options].concat(), &jobs.join("\n"));
        assert!(output.status.success(), "{output:?}");
        jobs
    }

    fn sorted_lines(&self, names: &[&str]) -> Vec<String> {
        let mut lines: Vec<_> = names.iter().flat_map(|name| self.lines(name)).collect();
        lines.sort();
        lines
    }

    fn keys(&self, name: &str) -> BTreeSet<String> {
        self.lines(name).iter().map(|line| line.split_once(' ').unwrap().1.to_owned()).collect()
    }

    #[track_caller]
    fn assert_keys_are_shared(&self, one: &str, other: &str) {
        let (one, other) = (self.keys(one), self.keys(other));
        assert!(!one.is_empty() && !other.is_empty() && one.is_disjoint(&other));
    }
}

#[test]
fn an_auditor_and_each_pool_get_all_lines() {
    for options in [&[][..], &["--by=broadcast", "--key=2"]] {
        let user = User::new();
        let _workers = ["w1", "w2"].map(|id| user.worker(id));
        let _others = [user.subscribe("auditor", &[]), user.subscribe("other", &["--pool=other"])];
        let jobs = user.publish_jobs(&[options, &["-w4"]].concat());
        assert_eq!(user.lines("auditor"), jobs);
        assert_eq!(user.lines("other"), jobs);
        assert_eq!(user.sorted_lines(&["w1", "w2"]), jobs);
        if !options.is_empty() {
            user.assert_keys_are_shared("w1", "w2");
        }
    }
}

#[test]
fn by_key_or_in_turn_a_pool_is_one_subscriber() {
    for rule in ["--key=2", "--by=round-robin"] {
        let user = User::new();
        let _workers = ["w1", "w2"].map(|id| user.worker(id));
        let _plain = user.subscribe("plain", &["--id=plain"]);
        let jobs = user.publish_jobs(&[rule, "-w3"]);
        assert_eq!(user.sorted_lines(&["w1", "w2", "plain"]), jobs);
        if rule == "--key=2" {
            user.assert_keys_are_shared("w1", "w2");
            user.assert_keys_are_shared("w1", "plain");
        } else {
            assert_eq!(user.lines("plain").len(), jobs.len() / 2);
        }
    }
}

#[test]
fn a_worker_or_a_subscriber_gets_its_keys_back_under_its_id() {
    for pool in [&["--pool=workers"][..], &[]] {
        let user = User::new();
        let start = |id| user.subscribe(id, &[pool, &["--id", id]].concat());
        let [mut first, _second] = ["w1", "w2"].map(start);
        user.publish_jobs(&["--key=2", "-w2"]);
        user.assert_keys_are_shared("w1", "w2");
        let before = user.lines("w1");

        send_signal(&first.0, "TERM");
        assert_eq!(first.0.wait().unwrap().code(), Some(143));
        let _first = start("w1");
        user.publish_jobs(&["--key=2", "-w2"]);
        assert_eq!(user.lines("w1"), before);
    }
}

#[test]
fn a_worker_takes_over_what_another_one_has_not_finished() {
    let user = User::new();
    let (_node, topic) = user.node();
    let mut stuck = topic.subscribe_options().pool("workers").prefetch(1).open().unwrap();
    let mut publisher = user.piped("publish t");
    writeln!(publisher.0.stdin.as_ref().unwrap(), "first\nsecond").unwrap();
    assert_eq!(stuck.recv_timeout(LONG).unwrap().1, "first");

    let mut worker = user.piped("subscribe t --pool workers --json");
    let printed =
        lines_of(&mut worker.0.stdout).map(|line| line.unwrap().parse::<Value>().unwrap());
    let mut printed = printed.map(|line| format!("{} {}", line["text"], line["repeats"]));
    assert_eq!(printed.next().unwrap(), "\"second\" 0");
    drop(stuck);
    assert_eq!(printed.next().unwrap(), "\"first\" 1");
    assert_eq!(publisher.0.wait().unwrap().code(), Some(0));
}

#[test]
fn no_job_is_missing_after_twenty_restarts_of_the_only_worker() {
    const JOBS: usize = 100_000;
    let user = User::new();
    let _auditor = user.subscribe("auditor", &[]);
    let mut publisher = user.piped("publish t --wait-for 2 --linger 2m");
    let mut input = publisher.0.stdin.take().unwrap();
    let jobs: Vec<_> = (0..JOBS).map(|job| format!("{job:064}\n")).collect();
    std::thread::spawn(move || input.write_all(jobs.concat().as_bytes()).unwrap());

    let mut run = BTreeSet::new();
    for signal in ["TERM", "KILL"].repeat(10) {
        // Under one name, a new run ends the killed one at once.
        let mut worker = user.piped("subscribe t --pool workers --name worker");
        let mut printed = lines_of(&mut worker.0.stdout).map(Result::unwrap);
        run.extend(printed.by_ref().take(1000));
        send_signal(&worker.0, signal);
        run.extend(printed.filter(|line| line.len() == 64));
        worker.0.wait().unwrap();
    }
    let _last = user.subscribe("last", &["--pool=workers", "--name=worker"]);
    assert_eq!(publisher.0.wait().unwrap().code(), Some(0));
    run.extend(user.lines("last"));
    assert_eq!((run.len(), user.lines("auditor").len()), (JOBS, JOBS));
}

#[test]
fn members_shows_the_jobs_that_wait_for_a_required_pool() {
    let user = User::new();
    let mut auditor = user.piped("subscribe t");
    let mut publisher = user.piped("publish t --require-pool workers --key 1 --name boss");
    writeln!(publisher.0.stdin.take().unwrap(), "first\nsecond").unwrap();
    let mut audited = lines_of(&mut auditor.0.stdout);
    assert_eq!(audited.nth(1).unwrap().unwrap(), "second");

    let mut members = user.piped("members");
    let row = lines_of(&mut members.0.stdout).last().unwrap().unwrap();
    assert!(row.split_whitespace().take(4).eq(["t", "boss", "workers", "2"]), "{row}");

    let _worker = user.worker("w1");
    assert_eq!(publisher.0.wait().unwrap().code(), Some(0));
    assert_eq!(user.lines("w1"), ["first", "second"]);
}

#[test]
fn a_blocked_worker_holds_only_its_prefetch() {
    let user = User::new();
    let (_node, topic) = user.node();
    // Its output is not read, and no pipe holds one of these lines.
    let mut blocked = user.piped("subscribe t --pool workers --prefetch 1");
    let mut publisher = topic.publisher();
    for number in 0..5 {
        publisher.send_timeout(vec![number; 200_000].into(), LONG).unwrap();
    }
    blocked.0.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    let mut other = topic.subscribe_options().pool("workers").open().unwrap();
    let taken: Vec<_> = (0..4).map(|_| other.recv_timeout(LONG).unwrap().1[0]).collect();
    assert_eq!(taken, [1, 2, 3, 4]);
}

#[test]
fn a_slow_subscriber_is_skipped_or_removed_and_its_lines_are_listed() {
    const LINES: usize = 20_000;
    for rule in ["skip", "remove"] {
        let user = User::new();
        let lines: Vec<_> = (0..LINES).map(|number| format!("{number:0500}")).collect();
        fs::write(user.path("in"), lines.join("\n")).unwrap();
        let (node, topic) = user.node();
        let mut slow = topic.subscribe().unwrap();
        let mut publisher =
            user.piped(&format!("publish t in -w0 -u rest --slow {rule} --patience 50ms"));
        // Without `--slow`, the publisher would wait for ever, and warn of nothing.
        let mut said = lines_of(&mut publisher.0.stderr).map(Result::unwrap);
        assert!(said.any(|line| line.starts_with("warning: undelivered")));

        let reader = std::thread::spawn(move || {
            let received = std::iter::from_fn(|| slow.recv().ok());
            received.map(|(_, line)| text(&line).to_owned()).collect::<BTreeSet<_>>()
        });
        assert_eq!(publisher.0.wait().unwrap().code(), Some(1));
        if rule == "skip" {
            // A removed subscriber closes by itself.
            assert!(!reader.is_finished());
            node.leave(LONG).wait();
        }
        let mut known = reader.join().unwrap();
        known.extend(user.lines("rest"));
        assert!(known.into_iter().eq(lines), "{rule}");
    }
}

#[test]
fn a_keyed_broadcast_without_a_wait_lists_its_lines_when_the_last_worker_goes() {
    const LINES: usize = 10_000;
    let user = User::new();
    fs::write(user.path("in"), "key\n".repeat(LINES)).unwrap();
    let (_node, topic) = user.node();
    let mut worker = topic.subscribe_options().pool("workers").open().unwrap();
    let mut publisher = user.piped("publish t in -w0 -u rest --by broadcast --key 1");
    worker.recv_timeout(LONG).unwrap();
    drop(worker);
    assert_eq!(publisher.0.wait().unwrap().code(), Some(1));
    assert_eq!(user.lines("rest").len(), LINES);
}

#[test]
fn a_prefetch_needs_a_pool() {
    let output = User::new().run(&["subscribe", "t", "--prefetch=1"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("--pool"), "{output:?}");
}
