//! More threads than cores: the throughput of a flood, and the delays of a quiet channel.

use std::thread;
use std::time::{Duration, Instant};

use mainspring::{Engine, Receiver};

use crate::affinity;
use crate::load::{self, Count, LONG, SHORT, reader};
use crate::streams::send_by;

/// One thread that feeds worker threads.
pub(crate) struct Crew {
    send: Box<dyn FnMut(u64) + Send>,
    workers: Vec<Receiver<u64>>,
    /// How many workers get each job.
    copies: usize,
}

impl Crew {
    /// Each worker has a channel, and gets a job in turn.
    pub(crate) fn in_turn(workers: usize) -> Self {
        Self::in_turn_on(&Engine::new(), workers)
    }

    fn in_turn_on(engine: &Engine, workers: usize) -> Self {
        let mut turns = (0..workers).cycle();
        let (mut senders, workers): (Vec<_>, _) = (0..workers).map(|_| engine.channel()).unzip();
        let send = move |job| senders[turns.next().unwrap()].send(job).unwrap();
        Self { send: Box::new(send), workers, copies: 1 }
    }

    /// The workers are a group, and the key of a job chooses one of them.
    pub(crate) fn keyed(workers: usize) -> Self {
        let engine = Engine::new();
        let group = engine.group();
        let workers = Vec::from_iter((0..workers).map(|_| group.subscribe()));
        let mut outbox = engine.outbox();
        let target = outbox.add_group(&group).unwrap();
        let send = move |job| outbox.send_keyed(target, &job, job).unwrap();
        Self { send: Box::new(send), workers, copies: 1 }
    }

    /// The workers are a group, and each job is a broadcast.
    pub(crate) fn to_all(copies: usize) -> Self {
        let group = Engine::new().group();
        let workers = Vec::from_iter((0..copies).map(|_| group.subscribe()));
        let mut sender = group.broadcaster();
        Self { send: Box::new(move |job| sender.send(job).unwrap()), workers, copies }
    }

    pub(crate) fn flood(self) -> f64 {
        load::flood(LONG, [self.send], self.workers.into_iter().map(reader), self.copies)
    }

    /// Sends `burst` jobs about every 150 µs. Returns the delay below which this share of the jobs lies.
    pub(crate) fn delay(self, burst: usize, share: f64) -> f64 {
        self.delay_after(|_| Count::default(), burst, share)
    }

    /// Measures the delay after the feeder has run `prelude`, which sends only the job 0 and returns its count.
    fn delay_after(
        self,
        prelude: impl FnOnce(&mut dyn FnMut(u64)) -> Count,
        burst: usize,
        share: f64,
    ) -> f64 {
        let Self { mut send, workers, copies } = self;
        // Each job is the time at which it was sent.
        let epoch = Instant::now();
        let now_ns = move || epoch.elapsed().as_nanos() as u64;
        let work = move |jobs: Receiver<u64>| {
            let mut count = Count::default();
            let mut delays = Vec::new();
            for (_, sent_ns) in jobs {
                count.add(sent_ns);
                if sent_ns > 0 {
                    delays.push(now_ns() - sent_ns);
                }
            }
            (count, delays)
        };
        let workers = Vec::from_iter(workers.into_iter().map(|it| thread::spawn(move || work(it))));

        let mut sent = prelude(&mut send);
        let began = Instant::now();
        while began.elapsed() < LONG * 3 / 2 {
            thread::sleep(Duration::from_micros(100));
            let job = now_ns();
            for _ in 0..burst {
                send(job);
                sent.add(job);
            }
        }
        drop(send);

        let (counts, delays): (Vec<_>, Vec<_>) =
            workers.into_iter().map(|it| it.join().unwrap()).unzip();
        sent.check(copies, counts.into_iter().sum());
        let mut delays = delays.concat();
        let rank = (delays.len() as f64 * share) as usize;
        *delays.select_nth_unstable(rank).1 as f64
    }
}

/// Each thread passes the jobs on to the next one.
pub(crate) fn pipeline(threads: usize) -> f64 {
    let engine = Engine::new();
    let (first, mut last) = engine.channel();
    for _ in 2..threads {
        let (sender, next) = engine.channel();
        let jobs = std::mem::replace(&mut last, next);
        thread::spawn(|| jobs.into_iter().map(|(_, job)| job).for_each(send_by(sender)));
    }
    load::flood(LONG, [send_by(first)], [reader(last)], 1)
}

/// A quiet channel shares one core with a thread that computes. On the other core, its engine feeds 16 workers.
pub(crate) fn quiet_beside_flood(share: f64) -> f64 {
    let engine = Engine::new();
    let cores = affinity::allowed().unwrap();
    // Two floods last as long as the quiet channel.
    let floods = [16, 16].map(|workers| Crew::in_turn_on(&engine, workers));
    let quiet = Crew::in_turn_on(&engine, 1);
    thread::scope(|scope| {
        scope.spawn(|| {
            affinity::pin(&cores[1..]).unwrap();
            floods.map(Crew::flood)
        });
        affinity::pin(&cores[..1]).unwrap();
        gauge::beside_computing(1, || quiet.delay(1, share))
    })
}

/// A thread floods 16 workers, and then sends them single jobs.
pub(crate) fn quiet_after_flood(share: f64) -> f64 {
    let flood = |send: &mut dyn FnMut(u64)| {
        let mut sent = Count::default();
        load::repeat_until(Instant::now() + SHORT, |_| {
            send(0);
            sent.add(0);
        });
        sent
    };
    Crew::in_turn(16).delay_after(flood, 1, share)
}

/// Clients ask one server, and each waits for its answer. Returns the nanoseconds for one call.
pub(crate) fn calls(clients: usize) -> f64 {
    let engine = Engine::new();
    let questions = engine.receiver::<(usize, u64)>();
    let ask = load::lanes(&engine, &questions, clients);
    let (mut answer, answers): (Vec<_>, Vec<_>) = (0..clients).map(|_| engine.channel()).unzip();
    let serve = move || {
        let mut count = Count::default();
        for (_, (client, number)) in questions {
            count.add(number);
            answer[client].send(number).unwrap();
        }
        count
    };
    let ends = ask.into_iter().zip(answers).enumerate();
    let clients = ends.map(|(client, (mut ask, mut answers))| {
        move |number| {
            ask.send((client, number)).unwrap();
            assert_eq!(answers.recv().unwrap().1, number);
        }
    });
    load::flood(LONG, clients, [serve], 1)
}
