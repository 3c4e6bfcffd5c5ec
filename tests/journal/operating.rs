//! A slow disk shows in the log and in the histogram, and a program can prepare the journal's threads.

use std::sync::mpsc;
use std::thread;

use mainspring::Seq;
use mainspring::journal::Raw;

use crate::disk::Simulated;
use crate::support::{Running, SCHEMA, message};

#[cfg(all(feature = "tracing", feature = "openmetrics"))]
#[test]
fn slow_syncs_are_in_the_histogram_and_get_warnings_and_so_does_a_hold() {
    use std::time::Duration;

    use tracing::{Event, Level, Metadata, Subscriber, span};

    /// No other test has such numbers.
    const START: u64 = 7_654_321_000;

    struct Warnings(mpsc::Sender<String>);

    impl Subscriber for Warnings {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            *metadata.level() == Level::WARN && metadata.target().starts_with("mainspring::journal")
        }

        fn event(&self, event: &Event<'_>) {
            let mut text = String::new();
            event.record(&mut |field: &tracing::field::Field, value: &dyn std::fmt::Debug| {
                text += &format!("{field}={value:?} ");
            });
            if text.contains("last=76543210") || text.contains("name=stuck matcher") {
                self.0.send(text).unwrap();
            }
        }

        fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
            span::Id::from_u64(1)
        }
        fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
        fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
        fn enter(&self, _: &span::Id) {}
        fn exit(&self, _: &span::Id) {}
    }

    let (sender, warnings) = mpsc::channel();
    tracing::subscriber::set_global_default(Warnings(sender)).unwrap();
    let (disk, engine) = (Simulated::default(), crate::support::engine_after(START.into()));
    let (mut sender, input) = engine.channel();
    let builder = disk.folder().open(SCHEMA, Raw).unwrap();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    for index in 0..3 {
        disk.stall(true);
        let seq = sender.send_stamped(message(index)).unwrap();
        disk.wait_for_stalled_sync();
        // This is the time that the disk takes.
        thread::sleep(Duration::from_millis(101));
        disk.stall(false);
        journal.wait_for(seq).unwrap();
    }
    journal.close().unwrap();

    let [first, second] = Vec::from_iter(warnings.try_iter()).try_into().unwrap();
    assert!(first.contains("s after=0 last=7654321001 ") && first.contains(" took="), "{first}");
    assert!(first.ends_with("slow_blocks=1 ") && second.ends_with("slow_blocks=2 "), "{second}");
    let text = journal.stats().to_open_metrics();
    let name = "mainspring_journal_sync_duration_seconds";
    assert!(text.contains(&format!("# TYPE {name} histogram\n# UNIT {name} seconds\n")), "{text}");
    let buckets = [("0.0001", 0), ("0.1", 0), ("10.0", 3), ("+Inf", 3)];
    let buckets = buckets.map(|(bound, count)| format!("_bucket{{le=\"{bound}\"}} {count}"));
    for sample in buckets.iter().chain(&["_count 3".into()]) {
        assert!(text.contains(&format!("\n{name}{sample}\n")), "{text}");
    }

    let mut running = Running::on(&Simulated::default());
    let reader = running.journal.read_after(Seq::ZERO).unwrap().name("stuck matcher");
    let _reader = reader.limit_backlog(0).unwrap();
    running.store_all([1]);
    let warning = warnings.recv_timeout(crate::support::LONG).unwrap();
    assert!(warning.contains("waits for a reader") && warning.ends_with("limit=0 "), "{warning}");
}

#[test]
fn each_thread_of_a_journal_runs_its_closure_first() {
    let (started, names) = mpsc::channel();
    let note = |prefix: &'static str| {
        let started = started.clone();
        move || {
            started.send(format!("{prefix}{}", thread::current().name().unwrap())).unwrap();
            std::panic::resume_unwind(Box::new("the thread goes on all the same"));
        }
    };
    let builder = Simulated::default().folder().open(SCHEMA, Raw).unwrap();
    let mut running = Running::start(builder.on_thread_start(note(""))).unwrap();
    let seq = running.store(message(1)).unwrap();
    smol::block_on(running.journal.save_async(seq, Vec::new())).unwrap();
    let reader = || running.journal.read_after(Seq::ZERO).unwrap();
    for reader in [reader(), reader().on_thread_start(note("own "))] {
        smol::block_on(reader.into_async().unwrap().recv()).unwrap().unwrap();
    }
    let expected =
        ["mainspring-journal", "mainspring-files", "mainspring-read", "own mainspring-read"];
    assert_eq!(Vec::from_iter(names.try_iter()), expected);
}
