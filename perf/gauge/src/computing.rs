//! Threads that only compute. They stand for the other work of a service.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

/// The system needs so long to spread new threads over the cores.
const TIME_TO_SPREAD: Duration = Duration::from_millis(20);

/// Runs `work` beside `count` threads that never block or yield. They end when `work` returns or panics.
pub fn beside_computing<T>(count: usize, work: impl FnOnce() -> T) -> T {
    let is_over = Flag(AtomicBool::new(false));
    thread::scope(|scope| {
        let _stop = SetOnDrop(&is_over);
        for _ in 0..count {
            scope.spawn(|| compute_until(&is_over));
        }
        if count > 0 {
            thread::sleep(TIME_TO_SPREAD);
        }
        work()
    })
}

#[allow(clippy::missing_spin_loop, reason = "a hypervisor yields at the hint")]
fn compute_until(is_over: &Flag) {
    // Relaxed: the flag publishes no other data.
    while !is_over.0.load(Relaxed) {}
}

/// Has its own cache line, so that its readers do not slow the writes of the measured thread.
#[repr(align(128))]
struct Flag(AtomicBool);

struct SetOnDrop<'a>(&'a Flag);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.0.store(true, Relaxed);
    }
}
