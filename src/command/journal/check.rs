//! `mainspring journal check`: reads a whole journal, and moves damage aside.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::value_parser;
use indicatif::{HumanBytes, ProgressBar, ProgressFinish, ProgressStyle};
use mainspring::journal::{self, Report, SegmentReport};
use serde_json::{Value, json};

use super::Error;
use crate::command::bar::draw_target;
use crate::command::json::print_line;
use crate::command::terminal::{Table, say};

/// Read all segments and snapshots of a journal, check their sums, and print what they hold.
///
/// It changes nothing, and a writer may run meanwhile. A torn last block is no damage: the next writer cuts it.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The folder of the journal
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Move the first damage aside, with all records and snapshots behind it; stop the writer and all readers first
    #[arg(long)]
    cut: bool,

    /// Print the report as one JSON object
    #[arg(long)]
    json: bool,
}

const AFTER_HELP: &str = "\
Examples:
  mainspring journal check book
  mainspring journal check book --cut

--cut deletes nothing: the files stay in the folder, with .cut-1 behind their names. The next writer
uses the numbers behind the cut again.

Exit status: 0 if the journal is intact, 1 if it had damage (also with --cut) or cannot be read, and 2
for wrong usage.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let bar = bar();
    let progress = |read, total| {
        bar.set_length(total);
        bar.set_position(read);
    };
    let (report, moved) = if args.cut {
        journal::cut(&args.folder, progress).map(|cut| (cut.report, cut.moved))?
    } else {
        (journal::check(&args.folder, progress)?, Vec::new())
    };
    drop(bar);

    let printed =
        if args.json { print_line(&object(&report, &moved)) } else { print(&report, &moved) };
    if report.damage.is_empty() {
        return printed.map_err(Error::Output);
    }

    report.damage.iter().for_each(|damage| say(format_args!("damage: {damage}")));
    if args.cut {
        return Err(Error::Cut(report.last()));
    }
    if let Some((seq, segment)) = &report.covered_by {
        say(format_args!(
            "note: the snapshot {seq} covers the damage. To keep the newer records, do not cut: \
             move the segments before {} away, and check again",
            name_of(segment)
        ));
    }
    Err(Error::Damaged)
}

fn bar() -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:30} {bytes} of {total_bytes}, {eta} left");
    ProgressBar::with_draw_target(None, draw_target())
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        .with_finish(ProgressFinish::AndClear)
}

fn name_of(file: &Path) -> String {
    file.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn print(report: &Report, moved: &[PathBuf]) -> io::Result<()> {
    let header = ["segment", "schema", "codec", "records", "last", "size", "from", "to"];
    let mut table = Table::new(&header, 3..6);
    report.segments.iter().for_each(|segment| table.add_row(row(segment)));

    let mut out = io::stdout().lock();
    writeln!(out, "{table}\n")?;
    let sum = |count: fn(&SegmentReport) -> u64| report.segments.iter().map(count).sum::<u64>();
    let (records, gaps) = (sum(|it| it.records), sum(|it| it.gaps));
    writeln!(out, "records: {records}; gaps among them: {gaps}; last number: {}", report.last())?;
    if let Some(first) = report.segments.first().filter(|first| first.after.get() > 0) {
        writeln!(out, "pruned: up to number {}", first.after)?;
    }
    if !report.snapshots.is_empty() {
        let numbers: Vec<_> = report.snapshots.iter().map(ToString::to_string).collect();
        writeln!(out, "snapshots: {}", numbers.join(", "))?;
    }
    if report.torn_bytes > 0 {
        writeln!(out, "torn tail: {} bytes, which the next writer cuts", report.torn_bytes)?;
    }
    if !report.unread.is_empty() {
        writeln!(out, "segments behind the damage, which were not read: {}", report.unread.len())?;
    }
    moved.iter().try_for_each(|file| writeln!(out, "moved aside: {}", name_of(file)))?;
    if report.damage.is_empty() { writeln!(out, "no damage") } else { Ok(()) }
}

fn row(segment: &SegmentReport) -> [String; 8] {
    let time = |time| humantime::format_rfc3339_seconds(time).to_string();
    let (from, to) = segment.times.map(|(from, to)| (time(from), time(to))).unwrap_or_default();
    [
        name_of(&segment.file),
        segment.schema.name.clone(),
        segment.schema.codec.clone(),
        segment.records.to_string(),
        segment.last.to_string(),
        HumanBytes(segment.bytes).to_string(),
        from,
        to,
    ]
}

fn object(report: &Report, moved: &[PathBuf]) -> Value {
    let time = |time| humantime::format_rfc3339_nanos(time).to_string();
    let segment = |segment: &SegmentReport| {
        json!({
            "file": name_of(&segment.file),
            "schema": segment.schema.name,
            "codec": segment.schema.codec,
            "after": segment.after,
            "last": segment.last,
            "records": segment.records,
            "gaps": segment.gaps,
            "bytes": segment.bytes,
            "from": segment.times.map(|(from, _)| time(from)),
            "to": segment.times.map(|(_, to)| time(to)),
        })
    };
    let cover =
        |(seq, segment): &(_, PathBuf)| json!({"snapshot": seq, "segment": name_of(segment)});
    json!({
        "last": report.last(),
        "segments": Vec::from_iter(report.segments.iter().map(segment)),
        "snapshots": report.snapshots,
        "torn_bytes": report.torn_bytes,
        "damage": Vec::from_iter(report.damage.iter().map(ToString::to_string)),
        "unread": Vec::from_iter(report.unread.iter().map(|file| name_of(file))),
        "covered_by": report.covered_by.as_ref().map(cover),
        "moved": Vec::from_iter(moved.iter().map(|file| name_of(file))),
    })
}
