//! What the membership costs: one second in the life of a quiet cluster, for all its members together.
//!
//! The time is virtual, and each datagram arrives at once.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::{Duration, Instant};

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use mainspring::cluster::{Config, Membership, Notification, Runtime, Timer};

criterion_group!(benches, cluster);
criterion_main!(benches);

struct Network {
    now: Instant,
    /// The member that is being called.
    caller: u32,
    datagrams: VecDeque<(u32, Vec<u8>)>,
    timers: BinaryHeap<Reverse<(Instant, u32, Timer<u32>)>>,
}

impl Runtime<u32> for Network {
    fn notify(&mut self, _: Notification<'_, u32>) {}

    fn send_to(&mut self, to: u32, data: &[u8]) {
        self.datagrams.push_back((to, data.to_vec()));
    }

    fn submit_after(&mut self, timer: Timer<u32>, after: Duration) {
        self.timers.push(Reverse((self.now + after, self.caller, timer)));
    }

    fn now(&self) -> Instant {
        self.now
    }
}

impl Network {
    fn run(&mut self, members: &mut [Membership<u32>], time: Duration) {
        let end = self.now + time;
        loop {
            while let Some((to, data)) = self.datagrams.pop_front() {
                self.caller = to;
                members[to as usize].handle_data(&data, self).expect("a member has written it");
            }
            if self.timers.peek().is_none_or(|Reverse((due, ..))| *due > end) {
                return self.now = end;
            }
            let Reverse((due, member, timer)) = self.timers.pop().expect("a timer is due");
            (self.now, self.caller) = (due, member);
            members[member as usize].handle_timer(timer, self);
        }
    }
}

fn cluster(c: &mut Criterion) {
    let mut group = c.benchmark_group("cluster");
    for size in [8_u32, 64] {
        let (datagrams, timers) = (VecDeque::new(), BinaryHeap::new());
        let mut network = Network { now: Instant::now(), caller: 0, datagrams, timers };
        let new = |id: u32| Membership::new(id, Config::lan(), id.into());
        let mut members: Vec<_> = (0..size).map(new).collect();
        for id in 1..size {
            network.caller = id;
            members[id as usize].announce(0, &mut network);
        }
        network.run(&mut members, Duration::from_secs(120));
        assert!(members.iter().all(|member| member.len() + 1 == members.len()));

        group.throughput(Throughput::Elements(size.into()));
        group.bench_function(BenchmarkId::new("a quiet second", size), |b| {
            b.iter(|| network.run(&mut members, Duration::from_secs(1)));
        });
    }
    group.finish();
}
