//! The folders of `src/`: each lists its files, each file is part of a program, and the engine stays small.

use std::collections::{BTreeMap, BTreeSet};

use super::{File, check, files, is_comment};

#[test]
fn folders_list_their_files() {
    let files = files();
    let mut folders: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for file in files.iter().filter(|file| file.path.starts_with("src/")) {
        let mut path = file.path.as_str();
        while let Some((folder, name)) = path.rsplit_once('/') {
            folders.entry(folder).or_default().insert(name.trim_end_matches(".rs"));
            path = folder;
        }
    }
    assert!(folders.len() > 10, "found {} folders only", folders.len());
    let mut complaints = Vec::new();
    for (folder, entries) in folders {
        let opening = files.iter().find(|file| file.path == format!("{folder}/mod.rs"));
        let Some(opening) = opening else { continue };
        let account: Vec<&str> =
            opening.text.lines().take_while(|line| line.starts_with("//!")).collect();
        let account = account.join("\n");
        let names = entries.into_iter().filter(|name| *name != "mod");
        for name in names {
            let forms = ["", "/", ".rs"].map(|ending| format!("`{name}{ending}`"));
            if !forms.iter().any(|form| account.contains(form)) {
                complaints.push(format!("{folder}/mod.rs does not list {name}"));
            }
        }
    }
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

/// A file that no other file declares as its module is not compiled.
#[test]
fn every_file_is_declared_as_a_module() {
    let files = files();
    let engine_tests = File::read("tests/engine/main.rs").text;
    check(|file, complain| {
        let path = file.path.trim_end_matches(".rs").trim_end_matches("/mod");
        let Some((folder, name)) = path.rsplit_once('/') else { return };
        let parents = ["mod", "main", "lib"].map(|parent| format!("{folder}/{parent}.rs"));
        let is_parent = |path: &String| parents.contains(path) || *path == format!("{folder}.rs");
        if is_parent(&file.path) {
            return;
        }
        let [plain, placed] = [format!("mod {name};"), format!("{name}.rs\"]")];
        // The engine's tests declare the files of a folder in a block of their `main.rs`.
        let opening = format!("\nmod {} {{", folder.trim_start_matches("tests/engine/"));
        let block = engine_tests.split_once(&opening).and_then(|(_, rest)| rest.split_once('}'));
        if block.is_some_and(|(block, _)| block.contains(&plain)) {
            return;
        }
        let is_declared =
            |parent: &File| parent.text.contains(&plain) || parent.text.contains(&placed);
        let mut parents = files.iter().filter(|file| is_parent(&file.path)).peekable();
        let is_within = ["src/", "tests/engine/"].iter().any(|top| file.path.starts_with(top));
        if (is_within || parents.peek().is_some()) && !parents.any(is_declared) {
            complain(1, "no module");
        }
    });
}

/// The parker defines the parking steps, and only the runner takes them.
#[test]
fn only_the_runner_parks() {
    const STEPS: [&str; 7] = [
        ".register_thread(",
        ".register_waker(",
        ".unregister_thread(",
        ".unregister_waker(",
        ".lend_waker(",
        "parker.park(",
        "stalls.increment(",
    ];
    check(|file, complain| {
        let may_park = ["src/engine/driver/runner/", "src/engine/wait/parker.rs"];
        if file.path.starts_with("src/engine/")
            && !may_park.iter().any(|it| file.path.starts_with(it))
        {
            let has_step = |line: &str| STEPS.iter().any(|step| line.contains(step));
            for (number, _) in file.lines().filter(|(_, line)| has_step(line)) {
                complain(number, "a parking step outside of the runner");
            }
        }
    });
}

fn engine_files() -> Vec<File> {
    files().into_iter().filter(|file| file.path.starts_with("src/engine/")).collect()
}

/// A new mechanism has to replace an old one. Lower these limits when the engine shrinks.
#[test]
fn the_engine_does_not_grow() {
    let files = engine_files();
    let lines = files.iter().flat_map(|file| file.text.lines());
    let code = lines.filter(|line| !line.trim().is_empty() && !is_comment(line)).count();
    assert!(files.len() <= 150, "the engine has {} files", files.len());
    assert!(code <= 34_429, "the engine has {code} lines of code");
}

/// `src/engine/mod.rs` says when the attribute is used. A further one has to lower a count of instructions.
#[test]
fn the_engine_forces_no_more_inlining() {
    let is_counted =
        |file: &File| ["src/engine/", "src/sync/"].iter().any(|it| file.path.starts_with(it));
    let files: Vec<File> = files().into_iter().filter(is_counted).collect();
    let lines = files.iter().flat_map(|file| file.text.lines());
    let forced = lines.filter(|line| line.contains("inline(always)") && !is_comment(line)).count();
    assert!(forced <= 183, "the engine and `sync` have {forced} `inline(always)`");
}

/// Returns the type of a line such as `impl<T: Send> Trait<T> for Type<T> {`.
fn implemented_type(line: &str) -> Option<String> {
    let mut depth = 0;
    let header = line.strip_prefix("impl")?.replace("->", "");
    let outside = header.chars().filter(|&c| {
        depth += i32::from(c == '<') - i32::from(c == '>');
        depth == 0 && c != '>'
    });
    let header = String::from_iter(outside);
    Some(header.trim_end_matches(['{', '}']).split_whitespace().last()?.to_owned())
}

/// A file that is only a chapter of a large type hides nothing.
#[test]
fn no_private_type_of_the_engine_is_spread_over_more_than_three_files() {
    let files = engine_files();
    let mut places = BTreeMap::<_, BTreeSet<_>>::new();
    for file in &files {
        for name in file.text.lines().filter_map(implemented_type) {
            places.entry(name).or_default().insert(&file.path);
        }
    }
    assert!(places["Shard"].len() > 1, "found {} types only", places.len());

    let root = File::read("src/lib.rs").text;
    let exports = root.split_once("\npub use engine::{").unwrap().1.split_once('}').unwrap().0;
    let is_public = |name: &str| exports.split(',').any(|public| public.trim() == name);
    places.retain(|name, files| files.len() > 3 && !is_public(name));
    assert!(places.is_empty(), "{places:#?}");
}
