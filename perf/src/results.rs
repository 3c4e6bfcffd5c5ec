//! The results, with every single run. `--json` prints them, and every table is made from them.

use std::time::Instant;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;

use crate::ablation::Ablation;
use crate::contenders::ContenderId;
use crate::failure::Result;
use crate::machine::{self, Facts, Placement};
use crate::scenario::ALONE;
use crate::stats::Quartiles;
use crate::tables::digits;
use crate::trial::Trial;

/// A row is void if the middle half of its runs is wider than this part of the median.
const SPREAD_MAX: f64 = 0.35;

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
    /// The round trip of one cache line.
    pub(crate) line_ns: Samples,
    /// The distance of the cores. `None` if it changed during the trial.
    pub(crate) placement: Option<Placement>,
    pub(crate) doubts: Vec<String>,
    pub(crate) results: Vec<Row>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Samples {
    pub(crate) runs_ns: Vec<f64>,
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
    /// Whether the runs spread too far for a comparison.
    pub(crate) void: bool,
    /// The peer's time divided by mainspring's, in the same setting.
    pub(crate) peer_over_ours: Option<Ratio>,
    /// The rate in this setting divided by the rate of the same contender alone.
    pub(crate) rate_to_alone: Option<Ratio>,
}

/// The time of one row divided by the time of another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Ratio {
    /// The ratio of the two medians.
    pub(crate) of_medians: f64,
    /// The quartiles of the ratios in each round.
    pub(crate) of_rounds: Quartiles,
}

impl Document {
    /// Whether these runs are too short or too few for a verdict.
    pub(crate) fn is_too_short(&self, samples: &Samples) -> bool {
        self.quick || samples.runs_ns.len() < 9
    }

    /// A document without results, for a run that begins now.
    pub(crate) fn new(command: String, quick: bool) -> Self {
        let now = OffsetDateTime::now_utc();
        Self {
            command,
            machine: machine::facts(),
            load_after: None,
            began: format!("{} {:02}:{:02} UTC", now.date(), now.hour(), now.minute()),
            took_s: 0.0,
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
        self.load_after = machine::load();
        result.inspect_err(|failure| self.failure = Some(failure.to_string()))
    }

    pub(crate) fn push(&mut self, comparison: Comparison) {
        for id in comparison.results.iter().filter_map(|row| ContenderId::named(&row.contender)) {
            let (name, version) = (id.name().into(), machine::version(id.package()).into());
            self.introduce(Contender { name, version, about: id.about().into() });
        }
        self.trials.push(comparison);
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
    }
}

impl Comparison {
    /// Derives the ratios and the doubts from the runs.
    pub(crate) fn new(trial: &Trial, mut rows: Vec<Row>, line_ns: Samples) -> Self {
        let mut doubts = Vec::new();
        let (nearest, farthest) = line_ns.range();
        let placement = Some(Placement::of(nearest)).filter(|it| *it == Placement::of(farthest));
        if placement.is_none() {
            let (nearest, farthest) = (digits(nearest), digits(farthest));
            doubts.push(format!("the cores moved: a cache line took {nearest} to {farthest} ns"));
        }
        let all = rows.clone();
        for (row, this) in rows.iter_mut().zip(&all) {
            let Row { contender, setting, per, .. } = this;
            let ours = all.iter().find(|it| it.is(ContenderId::Mainspring.name(), setting, per));
            let alone = all.iter().find(|it| it.is(contender, ALONE, per));
            row.peer_over_ours = ours.and_then(|ours| this.over(ours));
            row.rate_to_alone = alone.and_then(|alone| alone.over(this));
            row.void = this.samples.ns.spread() > SPREAD_MAX;
            if row.void {
                let percent = 100.0 * this.samples.ns.spread();
                doubts.push(format!("{contender}'s {per} ({setting}) spreads {percent:.0} %"));
            }
        }
        Self {
            scenario: trial.scenario.name.into(),
            about: trial.scenario.about.into(),
            bytes: trial.payload.bytes(),
            batch: trial.load.batch,
            capacity: trial.load.capacity,
            messages: trial.load.messages,
            line_ns,
            placement,
            doubts,
            results: rows,
        }
    }

    /// The scenario, the bytes and the batch size, which identify a trial.
    pub(crate) fn form(&self) -> (&str, usize, usize) {
        (&self.scenario, self.bytes, self.batch)
    }

    pub(crate) fn rounds(&self) -> usize {
        self.results.first().map_or(0, |row| row.samples.runs_ns.len())
    }

