//! `mainspring journal check`: reads a whole journal, and moves damage aside.

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use clap::value_parser;
use indicatif::HumanBytes;
use mainspring::journal::{self, Repair, Report, SegmentReport};
use serde_json::{Value, json};

use super::Error;
use super::output::{byte_progress, name_of};
use crate::command::json::print_line;
use crate::command::terminal::{Table, say};

/// Read all segments and snapshots of a journal, print what they hold, and say whether a service can start.
///
/// It changes nothing, and a writer may run meanwhile. A torn last block is no damage: the next writer cuts it.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The directory of the journal
    #[arg(value_name = "DIR", value_parser = value_parser!(PathBuf))]
    folder: PathBuf,

    /// Move the damage aside, and keep all that a recovery can use; stop the writer and all readers first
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

--cut deletes nothing: the files stay in the directory, with .cut-1 behind their names. Damage that
a snapshot covers goes with all before it. Other damage goes with all behind it, and the next writer
uses those numbers again. Without --cut, the command says what a cut would do.

Exit status: 0 if the journal is intact, 1 if it had damage (also with --cut) or cannot be read,
and 2 for wrong usage. A pruned log without a snapshot is intact, so for a service also read
`can_start` of --json.";

pub(super) fn run(args: &Args) -> Result<(), Error> {
    let (report, moved) = if args.cut {
        match journal::cut(&args.folder, byte_progress()) {
            Err(error) if error.is_damage() => return Err(Error::NotCut(error)),
            cut => cut.map(|cut| (cut.report, cut.moved))?,
        }
    } else {
        (journal::check(&args.folder, byte_progress())?, Vec::new())
    };

    let printed = if args.json {
        print_line(&object(&report, &moved))
    } else {
        print(&report, &moved, args.cut)
    };
    let Some(repair) = report.repair else { return printed.map_err(Error::Output) };

    report.damage.iter().for_each(|damage| say(format_args!("damage: {damage}")));
    if let Some((seq, _)) = &report.covered_by {
        say(format_args!("note: the snapshot {seq} covers the damage in front of it"));
    }
    Err(if args.cut {
        Error::Cut(repair, report.last())
    } else {
        Error::Damaged(repair, report.last())
    })
}

fn print(report: &Report, moved: &[PathBuf], is_cut: bool) -> io::Result<()> {
    let header = ["segment", "schema", "codec", "records", "last", "size", "from", "to"];
    let mut table = Table::new(&header, 3..6);
    report.segments.iter().for_each(|segment| table.add_row(row(segment)));

    let mut out = io::stdout().lock();
    writeln!(out, "{table}\n")?;
    match &report.obstacle {
        // The report is from before the cut.
        _ if is_cut && report.repair.is_some() => {}
        None => writeln!(out, "a service can start from this directory")?,
        Some(journal::Error::Pruned { .. }) => {
            writeln!(
                out,
                "a service cannot start from this directory: no snapshot covers the pruned records"
            )?;
        }
        Some(cause) => writeln!(out, "a service cannot start from this directory: {cause}")?,
    }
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
    if let millis @ 1.. = report.clock_lead.as_millis() as u64 {
        let lead = humantime::format_duration(Duration::from_millis(millis));
        writeln!(out, "clock lead: the last record is {lead} ahead of this machine's clock")?;
    }
    if report.torn_bytes > 0 {
        writeln!(out, "torn tail: {} bytes, which the next writer cuts", report.torn_bytes)?;
    }
    if !report.unread.is_empty() {
        writeln!(
            out,
            "segments behind the damage, which are not in the table: {}",
            report.unread.len()
        )?;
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
    let repair = |repair| match repair {
        Repair::Lossless => "lossless",
        Repair::Lossy => "lossy",
        _ => "useless",
    };
    json!({
        "last": report.last(),
        "can_start": report.can_start(),
        "obstacle": report.obstacle.as_ref().map(ToString::to_string),
        "repair": report.repair.map(repair),
        "clock_lead_seconds": report.clock_lead.as_secs_f64(),
        "segments": Vec::from_iter(report.segments.iter().map(segment)),
        "snapshots": report.snapshots,
        "torn_bytes": report.torn_bytes,
        "damage": Vec::from_iter(report.damage.iter().map(ToString::to_string)),
        "unread": Vec::from_iter(report.unread.iter().map(|file| name_of(file))),
        "covered_by": report.covered_by.as_ref().map(cover),
        "moved": Vec::from_iter(moved.iter().map(|file| name_of(file))),
    })
}
