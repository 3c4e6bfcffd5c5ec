//! Collects the runs of a measuring program, prints their figures, and stores them.
//!
//! Two variables of the environment apply to every such program:
//!
//! - `PERF_STORE=FOLDER` stores the record there.
//! - `PERF_SECONDS=N` begins no further round after so many seconds.

use std::env;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use time::OffsetDateTime;

use crate::figure::{Better, Figure, Sample};
use crate::placement::{Placement, Placements};
use crate::record::{Comparison, Head, Record};
use crate::stats::Interval;
use crate::{machine, table};

/// The contender with which all others are compared.
const OURS: &str = "mainspring";
/// The least time between two lines of progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

/// What is measured.
#[derive(Clone, Copy, Debug)]
pub struct Measure<'a> {
    /// The text in the table, with the unit unless the method names it.
    pub what: &'a str,
    /// Which values are better.
    pub better: Better,
}

/// The runs of one contender in one measure.
#[derive(Debug)]
struct Series {
    what: String,
    better: Better,
    contender: String,
    samples: Vec<Sample>,
}

/// The runs so far.
#[derive(Debug)]
pub struct Tally {
    head: Head,
    series: Vec<Series>,
    /// The rows that need no sorting by placement.
    finished: Vec<Comparison>,
    began: Instant,
    limit: Option<Duration>,
    next_progress: Duration,
}

impl Tally {
    /// Begins the record of a part. `method` tells what a run does.
    ///
    /// # Errors
    ///
    /// If `PERF_SECONDS` is no whole number.
    pub fn new(part: &str, method: String) -> io::Result<Self> {
        let seconds = env::var("PERF_SECONDS").ok().map(|seconds| seconds.parse()).transpose();
        let seconds = seconds.map_err(|_| io::Error::other("PERF_SECONDS is no whole number"))?;
        let head = Head {
            part: part.into(),
            method,
            date: OffsetDateTime::now_utc().date().to_string(),
            machine: machine::facts(),
            versions: Vec::new(),
            rounds: 0,
            placements: Placements::default(),
            is_quick: env!("OPT_LEVEL") != "3",
        };
        Ok(Self {
            head,
            series: Vec::new(),
            finished: Vec::new(),
            began: Instant::now(),
            limit: seconds.map(Duration::from_secs),
            next_progress: PROGRESS_EVERY,
        })
    }

    /// Notes that the runs are too short for the manual.
    pub fn mark_quick(&mut self) {
        self.head.is_quick = true;
    }

    /// Notes the version of a peer.
    pub fn version(&mut self, peer: &str, version: Option<impl AsRef<str>>) {
        let named =
            format!("{peer} {}", version.as_ref().map_or("(version unknown)", AsRef::as_ref));
        if !self.head.versions.contains(&named) {
            self.head.versions.push(named);
        }
    }

    /// Begins a round and returns its index. `None` after `rounds` rounds, or when the time is over.
    pub fn next_round(&mut self, rounds: usize) -> Option<usize> {
        let (done, elapsed) = (self.head.rounds, self.began.elapsed());
        if done >= rounds || (done > 0 && self.limit.is_some_and(|limit| elapsed >= limit)) {
            return None;
        }
        if elapsed >= self.next_progress {
            self.next_progress = elapsed + PROGRESS_EVERY;
            let line = format!("{}: {done} rounds in {} s", self.head.part, elapsed.as_secs());
            // If stderr is closed, there is no other place for the progress.
            writeln!(io::stderr(), "{line}").unwrap_or_default();
        }
        self.head.rounds += 1;
        Some(done)
    }

    /// Adds the run of this round. Each contender is compared with the one named `mainspring`.
    pub fn add(&mut self, Measure { what, better }: Measure<'_>, contender: &str, sample: Sample) {
        match self.series.iter_mut().find(|it| it.what == what && it.contender == contender) {
            Some(series) => series.samples.push(sample),
            None => self.series.push(Series {
                what: what.into(),
                better,
                contender: contender.into(),
                samples: vec![sample],
            }),
        }
    }

    /// Adds results of a simulation, which are the same each time.
    pub fn add_simulated(&mut self, what: &str, peer: &str, ours: f64, theirs: f64) {
        let figure = Figure {
            placement: Placement::Simulated,
            rounds: self.head.rounds,
            better: Better::default(),
            ours: Interval::of([ours]),
            theirs: Interval::of([theirs]),
            ratio: None,
        };
        let comparison =
            Comparison { what: what.into(), peer: Some(peer.into()), figures: vec![figure] };
        self.finished.push(comparison);
    }

    /// Adds the least, the median and the greatest value of all rounds, for a figure that is no ratio.
    ///
    /// `beside` names the circumstances. A record has either ranges or ratios.
    pub fn add_range(&mut self, what: &str, beside: &str, values: &[f64]) {
        let range = Interval::range_of(values.iter().copied());
        let figure = Figure {
            placement: Placement::All,
            rounds: values.len(),
            better: Better::default(),
            ours: range,
            theirs: range,
            ratio: None,
        };
        let comparison =
            Comparison { what: what.into(), peer: Some(beside.into()), figures: vec![figure] };
        self.finished.push(comparison);
    }

    /// Stores the record if `PERF_STORE` is set, and prints it with its void figures.
    pub fn finish(self, out: &mut impl Write) -> io::Result<()> {
        let record = self.into_record();
        let folder = env::var_os("PERF_STORE");
        let stored = folder.map_or(Ok(()), |folder| record.store(Path::new(&folder)));
        let printed = writeln!(out, "{}", table::for_terminal(&record));
        stored.and(printed)
    }

    /// Sorts the rounds, and derives the figures.
    pub fn into_record(self) -> Record {
        let Self { mut head, series, finished: mut comparisons, .. } = self;
        let samples = series.iter().flat_map(|series| &series.samples);
        head.placements = Placements::find(samples.filter_map(|it| it.line_ns).flatten());

        for ours in series.iter().filter(|it| it.contender == OURS) {
            let beside = |theirs: &Series, peer| Comparison {
                what: ours.what.clone(),
                peer,
                figures: Figure::by_placement(
                    &ours.samples,
                    &theirs.samples,
                    ours.better,
                    &head.placements,
                ),
            };
            let peers = series.iter().filter(|it| it.what == ours.what && it.contender != OURS);
            let mut rows: Vec<_> = peers.map(|it| beside(it, Some(it.contender.clone()))).collect();
            if rows.is_empty() {
                let mut alone = beside(ours, None);
                alone.figures.iter_mut().for_each(|figure| figure.ratio = None);
                rows.push(alone);
            }
            comparisons.append(&mut rows);
        }
        Record { head, comparisons }
    }
}

/// The indices of so many contenders in the order of a round. Each round begins with the next one.
pub fn in_turn(round: usize, contenders: usize) -> impl Iterator<Item = usize> {
    (0..contenders).map(move |turn| (round + turn) % contenders)
}
