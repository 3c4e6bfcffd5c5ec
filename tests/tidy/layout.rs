//! The folders of `src/`: each lists its files, and each file is part of a program.

use std::collections::{BTreeMap, BTreeSet};

use super::{File, check, files};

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
