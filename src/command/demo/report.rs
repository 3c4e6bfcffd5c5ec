//! The report at the end of a demo, on standard output: the totals, and for each promise what was checked and whether
//! it held.

use std::io::{self, Write};
use std::time::Duration;

use comfy_table::{LineStyle, Table, presets};
use indicatif::HumanCount;
use serde_json::{Value, json};

use super::check::{Verdict, Violation};
use crate::command::json::print_line;

const ALL_HELD: &str = "

Every message was checked: none was lost, none came twice or out of order, and
no receiver's clock passed a message that was still to come.";

pub(super) fn print(verdict: &Verdict, elapsed: Duration, is_json: bool) -> io::Result<()> {
    if is_json {
        print_line(&json_line(verdict, elapsed))
    } else {
        writeln!(io::stdout(), "{}", text(verdict, elapsed))
    }
}

fn json_line(verdict: &Verdict, elapsed: Duration) -> Value {
    let promises = verdict.promises.iter().map(|row| {
        json!({
            "name": row.promise.name(),
            "checked": row.checked,
            "held": row.violation.is_none(),
            "violation": row.violation.as_ref().map(|it| json!({"first": it.first, "times": it.times})),
        })
    });
    json!({
        "messages": verdict.messages,
        "senders": verdict.senders,
        "receivers": verdict.receivers,
        "seconds": elapsed.as_secs_f64(),
        "promises": Value::from_iter(promises),
    })
}

fn text(verdict: &Verdict, elapsed: Duration) -> String {
    let mut table = Table::new();
    let line = LineStyle::none().fill('─').junction('─');
    table.load_style(presets::NOTHING.header_separator(line));
    table.set_header(["promise", "checked", "result"]);
    for row in &verdict.promises {
        let result = if row.violation.is_none() { "held" } else { "BROKEN" };
        table.add_row([row.promise.name(), &row.checked, result]);
    }
    let Verdict { messages, senders, receivers, .. } = verdict;
    let (seconds, messages) = (elapsed.as_secs_f64(), *messages);
    let rate = HumanCount((messages as f64 / seconds.max(1e-9)) as u64);
    let messages = HumanCount(messages);
    let mut text = format!(
        "{messages} messages of {senders} authors to {receivers} readers in {seconds:.1} s, \
         {rate} messages/s\n\n{}",
        table.trim_fmt()
    );
    if verdict.first_violation().is_none() {
        text += ALL_HELD;
    }
    for (promise, Violation { first, times }) in verdict.violations() {
        text += &format!("\n\n{} is broken, {times} times. First: {first}", promise.name());
    }
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use mainspring::Seq;

    use super::super::check::{Check, GroupRole, Observation};
    use super::{json_line, text};

    #[test]
    fn a_broken_promise_is_reported_with_its_first_violation() {
        let mut check = Check::default();
        let desk = check.add_receiver("desk", GroupRole::None);
        check.observe(desk, [3, 2].map(|seq| Observation::Clock(Seq::new(seq))));
        let verdict = check.finish(Seq::ZERO);
        let row = &json_line(&verdict, Duration::from_secs(2))["promises"][3];
        assert_eq!((&row["held"], &row["violation"]["times"]), (&false.into(), &1.into()));
        let text = text(&verdict, Duration::from_secs(2));
        let last_words: Vec<_> = text.lines().filter_map(|line| line.rsplit(' ').next()).collect();
        assert_eq!(last_words[4..9], ["held", "held", "held", "BROKEN", "held"], "{text}");
        let expected = "\n\nO4 increasing is broken, 1 times. First: desk: got the clock 2 after 3";
        assert!(text.ends_with(expected), "{text}");
    }
}
