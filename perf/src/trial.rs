//! One trial: all contenders run alternately in one process, round by round.
//!
//! ```text
//!  round 0   line  MAINSPRING  line  PEER
//!  round 1   line  PEER        line  MAINSPRING
//!  ...                                           line
//! ```
//!
//! Each contender runs once a round, and the order is reversed from round to round. So a
//! disturbance or a drift of the machine affects all contenders alike. *Line* is the round trip of
//! a cache line, by which the rounds are sorted into near and far. A scenario can have several
//! settings. Each contender runs once a round in each of them.

use std::fmt;
use std::time::Duration;

use gauge::Probe;

use crate::contenders::ContenderId;
use crate::failure::Result;
use crate::format;
use crate::load::{CAPACITY, Load};
use crate::message::Payload;
use crate::results::{Comparison, Row};
use crate::scenario::{ALONE, BATCH, MESSAGE, Scenario};

/// How long the measurements take.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Effort {
    /// Rounds: how often each contender runs [default: 21, quick: 2].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) runs: Option<u64>,
    /// Makes the runs very short: this shows that everything works, but the figures mean nothing.
    #[arg(long)]
    pub(crate) quick: bool,
}

/// One form of one scenario, its contenders, and the number of rounds.
#[derive(Clone)]
pub(crate) struct Trial {
    pub(crate) scenario: &'static Scenario,
    pub(crate) contenders: Vec<ContenderId>,
    /// The indices of the settings that run. Each of them replaces that of the load.
    pub(crate) settings: Vec<usize>,
    pub(crate) payload: Payload,
    pub(crate) load: Load,
    pub(crate) rounds: u64,
}

impl Trial {
    /// A trial with every contender in every setting.
    pub(crate) fn new(
        scenario: &'static Scenario,
        payload: Payload,
        batch: usize,
        effort: Effort,
    ) -> Self {
        let (rounds, divisor, spin_up_ms) = if effort.quick { (2, 100, 0) } else { (21, 1, 20) };
        let messages = (scenario.messages / divisor / payload.divisor()).max(1);
        let spin_up = Duration::from_millis(spin_up_ms);
        Self {
            scenario,
            contenders: scenario.contenders().collect(),
            settings: (0..scenario.settings.len()).collect(),
            payload,
            load: Load { messages, batch, spin_up, ..Load::of(CAPACITY) },
            rounds: effort.runs.unwrap_or(rounds),
        }
    }

    /// The number of runs of all contenders together.
    pub(crate) fn runs(&self) -> u64 {
        self.rounds * (self.contenders.len() * self.settings.len()) as u64
    }

    /// Runs the trial. Before each round, `again` gets the number of complete rounds and decides
    /// whether another one follows. `step` is called after each run, and its error ends the trial.
    pub(crate) fn run(
        &self,
        again: impl Fn(u64) -> bool,
        step: impl Fn() -> Result<()>,
    ) -> Result<Comparison> {
        let mut rows = Vec::new();
        let mut probe = Probe::default();
        for round in (0..self.rounds).take_while(|round| again(*round)) {
            self.round(round, &mut probe, &mut rows, &step)?;
        }
        Ok(Comparison {
            scenario: self.scenario.name.into(),
            about: self.scenario.about.into(),
            bytes: self.payload.bytes(),
            batch: self.load.batch,
            capacity: self.load.capacity,
            messages: self.load.messages,
            results: rows,
        })
    }

    /// Runs each contender once in each setting, and adds the results to the rows.
    pub(crate) fn round(
        &self,
        round: u64,
        probe: &mut Probe,
        rows: &mut Vec<Row>,
        step: impl Fn() -> Result<()>,
    ) -> Result<()> {
        let in_settings = |&id| self.settings.iter().map(move |&setting| (id, setting));
        let mut order: Vec<_> = self.contenders.iter().flat_map(in_settings).collect();
        if round % 2 == 1 {
            order.reverse();
        }
        for (id, setting) in order {
            let load = Load { setting, ..self.load };
            let (figures, line_ns) = probe.around(|| self.scenario.run(id, self.payload, &load));
            let setting = self.scenario.settings[setting];
            let place = format!("{} ({setting})", id.name());
            for (per, ns) in figures.map_err(|failure| failure.of(place))? {
                let known = rows.iter().position(|row| row.is(id.name(), setting, per));
                let at = known.unwrap_or_else(|| {
                    // The rows of one measure stay together.
                    let last = rows.iter().rposition(|row| row.per == per);
                    let at = last.map_or(rows.len(), |last| last + 1);
                    rows.insert(at, Row::new(id, setting, per));
                    at
                });
                rows[at].samples.push(ns, line_ns);
            }
            step()?;
        }
        Ok(())
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (bytes, sent) = (self.payload.bytes(), format::sent(self.load.batch));
        write!(f, "{}, {bytes} bytes, {sent}", self.scenario.name)
    }
}

/// One figure of one trial with messages of 8 bytes, as a target or an ablation names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    pub(crate) scenario: &'static str,
    pub(crate) batch: usize,
    pub(crate) setting: &'static str,
    pub(crate) per: &'static str,
}

/// The time for one message that is sent by itself, without a disturbance.
pub(crate) const fn case(scenario: &'static str) -> Case {
    Case { scenario, batch: 1, setting: ALONE, per: MESSAGE }
}

impl Case {
    pub(crate) const fn batched(self) -> Self {
        Self { batch: BATCH, ..self }
    }

    pub(crate) const fn setting(self, setting: &'static str) -> Self {
        Self { setting, ..self }
    }

    pub(crate) const fn per(self, per: &'static str) -> Self {
        Self { per, ..self }
    }

    /// The trial that measures this case, in its setting only.
    pub(crate) fn trial(self, effort: Effort) -> Trial {
        let mut trial =
            Trial::new(Scenario::named(self.scenario), Payload::Word, self.batch, effort);
        trial.settings.retain(|&at| trial.scenario.settings[at] == self.setting);
        trial
    }

    pub(crate) fn label(self) -> String {
        format::label(self.scenario, self.batch, self.setting, self.per)
    }
}
