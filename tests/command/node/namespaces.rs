//! Two machines: network namespaces that the test makes, with a link between them and no other.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use mainspring::node::Secret;

use super::{Running, User, text};
use crate::namespaces::Namespace;
use crate::skipped::skip;

fn start(machine: &Namespace, secret: &Secret, args: &str) -> Running {
    let mut command = machine.command();
    // The process ends in time even if the test does not.
    command.args(["timeout", "120", env!("CARGO_BIN_EXE_mainspring")]).args(args.split(' '));
    command.env("MAINSPRING_SECRET", secret.to_string());
    Running(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
}

fn two_machines() -> Option<(Namespace, Namespace)> {
    let (one, two) = (Namespace::new()?, Namespace::new()?);
    one.run(&format!("ip link add wire type veth peer name wire netns {}", two.id()))?;
    one.run("ip address add 192.0.2.1/24 dev wire; ip link set wire up")?;
    two.run("ip address add 192.0.2.2/24 dev wire; ip link set wire up")?;
    Some((one, two))
}

/// Runs a script on a machine without a network, whose only names are those of a hosts file.
fn with_hosts(user: &User, hosts: &str, script: &str) -> Command {
    std::fs::write(user.path("hosts"), hosts).unwrap();
    std::fs::write(user.path("nsswitch.conf"), "hosts: files\n").unwrap();
    let prepare =
        "ip link set lo up; for it in hosts nsswitch.conf; do mount --bind $it /etc/$it; done";
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "sh", "-ec", &format!("{prepare}; {script}")]);
    command.arg(env!("CARGO_BIN_EXE_mainspring")).current_dir(user.path(""));
    command.env("MAINSPRING_SECRET", Secret::generate().to_string()).env_remove("RUST_LOG");
    command
}

#[test]
fn a_command_that_finds_no_node_says_what_is_wrong_with_a_name() {
    let user = User::new();
    let run = |script| with_hosts(&user, "127.0.1.1 desk\n", script);
    if !run("true").output().is_ok_and(|it| it.status.success()) {
        return skip("the test with a hosts file (this user cannot make namespaces)");
    }
    let unknown = "note: no node answers at unknown:7001";
    let cases = [
        ("$0 members --join unknown:7001", unknown),
        ("$0 objects --join unknown:7001", unknown),
        (
            "$0 members --listen desk:7001",
            "note: desk:7001 is 127.0.1.1:7001, which other machines",
        ),
    ];
    let started = cases.map(|(script, note)| (run(script).stderr(Stdio::piped()).spawn(), note));
    for (command, note) in started {
        let output = command.unwrap().wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(text(&output.stderr).starts_with(note), "{output:?}");
    }
}

#[test]
fn lines_reach_another_machine_over_a_cut_and_a_lossy_link() {
    let Some((one, two)) = two_machines() else {
        return skip("the test across network namespaces (this user cannot make them)");
    };
    let secret = Secret::generate();
    let mut subscriber =
        start(&two, &secret, "subscribe lines --count 3001 --listen 192.0.2.2:7001");
    let mut publisher = start(&one, &secret, "publish lines --join 192.0.2.2:7001");
    let mut input = publisher.0.stdin.take().unwrap();
    let mut output = BufReader::new(subscriber.0.stdout.take().unwrap()).lines();
    let mut pass = |lines: std::ops::Range<u32>, meanwhile: &str| {
        lines.clone().for_each(|line| writeln!(input, "{line}").unwrap());
        two.run(meanwhile).unwrap();
        lines.for_each(|line| assert_eq!(output.next().unwrap().unwrap(), line.to_string()));
    };
    pass(0..1000, "");
    two.run("ip link set wire down").unwrap();
    pass(1000..2000, "sleep 1; ip link set wire up"); // the length of the cut
    let is_lossy = one.run("tc qdisc add dev wire root netem loss 20%").is_some();
    if !is_lossy {
        skip("loss between namespaces (the system has no netem)");
    }
    pass(2000..3000, "");
    if is_lossy {
        one.run("tc qdisc delete dev wire root").unwrap();
    }
    pass(3000..3001, "");
    drop(input);
    assert!(publisher.0.wait().unwrap().success() && subscriber.0.wait().unwrap().success());
}
