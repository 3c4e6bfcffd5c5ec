//! From given rounds to the pages: valid figures arrive, and void or quick ones do not.

use std::fs;
use std::process::Command;

use gauge::{Better, Measure, Record, Sample, Tally};
use tempfile::TempDir;

const NEAR: f64 = 70.0;
const FAR: f64 = 400.0;
const PAGES: [&str; 3] = ["README.md", "perf/FIGURES.md", "docs/speed.svg"];

struct Repository(TempDir);

impl Repository {
    fn new() -> Self {
        let block = |name| {
            format!("Before.\n<!-- figures: {name} -->\nold\n<!-- end of figures -->\nAfter.\n")
        };
        let parts = "engine ordered busy busy-calls cores chat-server durable exchange barrier latency bytes \
                     journal node brokers services feed distance topics idle-nodes objects sp c supervise \
                     membership route";
        let repository = Self(tempfile::tempdir().unwrap());
        fs::create_dir(repository.0.path().join("docs")).unwrap();
        fs::create_dir(repository.0.path().join("perf")).unwrap();
        repository.put("docs/performance.md", &["journal", "nodes"].map(block).concat());
        repository.put("README.md", &block("headline"));
        repository.put("docs/channels.md", &block("handles"));
        repository.put("perf/FIGURES.md", &String::from_iter(parts.split(' ').map(block)));
        repository
    }

    fn put(&self, path: &str, text: &str) {
        fs::write(self.0.path().join(path), text).unwrap();
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.path().join(path)).unwrap()
    }

    fn store(&self, record: &Record) {
        record.store(&self.0.path().join("perf/measured")).unwrap();
    }

    /// Runs the command. Its error is what it has printed.
    fn write(&self) -> Result<(), String> {
        let output =
            Command::new(env!("CARGO_BIN_EXE_gauge")).current_dir(&self.0).output().unwrap();
        output
            .status
            .success()
            .then_some(())
            .ok_or_else(|| String::from_utf8(output.stderr).unwrap())
    }

    fn stale(&self) -> Vec<&'static str> {
        gauge::stale_pages(self.0.path()).unwrap().iter().map(|page| page.path).collect()
    }
}

/// A record from groups of rounds: their number, the time of a cache line, and the ratio.
fn engine(groups: &[(usize, f64, f64)]) -> Record {
    let mut tally = Tally::new("engine", "A method.".into()).unwrap();
    let measure = Measure { what: "`one-to-one`: a stream", better: Better::Less };
    for &(rounds, line_ns, ratio) in groups {
        let sample = |value| Sample { value, line_ns: Some([line_ns; 2]) };
        for _ in 0..rounds {
            tally.add(measure, "mainspring", sample(10.0));
            tally.add(measure, "crossbeam-channel", sample(10.0 * ratio));
        }
    }
    let mut record = tally.into_record();
    record.head.is_quick = false;
    record
}

fn published(record: &Record) -> [String; 3] {
    let repository = Repository::new();
    repository.store(record);
    repository.write().unwrap();
    PAGES.map(|page| repository.read(page))
}

#[test]
fn near_and_far_stand_apart_and_the_readme_has_the_worse() {
    let [readme, page, plot] = published(&engine(&[(9, NEAR, 7.31), (9, FAR, 0.43)]));
    assert!(readme.contains("|crossbeam-channel|2.33 × slower|\n"), "{readme}");
    assert!(
        page.contains("|crossbeam-channel|10.0|73.1|7.31 × faster|10.0|4.30|2.33 × slower|"),
        "{page}"
    );
    assert!(page.contains("A method.") && page.contains("`perf/figures node` measures"), "{page}");
    assert!(plot.contains(">7.31 × faster<") && plot.contains(">2.33 × slower<"), "{plot}");
    assert!(plot.contains(">4 ×<") && !plot.contains(">0."), "the axis has a fraction: {plot}");
}

#[test]
fn the_fastest_peer_is_the_one_with_the_lowest_valid_ratio() {
    let mut record = engine(&[(9, NEAR, 7.31)]);
    for (peer, rounds, ratio) in [("void", 8, 0.1), ("ring", 9, 0.43), ("queue", 9, 0.9)] {
        let mut comparison = engine(&[(rounds, NEAR, ratio)]).comparisons.remove(0);
        comparison.peer = Some(peer.into());
        record.comparisons.push(comparison);
    }
    let [readme, _, plot] = published(&record);
    assert!(readme.contains("|the fastest peer, ring|2.33 × slower|\n"), "{readme}");
    assert!(readme.contains("|crossbeam-channel|7.31 × faster|\n"), "{readme}");
    assert!(plot.contains("beside ring") && !plot.contains("beside queue"), "{plot}");
}

