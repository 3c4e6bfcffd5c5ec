//! `cargo perf latency`: the latencies at equal offered rates that the manual plots.

use std::io::Write;

use gauge::{Better, Measure, Probe, RATES, Tally};

use crate::contenders::ContenderId::{Crossbeam, CrossfireSpin, Disruptor, Mainspring, Rtrb};
use crate::failure::Result;
use crate::scenario::AT_RATE;
use crate::trial::{Effort, Trial, case};

const METHOD: &str = "One thread sends messages of 8 bytes to another, on a schedule, for 30 ms. A latency lasts from \
    when a message is due until it is received. The receivers of rtrb and disruptor never sleep.";

pub(crate) fn run(effort: Effort, out: &mut impl Write) -> Result<()> {
    let mut tally = Tally::new("latency", METHOD.into())?;
    if effort.quick {
        tally.mark_quick();
    }
    let contenders = vec![Mainspring, Rtrb, Disruptor, CrossfireSpin, Crossbeam];
    for id in &contenders[1..] {
        tally.version(id.package(), Some(id.version()));
    }
    let trials = AT_RATE.map(|setting| Trial {
        contenders: contenders.clone(),
        ..case("latency-under-load").setting(setting).trial(effort)
    });

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(trials[0].rounds as usize) {
        for (trial, rate) in trials.iter().zip(RATES) {
            let mut rows = Vec::new();
            let result = trial.round(round as u64, &mut probe, &mut rows, || Ok(()));
            result.map_err(|failure| failure.of(trial.to_string()))?;
            for row in &rows {
                let Some(quantile @ ("p50" | "p99")) = row.per.strip_prefix("latency ") else {
                    continue;
                };
                let what = gauge::latency_measure(quantile, rate);
                let measure = Measure { what: &what, better: Better::Less };
                tally.add(measure, &row.contender, row.samples.samples()[0]);
            }
        }
    }
    Ok(tally.finish(out)?)
}
