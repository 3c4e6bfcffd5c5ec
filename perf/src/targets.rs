//! `cargo perf targets`: the speeds that mainspring should reach, and whether a run has reached them.
//!
//! A target is the least ratio of a peer's time to mainspring's, on two cores.

use std::io::Write;

use gauge::{Figure, Interval, Record, digits};

use crate::contenders::ContenderId::{self, *};
use crate::effort::Effort;
use crate::failure::Result;
use crate::scenario::Scenario;
use crate::trial::{self, Trial};

/// Some peers, of which the fastest counts, and the wanted ratio.
pub(crate) type Wanted = (&'static [ContenderId], f64);

/// A peer that cannot carry a rate has a latency that grows, so it is not the fastest.
const LATENCY: &[Wanted] = &[(&[Rtrb, Disruptor, Crossbeam, Crossfire, Rapidfire], 0.8)];

/// Each scenario, with its peers and the wanted ratios.
#[rustfmt::skip]
pub(crate) const ALL: &[(&str, &[Wanted])] = &[
    ("one-to-one",         &[(&[Disruptor], 1.0), (&[Rtrb], 0.7)]),
    ("one-to-one-batches", &[(&[Disruptor], 1.0), (&[Rtrb], 0.8)]),
    ("four-pairs",         &[(&[Disruptor], 1.0)]),
    ("four-pairs-batches", &[(&[Disruptor], 1.0)]),
    ("diamond",            &[(&[Disruptor], 0.9)]),
    ("diamond-batches",    &[(&[Disruptor], 1.0)]),
    ("ping-pong",          &[(&[Crossbeam], 1.3), (&[Disruptor], 0.7)]),
    ("same-thread",        &[(&[Crossbeam], 1.0)]),
    ("idle-wakeup",        &[(&[Crossbeam], 1.0)]),
    ("keyed",              &[(&[Crossbeam], 0.9), (&[Crossfire], 0.9)]),
    ("by-turn",            &[(&[Crossfire], 0.9)]),
    ("p50-at-0.1", LATENCY), ("p50-at-1", LATENCY), ("p50-at-5", LATENCY), ("p50-at-20", LATENCY),
    ("p99-at-0.1", LATENCY), ("p99-at-1", LATENCY), ("p99-at-5", LATENCY), ("p99-at-20", LATENCY),
    ("churn",              &[(&[Crossbeam], 0.1)]),
    ("churn-shared",       &[(&[Crossbeam], 0.1)]),
    ("log-pipeline",       &[(&[Crossbeam], 1.0)]),
    ("async-four-to-one",  &[(&[Crossfire], 1.0)]),
    ("local-one-to-one",   &[(&[Crossfire], 1.0)]),
    ("async-ask",          &[(&[Crossfire], 0.9)]),
    ("empty-poll",         &[(&[Crossbeam], 1.0)]),
    ("polled-stream",      &[(&[Rtrb], 0.7)]),
    ("polled-trip",        &[(&[Crossbeam], 1.1)]),
    ("channels-10000",     &[(&[Crossbeam], 0.6)]),
    ("four-shared-to-one", &[(&[Crossfire], 0.9)]),
    ("work-queue",         &[(&[Crossbeam], 1.2)]),
    ("funnels",            &[(&[TokioMpsc], 2.5)]),
    ("funnels-shared",     &[(&[TokioMpsc], 1.2)]),
    ("shared-tasks-16",    &[(&[TokioMpsc], 0.83)]),
    ("shared-tasks-64",    &[(&[TokioMpsc], 0.83)]),
    ("mesh",               &[(&[TokioMpsc], 0.6)]),
    ("mesh-shared",        &[(&[TokioMpsc], 0.7)]),
    ("hello",              &[(&[Select], 2.0), (&[OneEnum], 1.0)]),
    ("two-senders",        &[(&[Crossbeam], 0.4)]),
    ("progress",           &[(&[Crossbeam], 0.55)]),
    ("events",             &[(&[Crossbeam], 0.65)]),
    ("merge-2",            &[(&[Select], 0.5)]),
    ("merge-32",           &[(&[Select], 2.0)]),
    ("merge-tasks",        &[(&[TokioMpsc], 0.7)]),
    ("polled-broadcast",   &[(&[TokioBroadcast], 0.45)]),
    ("chat",               &[(&[TokioBroadcast], 0.7)]),
    ("group-visit",        &[(&[TokioBroadcast], 0.2)]),
    ("polled-stages",      &[(&[Crossbeam], 0.4)]),
    ("stage-trip",         &[(&[Crossbeam], 0.5)]),
    ("workers",            &[(&[AsyncChannel], 0.8)]),
    ("beside-clock",       &[(&[Alone], 0.85)]),
    // Only the rivals count here.
    ("ping-pong-parked", &[]), ("async-one-to-one", &[]), ("async-request-reply", &[]), ("local-ask", &[]),
];

/// Crates with which mainspring should be level in every scenario.
const RIVALS: [ContenderId; 2] = [Crossfire, Rapidfire];

const LEGEND: &str = "\
Wanted and measured: the peer's time divided by mainspring's, the median of the rounds in one placement of
the cores. Of several peers, the fastest has the row. Without a wanted ratio, crossfire and
rapidfire have a row where their median is the better one, or where they are the only peers. They are level
if the interval reaches 1. A verdict needs 9 rounds, and has a question mark if its interval is wide.";

/// Measures the targets of these scenarios, or all, and prints the verdicts.
pub(crate) fn run(names: &[String], effort: Effort, out: &mut impl Write) -> Result<()> {
    let tally = effort.tally("targets", trial::METHOD)?;
    let record = trial::measure(&trials(names), effort, tally)?.into_record();
    Ok(writeln!(out, "{LEGEND}\n\n{}", table(&record))?)
}

/// The targets of these scenarios, or all targets if no scenario is named.
pub(crate) fn of(names: &[String]) -> impl Iterator<Item = (&'static str, &'static [Wanted])> {
    ALL.iter()
        .copied()
        .filter(move |(name, _)| names.is_empty() || names.iter().any(|it| it == name))
}

/// Whether a peer has a target of its own among these.
pub(crate) fn names(wanted: &[Wanted], id: ContenderId) -> bool {
    wanted.iter().any(|(peers, _)| peers.contains(&id))
}

pub(crate) fn trials(scenarios: &[String]) -> Vec<Trial> {
    let trial = |(name, wanted): (&str, _)| {
        let is_needed = |id: &_| names(wanted, *id) || RIVALS.contains(id);
        let peers = Vec::from_iter(Scenario::named(name).peers().filter(is_needed));
        Trial { what: name.into(), ..Trial::new(name, peers) }
    };
    of(scenarios).map(trial).collect()
}

/// The table of the measured targets, and a line that counts them.
fn table(record: &Record) -> String {
    let (mut rows, mut reached) = (Vec::new(), 0);
    for &(name, wanted) in ALL {
        let mut judge = |Pairing { peer, figure, ratio }: Pairing<'_>, wanted, is_reached| {
            let is_short = record.head.is_quick || figure.is_void();
            reached += usize::from(is_reached && !is_short);
            let verdict = match (is_short, is_reached) {
                (true, _) => "too short",
                (false, true) => "reached",
                (false, false) => "missed",
            };
            let doubt = if !is_short && figure.is_wide() { "?" } else { "" };
            rows.push([
                name.into(),
                peer.into(),
                figure.placement.name().into(),
                wanted,
                digits(ratio.median),
                format!("{}–{}", digits(ratio.low), digits(ratio.high)),
                format!("{verdict}{doubt}"),
            ]);
        };
        for &(peers, least) in wanted {
            for found in fastest(record, name, peers) {
                judge(found, format!("{least:?}"), found.ratio.median >= least);
            }
        }
        let rivals = RIVALS.into_iter().filter(|&rival| !names(wanted, rival));
        let rivals = rivals.flat_map(|rival| fastest(record, name, &[rival]));
        for found in rivals.filter(|found| found.ratio.median < 1.0 || wanted.is_empty()) {
            judge(found, "level".into(), found.ratio.high >= 1.0);
        }
    }
    let header = ["target", "peer", "cores", "wanted", "measured", "95 % interval", "verdict"];
    format!("{}\n\nReached: {reached} of {}.", gauge::markdown(header, &rows), rows.len())
}

