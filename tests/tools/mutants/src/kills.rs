//! Remembers the killed mutants from one run to the next, for `--remember`.
//!
//! A kill stays valid while the mutant, its file and the [source of its tests](crate::list::Test::source) stay the
//! same, apart from comments and blank lines. It is an empty file, whose name has a hash of those.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use crate::failure::Failure;
use crate::list::Mutant;

/// The folder of the kills. Without a folder, nothing is remembered.
#[derive(Debug)]
pub(crate) struct Kills(pub(crate) Option<PathBuf>);

impl Kills {
    /// Whether the mutant was killed with the source that the folder `root` has.
    pub(crate) fn has(&self, mutant: &Mutant, root: &Path) -> Result<bool, Failure> {
        let Some(folder) = &self.0 else { return Ok(false) };
        Ok(folder.join(name_of_kill(mutant, root)?).exists())
    }

    /// Records that the mutant was killed with the source that the folder `root` has.
    pub(crate) fn record(&self, mutant: &Mutant, root: &Path) -> Result<(), Failure> {
        let Some(folder) = &self.0 else { return Ok(()) };
        fs::create_dir_all(folder).map_err(Failure::at(folder))?;
        let path = folder.join(name_of_kill(mutant, root)?);
        File::create(&path).map(drop).map_err(Failure::at(&path))
    }
}

/// Another version of Rust may give another hash. Then the mutant is tried again.
fn name_of_kill(mutant: &Mutant, root: &Path) -> Result<String, Failure> {
    let path = root.join(&mutant.file);
    let file = fs::read_to_string(&path).map_err(Failure::at(&path))?;

    let mut hasher = DefaultHasher::new();
    (code_of(&file), &mutant.from, &mutant.to).hash(&mut hasher);
    for test in &mutant.killed_by {
        (test.to_string(), code_of(&test.source(root).concat())).hash(&mut hasher);
    }
    Ok(format!("{}-{:016x}", mutant.name, hasher.finish()))
}

/// The lines that are neither blank nor only a comment.
fn code_of(text: &str) -> Vec<&str> {
    text.lines().filter(|line| !line.trim().is_empty() && !line.trim().starts_with("//")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES: [(&str, &str); 10] = [
        ("src/engine/lane.rs", "a + 1"),
        ("src/engine/clock.rs", ""),
        (
            "tests/engine/main.rs",
            "mod lanes;\n#[path = \"../ports.rs\"]\nmod ports;\nmod slots;\nmod support;",
        ),
        ("tests/engine/lanes.rs", "use crate::support::until;\nfn keeps_order() {}"),
        ("tests/engine/lanes/full.rs", "use crate::{lanes, ports};"),
        ("tests/ports.rs", ""),
        ("tests/engine/slots.rs", ""),
        ("tests/engine/support/mod.rs", ""),
        ("tests/histories/main.rs", "mod check;\nfn all() {}"),
        ("tests/histories/check.rs", ""),
    ];

    /// Returns the files in which a new line makes a mutant with this test run again.
    fn files_that_reopen(test: &str, line: &str) -> Vec<&'static str> {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        for (path, text) in FILES {
            fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
            fs::write(root.join(path), format!("{text}\n")).unwrap();
        }
        let mutant = |to: &str| -> Mutant {
            let fields = "name = 'one-more'\nbreaks = ''\nfile = 'src/engine/lane.rs'\nfrom = '1'";
            toml::from_str(&format!("{fields}\nto = '{to}'\nkilled_by = ['{test}']")).unwrap()
        };

        let kills = Kills(Some(root.join("kills")));
        assert!(!kills.has(&mutant("2"), root).unwrap());
        kills.record(&mutant("2"), root).unwrap();
        assert!(!kills.has(&mutant("3"), root).unwrap());

        let reopens = |&(path, text): &(&str, &str)| {
            fs::write(root.join(path), format!("{text}\n{line}\n")).unwrap();
            let is_killed = kills.has(&mutant("2"), root).unwrap();
            fs::write(root.join(path), format!("{text}\n")).unwrap();
            !is_killed
        };
        FILES.into_iter().filter(reopens).map(|(path, _)| path).collect()
    }

    #[test]
    fn a_kill_depends_on_the_file_and_on_the_modules_of_the_test() {
        let expected = [
            "src/engine/lane.rs",
            "tests/engine/lanes.rs",
            "tests/engine/lanes/full.rs",
            "tests/ports.rs",
            "tests/engine/support/mod.rs",
        ];
        assert_eq!(files_that_reopen("lanes::keeps_order", "fn new() {}"), expected);
        assert_eq!(files_that_reopen("lanes::keeps_order", "\n    /// A comment."), [""; 0]);
    }

    #[test]
    fn a_test_in_main_depends_on_its_whole_program() {
        let expected =
            ["src/engine/lane.rs", "tests/histories/main.rs", "tests/histories/check.rs"];
        assert_eq!(files_that_reopen("histories::all", "fn new() {}"), expected);
    }
}
