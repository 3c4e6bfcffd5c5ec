//! The table of all rows, and the sentences below it.

use gauge::{Interval, digits, markdown, median};

use crate::verdict::{CONFIDENCE, Column, RATIO_MAX, Row, Verdict};

/// Returns the report. `sources` has the name of the new source, and then that of each column.
pub(crate) fn text(rows: &[Row], sources: &[&str]) -> String {
    let mut header = vec!["row".to_owned(), "rounds".into(), sources[0].into()];
    header.extend(sources[1..].iter().map(|commit| format!("over {commit}")));
    let lines = rows.iter().map(|row| {
        let mut cells = vec![row.name.into(), row.rounds().to_string(), cost(row)];
        cells.extend(row.columns.iter().map(|column| ratio(row, column)));
        cells
    });

    let legend = format!(
        "A ratio is the new cost over the old one, with its interval of {:.1} %. Less is better.\n\
         A row with `?` may or may not lie above {RATIO_MAX}, or above its accepted price. `--rows` gives it \
         more time.\n",
        CONFIDENCE * 100.0,
    );
    let notes = String::from_iter(rows.iter().flat_map(|row| notes(row, sources)));
    let failed = rows.iter().filter(|row| !row.has_passed()).count();
    let is_undecided = |row: &&Row| row.has(Verdict::Unsure) || row.has(Verdict::Suspect);
    let undecided = rows.iter().filter(|row| row.has_passed()).filter(is_undecided).count();
    let total =
        format!("{failed} of {} rows have failed, and {undecided} are undecided.", rows.len());
    format!("{}\n\n{legend}\n{notes}{total}\n", markdown(header, lines))
}

fn cost(row: &Row) -> String {
    let cost = median(row.costs.iter().copied());
    match cost {
        _ if row.failure.is_some() => "FAILED".into(),
        _ if row.name.ends_with("-memory") => format!("{} MB", digits(cost / 1e6)),
        ..1e3 => format!("{} ns", digits(cost)),
        _ => format!("{} µs", digits(cost / 1e3)),
    }
}

fn ratio(row: &Row, column: &Column) -> String {
    let mark = match row.verdict(column) {
        _ if row.failure.is_some() => return String::new(),
        Verdict::Held => "",
        Verdict::Unsure | Verdict::Suspect => " ?",
        Verdict::Accepted(_) => " accepted",
        Verdict::Lost => " LOST",
    };
    let Interval { low, median, high } = row.ratio(column);
    format!("{} ({} to {}){mark}", digits(median), digits(low), digits(high))
}

/// Returns a line for each verdict of the row that needs attention.
fn notes(row: &Row, sources: &[&str]) -> Vec<String> {
    if let Some((side, cause)) = &row.failure {
        return vec![format!("FAILED: {} with {}: {cause}\n", row.name, sources[*side])];
    }
    let note = |(column, commit): (&Column, _)| {
        let times = digits(row.ratio(column).median);
        let loss = format!("{} costs {times} times as much as with {commit}", row.name);
        match (row.verdict(column), column.price) {
            (Verdict::Held | Verdict::Unsure, _) => None,
            (Verdict::Suspect, _) => {
                Some(format!("unsure: {loss}, but the runs differ too much.\n"))
            }
            (Verdict::Accepted(price), _) => Some(format!("accepted: {loss}. {}\n", price.reason)),
            (Verdict::Lost, None) => Some(format!("LOST: {loss}.\n")),
            (Verdict::Lost, Some(price)) => {
                Some(format!("LOST: {loss}; the accepted price is {} times.\n", price.ratio_max))
            }
        }
    };
    row.columns.iter().zip(&sources[1..]).filter_map(note).collect()
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::time::Duration;

    use super::*;
    use crate::prices::Price;
    use crate::rounds;

    #[test]
    fn the_report_names_each_loss_with_its_commit_each_reason_and_each_failed_run() {
        const PRICES: &[Price] =
            &[Price { row: "dear", against: &["b"], ratio_max: 2.5, reason: "It pays." }];
        let mut rows = ["dear", "hangs", "even"].map(|name| Row::new(name, &["a", "b"], PRICES));
        rounds::run(&mut rows, Duration::ZERO, |row, side, _| match (row, side) {
            ("dear", _) => Ok([6.0, 2.0, 3.0][side]),
            ("hangs", 2) => Err(io::Error::other("hung")),
            _ => Ok(1.0),
        });
        let text = text(&rows, &["new", "a", "b"]);
        let cells = "| 6.00 ns | 3.00 (3.00 to 3.00) LOST | 2.00 (2.00 to 2.00) accepted |";
        let notes = "LOST: dear costs 3.00 times as much as with a.\n\
                     accepted: dear costs 2.00 times as much as with b. It pays.\n\
                     FAILED: hangs with b: hung\n\
                     2 of 3 rows have failed, and 0 are undecided.\n";
        assert!(text.contains(cells) && text.ends_with(notes), "{text}");
    }
}
