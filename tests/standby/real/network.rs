//! Three servers and three machines, each in a network namespace. The test's own namespace routes between them.

use std::process::Command;

use crate::namespaces::Namespace;
use crate::nats::Host;

/// The indices of the hosts.
const SERVERS: [usize; 3] = [0, 1, 2];
const MACHINES: [usize; 3] = [3, 4, 5];

/// Which packets vanish. No process gets an error for them.
#[derive(Clone, Copy, Debug)]
pub(super) enum Partition {
    /// The other servers elect a new leader, while all machines still reach the old one.
    LeaderIsDeposed,
    WriterIsAloneWithLeader,
    StandbyIsAloneWithLeader,
    LeaderHearsNoServer,
    LeaderLosesOneServer,
    WriterIsAlone,
    /// The writer's last message arrives, and its acknowledgement does not.
    WriterGetsNoAnswers,
    WriterLosesLeader,
}

impl Partition {
    /// A short run takes the first one.
    pub(super) const ALL: [Self; 8] = [
        Self::LeaderIsDeposed,
        Self::WriterIsAloneWithLeader,
        Self::StandbyIsAloneWithLeader,
        Self::LeaderHearsNoServer,
        Self::LeaderLosesOneServer,
        Self::WriterIsAlone,
        Self::WriterGetsNoAnswers,
        Self::WriterLosesLeader,
    ];
}

/// The index of the leader among the servers, and those of two machines among the machines.
#[derive(Clone, Copy)]
pub(super) struct Roles {
    pub(super) leader: usize,
    pub(super) writer: usize,
    pub(super) standby: usize,
}

pub(super) struct Network {
    /// It keeps the addresses of two rounds apart.
    number: u8,
    hosts: Vec<Namespace>,
    /// The routing rules of the present partition.
    rules: Vec<String>,
}

#[track_caller]
fn run(script: &str) {
    assert!(Command::new("sh").args(["-ec", script]).status().unwrap().success(), "{script}");
}

impl Network {
    /// Prepares the test's namespace, and fails if the system lacks a part.
    pub(super) const SETUP: [&str; 3] = [
        "echo 1 >/proc/sys/net/ipv4/ip_forward",
        "ip link add name probe type veth",
        "ip rule add from 192.0.2.1 blackhole",
    ];

    pub(super) fn new(number: u8) -> Self {
        let mut hosts = Vec::new();
        for index in SERVERS.into_iter().chain(MACHINES) {
            let host = Namespace::new().unwrap();
            let (wire, net) = (format!("wire{number}-{index}"), format!("10.{number}.{index}"));
            run(&format!("ip link add name {wire} type veth peer name wire netns {}", host.id()));
            run(&format!("ip address add {net}.1/24 dev {wire}; ip link set {wire} up"));
            let address = format!("ip address add {net}.2/24 dev wire; ip link set wire up");
            host.run(&format!("{address}; ip link set lo up; ip route add default via {net}.1"))
                .unwrap();
            hosts.push(host);
        }
        Self { number, hosts, rules: Vec::new() }
    }

    fn ip(&self, host: usize) -> String {
        format!("10.{}.{host}.2", self.number)
    }

    pub(super) fn servers(&self) -> [Host; 3] {
        SERVERS.map(|host| Host { ip: self.ip(host), launcher: self.hosts[host].launcher() })
    }

    pub(super) fn command_on_machine(&self, machine: usize) -> Command {
        self.hosts[MACHINES[machine]].command()
    }

    pub(super) fn cut(&mut self, partition: Partition, roles: Roles) {
        let (leader, writer, standby) =
            (roles.leader, MACHINES[roles.writer], MACHINES[roles.standby]);
        let replicas = [(leader + 1) % 3, (leader + 2) % 3];
        match partition {
            Partition::LeaderIsDeposed => self.separate(&[leader], &replicas),
            Partition::WriterIsAloneWithLeader => self.isolate(&[leader, writer]),
            Partition::StandbyIsAloneWithLeader => self.isolate(&[leader, standby]),
            Partition::LeaderHearsNoServer => self.drop_packets(&replicas, &[leader]),
            Partition::LeaderLosesOneServer => self.separate(&[leader], &replicas[..1]),
            Partition::WriterIsAlone => self.isolate(&[writer]),
            Partition::WriterGetsNoAnswers => self.drop_packets(&SERVERS, &[writer]),
            Partition::WriterLosesLeader => self.separate(&[writer], &[leader]),
        }
        run(&String::from_iter(self.rules.iter().map(|rule| format!("ip rule add {rule}\n"))));
    }

    pub(super) fn mend(&mut self) {
        run(&String::from_iter(
            self.rules.drain(..).map(|rule| format!("ip rule delete {rule}\n")),
        ));
    }

    fn isolate(&mut self, group: &[usize]) {
        self.separate(
            group,
            &Vec::from_iter((0..self.hosts.len()).filter(|it| !group.contains(it))),
        );
    }

    fn separate(&mut self, one: &[usize], other: &[usize]) {
        self.drop_packets(one, other);
        self.drop_packets(other, one);
    }

    fn drop_packets(&mut self, senders: &[usize], receivers: &[usize]) {
        for sender in senders {
            for receiver in receivers {
                self.rules.push(format!(
                    "from {} to {} blackhole",
                    self.ip(*sender),
                    self.ip(*receiver)
                ));
            }
        }
    }
}
