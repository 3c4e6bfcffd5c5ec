//! Turns the pages of `docs/`, which are written for a git host, into pages for rustdoc.
//!
//! Each page goes to `OUT_DIR` under its own name and with the same line numbers. Its examples stay as they are.
//!
//! | in `docs/` | in rustdoc |
//! |---|---|
//! | the title | left out, since the module has a name; the other headings rise by one level |
//! | a name between two pairs of backticks | a link to that item |
//! | a link to another page | a link to the module of that page, if this build has the module |
//! | a link to any other file | its text |
//! | an SVG picture | the picture, embedded |
//! | an example marked `rust,needs_net` | a doctest only with the feature `net` |
//! | an example marked `rust,needs_router` | a doctest that is only compiled |
//!
//! The README's lists of pages and of features go there, too, so that each list is written once.

use std::error::Error;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const PAGES: &str = "docs";
const README: &str = "README.md";

fn main() -> Result<()> {
    println!("cargo::rerun-if-changed={PAGES}");
    println!("cargo::rerun-if-changed={README}");
    let out_dir = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo has set no OUT_DIR")?);

    for entry in fs::read_dir(PAGES)? {
        let entry = entry?;
        let path = entry.path();
        if path.extension().is_some_and(|extension| extension == "md") {
            let page = convert(&path).map_err(|error| format!("{}: {error}", path.display()))?;
            fs::write(out_dir.join(entry.file_name()), page)?;
        }
    }

    let readme = fs::read_to_string(README)?.replace("](docs/", "](");
    for (heading, file) in [("The manual", "contents.md"), ("Features", "features.md")] {
        fs::write(out_dir.join(file), link_pages(&section(&readme, heading)?)?)?;
    }
    Ok(())
}

/// Returns the text below a heading of the README. Its own headings rise to the first level.
fn section(readme: &str, heading: &str) -> Result<String> {
    let text = readme.split("\n## ").find_map(|section| section.strip_prefix(heading));
    Ok(text
        .ok_or_else(|| format!("{README} has no section \"{heading}\""))?
        .replace("\n###", "\n#"))
}

fn convert(path: &Path) -> Result<String> {
    let page = fs::read_to_string(path)?;
    let title_end = page.find('\n').ok_or("the page has no title")?;

    // Prose and examples alternate.
    let mut parts = Vec::new();
    for (index, part) in page[title_end..].split("\n```").enumerate() {
        if index % 2 == 0 {
            parts.push(link_pages(&link_items(&part.replace("\n##", "\n#")))?);
        } else {
            let kind = if has_feature("NET") { "rust" } else { "rust,ignore" };
            parts.push(part.replacen("rust,needs_net", kind, 1).replacen(
                "needs_router",
                "no_run",
                1,
            ));
        }
    }
    Ok(parts.join("\n```"))
}

/// Rustdoc looks a name up in the module of the page. `mainspring::` stands for the crate's root.
fn link_items(prose: &str) -> String {
    let link = |(index, part): (usize, &str)| {
        if index % 2 == 0 {
            part.to_owned()
        } else if let Some(path) = part.strip_prefix("mainspring::") {
            format!("[`{path}`](crate::{path})")
        } else {
            format!("[`{part}`]")
        }
    };
    prose.split("``").enumerate().map(link).collect()
}

fn link_pages(mut prose: &str) -> Result<String> {
    let mut out = String::new();
    while let Some((before, after)) = prose.split_once("](") {
        let (before, text) = before.rsplit_once('[').ok_or("a link has no beginning")?;
        let (target, rest) = after.split_once(')').ok_or("a link has no end")?;
        match rustdoc_target(target)? {
            Some(target) => write!(out, "{before}[{text}]({target})")?,
            None => write!(out, "{before}{text}")?,
        }
        prose = rest;
    }
    Ok(out + prose)
}

/// Returns `None` if the documentation does not have the target.
fn rustdoc_target(target: &str) -> Result<Option<String>> {
    let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    if file.is_empty() || file.starts_with("https://") || file.starts_with("crate::") {
        return Ok(Some(target.to_owned()));
    }
    if file.ends_with(".svg") {
        return embed_picture(file).map(Some);
    }

    let page = file.strip_suffix(".md").filter(|page| !page.contains('/'));
    Ok(page.and_then(module_of).map(|module| format!("mod@crate::{module}{anchor}")))
}

/// Returns the module that shows a page, if this build has it.
fn module_of(page: &str) -> Option<String> {
    let is_built = match page {
        "node" | "codecs" | "services" => has_feature("NET"),
        "object" => has_feature("OBJECT"),
        "trees" => has_feature("WEBSOCKET"),
        "sp" => has_feature("SP") && env::var_os("CARGO_CFG_UNIX").is_some(),
        _ => true,
    };
    is_built.then(|| match page {
        "supervise" | "cluster" | "node" | "object" | "sp" => page.to_owned(),
        "engine" => "manual::how_it_works".to_owned(),
        "events" => "manual::own_events".to_owned(),
        _ => format!("manual::{page}"),
    })
}

/// Returns a URL that contains the picture, since rustdoc copies no files.
fn embed_picture(file: &str) -> Result<String> {
    let picture = fs::read(Path::new(PAGES).join(file));
    let mut url = "data:image/svg+xml,".to_owned();
    for byte in picture.map_err(|error| format!("{file}: {error}"))? {
        if byte.is_ascii_alphanumeric() {
            url.push(byte.into());
        } else {
            write!(url, "%{byte:02X}")?;
        }
    }
    Ok(url)
}

fn has_feature(name: &str) -> bool {
    env::var_os(format!("CARGO_FEATURE_{name}")).is_some()
}
