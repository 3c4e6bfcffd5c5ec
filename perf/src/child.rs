//! One contender in a child process of this program, for runs that need their own environment.
//!
//! ```text
//!  parent ── perf child '<Job as JSON>' ──▶ child
//!         ◀──────── figures as JSON ───────
//! ```

use std::collections::BTreeMap;
use std::io;
use std::process::Command;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::contenders::ContenderId;
use crate::failure::{Failure, Result};
use crate::load::{CAPACITY, Load};
use crate::message::Payload;
use crate::scenario;
use crate::trial::Trial;

/// The variable that names a mechanism of the engine which is switched off.
pub(crate) const WITHOUT: &str = "MAINSPRING_WITHOUT";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    scenario: String,
    contender: String,
    batch: usize,
    setting: usize,
    spin_up: Duration,
    /// The messages of each run. The last run counts, and the others warm the process up.
    runs: Vec<u64>,
}

/// What a child has reported.
pub(crate) struct Answer {
    pub(crate) figures: BTreeMap<String, f64>,
    pub(crate) stderr: String,
}

impl Job {
    /// Runs of one contender in the first setting of a trial.
    pub(crate) fn new(trial: &Trial, id: ContenderId, runs: Vec<u64>) -> Self {
        let (scenario, contender) = (trial.scenario.name.into(), id.name().into());
        let Load { batch, spin_up, .. } = trial.load;
        Self { scenario, contender, batch, setting: trial.settings[0], spin_up, runs }
    }

    /// Runs the job in a child. `command` is this program, or a tool that starts it.
    pub(crate) fn spawn(&self, mut command: Command) -> Result<Answer> {
        let job = serde_json::to_string(self).map_err(io::Error::from)?;
        let output = command.args(["child", &job]).output()?;
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        match serde_json::from_slice(&output.stdout) {
            Ok(figures) if output.status.success() => Ok(Answer { figures, stderr }),
            _ => Err(Failure::Child(format!(
                "{}: the child ended with {}\n{stderr}",
                self.scenario, output.status
            ))),
        }
    }
}

/// Runs a job in this process, and prints its figures.
pub(crate) fn serve(job: &str) -> Result<()> {
    // The ablation would compare the whole engine with itself.
    if std::env::var_os(WITHOUT).is_some() && !mainspring::parts::HAS_SWITCHES {
        return Err(Failure::Child(format!("{WITHOUT} is set, but this build has no switches")));
    }
    let Job { scenario, contender, batch, setting, spin_up, runs } =
        serde_json::from_str(job).map_err(io::Error::from)?;
    let scenario = scenario::ALL.iter().find(|known| known.name == scenario);
    let (scenario, id) = scenario
        .zip(ContenderId::named(&contender))
        .ok_or_else(|| Failure::set_up("unknown name"))?;
    let mut figures = BTreeMap::new();
    for messages in runs {
        let load = Load { messages, batch, setting, spin_up, ..Load::of(CAPACITY) };
        figures.extend(scenario.run(id, Payload::Word, &load)?);
    }
    Ok(serde_json::to_writer(io::stdout(), &figures).map_err(io::Error::from)?)
}
