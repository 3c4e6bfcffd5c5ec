//! Names and numbers, as the tables and the report write them.

use gauge::{Figure, digits};

use crate::scenario::{ALONE, MESSAGE};

/// The name of a figure, such as `ping-pong, single, p50`.
pub(crate) fn label(scenario: &str, batch: usize, setting: &str, per: &str) -> String {
    // A scenario has the percentiles of one time, and can have those of its sends, too.
    let per = per.split_once(' ').filter(|(of, _)| *of != "send").map_or(per, |(_, at)| at);
    let sent = sent(batch);
    let mut parts = vec![scenario, &sent, setting, per];
    parts.retain(|part| ![ALONE, MESSAGE].contains(part));
    parts.join(", ")
}

pub(crate) fn sent(batch: usize) -> String {
    if batch == 1 { "single".into() } else { format!("in {batch}s") }
}

/// Formats a plain ratio with its sign, such as `▲ 1.79 ×`, for a table that compares it with a limit.
pub(crate) fn signed(figure: &Figure) -> String {
    figure.ratio.map_or_else(String::new, |it| format!("{} {} ×", figure.sign(), digits(it.median)))
}

/// Formats the 95 % interval of a ratio.
pub(crate) fn interval(figure: &Figure) -> String {
    figure.ratio.map_or_else(String::new, |it| range(it.low, it.high))
}

pub(crate) fn range(low: f64, high: f64) -> String {
    format!("{}–{}", digits(low), digits(high))
}
