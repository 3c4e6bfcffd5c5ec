//! Finds the modules of a test program that a test uses, by reading their text.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use crate::list::Test;

/// Returns the text of each module that `is_wanted` by its name and text, and of each module that those use. `main` is
/// the text of the `main.rs` in `folder`.
pub(crate) fn used_modules(
    main: &str,
    folder: &Path,
    is_wanted: impl Fn(&str, &str) -> bool,
) -> BTreeMap<String, String> {
    let lines_above = [""].into_iter().chain(main.lines());
    let modules = declared_modules(main).zip(lines_above).filter_map(|(module, above)| {
        let module = module?;
        let text = text_of(folder, declared_path(above).unwrap_or(&module.replace("::", "/")));
        Some((module, text))
    });
    let (mut found, mut others): (Vec<_>, Vec<_>) =
        modules.partition(|(module, text)| is_wanted(module, text));

    let mut used = BTreeMap::new();
    while let Some((module, text)) = found.pop() {
        found.extend(others.extract_if(.., |(other, _)| uses(&text, other)));
        used.insert(module, text);
    }
    used
}

/// Whether a text has a path such as `crate::module`, `super::module` or `crate::{other, module}`.
fn uses(text: &str, module: &str) -> bool {
    // The files of one folder can name each other without the folder.
    if module.split_once("::").is_some_and(|(_, file)| uses(text, file)) {
        return true;
    }
    let mut paths = ["crate::", "super::"].iter().flat_map(|parent| text.split(parent).skip(1));
    paths.any(|path| {
        let names = path.strip_prefix('{').and_then(|list| list.split(';').next());
        let names = names.into_iter().flat_map(|list| list.split(',')).map(str::trim_start);
        names.chain([path]).any(|name| name.starts_with(module))
    })
}

impl Test {
    /// Whether the test stands in the module with this name and this text.
    pub(crate) fn is_in(&self, module: &str, text: &str) -> bool {
        if self.name.contains("::") {
            self.name.starts_with(&format!("{module}::"))
        } else {
            text.contains(&format!("fn {}()", self.name))
        }
    }
}

/// Returns for each line of a `main.rs` the module whose file it declares. In `mod folder { … }` it is `folder::file`.
pub(crate) fn declared_modules(main: &str) -> impl Iterator<Item = Option<String>> {
    let mut prefix = String::new();
    main.lines().map(move |line| {
        if line == "}" {
            prefix.clear();
        }
        let rest = line.trim_start().trim_start_matches("pub(crate) ").strip_prefix("mod ")?;
        if let Some(folder) = rest.strip_suffix(" {") {
            prefix = format!("{folder}::");
        }
        Some(format!("{prefix}{}", rest.strip_suffix(';')?))
    })
}

/// Returns the path of a `#[path]` attribute, without `.rs` or `/mod.rs`.
fn declared_path(line: &str) -> Option<&str> {
    let path = line.strip_prefix("#[path = \"")?.strip_suffix(".rs\"]")?;
    Some(path.trim_end_matches("/mod"))
}

/// Returns the text of all files of a module, in the order of their names.
fn text_of(folder: &Path, module: &str) -> String {
    fn append(path: &Path, text: &mut String) {
        let Ok(entries) = fs::read_dir(path) else { return text.extend(fs::read_to_string(path)) };
        let mut paths = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
        paths.sort();
        paths.iter().for_each(|path| append(path, text));
    }
    let mut text = String::new();
    append(&folder.join(format!("{module}.rs")), &mut text);
    append(&folder.join(module), &mut text);
    text
}
