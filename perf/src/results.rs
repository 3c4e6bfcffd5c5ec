//! The results, with every single run. `--json` prints them, and every table is made from them.

use std::time::Instant;

use gauge::{Better, Facts, Figure, Interval, Placements, Quartiles, ROUNDS_MIN, Sample};
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::contenders::ContenderId;
use crate::failure::Result;
use crate::scenario::ALONE;

/// The results of one run of this program, or of several on one machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Document {
    /// The command, without the report folder.
    pub(crate) command: String,
    /// The machine before the first run.
    pub(crate) machine: Facts,
    /// The machine's load after the last run.
    pub(crate) load_after: Option<f64>,
    /// The time of day in UTC.
    pub(crate) began: String,
    pub(crate) took_s: f64,
    /// The distances between the cores, over all runs.
    #[serde(skip_deserializing)]
    pub(crate) placements: Placements,
    pub(crate) contenders: Vec<Contender>,
    pub(crate) trials: Vec<Comparison>,
    #[serde(default)]
    pub(crate) ablations: Vec<Ablation>,
    /// Whether the runs were too short for meaningful figures.
    pub(crate) quick: bool,
    /// The number of requested trials.
    pub(crate) planned: usize,
    pub(crate) failure: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Contender {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) about: String,
}

/// The results of one trial.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Comparison {
    pub(crate) scenario: String,
    pub(crate) about: String,
    pub(crate) bytes: usize,
    pub(crate) batch: usize,
    pub(crate) capacity: usize,
    /// The messages of a run. Very slow contenders get fewer ([`ContenderId::shorten`]).
    pub(crate) messages: u64,
    pub(crate) results: Vec<Row>,
}

/// The results of one mechanism in one case.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Ablation {
    pub(crate) mechanism: String,
    pub(crate) case: String,
    pub(crate) with: Samples,
    pub(crate) without: Samples,
}

/// One run in each round.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Samples {
    pub(crate) runs_ns: Vec<f64>,
    /// The round trip of a cache line before and after each run.
    #[serde(default)]
    pub(crate) lines_ns: Vec<[f64; 2]>,
    pub(crate) ns: Quartiles,
}

/// One measure of one contender in one setting.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) contender: String,
    pub(crate) version: String,
    pub(crate) setting: String,
    /// The name of the measure, such as `message` or `trip p50`.
    pub(crate) per: String,
    #[serde(flatten)]
    pub(crate) samples: Samples,
    /// The peer's time divided by mainspring's, in the same setting, for each placement.
    #[serde(skip_deserializing)]
    pub(crate) peer_over_ours: Vec<Figure>,
    /// The rate in this setting divided by the rate of the same contender alone, for each placement.
    #[serde(skip_deserializing)]
    pub(crate) rate_to_alone: Vec<Figure>,
}

impl Document {
    /// Whether the runs of a figure are too short or too few for a verdict.
    pub(crate) fn is_too_short(&self, figure: &Figure) -> bool {
        self.quick || figure.rounds < ROUNDS_MIN
    }

    /// A document without results, for a run that begins now.
    pub(crate) fn new(command: String, quick: bool) -> Self {
        let now = OffsetDateTime::now_utc();
        Self {
            command,
            machine: gauge::facts(),
            load_after: None,
            began: format!("{} {:02}:{:02} UTC", now.date(), now.hour(), now.minute()),
            took_s: 0.0,
            placements: Placements::default(),
            contenders: Vec::new(),
            trials: Vec::new(),
            ablations: Vec::new(),
            quick,
            planned: 0,
            failure: None,
        }
    }

    /// Lets `measure` add results, and records its duration and its failure.
    pub(crate) fn record(&mut self, measure: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        let began = Instant::now();
        let result = measure(self);
        self.took_s = began.elapsed().as_secs_f64();
        self.load_after = gauge::load();
        self.derive();
        result.inspect_err(|failure| self.failure = Some(failure.to_string()))
    }

