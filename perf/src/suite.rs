//! Runs trials, one after the other, optionally within a time limit.
//!
//! With a limit, a trial saves time in two ways:
//!
//! - **Fewer peers.** A *probe* of one round finds the fastest peers. A fixed list would need
//!   maintenance, and would let mainspring choose its competition.
//! - **Fewer rounds.** The trial does as many as fit into its share of the remaining time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};

use crate::contenders::ContenderId;
use crate::failure::{Failure, Result};
use crate::results::Comparison;
use crate::trial::Trial;
use crate::{progress, targets};

/// The number of peers that qualify by their speed.
const FASTEST: usize = 2;
/// Fewer rounds have no middle half.
const ROUNDS_MIN: u64 = 3;
/// The estimate for the remaining trials allows them this many times the duration of the trials so
/// far.
const SAFETY_FACTOR: f64 = 1.25;

/// Runs the trials until one fails. `keep` gets the results of each.
pub(crate) fn run(
    trials: &[Trial],
    limit: Option<Duration>,
    interrupt: &Interrupt,
    mut keep: impl FnMut(Comparison) -> Result<()>,
) -> Result<()> {
    let (start, planned) = (Instant::now(), trials.iter().map(Trial::runs).sum());
    let bar = progress::bar(planned);
    let step = || {
        bar.inc(1);
        interrupt.check()
    };
    for (nth, trial) in (1..).zip(trials) {
        bar.set_message(trial.to_string());
        let (began, done) = (Instant::now(), bar.position());
        let runs = [done, trial.runs(), planned - done - trial.runs()];
        let comparison = match limit {
            Some(limit) => run_until(trial, began + share(limit, began - start, runs), step),
            None => trial.run(|_| true, step),
        };
        let comparison = comparison.map_err(|failure| failure.of(trial.to_string()))?;
        bar.set_position(done + trial.runs());
        if bar.is_hidden() {
            let (of, rounds, took) = (trials.len(), comparison.rounds(), began.elapsed());
            progress::print_line(format!("[{nth}/{of}] {trial}: {rounds} rounds in {took:.1?}"));
        }
        keep(comparison)?;
    }
    Ok(())
}

/// The time for a trial, from the planned runs before it, of it and after it.
///
/// It is in proportion to the runs, or all that the later trials will not need at the pace so far.
fn share(limit: Duration, spent: Duration, runs: [u64; 3]) -> Duration {
    let (left, [before, own, after]) = (limit.saturating_sub(spent), runs.map(|runs| runs as f64));
    let fair = left.mul_f64(own / (own + after));
    if before == 0.0 {
        return fair;
    }
    fair.max(left.saturating_sub(spent.mul_f64(after / before * SAFETY_FACTOR)))
}

fn run_until(trial: &Trial, end: Instant, step: impl Fn() -> Result<()>) -> Result<Comparison> {
    let probe = |contenders| Trial { contenders, rounds: 1, ..trial.clone() }.run(|_| true, &step);
    let chosen = Trial { contenders: select(trial, probe)?, ..trial.clone() };
    let began = Instant::now();
    // The next round takes as long as the previous ones on average.
    let fits = |rounds| Instant::now() + began.elapsed() / rounds <= end;
    chosen.run(|rounds| rounds < ROUNDS_MIN || fits(rounds as u32), &step)
}

/// Selects crossbeam-channel, clocked-dispatch, the peers of targets, and the fastest other peers.
///
/// Mainspring's other drives take part only if there are no peers.
fn select(
    trial: &Trial,
    probe: impl FnOnce(Vec<ContenderId>) -> Result<Comparison>,
) -> Result<Vec<ContenderId>> {
    use ContenderId::{ClockedDispatch, Crossbeam, Mainspring};

    let all = || trial.contenders.iter().copied();
    if all().all(ContenderId::is_mainspring) {
        return Ok(all().collect());
    }
    let is_fixed =
        |id| matches!(id, Mainspring | Crossbeam | ClockedDispatch) || targets::need(trial, id);
    let mut others: Vec<_> = all().filter(|&id| !is_fixed(id) && !id.is_mainspring()).collect();
    if others.len() > FASTEST {
        let rows = probe(others.clone())?.results;
        let first_row = |id: &ContenderId| rows.iter().find(|row| row.contender == id.name());
        let ns =
            |id: &ContenderId| first_row(id).map_or(f64::INFINITY, |row| row.samples.ns.median);
        others.sort_by(|a, b| ns(a).total_cmp(&ns(b)));
        others.truncate(FASTEST);
    }
    Ok(all().filter(|&id| is_fixed(id) || others.contains(&id)).collect())
}

/// Whether the user or the system has interrupted the program. The second signal ends it at once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Handles SIGINT (Ctrl-C) and SIGTERM.
    pub(crate) fn listen() -> Result<Self> {
        let asked = Arc::new(AtomicBool::new(false));
        for signal in [SIGINT, SIGTERM] {
            let (first, second) = (Arc::clone(&asked), Arc::clone(&asked));
            // The shutdown is registered first: it takes effect only if an earlier signal has set
            // the flag.
            signal_hook::flag::register_conditional_shutdown(signal, 1, second)
                .and_then(|_| signal_hook::flag::register(signal, first))?;
        }
        Ok(Self(asked))
    }

    pub(crate) fn check(&self) -> Result<()> {
        // Relaxed: the flag publishes no other data.
        match self.0.load(Ordering::Relaxed) {
            true => Err(Failure::Interrupted),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contenders::ContenderId::*;
    use crate::results::tests::document;
    use crate::scenario::ALONE;
    use crate::trial::{Effort, case};

    #[test]
    fn a_trial_without_time_has_the_minimum_of_rounds() {
        let trial = case("diamond").trial(Effort::default());
        assert_eq!(run_until(&trial, Instant::now(), || Ok(())).unwrap().rounds(), 3);
    }

    #[test]
    fn a_trial_gets_its_share_and_the_time_that_the_others_will_not_need() {
        let seconds = Duration::from_secs;
        assert_eq!(share(seconds(100), seconds(0), [0, 5, 15]), seconds(25));
        assert_eq!(share(seconds(180), seconds(80), [8, 3, 9]), seconds(25));
        assert_eq!(share(seconds(108), seconds(8), [8, 4, 8]), seconds(90));
    }

    #[test]
    fn the_two_fastest_join_the_fixed_peers() {
        let contenders = vec![Mainspring, Thread, Crossbeam, Rtrb, Kanal, Flume, Std];
        let trial = Trial { contenders, ..case("one-to-one").trial(Effort::default()) };
        let runs = [(Kanal, ALONE, [2.0; 3]), (Flume, ALONE, [3.0; 3]), (Std, ALONE, [1.0; 3])];
        let selected = select(&trial, |_| Ok(document("one-to-one", &runs).trials.remove(0)));
        assert_eq!(selected.unwrap(), [Mainspring, Crossbeam, Rtrb, Kanal, Std]);
    }
}