    /// Each row of a peer, beside mainspring's row in the same setting and measure.
    pub(crate) fn pairings(&self) -> impl Iterator<Item = Pairing<'_>> {
        self.results.iter().filter_map(|peer| {
            let is_ours =
                |row: &&Row| row.is(ContenderId::Mainspring.name(), &peer.setting, &peer.per);
            let ours = self.results.iter().find(is_ours)?;
            Some(Pairing { ours, peer, ratio: peer.peer_over_ours?.of_rounds })
        })
    }
}

/// Mainspring and one peer in one figure.
pub(crate) struct Pairing<'a> {
    pub(crate) ours: &'a Row,
    pub(crate) peer: &'a Row,
    /// The peer's time divided by mainspring's, round by round.
    pub(crate) ratio: Quartiles,
}

impl Pairing<'_> {
    /// Whether mainspring is faster (▲), slower (▼) or even (=), or the comparison is void (~).
    pub(crate) fn sign(&self) -> char {
        match self.ratio {
            _ if self.ours.void || self.peer.void => '~',
            Quartiles { low, .. } if low > 1.0 => '▲',
            Quartiles { high, .. } if high < 1.0 => '▼',
            _ => '=',
        }
    }
}

impl Samples {
    pub(crate) fn push(&mut self, ns: f64) {
        self.runs_ns.push(ns);
        self.ns = Quartiles::of(self.runs_ns.iter().copied());
    }

    /// The shortest and the longest time.
    pub(crate) fn range(&self) -> (f64, f64) {
        self.runs_ns.iter().fold((f64::INFINITY, 0.0), |(min, max), &ns| (ns.min(min), ns.max(max)))
    }
}

impl Row {
    pub(crate) fn new(id: ContenderId, setting: &str, per: &str) -> Self {
        let (contender, version) = (id.name().into(), machine::version(id.package()).into());
        Self { contender, version, setting: setting.into(), per: per.into(), ..Self::default() }
    }

    pub(crate) fn is(&self, contender: &str, setting: &str, per: &str) -> bool {
        self.contender == contender && self.setting == setting && self.per == per
    }

    /// This time divided by another one. `None` for the same row, and for a time of zero.
    fn over(&self, other: &Self) -> Option<Ratio> {
        let (above, below) = (&self.samples, &other.samples);
        (!std::ptr::eq(self, other) && !below.runs_ns.contains(&0.0)).then(|| Ratio {
            of_medians: above.ns.median / below.ns.median,
            of_rounds: Quartiles::of_ratios(&above.runs_ns, &below.runs_ns),
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::contenders::ContenderId::{Crossbeam, Mainspring};
    use crate::scenario::MESSAGE;
    use crate::trial::{Effort, case};

    /// The document of a trial with these runs, between which the cores did not move.
    pub(crate) fn document<const ROUNDS: usize>(
        scenario: &'static str,
        runs: &[(ContenderId, &str, [f64; ROUNDS])],
    ) -> Document {
        let samples = |ns: [f64; ROUNDS]| Samples { runs_ns: ns.into(), ns: Quartiles::of(ns) };
        let row =
            |&(id, setting, ns)| Row { samples: samples(ns), ..Row::new(id, setting, MESSAGE) };
        let trial = case(scenario).trial(Effort::default());
        let mut document = Document::new("cargo perf".into(), false);
        document.push(Comparison::new(
            &trial,
            runs.iter().map(row).collect(),
            samples([100.0; ROUNDS]),
        ));
        document
    }

    #[test]
    fn a_win_needs_the_whole_middle_half_and_calm_runs() {
        let sign = |peer| {
            let runs = [(Mainspring, ALONE, [8.0; 3]), (Crossbeam, ALONE, peer)];
            let trial = &document("one-to-one", &runs).trials[0];
            (trial.pairings().next().unwrap().sign(), trial.doubts.len())
        };
        let signs = [[9.0; 3], [7.0; 3], [7.0, 8.5, 9.0], [10.0, 20.0, 30.0]].map(sign);
        assert_eq!(signs, [('▲', 0), ('▼', 0), ('=', 0), ('~', 1)]);
    }

    #[test]
    fn a_disturbed_rate_is_compared_with_the_rate_alone() {
        let runs = [(Mainspring, ALONE, [10.0, 12.0, 10.0]), (Mainspring, "churning", [20.0; 3])];
        let rate = document("churn", &runs).trials[0].results[1].rate_to_alone.unwrap();
        assert_eq!(rate.of_rounds, Quartiles { low: 0.5, median: 0.5, high: 0.55 });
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
