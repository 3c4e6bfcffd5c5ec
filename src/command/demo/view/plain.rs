//! Shows the traffic without a terminal: one line per second on standard output.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use indicatif::HumanCount;
use serde_json::{Value, json};

use super::sampler::{Sample, Sampler};
use crate::command::demo::error::Error;
use crate::command::demo::stop::StopFlag;
use crate::command::json::print_line;
use crate::command::pipe::wait_while_read;
use crate::command::signal::StopSignals;

/// The time between two lines.
const LINE_INTERVAL: Duration = Duration::from_secs(1);

/// Writes lines until `end`, or until a signal.
pub(crate) fn show_lines(
    mut sampler: Sampler<'_>,
    stop: &StopFlag,
    signals: &StopSignals,
    end: Instant,
    is_json: bool,
) -> Result<(), Error> {
    let mut next = Instant::now();
    loop {
        next = (next + LINE_INTERVAL).min(end);
        let signalled = wait_for_signal(signals, next)?;
        let sample = sampler.sample();
        let printed = if is_json {
            print_line(&json_line(&sample))
        } else {
            writeln!(io::stdout(), "{}", line(&sample))
        };
        printed.map_err(Error::Output)?;
        if signalled || stop.is_set() || next >= end {
            return Ok(());
        }
    }
}

/// Waits for a signal until `deadline`. Returns whether there was one.
pub(crate) fn wait_for_signal(signals: &StopSignals, deadline: Instant) -> Result<bool, Error> {
    let failed = |source| Error::System { what: "waiting for signals", source };
    let limit = deadline.saturating_duration_since(Instant::now());
    let found = wait_while_read(limit, |time| signals.wait(time).transpose());
    Ok(found.map_err(Error::Output)?.transpose().map_err(failed)?.is_some())
}

fn line(sample: &Sample) -> String {
    let Sample { elapsed, clock, messages_per_pass, receivers, senders, .. } = sample;
    let mut line = format!(
        "{:5.1} s  clock {}, {} messages/s, {messages_per_pass:.1} a pass",
        elapsed.as_secs_f64(),
        HumanCount(*clock),
        HumanCount(sample.messages_per_second as u64),
    );
    let lags = receivers.iter().filter_map(|row| Some((row.figures?.lag, row.name)));
    if let Some((lag @ 1.., name)) = lags.max() {
        line += &format!("; lag {lag} at {name}");
    }
    let blocked = senders.iter().filter(|row| row.blocked_by.is_some());
    let blocked: Vec<_> = blocked.map(|row| row.name).collect();
    if !blocked.is_empty() {
        line += &format!("; blocked: {}", blocked.join(", "));
    }
    line
}

fn json_line(sample: &Sample) -> Value {
    let lags = sample.receivers.iter().filter_map(|row| Some((row.name, row.figures?.lag)));
    let blocked = sample.senders.iter().filter(|row| row.blocked_by.is_some());
    json!({
        "seconds": sample.elapsed.as_secs_f64(),
        "clock": sample.clock,
        "messages_per_second": sample.messages_per_second,
        "messages_per_pass": sample.messages_per_pass,
        "lag": Value::from_iter(lags),
        "blocked": Value::from_iter(blocked.map(|row| row.name)),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::sampler::{ReceiverFigures, ReceiverRow, Sample, SenderRow};
    use super::line;

    #[test]
    fn a_line_shows_the_largest_lag_and_the_blocked_senders() {
        let mut sample = Sample {
            elapsed: Duration::from_millis(2000),
            clock: 1_234_567,
            messages_per_second: 600_000.4,
            messages_per_pass: 12.34,
            ..Sample::default()
        };
        assert_eq!(line(&sample), "  2.0 s  clock 1,234,567, 600,000 messages/s, 12.3 a pass");
        let receiver = |name, lag| {
            let figures = Some(ReceiverFigures { lag, ..ReceiverFigures::default() });
            ReceiverRow { name, figures, joined: 1 }
        };
        let gone = ReceiverRow { name: "guest", figures: None, joined: 3 };
        sample.receivers = vec![receiver("sink", 12), gone, receiver("slow", 64)];
        let blocked_by = Some("slow".to_owned());
        let eager = SenderRow { name: "eager", blocked_by, ..SenderRow::default() };
        sample.senders = vec![SenderRow { name: "fast", ..SenderRow::default() }, eager];
        assert!(line(&sample).ends_with(" a pass; lag 64 at slow; blocked: eager"));
    }
}
