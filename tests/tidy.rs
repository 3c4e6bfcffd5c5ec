//! Rules for the source and the manual that neither rustfmt nor clippy can check.

#![cfg(not(loom))]

#[path = "tidy/imports.rs"]
mod imports;
#[path = "tidy/layout.rs"]
mod layout;
#[path = "tidy/manual.rs"]
mod manual;
#[path = "tidy/platforms.rs"]
mod platforms;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

const COLUMNS_MAX: usize = 120;

struct File {
    path: String,
    text: String,
}

impl File {
    fn read(path: &str) -> Self {
        Self { path: path.to_owned(), text: fs::read_to_string(root().join(path)).unwrap() }
    }

    fn lines(&self) -> impl Iterator<Item = (usize, &str)> {
        self.text.lines().enumerate().map(|(index, line)| (index + 1, line))
    }

    /// Whether it is the library's.
    fn is_library(&self) -> bool {
        self.path.starts_with("src/")
            && self.path != "src/main.rs"
            && !self.path.starts_with("src/command")
    }

    /// Whether it is the shim over the standard library and loom.
    fn is_sync(&self) -> bool {
        self.path.starts_with("src/sync/")
    }
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

fn collect(folder: &Path, files: &mut Vec<File>) {
    let mut entries: Vec<_> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.sort();
    for path in entries {
        if path.is_dir() {
            collect(&path, files);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let name = path.strip_prefix(root()).unwrap().to_str().unwrap().to_owned();
            files.push(File { path: name, text: fs::read_to_string(&path).unwrap() });
        }
    }
}

fn files() -> Vec<File> {
    let mut files = Vec::new();
    for folder in ["src", "tests", "loom-tests", "benches", "perf", "docs/examples"] {
        collect(&root().join(folder), &mut files);
    }
    assert!(files.len() > 20, "found {} files only", files.len());
    files
}

/// Fails with all complaints at once.
fn check(complain: impl Fn(&File, &mut dyn FnMut(usize, &str))) {
    let mut complaints = Vec::new();
    for file in files() {
        complain(&file, &mut |line, what| complaints.push(format!("{}:{line}: {what}", file.path)));
    }
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with("//")
}

#[test]
fn files_open_with_an_account_and_have_short_lines() {
    check(|file, complain| {
        if !file.text.starts_with("//! ") {
            complain(1, "does not open with `//!`");
        }
        for (number, line) in file.lines() {
            if line.chars().count() > COLUMNS_MAX {
                complain(number, "too wide");
            }
        }
    });
}

/// The command shows what any program can do with the library.
#[test]
fn the_command_uses_no_hidden_item() {
    let words = |line: &str| -> Vec<String> {
        line.split(|c: char| !c.is_alphanumeric() && c != '_')
            .filter(|word| !word.is_empty())
            .map(str::to_owned)
            .collect()
    };
    let mut hidden = Vec::new();
    for file in files().iter().filter(|file| file.is_library()) {
        for rest in file.text.split("#[doc(hidden)]").skip(1) {
            // A method of a trait has no `pub`.
            let is_method = rest.trim_start().starts_with("fn ");
            let item =
                if is_method { rest.trim_start() } else { rest.split_once("pub ").unwrap().1 };
            let item = item.split(['(', ';']).next().unwrap();
            let names = item.rsplit_once("::").or_else(|| item.split_once(' ')).unwrap().1;
            hidden.extend(words(names));
        }
    }
    assert!(hidden.contains(&"simulated".to_owned()), "{hidden:?}");
    // No call of the hidden `clone` compiles.
    hidden.retain(|name| name != "clone");

    for file in files().iter().filter(|file| file.path.starts_with("src/command")) {
        let paths = file.text.split("use mainspring::").skip(1);
        let imported =
            Vec::from_iter(paths.flat_map(|rest| words(rest.split(';').next().unwrap())));
        for name in &hidden {
            let is_called =
                [".", "::"].iter().any(|before| file.text.contains(&format!("{before}{name}(")));
            assert!(!is_called && !imported.contains(name), "{} uses {name}", file.path);
        }
    }
}

#[test]
fn loom_is_asked_for_in_one_place() {
    check(|file, complain| {
        for (number, line) in file.lines().filter(|(_, line)| !is_comment(line)) {
            if file.is_library()
                && line.contains("cfg(")
                && line.contains("loom")
                && file.path != "src/sync/mod.rs"
            {
                complain(number, "only src/sync/mod.rs asks cfg(loom)");
            }
        }
    });
}

/// Counts of passes and fences also show that a thread has parked, or that a promise holds. These counts show only a
/// cost.
#[test]
fn tests_of_costs_stand_in_their_folder() {
    const COUNTS: [&str; 4] = ["burst_pauses", "heavy_barriers", "lane_reads", "yields"];
    check(|file, complain| {
        if !file.path.starts_with("tests/engine/") || file.path.starts_with("tests/engine/cost/") {
            return;
        }
        for (number, line) in file.lines() {
            if COUNTS.iter().any(|count| line.contains(&format!("parts::{count}"))) {
                complain(number, "a count of a cost outside of tests/engine/cost");
            }
        }
    });
}

#[test]
fn orderings_are_named_sites_and_explained() {
    let mut sites = BTreeMap::new();
    for file in files().iter().filter(|file| file.is_library() && !file.is_sync()) {
        for (number, line) in file.lines() {
            for word in ["ord!(\"", "fence!(\"", "light!(\"", "heavy!(\""] {
                if let Some((_, rest)) = line.split_once(word) {
                    let name = rest.split('"').next().unwrap().to_owned();
                    let place = format!("{}:{number}", file.path);
                    assert_eq!(
                        sites.insert(name.clone(), place),
                        None,
                        "two sites are called {name}"
                    );
                }
            }
        }
    }
    assert!(sites.len() > 30, "found {} sites only", sites.len());
    check(|file, complain| {
        if !file.is_library() || file.is_sync() {
            return;
        }
        let lines: Vec<&str> = file.text.lines().collect();
        for (number, line) in file.lines() {
            if line.contains("Ordering::") && !line.starts_with("use ") {
                complain(number, "an ordering that is not a named site");
            }
            let is_site =
                ["ord!(\"", "fence!(\"", "light!(\"", "heavy!(\"", "Relaxed)", "Relaxed,"]
                    .iter()
                    .any(|word| line.contains(word));
            let above = &lines[number.saturating_sub(9)..number - 1];
            if is_site
                && !is_comment(line)
                && !line.starts_with("use ")
                && !above.iter().any(|line| is_comment(line))
            {
                complain(number, "an ordering without a word on the lines above it");
            }
        }
    });
}

/// `cargo test --workspace --all-features` is a newcomer's first command.
#[test]
fn the_tests_build_no_peer_of_the_comparison() {
    let locked = File::read("Cargo.lock").text;
    for package in ["perf", "crossbeam-channel", "kanal", "foca"] {
        assert!(!locked.contains(&format!("name = \"{package}\"")), "the workspace has {package}");
    }
}
