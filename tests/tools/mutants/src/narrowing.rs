//! Leaves out the files of a test program that some tests do not need.
//!
//! The engine's tests and the models are two large programs, and each mutant has its program built again. Most of that
//! time would go to tests that do not run. So the copy's `main.rs` gets an empty module in place of each such file.

use std::collections::BTreeSet;
use std::path::Path;

use crate::list::{Suite, Test};
use crate::modules::{declared_modules, used_modules};

/// A program of tests that can be narrowed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TestProgram {
    suite: Suite,
    /// The folder of its `main.rs`, from the root of the repository.
    pub(crate) folder: &'static str,
    /// The modules that `main` itself needs.
    always: &'static [&'static str],
    /// The body of a module that is left out.
    empty_body: &'static str,
}

pub(crate) const PROGRAMS: [TestProgram; 2] = [
    TestProgram { suite: Suite::Engine, folder: "tests/engine", always: &[], empty_body: "{}" },
    TestProgram {
        suite: Suite::Loom,
        folder: "loom-tests",
        always: &["command_line"],
        empty_body: "{ pub(crate) const MODELS: &[crate::harness::Model] = &[]; }",
    },
];

impl TestProgram {
    /// Returns the text of `main.rs` with only the modules that have one of the tests, and those that they use.
    pub(crate) fn narrow(&self, main: &str, root: &Path, tests: &BTreeSet<&Test>) -> String {
        let needed = used_modules(main, &root.join(self.folder), |module, text| {
            self.always.contains(&module)
                || tests.iter().any(|test| test.suite == self.suite && test.is_in(module, text))
        });
        let narrow_line = |(line, module): (&str, Option<String>)| match module {
            Some(module) if !needed.contains_key(&module) => {
                format!("{} {}\n", line.trim_end_matches(';'), self.empty_body)
            }
            _ => format!("{line}\n"),
        };
        main.lines().zip(declared_modules(main)).map(narrow_line).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::list::List;

    fn modules_for(program: &TestProgram, test: &str) -> Vec<String> {
        let root = List::load().unwrap().root;
        let main = fs::read_to_string(root.join(program.folder).join("main.rs")).unwrap();
        let test = Test::try_from(test.to_owned()).unwrap();
        let narrowed = program.narrow(&main, &root, &BTreeSet::from([&test]));
        declared_modules(&narrowed).flatten().collect()
    }

    #[test]
    fn a_test_keeps_its_module_and_those_that_it_uses() {
        let [engine, loom] = &PROGRAMS;
        assert_eq!(
            modules_for(engine, "lane::inbox::any"),
            ["support", "lane::inbox", "send::groups"]
        );
        assert!(modules_for(engine, "loom::o1_dense").is_empty());

        let modules = modules_for(loom, "loom::o1_dense");
        let has = |module: &str| modules.iter().any(|kept| kept == module);
        assert!(has("promises") && has("harness") && has("weaken") && !has("slots"), "{modules:?}");
    }
}
