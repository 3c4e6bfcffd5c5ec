//! Checks that a task yields by the cooperative budget, outside of any runtime.

use std::cell::Cell;
use std::pin::pin;
use std::task::{Context, Waker};

/// Awaits `step` again and again in one task. The step has to be ready without help from another thread.
#[track_caller]
pub(crate) fn assert_yields(mut step: impl AsyncFnMut()) {
    let steps = Cell::new(0);
    let mut task = pin!(async {
        while steps.get() < 1000 {
            step().await;
            steps.set(steps.get() + 1);
        }
    });
    for _ in 0..100 {
        let before = steps.get();
        let polled = task.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(steps.get() - before <= 128, "{} steps in one poll", steps.get() - before);
        if polled.is_ready() {
            return;
        }
    }
    panic!("only {} steps in 100 polls", steps.get());
}
