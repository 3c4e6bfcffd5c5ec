//! `cargo manual`: writes `docs/rustdoc/`, the pages of `docs/` in the form that rustdoc needs.
//!
//! Rustdoc cannot follow a link to a file, and a git host cannot follow a link to an item, so a page needs two forms.
//! The second one is committed, as the C header is. A build script could write it instead, but that would run in each
//! build of each user, and would build the library again after each change of a page.

mod convert;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// The text of each page, by the name of its file.
type Pages = BTreeMap<String, String>;

/// Ends each page. At the beginning, rustdoc would take it for the page's summary.
const NOTICE: &str =
    "\n<!-- `cargo manual` writes this file from docs/ and the README. Edit those. -->\n";

const HELP: &str = "\
Usage: cargo manual

Writes docs/rustdoc from docs/*.md and README.md. Run it after a change of these, and commit what it writes.";

fn main() -> ExitCode {
    if let Some(argument) = env::args_os().nth(1) {
        eprintln!("{HELP}");
        return ExitCode::from(if argument == "--help" || argument == "-h" { 0 } else { 2 });
    }
    match write_stale_pages(&root()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn write_stale_pages(root: &Path) -> Result<()> {
    for (name, text) in stale_pages(root)? {
        let path = root.join("docs/rustdoc").join(&name);
        let (result, action) = match text {
            Some(text) => (fs::write(path, text), "wrote"),
            None => (fs::remove_file(path), "removed"),
        };
        result.map_err(|error| format!("docs/rustdoc/{name}: {error}"))?;
        eprintln!("{action} docs/rustdoc/{name}");
    }
    Ok(())
}

/// Returns each file of `docs/rustdoc` that has to change, with its new text. A file without a page has no text.
fn stale_pages(root: &Path) -> Result<BTreeMap<String, Option<String>>> {
    let mut written = read_pages(&root.join("docs/rustdoc"))?;
    let mut stale = BTreeMap::new();
    for (name, text) in convert_all(root)? {
        let text = text + NOTICE;
        if written.remove(&name).as_ref() != Some(&text) {
            stale.insert(name, Some(text));
        }
    }
    stale.extend(written.into_keys().map(|name| (name, None)));
    Ok(stale)
}

/// The README's lists of pages and of features become pages, too, so that each list is written once.
fn convert_all(root: &Path) -> Result<Pages> {
    let docs = root.join("docs");
    let mut pages = read_pages(&docs)?;
    for (name, text) in &mut pages {
        *text = convert::page(text, &docs).map_err(|error| format!("docs/{name}: {error}"))?;
    }

    let readme = read(&root.join("README.md"))?;
    for (heading, name) in [("The manual", "contents.md"), ("Features", "features.md")] {
        let text = convert::section_of_readme(&readme, heading, &docs);
        pages.insert(name.to_owned(), text.map_err(|error| format!("README.md: {error}"))?);
    }
    Ok(pages)
}

fn read_pages(folder: &Path) -> Result<Pages> {
    let mut pages = Pages::new();
    for entry in fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(".md") {
            pages.insert(name, read(&entry.path())?);
        }
    }
    Ok(pages)
}

/// Reads a file with the line ends of Unix, also where git has checked it out with others.
fn read(path: &Path) -> Result<String> {
    let text = fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(text.replace("\r\n", "\n"))
}

#[test]
fn the_pages_for_rustdoc_are_those_of_the_manual() {
    let stale = Vec::from_iter(stale_pages(&root()).unwrap().into_keys());
    assert!(stale.is_empty(), "`cargo manual` has to write {stale:?} again");
}