#[test]
fn a_row_whose_medians_contradict_its_ratio_is_even_on_each_page() {
    let mut record = engine(&[(9, FAR, 1.05)]);
    record.comparisons[0].figures[0].theirs = [8.0, 8.4, 9.0].into();
    let [readme, page, plot] = published(&record);
    assert!(readme.contains("|crossbeam-channel|even|"), "{readme}");
    assert!(page.contains("|10.0|8.40|even|"), "{page}");
    assert!(plot.contains("width=\"0.0\"") && !plot.contains("× faster"), "{plot}");
}

#[test]
fn a_stored_rate_is_still_a_rate() {
    let mut tally = Tally::new("node", String::new()).unwrap();
    for (contender, value) in [("mainspring", 3.0), ("peer", 1.0)].repeat(9) {
        let measure = Measure { what: "million/s", better: Better::More };
        tally.add(measure, contender, Sample { value, line_ns: None });
    }
    let mut record = tally.into_record();
    record.head.is_quick = false;
    let [_, page, _] = published(&record);
    assert!(page.contains("|3.00|1.00|3.00 × faster|"), "{page}");
}

#[test]
fn a_void_figure_stands_on_no_page() {
    for page in published(&engine(&[(9, NEAR, 7.31), (8, FAR, 0.43)])) {
        assert!(
            page.contains("7.31") && !page.contains("2.33") && !page.contains("4.30"),
            "{page}"
        );
    }
}

#[test]
fn a_machine_with_one_placement_has_one_column() {
    let [_, page, _] = published(&engine(&[(9, FAR, 2.0)]));
    assert!(page.replace('\n', " ").contains("400 ns, one placement"), "{page}");
    assert!(page.contains("|beside|ours|peer|ratio|\n"), "{page}");
}

#[test]
fn each_page_shows_a_wide_interval_in_place_of_its_median() {
    let cases = [
        ([2.0, 3.0, 4.0], "2.00 to 4.00 × faster"),
        ([0.25, 0.4, 0.5], "2.00 to 4.00 × slower"),
        ([0.5, 1.5, 4.0], "2.00 × slower to 4.00 × faster"),
    ];
    for (ratios, words) in cases {
        for page in published(&engine(&ratios.map(|ratio| (3, FAR, ratio)))) {
            assert!(page.contains(words), "{page}");
        }
    }
}

#[test]
fn a_figure_without_a_ratio_shows_the_range_of_a_wide_value() {
    let mut record = engine(&[(3, FAR, 0.0), (3, FAR, 2.0), (3, FAR, 4.0)]);
    record.comparisons[0].figures[0].theirs = [20.0, 30.0, 40.0].into();
    let [_, page, _] = published(&record);
    assert!(page.contains("|10.0|20.0 to 40.0||"), "{page}");
}

#[test]
fn the_readme_shows_single_messages_once_they_are_measured_and_names_their_processor() {
    let repository = Repository::new();
    repository.store(&engine(&[(9, FAR, 2.0)]));
    repository.write().unwrap();
    assert!(!repository.read("README.md").contains("one broadcast"));

    let mut ordered = engine(&[(9, FAR, 7.31)]);
    ordered.head.part = "ordered".into();
    ordered.comparisons[0].what = "`group-visit`: for one message".into();
    ordered.comparisons[0].peer = Some("tokio".into());
    ordered.head.machine.model = "Abacus".into();
    repository.store(&ordered);
    repository.write().unwrap();
    let readme = repository.read("README.md");
    assert!(readme.contains("one broadcast|tokio's `broadcast`|7.31 × faster|"), "{readme}");
    assert!(readme.contains("Abacus"), "{readme}");
}

#[test]
fn a_short_table_finds_a_measure_whose_whole_text_has_a_colon() {
    let (repository, mut record) = (Repository::new(), engine(&[(9, FAR, 7.31)]));
    record.head.part = "journal".into();
    record.comparisons[0].what = "JetStream: one record, µs".into();
    record.comparisons[0].peer = Some("a plain journal".into());
    repository.store(&record);
    repository.write().unwrap();
    assert!(repository.read("docs/performance.md").contains("JetStream|a plain journal|7.31"));
}

#[test]
fn a_figure_of_one_thread_holds_for_both_placements() {
    let mut tally = Tally::new("engine", String::new()).unwrap();
    for (contender, value) in [("mainspring", 400.0), ("peer", 800.0)].repeat(9) {
        tally.add(
            Measure { what: "bytes", better: Better::Smaller },
            contender,
            Sample { value, line_ns: None },
        );
    }
    let mut record = engine(&[(9, NEAR, 7.31), (9, FAR, 0.43)]);
    record.comparisons.extend(tally.into_record().comparisons);
    let [_, page, _] = published(&record);
    assert!(
        page.contains("|bytes|peer|400|800|2.00 × smaller|400|800|2.00 × smaller|\n"),
        "{page}"
    );
}

