//! Compares what was sent with what was written: every line is in the outputs, once.
//!
//! Sequence numbers are dense and begin at 1, so the last one is the number of lines. An output that has failed lacks
//! lines, and its error says so. In every other run the counts must agree, however early the reader was stopped.

use mainspring::Seq;

use super::writer::OutputReport;
use crate::command::route::error::Error;

/// Checks that each output of a broadcast has all lines, or that all outputs have them together.
pub(crate) fn verify_line_counts(
    is_broadcast: bool,
    sent: u64,
    reports: &[OutputReport],
) -> Result<(), Error> {
    if reports.iter().any(|report| report.error.is_some()) {
        return Ok(());
    }
    if is_broadcast {
        reports.chunks(1).try_for_each(|report| compare(&report[0].output, sent, report))
    } else {
        compare("the outputs", sent, reports)
    }
}

fn compare(name: &str, sent: u64, reports: &[OutputReport]) -> Result<(), Error> {
    let totals = reports.iter().flat_map(|report| &report.totals);
    let (messages, last) = totals.fold((0, Seq::ZERO), |(messages, last), totals| {
        (messages + totals.messages, last.max(totals.last.unwrap_or(Seq::ZERO)))
    });
    if (messages, last.get()) == (sent, sent) {
        Ok(())
    } else {
        Err(Error::LineCount { name: name.to_owned(), sent, messages, last })
    }
}