    pub(crate) fn push(&mut self, comparison: Comparison) {
        for id in comparison.results.iter().filter_map(|row| ContenderId::named(&row.contender)) {
            let (name, version) = (id.name().into(), id.version().into());
            self.introduce(Contender { name, version, about: id.about().into() });
        }
        self.trials.push(comparison);
        self.derive();
    }

    /// Finds the placements among all runs so far, and derives every ratio from them.
    pub(crate) fn derive(&mut self) {
        let rows = self.trials.iter().flat_map(|trial| &trial.results).map(|row| &row.samples);
        let sides = self.ablations.iter().flat_map(|it| [&it.with, &it.without]);
        let lines_ns = rows.chain(sides).flat_map(|samples| samples.lines_ns.as_flattened());
        self.placements = Placements::find(lines_ns.copied());
        self.trials.iter_mut().for_each(|trial| trial.derive(&self.placements));
    }

    fn introduce(&mut self, contender: Contender) {
        if !self.contenders.contains(&contender) {
            self.contenders.push(contender);
        }
    }

    /// Adds the results of another run. Where both have the same trial, `other` replaces it.
    pub(crate) fn merge(&mut self, other: Self) {
        for trial in other.trials {
            match self.trials.iter_mut().find(|known| known.form() == trial.form()) {
                Some(known) => *known = trial,
                None => self.trials.push(trial),
            }
        }
        other.contenders.into_iter().for_each(|contender| self.introduce(contender));
        self.ablations
            .retain(|old| other.ablations.iter().all(|new| new.mechanism != old.mechanism));
        self.ablations.extend(other.ablations);
        let also = |known: &mut String, new: String| {
            if !known.split("; ").any(|known| known == new) {
                *known = format!("{known}; {new}");
            }
        };
        also(&mut self.began, other.began);
        also(&mut self.command, other.command);
        self.took_s += other.took_s;
        self.load_after = other.load_after;
        self.quick |= other.quick;
        self.planned = self.planned.max(self.trials.len());
        self.failure = self.failure.take().or(other.failure);
        self.derive();
    }
}

impl Comparison {
    fn derive(&mut self, placements: &Placements) {
        let all = self.results.clone();
        for (row, this) in self.results.iter_mut().zip(&all) {
            let Row { contender, setting, per, samples, .. } = this;
            let other = |contender: &str, setting: &str| {
                let found = all.iter().find(|it| it.is(contender, setting, per));
                found.filter(|it| !std::ptr::eq(*it, this)).map(|it| &it.samples)
            };
            let ours = other(ContenderId::Mainspring.name(), setting);
            row.peer_over_ours =
                ours.map(|ours| samples.over(ours, placements)).unwrap_or_default();
            let alone = other(contender, ALONE);
            row.rate_to_alone =
                alone.map(|alone| alone.over(samples, placements)).unwrap_or_default();
        }
    }

    /// The scenario, the bytes and the batch size, which identify a trial.
    pub(crate) fn form(&self) -> (&str, usize, usize) {
        (&self.scenario, self.bytes, self.batch)
    }

    pub(crate) fn rounds(&self) -> usize {
        self.results.first().map_or(0, |row| row.samples.runs_ns.len())
    }

    /// Each row of a peer, in each placement.
    pub(crate) fn pairings(&self) -> impl Iterator<Item = Pairing<'_>> {
        self.results.iter().flat_map(|peer| {
            let pairing =
                move |&figure: &Figure| Some(Pairing { peer, figure, ratio: figure.ratio? });
            peer.peer_over_ours.iter().filter_map(pairing)
        })
    }
}

/// Mainspring and one peer in one placement.
pub(crate) struct Pairing<'a> {
    pub(crate) peer: &'a Row,
    pub(crate) figure: Figure,
    /// The peer's time divided by mainspring's, round by round.
    pub(crate) ratio: Interval,
}

