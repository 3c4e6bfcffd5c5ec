//! Spends the time on the rows that need it.
//!
//! A round runs one row once with each side, and the sides take turns at being first. A sweep gives each open row its
//! next rounds. So the rounds of a row lie minutes apart, and a slow period of the machine meets few of them.

use std::io;
use std::time::{Duration, Instant};

use crate::verdict::{ROUNDS_MIN, Row, Verdict};

/// A loss has to last for so many rounds, unless the time is up.
const ROUNDS_FOR_LOSS: usize = 2 * ROUNDS_MIN;
/// Further rounds would only repeat the same layouts.
const ROUNDS_MAX: usize = 96;
const PROGRESS_EVERY: Duration = Duration::from_secs(15);

/// Measures until all rows are decided, or until the time is up and each row has [`ROUNDS_MIN`] rounds.
///
/// `measure` gets the name of a row, a side and a round. Side 0 is the new source.
pub(crate) fn run(
    rows: &mut [Row],
    time: Duration,
    mut measure: impl FnMut(&str, usize, usize) -> io::Result<f64>,
) {
    let began = Instant::now();
    let wanted = |row: &Row| rounds_wanted(row, began.elapsed() < time);
    let mut next_progress = Duration::ZERO;
    loop {
        let open = rows.iter().filter(|row| wanted(row) > 0).count();
        if open == 0 {
            return;
        }
        if began.elapsed() >= next_progress {
            let spent = began.elapsed().as_secs();
            eprintln!("after {spent} s: {open} of {} rows need further rounds", rows.len());
            next_progress = began.elapsed() + PROGRESS_EVERY;
        }
        for row in rows.iter_mut() {
            for _ in 0..wanted(row) {
                if row.failure.is_none() {
                    row.failure = add_round(row, &mut measure).err();
                }
            }
        }
    }
}

/// Returns how many rounds the row gets in the next sweep.
fn rounds_wanted(row: &Row, has_time: bool) -> usize {
    match row.rounds() {
        _ if row.failure.is_some() => 0,
        ..ROUNDS_MIN => 1,
        rounds if !has_time || rounds >= ROUNDS_MAX => 0,
        _ if row.has(Verdict::Suspect) => 3,
        ..ROUNDS_FOR_LOSS if row.has(Verdict::Lost) => 1,
        _ => row.has(Verdict::Unsure).into(),
    }
}

fn add_round(
    row: &mut Row,
    measure: &mut impl FnMut(&str, usize, usize) -> io::Result<f64>,
) -> Result<(), (usize, String)> {
    let mut costs = vec![0.0; 1 + row.columns.len()];
    for side in gauge::in_turn(row.rounds(), costs.len()) {
        costs[side] = measure(row.name, side, row.rounds()).map_err(|it| (side, it.to_string()))?;
    }
    row.costs.push(costs[0]);
    for (column, &cost) in row.columns.iter_mut().zip(&costs[1..]) {
        column.costs.push(cost);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const AMPLE: Duration = Duration::from_hours(1);

    fn rows(names: &[&'static str]) -> Vec<Row> {
        names.iter().map(|name| Row::new(name, &["old"], &[])).collect()
    }

    /// Returns a factor between `1 / spread` and `spread`.
    fn noise(rng: &mut fastrand::Rng, spread: f64) -> f64 {
        spread.powf(rng.f64() * 2.0 - 1.0)
    }

    #[test]
    fn equal_sources_pass_although_each_run_is_off_by_up_to_a_factor_of_two() {
        let mut rng = fastrand::Rng::with_seed(1);
        for time in [Duration::ZERO, AMPLE] {
            let mut rows = rows(&["row"; 300]);
            run(&mut rows, time, |_, _, _| Ok(noise(&mut rng, 2.0)));
            assert!(rows.iter().all(Row::has_passed));
        }
    }

    #[test]
    fn a_loss_of_a_third_is_found_although_each_run_is_off_by_up_to_a_quarter() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut rows = rows(&["row"; 60]);
        run(&mut rows, AMPLE, |_, side, _| Ok([1.33, 1.0][side] * noise(&mut rng, 1.25)));
        assert!(!rows.iter().any(Row::has_passed));
    }

    #[test]
    fn only_rows_that_are_lost_or_undecided_get_further_rounds_and_only_in_time() {
        let rounds_within = |time| {
            let mut rows = rows(&["held", "lost", "noisy"]);
            run(&mut rows, time, |row, side, round| match (row, side) {
                ("lost", 0) => Ok(2.0),
                ("noisy", 0) => Ok([0.5, 1.0, 2.0][round % 3]),
                _ => Ok(1.0),
            });
            Vec::from_iter(rows.iter().map(Row::rounds))
        };
        assert!(matches!(rounds_within(AMPLE)[..], [ROUNDS_MIN, ROUNDS_FOR_LOSS, 60..=ROUNDS_MAX]));
        assert_eq!(rounds_within(Duration::ZERO), [ROUNDS_MIN; 3]);
    }

    #[test]
    fn one_failed_run_of_either_side_fails_its_row_and_stops_no_other() {
        for failing in [0, 1] {
            let mut rows = rows(&["hangs", "works"]);
            run(&mut rows, AMPLE, |row, side, round| {
                let fails = (row, side, round) == ("hangs", failing, 3);
                if fails { Err(io::Error::other("hung")) } else { Ok(1.0) }
            });
            assert_eq!(rows[0].failure, Some((failing, "hung".into())));
            assert_eq!([rows[0].has_passed(), rows[1].has_passed()], [false, true]);
        }
    }

    #[test]
    fn the_sides_take_turns_at_being_first() {
        let mut order = Vec::new();
        run(&mut rows(&["row"]), AMPLE, |_, side, _| {
            order.push(side);
            Ok(1.0)
        });
        assert_eq!(order[..6], [0, 1, 1, 0, 0, 1]);
    }
}
