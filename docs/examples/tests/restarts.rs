//! The example of restarts accounts for every job, and its check notices when a job is not accounted for.

#[expect(dead_code, reason = "`main`")]
#[path = "../plain/restarts.rs"]
mod example;

use std::time::Duration;

use crate::support::to_the_end;

#[test]
fn every_job_is_finished_in_order_or_set_aside() {
    to_the_end(|| {
        let mut out = Vec::new();
        let holds = example::run(Duration::from_millis(200), &mut out).unwrap();
        let out = String::from_utf8(out).unwrap();
        assert!(holds && out.matches("  ok\n").count() == 4, "{out}");
    });
}

#[test]
fn the_check_finds_losses_repeats_and_swaps() {
    let holds = |results: &[u64], dead| example::Audit::of(results.iter().copied()).holds(3, dead);
    assert!(holds(&[0, 2], &[1]));
    for wrong in [&[0, 2][..], &[0, 1], &[0, 1, 1, 2], &[0, 2, 1]] {
        assert!(!holds(wrong, &[]), "{wrong:?}");
    }
    assert!(!holds(&[0, 1, 2], &[1]));
}
