//! What a channel costs a pinned thread that does not use it.
//!
//! ```text
//!  first core   the bystander reads the time in a loop, and adds up the gaps
//!  last core    S ─ ─ ─▶ R     the receiver falls asleep after each message
//! ```
//!
//! A `membarrier` call interrupts each core that runs a thread of the process. A receiver of single
//! messages should park without one, so the bystander should lose no more than it does with fences.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use super::{Load, flow, per};
use crate::affinity::{self, pin};
use crate::contenders::{Pair, Sender};
use crate::failure::Result;
use crate::message::{Expected, values};
use crate::thread_group::ThreadGroup;

/// Long enough for the receiver to fall asleep.
const PAUSE: Duration = Duration::from_micros(150);

/// A gap between two readings of the time counts if it is this long, and no longer than [`PAUSE`].
/// A longer one is the time slice of another thread.
const GAP_MIN: Duration = Duration::from_nanos(250);

pub(super) fn bystander<C: Pair>(load: &Load) -> Result<f64> {
    let contender = C::open(load)?;
    let (mut sender, mut receiver) = contender.pair(load)?;
    let values = values(0, load.messages_each(1));
    let expected = Expected::of([values.clone()]);
    let cores = affinity::allowed()?;
    let (first_core, last_core) = (cores[0], cores[cores.len() - 1]);
    let over = Arc::new(AtomicBool::new(false));

    let mut threads = ThreadGroup::new(3, load.spin_up);
    let is_over = over.clone();
    threads.spawn("bystander", move |barrier| {
        pin(&[first_core])?;
        barrier.measure(|| Ok(gaps(&is_over)))
    })?;
    threads.spawn("sender", move |barrier| {
        pin(&[last_core])?;
        barrier.measure(|| {
            for value in values {
                thread::sleep(PAUSE);
                sender.send(value)?;
            }
            Ok(Duration::ZERO)
        })
    })?;
    threads.spawn("receiver", move |barrier| {
        pin(&[last_core])?;
        let received = barrier.measure(|| {
            flow::receive(&mut receiver, expected, 1)?;
            Ok(Duration::ZERO)
        });
        over.store(true, Relaxed);
        received
    })?;
    let (_, lost) = threads.join(load.timeout() + 10 * PAUSE * expected.count as u32)?;
    // A ratio needs a figure above zero.
    Ok(per(GAP_MIN + lost.iter().sum::<Duration>(), expected.count))
}

/// Returns the time in which the thread did not run.
fn gaps(is_over: &AtomicBool) -> Duration {
    let (mut before, mut lost) = (Instant::now(), Duration::ZERO);
    while !is_over.load(Relaxed) {
        let now = Instant::now();
        if (GAP_MIN..PAUSE).contains(&(now - before)) {
            lost += now - before;
        }
        before = now;
    }
    lost
}
