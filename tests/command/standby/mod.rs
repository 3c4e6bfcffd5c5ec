//! `mainspring journal` with a stream: `create`, `mirror`, `append --stream` and `status`, on a real server.

mod logins;
mod truth;

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use mainspring::Engine;
use mainspring::journal::{Journal, Raw};
use tempfile::TempDir;

use crate::journal::{PROGRAM, Running};
use crate::nats::{self, Cluster};
use crate::signals::send_signal;
use crate::skipped::skip;

struct Site {
    cluster: Cluster,
    root: TempDir,
}

impl Site {
    fn start(settings: &str) -> Option<Self> {
        Self::of(1, settings)
    }

    fn of(servers: usize, settings: &str) -> Option<Self> {
        Self::on(|root| Cluster::start(root, servers, settings))
    }

    fn on(start: impl FnOnce(&Path) -> io::Result<Cluster>) -> Option<Self> {
        if nats::program().is_none() {
            skip(&format!("command::{} ({})", std::thread::current().name().unwrap(), nats::LACK));
            return None;
        }
        let root = tempfile::tempdir().unwrap();
        Some(Self { cluster: start(root.path()).unwrap(), root })
    }

    /// In the words, `URL` stands for the stream, and `HOST` for its servers.
    fn command(&self, words: &str) -> Command {
        let hosts = Vec::from_iter(self.cluster.servers.iter().map(|it| it.address.as_str()));
        let words = words.replace("URL", "nats://HOST/lines").replace("HOST", &hosts.join(","));
        let mut command = Command::new(PROGRAM);
        command.arg("journal").args(words.split(' ')).current_dir(&self.root);
        command.env("MAINSPRING_TRUST_SYNC", "1");
        command
    }

    /// Starts a command, and returns when it has said this.
    fn start_until(&self, words: &str, said: &str) -> Running {
        let mut running = Running::of(&mut self.command(words));
        let mut lines = BufReader::new(running.child().stderr.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains(said)), "{words}");
        running
    }

    #[track_caller]
    fn run(&self, words: &str, input: &str, code: i32) -> String {
        finish(Running::of(&mut self.command(words)), input, code)
    }
}

/// Returns the output and the messages of a command that has to end with this code.
#[track_caller]
fn finish(mut running: Running, input: &str, code: i32) -> String {
    running.write(input.as_bytes());
    let output = running.finish();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[test]
fn lines_go_into_a_stream_from_writer_to_standby_and_out_again() {
    let Some(site) = Site::start("") else { return };
    site.run("append a", "1\n", 0);
    assert!(site.run("mirror URL b --once", "", 1).contains("it does not exist"));
    site.run("create URL a --replicas 1", "", 0);
    for words in ["append a", "check a --cut"] {
        assert!(site.run(words, "", 1).contains("is a copy of a NATS stream"));
    }

    let mut writer = site.start_until("append a --stream URL --name first --lease 60", "writing");
    let standby = site.start_until("append b --stream URL", "standing by");
    let mut mirror = site.start_until("mirror URL c", "caught up");
    assert!(site.run("status URL", "", 0).contains("writer: first"));
    writer.write(b"2\n");
    finish(writer, "3\n", 0);
    finish(standby, "4\n", 0);
    send_signal(mirror.child(), "TERM");
    finish(mirror, "", 143);

    site.run("mirror URL c --once", "", 0);
    site.run("check c", "", 0);
    assert_eq!(site.root.path().join("c").metadata().unwrap().mode() & 0o777, 0o700);
    fs::remove_file(site.root.path().join("c/stream")).unwrap();
    site.run("append c", "5\n", 0);
    assert_eq!(site.run("cat c", "", 0), "1\n2\n3\n4\n5\n");
}

#[test]
fn the_steps_for_a_restore_work_beside_a_stream() {
    let Some(site) = Site::start("") else { return };
    site.run("append old", "1\n", 0);
    site.run("create URL old --replicas 1", "", 0);
    site.run("append old --stream URL", "2\nmistake\n", 0);
    site.run("restore old a --up-to 2", "", 0);
    assert!(site.run("append a --stream URL", "", 1).contains("mainspring journal create"));

    site.run("create URL-new a --replicas 1", "", 0);
    assert!(site.run("mirror URL-new old --once", "", 1).contains("choose another directory"));
    site.run("append b --stream URL-new", "3\n", 0);
    site.run("mirror URL-new a --once", "", 0);
    assert_eq!(site.run("cat a", "", 0), "1\n2\n3\n");
}

#[test]
fn a_mirror_needs_the_same_memory_for_a_journal_of_ten_times_the_size() {
    let Some(site) = Site::start("") else { return };
    let [small, large] = [16, 160].map(|megabytes: usize| {
        let engine = Engine::builder().capacity(8).build().unwrap();
        let (mut sender, input) = engine.channel();
        let builder =
            Journal::open(site.root.path().join(format!("from-{megabytes}")), "blobs/1", Raw)
                .unwrap();
        let journal = builder.input(input, |it| it).start(&engine).unwrap();
        for _ in 0..3 * megabytes {
            journal.wait_for(sender.send_stamped(vec![1; 256 << 10]).unwrap()).unwrap();
        }
        journal.save(journal.close().unwrap(), &vec![1; megabytes << 18]).unwrap();

        site.run(&format!("create URL-{megabytes} from-{megabytes} --replicas 1"), "", 0);
        let mut mirror =
            site.start_until(&format!("mirror URL-{megabytes} to-{megabytes}"), "caught up");
        let status = fs::read_to_string(format!("/proc/{}/status", mirror.child().id())).unwrap();
        let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
        peak.unwrap().parse::<usize>().unwrap()
    });
    // How many buffers of a pull are alive at once depends on the timing.
    assert!(large < small + (8 << 10), "{small} KiB, and {large} KiB");
}