impl Samples {
    pub(crate) fn push(&mut self, ns: f64, line_ns: [f64; 2]) {
        self.runs_ns.push(ns);
        self.lines_ns.push(line_ns);
        self.ns = Quartiles::of(self.runs_ns.iter().copied());
    }

    /// These times divided by others, for each placement.
    pub(crate) fn over(&self, below: &Self, placements: &Placements) -> Vec<Figure> {
        Figure::by_placement(&below.samples(), &self.samples(), Better::Less, placements)
    }

    pub(crate) fn samples(&self) -> Vec<Sample> {
        let sample =
            |(round, &value)| Sample { value, line_ns: self.lines_ns.get::<usize>(round).copied() };
        self.runs_ns.iter().enumerate().map(sample).collect()
    }
}

impl Row {
    pub(crate) fn new(id: ContenderId, setting: &str, per: &str) -> Self {
        let (contender, version) = (id.name().into(), id.version().into());
        Self { contender, version, setting: setting.into(), per: per.into(), ..Self::default() }
    }

    pub(crate) fn is(&self, contender: &str, setting: &str, per: &str) -> bool {
        self.contender == contender && self.setting == setting && self.per == per
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::contenders::ContenderId::{Crossbeam, Mainspring};
    use crate::load::CAPACITY;
    use crate::scenario::MESSAGE;

    /// The document of a trial with these runs, between which the cores did not move.
    pub(crate) fn document<const ROUNDS: usize>(
        scenario: &'static str,
        runs: &[(ContenderId, &str, [f64; ROUNDS])],
    ) -> Document {
        let row = |&(id, setting, runs_ns): &(_, _, [f64; ROUNDS])| {
            let mut row = Row::new(id, setting, MESSAGE);
            runs_ns.into_iter().for_each(|ns| row.samples.push(ns, [100.0; 2]));
            row
        };
        let mut document = Document::new("cargo perf".into(), false);
        document.push(Comparison {
            scenario: scenario.into(),
            about: String::new(),
            bytes: 8,
            batch: 1,
            capacity: CAPACITY,
            messages: 1,
            results: runs.iter().map(row).collect(),
        });
        document
    }

    /// Moves the cores apart in the second half of the rounds.
    pub(crate) fn move_cores(document: &mut Document) {
        for row in &mut document.trials[0].results {
            let rounds = row.samples.lines_ns.len();
            row.samples.lines_ns[rounds / 2..].fill([500.0; 2]);
        }
        document.derive();
    }

    #[test]
    fn a_peer_has_a_ratio_for_each_placement() {
        let peer = std::array::from_fn(|round| if round < 9 { 16.0 } else { 4.0 });
        let runs = [(Mainspring, ALONE, [8.0; 18]), (Crossbeam, ALONE, peer)];
        let mut document = document("one-to-one", &runs);
        let signs = |document: &Document| -> Vec<_> {
            document.trials[0]
                .pairings()
                .map(|it| (it.figure.placement.name(), it.figure.sign()))
                .collect()
        };
        assert_eq!(signs(&document), [("", '~')]);
        move_cores(&mut document);
        assert_eq!(signs(&document), [("near", '▲'), ("far", '▼')]);
    }

    #[test]
    fn a_disturbed_rate_is_compared_with_the_rate_alone() {
        let runs = [(Mainspring, ALONE, [10.0, 12.0, 10.0]), (Mainspring, "churning", [20.0; 3])];
        let rate = document("churn", &runs).trials[0].results[1].rate_to_alone[0].ratio;
        assert_eq!(rate, Some(Interval { low: 0.5, median: 0.5, high: 0.6 }));
    }

    #[test]
    fn a_merge_prefers_the_later_run_and_loses_nothing() {
        let of = |scenario, ns| document(scenario, &[(Mainspring, ALONE, [ns; 3])]);
        let mut all = of("one-to-one", 4.0);
        all.merge(of("churn", 3.0));
        all.merge(of("one-to-one", 2.0));
        assert!(all.trials.iter().map(|trial| trial.results[0].samples.ns.median).eq([2.0, 3.0]));
    }
}
