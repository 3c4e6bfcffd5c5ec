//! The speeds that mainspring should reach, and whether a run has reached them.
//!
//! A target is the least ratio of a peer's time to mainspring's. It is for messages of 8 bytes,
//! channels of the usual capacity, and two cores.

use crate::contenders::ContenderId::{
    self, AsyncChannel, Crossbeam, Crossfire, CrossfireSpin, Disruptor, Mainspring, Rapidfire,
    Rtrb, Select, TokioBroadcast, TokioMpsc,
};
use crate::format;
use crate::load::CAPACITY;
use crate::message::Payload;
use crate::results::{Document, Pairing};
use crate::scenario::AT_RATE;
use crate::trial::{Case, Effort, Trial, case};

/// Some peers, of which the fastest counts, and the wanted ratio.
pub(crate) type Wanted = (&'static [ContenderId], f64);

const CROSSFIRE: &[ContenderId] = &[Crossfire, CrossfireSpin];

/// A peer that cannot carry a rate has a latency that grows, so it is not the fastest.
const ANY: &[ContenderId] = &[Rtrb, Disruptor, Crossbeam, Crossfire, CrossfireSpin, Rapidfire];

const fn latency(rate: usize, per: &'static str) -> (Case, &'static [Wanted]) {
    (case("latency-under-load").setting(AT_RATE[rate]).per(per), &[(ANY, 0.8)])
}

/// Each case, with its peers and the wanted ratios.
#[rustfmt::skip]
pub(crate) const ALL: &[(Case, &[Wanted])] = &[
    (case("one-to-one"),                             &[(&[Disruptor], 1.0), (&[Rtrb], 0.7)]),
    (case("one-to-one").batched(),                   &[(&[Disruptor], 1.0), (&[Rtrb], 0.8)]),
    (case("many-to-many"),                           &[(&[Disruptor], 1.0)]),
    (case("many-to-many").batched(),                 &[(&[Disruptor], 1.0)]),
    (case("diamond"),                                &[(&[Disruptor], 0.9)]),
    (case("diamond").batched(),                      &[(&[Disruptor], 1.0)]),
    (case("ping-pong").per("trip p50"),              &[(&[Crossbeam], 1.3), (&[Disruptor], 0.7)]),
    (case("same-thread"),                            &[(&[Crossbeam], 1.0)]),
    (case("idle-wakeup").per("way p50"),             &[(&[Crossbeam], 1.0)]),
    (case("keyed"),                                  &[(&[Crossbeam], 0.9), (CROSSFIRE, 0.9)]),
    (case("by-turn"),                                &[(CROSSFIRE, 0.9)]),
    latency(0, "latency p50"), latency(1, "latency p50"), latency(2, "latency p50"), latency(3, "latency p50"),
    latency(0, "latency p99"), latency(1, "latency p99"), latency(2, "latency p99"), latency(3, "latency p99"),
    (case("churn").setting("churning").per("visit"), &[(&[Crossbeam], 0.1)]),
    (case("churn").setting("sharing").per("visit"),  &[(&[Crossbeam], 0.1)]),
    (case("log-pipeline"),                           &[(&[Crossbeam], 1.0)]),
    (case("async-four-to-one"),                      &[(CROSSFIRE, 1.0)]),
    (case("local-one-to-one"),                       &[(CROSSFIRE, 1.0)]),
    (case("async-ask").per("trip p50"),              &[(CROSSFIRE, 0.9)]),
    (case("empty-poll"),                             &[(&[Crossbeam], 1.0)]),
    (case("polled-stream"),                          &[(&[Rtrb], 0.7)]),
    (case("polled-trip").per("trip p50"),            &[(&[Crossbeam], 1.1)]),
    (case("channels").setting("10000"),              &[(&[Crossbeam], 0.6)]),
    (case("four-shared-to-one"),                     &[(&[Crossfire], 0.9)]),
    (case("work-queue"),                             &[(&[Crossbeam], 1.2)]),
    (case("funnels").setting("16 slots"),            &[(&[TokioMpsc], 2.5)]),
    (case("funnels-shared").setting("16 slots"),     &[(&[TokioMpsc], 1.2)]),
    (case("mesh").setting("1 token"),                &[(&[TokioMpsc], 0.6)]),
    (case("mesh-shared").setting("1 token"),         &[(&[TokioMpsc], 0.7)]),
    (case("two-senders"),                             &[(&[Crossbeam], 0.4)]),
    (case("progress"),                                &[(&[Crossbeam], 0.55)]),
    (case("events"),                                  &[(&[Crossbeam], 0.65)]),
    (case("merge-2"),                                 &[(&[Select], 0.5)]),
    (case("merge-32"),                                &[(&[Select], 2.0)]),
    (case("merge-tasks"),                             &[(&[TokioMpsc], 0.7)]),
    (case("polled-broadcast"),                        &[(&[TokioBroadcast], 0.45)]),
    (case("chat"),                                    &[(&[TokioBroadcast], 0.7)]),
    (case("group-visit"),                             &[(&[TokioBroadcast], 0.2)]),
    (case("polled-stages"),                           &[(&[Crossbeam], 0.4)]),
    (case("stage-trip").per("trip p50"),              &[(&[Crossbeam], 0.5)]),
    (case("workers"),                                 &[(&[AsyncChannel], 0.8)]),
    // Only the rivals count here.
    (case("ping-pong-parked").per("way p50"),        &[]),
    (case("async-one-to-one"),                       &[]),
    (case("async-request-reply").per("trip p50"),    &[]),
    (case("local-ask").per("trip p50"),              &[]),
];

/// Crates with which mainspring should be level in every case. The faster form of each counts.
pub(crate) const RIVALS: [&[ContenderId]; 2] = [CROSSFIRE, &[Rapidfire]];

pub(crate) const LEGEND: &str = "\
Wanted and measured: the peer's time divided by mainspring's, the median of the rounds in one placement of
the cores. Of several peers or forms, the fastest has the row. Without a wanted ratio, crossfire and
rapidfire have a row where their median is the better one, or where they are the only peers. They are level
if the interval reaches 1. A verdict needs 9 rounds. That of a void figure (~) has a question mark.";

/// Whether the targets need this peer in this trial.
pub(crate) fn need(trial: &Trial, id: ContenderId) -> bool {
    ALL.iter().any(|(case, peers)| {
        (case.scenario, case.batch) == (trial.scenario.name, trial.load.batch)
            && (RIVALS.concat().contains(&id) || names(peers, id))
    })
}

/// Whether a peer has a target of its own among these.
pub(crate) fn names(wanted: &[Wanted], id: ContenderId) -> bool {
    wanted.iter().any(|(peers, _)| peers.contains(&id))
}

/// The cases of these scenarios with their peers, or all cases if no scenario is named.
pub(crate) fn of(scenarios: &[String]) -> impl Iterator<Item = (Case, &'static [Wanted])> {
    let is_named = |case: Case| scenarios.iter().any(|name| name == case.scenario);
    ALL.iter().copied().filter(move |(case, _)| scenarios.is_empty() || is_named(*case))
}

/// The trials that measure these scenarios' targets, or all. Several measures of one run share a trial.
pub(crate) fn trials(scenarios: &[String], effort: Effort) -> Vec<Trial> {
    let mut cases: Vec<Case> = Vec::new();
    for (case, _) in of(scenarios) {
        if !cases.iter().any(|known| known.per(case.per) == case) {
            cases.push(case);
        }
    }
    cases.into_iter().map(|case| trial(case, effort)).collect()
}

/// The trial of a case, with the contenders that its targets need.
fn trial(case: Case, effort: Effort) -> Trial {
    let trial = case.trial(effort);
    let needed = trial.scenario.contenders().filter(|&id| id == Mainspring || need(&trial, id));
    Trial { contenders: needed.collect(), ..trial }
}

/// The table of the measured targets, and a line that counts them. `None` if there are none.
pub(crate) fn table(document: &Document) -> Option<String> {
    let (mut rows, mut reached, mut unmeasured) = (Vec::new(), 0, 0);
    for &(case, peers) in ALL {
        let mut judge = |found: &Pairing<'_>, wanted, is_reached| {
            let is_short = document.is_too_short(&found.figure);
            let is_reached = is_reached && !is_short;
            reached += usize::from(is_reached);
            let verdict = match is_reached {
                true => "reached",
                false if is_short => "too short",
                false => "missed",
            };
            let doubt = if !is_short && found.figure.is_void() { "?" } else { "" };
            let (peer, measured) = (found.peer.contender.clone(), format::signed(&found.figure));
            rows.push([
                case.label(),
                peer,
                found.figure.placement.name().into(),
                wanted,
                measured,
                format::interval(&found.figure),
                format!("{verdict}{doubt}"),
            ]);
        };
        for &(forms, wanted) in peers {
            let placed = fastest(document, case, forms);
            unmeasured += usize::from(placed.is_empty());
            for found in placed {
                judge(&found, format!("{wanted:?}"), found.ratio.median >= wanted);
            }
        }
        let rivals = RIVALS.iter().filter(|forms| !names(peers, forms[0]));
        let rivals = rivals.flat_map(|forms| fastest(document, case, forms));
        for found in rivals.filter(|found| found.ratio.median < 1.0 || peers.is_empty()) {
            judge(&found, "level".into(), found.ratio.high >= 1.0);
        }
    }
    let (header, measured) =
        (["target", "peer", "cores", "wanted", "measured", "95 % interval", "verdict"], rows.len());
    let table = gauge::markdown(header, rows);
    (measured > 0).then(|| {
        format!("{table}\n\nReached: {reached} of {measured}. Not measured: {unmeasured}.")
    })
}