#[test]
fn the_latencies_are_those_of_the_placement_with_the_most_rounds() {
    let mut tally = Tally::new("latency", String::new()).unwrap();
    for (line_ns, scale) in [(NEAR, 7.0), (FAR, 1.0), (FAR, 1.0)].repeat(9) {
        for (rate, ns) in gauge::RATES.into_iter().zip([100.0, 200.0, 300.0, 1_000.0]) {
            let what = gauge::latency_measure("p50", rate);
            for (contender, ns) in [("mainspring", ns), ("ring", 2.0 * ns)] {
                let sample = Sample { value: scale * ns, line_ns: Some([line_ns; 2]) };
                tally.add(Measure { what: &what, better: Better::Less }, contender, sample);
            }
        }
    }
    let (repository, mut record) = (Repository::new(), tally.into_record());
    record.head.is_quick = false;
    repository.store(&record);
    repository.write().unwrap();

    let page = repository.read("perf/FIGURES.md");
    let rows = "|p50|mainspring|100|200|300|1000|\n||ring|200|400|600|2000|\n|p99|mainspring|–|";
    assert!(page.contains("|ns, far|") && page.contains(rows), "{page}");
    // The axis spans 100 ns to 10 µs, so mainspring's line ends halfway up.
    let plot = repository.read("docs/latency.svg");
    assert!(plot.contains("\"70.0,310.0 ") && plot.contains(" 360.0,200.0\""), "{plot}");
}

#[test]
fn a_range_shows_its_worst_round_however_few_and_far_apart_they_are() {
    let mut tally = Tally::new("feed", String::new()).unwrap();
    let delays_ms = [&[90.0, 1.0][..], &[4.0; 18]].concat();
    tally.add_range("delay", "many", &delays_ms);
    tally.add_range("delay", "few", &[2.0, 8.0]);
    let mut record = tally.into_record();
    record.head.is_quick = false;

    let [_, page, _] = published(&record);
    let rows = "|delay|many|1.00|4.00|90.0|\n||few|2.00|5.00|8.00|\n";
    assert!(page.contains("|case|least|median|greatest|") && page.contains(rows), "{page}");
}

#[test]
fn a_quick_record_is_refused_and_no_page_changes() {
    let (repository, mut record) = (Repository::new(), engine(&[(9, NEAR, 2.0)]));
    record.head.is_quick = true;
    repository.store(&record);
    let before = repository.read("README.md");
    assert!(
        repository
            .write()
            .unwrap_err()
            .contains("engine.jsonl: the manual takes no figures of quick")
    );
    assert_eq!(repository.read("README.md"), before);
}

#[test]
fn a_damaged_record_is_named() {
    let repository = Repository::new();
    repository.store(&engine(&[(9, NEAR, 2.0)]));
    repository.put("perf/measured/sp.jsonl", "{");
    assert!(repository.write().unwrap_err().contains("sp.jsonl"));
}

#[test]
fn an_edited_figure_is_stale_and_edited_prose_is_not() {
    let repository = Repository::new();
    repository.store(&engine(&[(9, NEAR, 7.31)]));
    repository.write().unwrap();
    let readme = repository.read("README.md").replace("After.", "Later.");
    repository.put("README.md", &readme);
    assert!(repository.stale().is_empty());
    repository.put("README.md", &readme.replace("7.31", "9.31"));
    assert_eq!(repository.stale(), ["README.md"]);
    repository.write().unwrap();
    assert_eq!(repository.read("README.md"), readme);
}

#[test]
fn a_block_that_is_missing_doubled_or_open_is_refused() {
    let repository = Repository::new();
    let page = repository.read("perf/FIGURES.md");
    let wrong = [
        (page.replace("figures: sp", "figures: ps"), "`sp` is missing"),
        (page.repeat(2), "`engine` stands twice"),
        (page.replacen("<!-- end of figures -->", "", 1), "`engine` has no end"),
    ];
    for (text, why) in wrong {
        repository.put("perf/FIGURES.md", &text);
        assert!(repository.write().unwrap_err().contains(why), "{why}");
    }
}

#[test]
fn a_single_round_has_one_column_and_counts_have_no_decimals() {
    let mut tally = Tally::new("idle-nodes", "A method.".into()).unwrap();
    tally.add_range("threads", "32 nodes", &[7.0]);
    tally.add_range("MiB", "32 nodes", &[4.321]);
    let mut record = tally.into_record();
    record.head.is_quick = false;

    let [_, page, _] = published(&record);
    let rows = "|threads|32 nodes|7|\n|MiB|32 nodes|4.32|\n";
    assert!(page.contains("|case|value|") && page.contains(rows), "{page}");
}
