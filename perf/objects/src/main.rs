//! `cargo perf objects`: shared objects beside hakuban's. The argument is how many rounds, 5 by default.
//!
//! `both/trials.rs` is compiled once for each library. Each trial runs in a process of its own, so that its memory is
//! its own. The libraries take turns; the table has the medians, and the median of the ratios of a round.

mod ours;
#[cfg(feature = "hakuban")]
mod theirs;

use std::error::Error;
use std::process::{Command, Stdio};

use comfy_table::{CellAlignment, Table, presets::ASCII_MARKDOWN};

type Trial = (&'static str, fn() -> f64);

const LIBRARIES: &[&[Trial]] = &[
    ours::trials::ALL,
    #[cfg(feature = "hakuban")]
    theirs::trials::ALL,
];

fn main() -> Result<(), Box<dyn Error>> {
    let args: Result<Vec<usize>, _> = std::env::args().skip(1).map(|it| it.parse()).collect();
    let rounds = match args.as_deref() {
        Ok([]) => 5,
        Ok(&[rounds @ 1..=1000]) => rounds,
        Ok(&[library, trial]) => {
            let trial =
                LIBRARIES.get(library).and_then(|it| it.get(trial)).ok_or("no such trial")?;
            println!("{}", trial.1());
            return Ok(());
        }
        _ => return Err("usage: cargo perf objects [ROUNDS]".into()),
    };
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN).set_header(["", "mainspring", "hakuban", "ratio"]);
    table.column_iter_mut().skip(1).for_each(|it| it.set_cell_alignment(CellAlignment::Right));
    for (trial, (name, _)) in LIBRARIES[0].iter().enumerate() {
        eprintln!("{} of {}: {name}", trial + 1, LIBRARIES[0].len());
        let mut found = [Vec::new(), Vec::new()];
        for library in (0..LIBRARIES.len()).cycle().take(rounds * LIBRARIES.len()) {
            let mut command = Command::new(std::env::current_exe()?);
            command.args([library, trial].map(|it| it.to_string())).stderr(Stdio::inherit());
            found[library].push(str::from_utf8(&command.output()?.stdout)?.trim().parse::<f64>()?);
        }
        let [ours, theirs] = found;
        let ratios = ours.iter().zip(&theirs).map(|(ours, theirs)| ours / theirs).collect();
        let cells = [ours, theirs, ratios].map(|values| match median(values) {
            value if !value.is_finite() => "-".to_owned(),
            value @ ..20.0 => format!("{value:.2}"),
            value => format!("{value:.0}"),
        });
        table.add_row([name.to_string()].into_iter().chain(cells));
    }
    println!("{table}\n\nMedians of {rounds} rounds. A state has 100 bytes.");
    Ok(())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}