/// Mainspring beside the fastest of these peers, for each placement.
fn fastest<'a>(document: &'a Document, case: Case, peers: &[ContenderId]) -> Vec<Pairing<'a>> {
    let form = (case.scenario, Payload::Word.bytes(), case.batch);
    let trials = document.trials.iter().filter(|it| it.form() == form && it.capacity == CAPACITY);
    let is_wanted =
        |it: &Pairing<'_>| peers.iter().any(|id| it.peer.is(id.name(), case.setting, case.per));
    let mut found: Vec<_> = trials.flat_map(|trial| trial.pairings()).filter(is_wanted).collect();
    found.sort_by(|a, b| {
        a.figure.placement.cmp(&b.figure.placement).then(a.ratio.median.total_cmp(&b.ratio.median))
    });
    found.dedup_by_key(|it| it.figure.placement);
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::tests::{document, move_cores};
    use crate::scenario::ALONE;

    /// The table of `keyed`, in which mainspring takes 10 ns.
    fn keyed(peers: &[(ContenderId, f64)]) -> String {
        let all = peers.iter().chain(&[(Mainspring, 10.0)]);
        let runs: Vec<_> = all.map(|&(id, ns)| (id, ALONE, [ns; 9])).collect();
        table(&document("keyed", &runs)).unwrap()
    }

    #[test]
    fn a_target_is_reached_at_its_limit_and_missed_below() {
        assert!(keyed(&[(Crossbeam, 9.0)]).contains("| reached"));
        assert!(keyed(&[(Crossbeam, 8.9)]).contains("| missed"));
    }

    #[test]
    fn each_placement_has_a_verdict_of_its_own() {
        let peer = std::array::from_fn(|round| if round < 9 { 20.0 } else { 5.0 });
        let mut document =
            document("keyed", &[(Mainspring, ALONE, [10.0; 18]), (Crossbeam, ALONE, peer)]);
        move_cores(&mut document);
        let table = table(&document).unwrap();
        let has =
            |cores, verdict| table.lines().any(|it| it.contains(cores) && it.contains(verdict));
        assert!(has("| near", "| reached") && has("| far", "| missed"), "{table}");
    }

    #[test]
    fn a_verdict_needs_nine_rounds() {
        let runs = [(Mainspring, ALONE, [10.0; 8]), (Crossbeam, ALONE, [20.0; 8])];
        assert!(table(&document("keyed", &runs)).unwrap().contains("| too short"));
    }

    #[test]
    fn the_verdict_of_a_void_comparison_has_a_question_mark() {
        let spread = std::array::from_fn(|round| 10.0 * (round + 1) as f64);
        let runs = [(Mainspring, ALONE, [10.0; 9]), (Crossbeam, ALONE, spread)];
        assert!(table(&document("keyed", &runs)).unwrap().contains("| reached?"));
        assert!(!keyed(&[(Crossbeam, 20.0)]).contains('?'));
    }

    #[test]
    fn a_case_without_other_peers_shows_a_slower_rival() {
        let runs = [(Mainspring, ALONE, [10.0; 9]), (Crossfire, ALONE, [20.0; 9])];
        assert!(table(&document("async-one-to-one", &runs)).unwrap().contains("1 of 1."));
    }

    #[test]
    fn a_rival_has_one_row_and_only_if_it_is_faster() {
        let rivals =
            [(Crossfire, 9.0), (CrossfireSpin, 8.0), (Rapidfire, 11.0), (Mainspring, 10.0)];
        let runs = rivals.map(|(id, ns)| (id, ALONE, [ns; 9]));
        let table = table(&document("log-pipeline", &runs)).unwrap();
        assert!(table.contains("crossfire-spin | level") && table.contains("0 of 1."), "{table}");
    }

    #[test]
    fn the_fastest_of_several_peers_has_the_only_row() {
        let table = keyed(&[(Crossfire, 9.5), (CrossfireSpin, 8.0)]);
        assert!(table.contains("crossfire-spin | 0.9") && table.contains("0 of 1."), "{table}");
    }
}
