//! Trials: the contenders of each scenario run alternately in one process, round by round.
//!
//! ```text
//!  round 0   line  MAINSPRING  line  PEER        line  the next trial …
//!  round 1   line  PEER        line  MAINSPRING  line  the next trial …
//! ```
//!
//! So a disturbance or a drift of the machine affects all contenders alike. *Line* is the round trip of a cache line,
//! by which the rounds are sorted into near and far. The cores keep a placement for longer than a trial lasts. So each
//! round passes over all trials, and each trial meets every placement of the whole measurement.
//!
//! Before the rounds, each contender tries its waits. These runs count for no figure.

use gauge::{Better, Measure, Probe, Sample, Tally};

use crate::contenders::{ContenderId, Wait, Waits};
use crate::effort::Effort;
use crate::failure::Result;
use crate::scenario::Scenario;

pub(crate) const METHOD: &str = "Nanoseconds for a message of 8 bytes, or the median of a latency. A lane holds 1,024 \
    messages unless its row names a size. In a stream, a peer whose senders share one channel gets as many slots as \
    their lanes would have together, up to four lanes. Each peer has its fastest wait, and the disruptor reads batches \
    in place in every stream. No thread is pinned. A run lasts from when all threads are ready until the receivers \
    have everything, and a sum shows that nothing was lost.";

/// A scenario, and the peers with which mainspring is compared in it.
pub(crate) struct Trial {
    /// The text of its rows.
    pub(crate) what: String,
    pub(crate) scenario: &'static Scenario,
    pub(crate) peers: Vec<ContenderId>,
}

impl Trial {
    /// A trial whose rows have the name and the description of its scenario.
    pub(crate) fn new(name: &str, peers: impl Into<Vec<ContenderId>>) -> Self {
        let scenario = Scenario::named(name);
        Self { what: format!("`{name}`: {}", scenario.about), scenario, peers: peers.into() }
    }

    /// Returns mainspring and then the peers, after each has tried its waits.
    fn entrants(&self, effort: Effort) -> Result<Vec<Entrant>> {
        let enter = |&id: &ContenderId| {
            let label = format_args!("{}, {}", self.scenario.name, id.name());
            let time = |wait| self.run(id, wait, effort);
            let waits = Waits::try_each(label, &self.scenario.waits(id), effort.tries(), time)?;
            Ok(Entrant { id, waits })
        };
        [ContenderId::Mainspring].iter().chain(&self.peers).map(enter).collect()
    }

    fn run(&self, id: ContenderId, wait: Wait, effort: Effort) -> Result<f64> {
        let ns = self.scenario.run(id, wait, self.scenario.load(effort));
        ns.map_err(|failure| failure.of(id.name()).of(self.scenario.name))
    }
}

/// A contender in one trial.
struct Entrant {
    id: ContenderId,
    waits: Waits,
}

/// Runs the trials, and adds each run to the tally.
pub(crate) fn measure(trials: &[Trial], effort: Effort, mut tally: Tally) -> Result<Tally> {
    for peer in trials.iter().flat_map(|trial| &trial.peers).filter(|id| !id.is_mainspring()) {
        tally.version(peer.package(), Some(peer.version()));
    }

    let mut entrants =
        trials.iter().map(|trial| trial.entrants(effort)).collect::<Result<Vec<_>>>()?;

    let mut probe = Probe::default();
    while let Some(round) = tally.next_round(effort.rounds()) {
        for (trial, entrants) in trials.iter().zip(&mut entrants) {
            let measure = Measure { what: &trial.what, better: Better::Less };
            for at in gauge::in_turn(round, entrants.len()) {
                let Entrant { id, waits } = &mut entrants[at];
                let time = |wait| trial.run(*id, wait, effort);
                let (ns, line_ns) = probe.around(|| waits.time_fastest(time));
                let line_ns = trial.scenario.has_threads.then_some(line_ns);
                tally.add(measure, id.name(), Sample { value: ns?, line_ns });
            }
        }
    }
    Ok(tally)
}
