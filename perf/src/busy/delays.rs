//! The delay from an event until the blocking call that waits for it returns.
//!
//! One thread causes the events, with a pause before each. It goes on while a waiter is late, so a lost time slice
//! counts for every event in it. Each thread notes its own times, and the index of an event matches them afterwards.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use super::OVERRUN_MAX;
use crate::contenders::{Closed, Receiver, Sender};
use crate::failure::{Result, check};
use crate::thread_group::ThreadGroup;

pub(super) const PERCENTILES: [usize; 3] = [50, 90, 99];

/// The timer slack of Linux adds about 50 µs.
const PAUSE: Duration = Duration::from_micros(100);

/// The result of one run.
pub(super) struct Delays {
    /// The delay at each of [`PERCENTILES`].
    pub(super) percentiles_us: [f64; PERCENTILES.len()],
    /// The CPU time of all waiters, for one event.
    pub(super) cpu_us: f64,
}

/// What one thread has noted.
#[derive(Default)]
struct Notes {
    /// When each event began.
    caused: Vec<Instant>,
    /// The index of an event, and when its wait returned.
    seen: Vec<(u64, Instant)>,
    /// The CPU time of the waits.
    cpu_us: f64,
}

/// Measures the delay from `send` until `recv` returns.
pub(super) fn of_channel(
    time: Duration,
    mut sender: impl Sender<u64>,
    mut receiver: impl Receiver<u64>,
) -> Result<Delays> {
    measure(time, move |index| sender.send(index), vec![move |_| receiver.recv()])
}

/// Calls `cause` with the indices from 0 on until `time` is over, while a thread repeats each of `waits`.
///
/// A wait gets the number of its earlier calls, and returns the index of the event that it has seen. It has to fail
/// once `cause` was dropped.
pub(super) fn measure(
    time: Duration,
    mut cause: impl FnMut(u64) -> Result<(), Closed> + Send + 'static,
    waits: Vec<impl FnMut(u64) -> Result<u64, Closed> + Send + 'static>,
) -> Result<Delays> {
    let events_max = time.div_duration_f64(PAUSE) as usize + 1;
    // Relaxed: this count publishes no other data.
    let seen_count = Arc::new(AtomicU64::new(0));
    let mut threads = ThreadGroup::new(waits.len() + 1, Duration::ZERO);

    for mut wait in waits {
        let seen_count = seen_count.clone();
        let mut seen = Vec::with_capacity(events_max);
        threads.spawn("waiter", move |barrier| {
            barrier.run_unmeasured(|| {
                let began_us = thread_cpu_us();
                while let Ok(index) = wait(seen.len() as u64) {
                    seen.push((index, Instant::now()));
                    seen_count.fetch_add(1, Relaxed);
                }
                Ok(Notes { seen, cpu_us: thread_cpu_us() - began_us, ..Notes::default() })
            })
        })?;
    }

    let mut caused = Vec::with_capacity(events_max);
    threads.spawn("events", move |barrier| {
        barrier.run_unmeasured(|| {
            let began = Instant::now();
            while caused.is_empty() || began.elapsed() < time {
                let index = caused.len() as u64;
                thread::sleep(PAUSE);
                caused.push(Instant::now());
                cause(index)?;
            }

            // Without `cause`, a late waiter could fail before it has seen the last events.
            while seen_count.load(Relaxed) < caused.len() as u64 {
                thread::sleep(PAUSE);
            }
            drop(cause);
            Ok(Notes { caused, ..Notes::default() })
        })
    })?;

    let (_, notes) = threads.join(time + OVERRUN_MAX)?;
    sum_up(&notes)
}

fn sum_up(notes: &[Notes]) -> Result<Delays> {
    let caused: Vec<_> = notes.iter().flat_map(|it| &it.caused).collect();
    let mut seen: Vec<_> = notes.iter().flat_map(|it| &it.seen).collect();
    seen.sort_unstable();

    // Later entries of `seen` have no event: a receiver that is dropped can free further slots.
    let mut delays = Vec::with_capacity(caused.len());
    for (expected, (&began, &(index, ended))) in caused.into_iter().zip(seen).enumerate() {
        check("event", expected as u64, index)?;
        delays.push(ended - began);
    }
    delays.sort_unstable();

    let count = delays.len();
    Ok(Delays {
        percentiles_us: PERCENTILES
            .map(|percent| delays[count * percent / 100].as_secs_f64() * 1e6),
        cpu_us: notes.iter().map(|it| it.cpu_us).sum::<f64>() / count as f64,
    })
}

fn thread_cpu_us() -> f64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as f64 * 1e6 + time.tv_nsec as f64 / 1e3
}