/// Mainspring and one peer in one placement.
#[derive(Clone, Copy)]
struct Pairing<'a> {
    peer: &'a str,
    figure: &'a Figure,
    /// The peer's time divided by mainspring's, round by round.
    ratio: Interval,
}

/// Mainspring beside the fastest of these peers, for each placement.
fn fastest<'a>(record: &'a Record, name: &str, peers: &[ContenderId]) -> Vec<Pairing<'a>> {
    let mut found = Vec::new();
    for comparison in record.comparisons.iter().filter(|it| it.what == name) {
        let peer = comparison.peer.as_deref().unwrap_or_default();
        if peers.iter().any(|id| id.name() == peer) {
            let pairing = |figure: &'a Figure| Some(Pairing { peer, figure, ratio: figure.ratio? });
            found.extend(comparison.figures.iter().filter_map(pairing));
        }
    }
    found.sort_by(|a, b| {
        a.figure.placement.cmp(&b.figure.placement).then(a.ratio.median.total_cmp(&b.ratio.median))
    });
    found.dedup_by_key(|it| it.figure.placement);
    found
}

#[cfg(test)]
mod tests {
    use gauge::{Better, Measure, Sample, Tally};

    use super::*;

    /// The table of a scenario in which mainspring takes 10 ns. The cores move apart after nine rounds.
    fn table_of(what: &str, peers: &[(ContenderId, &[f64])]) -> String {
        let mut tally = Tally::new("targets", String::new()).unwrap();
        let ours = vec![10.0; peers[0].1.len()];
        for (id, rounds) in [&[(Mainspring, &ours[..])], peers].concat() {
            for (round, &value) in rounds.iter().enumerate() {
                let sample =
                    Sample { value, line_ns: Some([if round < 9 { 90.0 } else { 500.0 }; 2]) };
                tally.add(Measure { what, better: Better::Less }, id.name(), sample);
            }
        }
        let mut record = tally.into_record();
        record.head.is_quick = false;
        table(&record)
    }

