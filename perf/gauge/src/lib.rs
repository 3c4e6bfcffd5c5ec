//! What all measuring programs share: from timed rounds to the figures in the manual.
//!
//! ```text
//!  runs, with the time of a cache line before and after each
//!    └─▶ Tally ─▶ Record ─▶ perf/measured/PART.jsonl ─▶ blocks of perf/FIGURES.md, README.md and docs/*.md
//!                    └─▶ a table on stdout                └─▶ docs/*.svg
//! ```
//!
//! Reading order:
//!
//! 1. `stats`: medians and their intervals. `machine`: its facts, and the time of a cache line.
//! 2. `placement`: near and far cores. `figure`: the rounds of one placement, their verdict, and when they are void.
//! 3. `record`: the stored figures of one part of the manual. `tally`: collects them.
//! 4. `text`, `table`, `headline`, `summary`, `plot` and `latency`: the output. `manual`: where it stands.
//! 5. `computing`: threads that keep the cores busy during a run.

mod computing;
mod figure;
mod headline;
mod latency;
mod machine;
mod manual;
mod placement;
mod plot;
mod record;
mod stats;
mod summary;
mod table;
mod tally;
mod text;

pub use computing::beside_computing;
pub use figure::{Better, Figure, ROUNDS_MIN, Sample, Verdict};
pub use headline::{HIGHLIGHTS, Highlight};
pub use latency::{QUANTILES, RATES, latency_measure};
pub use machine::{Facts, Probe, dependency_version, locked_version, package_version};
pub use manual::{Page, stale_pages};
pub use placement::{Placement, Placements};
pub use record::{Comparison, Head, Record};
pub use stats::{Interval, median};
pub use summary::{HANDLES, HEADLINE, Summary};
pub use tally::{Measure, Tally, in_turn};
pub use text::{digits, markdown};