    #[test]
    fn a_target_is_reached_at_its_limit_and_missed_below() {
        assert!(table_of("keyed", &[(Crossbeam, &[9.0; 9])]).contains("| reached "));
        assert!(table_of("keyed", &[(Crossbeam, &[8.9; 9])]).contains("| missed "));
    }

    #[test]
    fn each_placement_has_a_verdict_of_its_own() {
        let table = table_of("keyed", &[(Crossbeam, &[[20.0; 9], [5.0; 9]].concat())]);
        let has =
            |cores, verdict| table.lines().any(|it| it.contains(cores) && it.contains(verdict));
        assert!(has("| near", "| reached") && has("| far", "| missed"), "{table}");
    }

    #[test]
    fn a_verdict_needs_nine_rounds_and_a_narrow_interval() {
        assert!(table_of("keyed", &[(Crossbeam, &[20.0; 8])]).contains("| too short"));
        let spread = [10.0, 20.0, 30.0].repeat(3);
        assert!(table_of("keyed", &[(Crossbeam, &spread)]).contains("| reached?"));
    }

    #[test]
    fn a_scenario_without_other_peers_shows_a_slower_rival() {
        assert!(table_of("async-one-to-one", &[(Crossfire, &[20.0; 9])]).contains("1 of 1."));
    }

    #[test]
    fn a_rival_has_a_row_only_if_it_is_faster() {
        let table = table_of("log-pipeline", &[(Crossfire, &[9.0; 9]), (Rapidfire, &[11.0; 9])]);
        assert!(table.contains("crossfire | level") && table.contains("0 of 1."), "{table}");
    }

    #[test]
    fn of_several_peers_the_fastest_has_the_row() {
        let table = table_of("p50-at-1", &[(Rtrb, &[9.0; 9]), (Disruptor, &[7.0; 9])]);
        assert!(table.contains("| disruptor") && table.contains("0 of 1."), "{table}");
    }
}
