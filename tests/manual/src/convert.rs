//! Turns a page that is written for a git host into a page for rustdoc. The text of its examples stays as it is.
//!
//! | in `docs/` | in rustdoc |
//! |---|---|
//! | the title | left out, since the module has a name; the other headings rise by one level |
//! | a name between two pairs of backticks | a link to that item |
//! | a link to another page | a link to the module of that page |
//! | a link to any other file | its text |
//! | an SVG picture | the picture, embedded |
//! | an example marked `rust,needs_net` or `rust,needs_journal` | a doctest that does nothing without that feature |
//! | an example marked `rust,needs_router` | a doctest that is only compiled |

use std::fmt::Write;
use std::path::Path;

use crate::{Result, read};

/// Converts a page of the folder `docs`.
pub(crate) fn page(page: &str, docs: &Path) -> Result<String> {
    let title_end = page.find('\n').ok_or("the page has no title")?;

    // Prose and examples alternate.
    let mut parts = Vec::new();
    for (index, part) in page[title_end..].split("\n```").enumerate() {
        if index % 2 == 0 {
            parts.push(link_pages(&link_items(&part.replace("\n##", "\n#")), docs)?);
        } else {
            parts.push(example(part));
        }
    }
    Ok(parts.join("\n```"))
}

/// Converts the text below a heading of the README. Its own headings rise to the first level.
pub(crate) fn section_of_readme(readme: &str, heading: &str, docs: &Path) -> Result<String> {
    let text = readme.split("\n## ").find_map(|section| section.strip_prefix(heading));
    let text = text.ok_or_else(|| format!("there is no section \"{heading}\""))?;
    link_pages(&text.replace("](docs/", "](").replace("\n###", "\n#"), docs)
}

/// `block` begins with the language of the example, and its marks.
fn example(block: &str) -> String {
    if let Some(code) = block.strip_prefix("rust,needs_router") {
        format!("rust,no_run{code}")
    } else if let Some((feature, code)) =
        block.strip_prefix("rust,needs_").and_then(|it| it.split_once('\n'))
    {
        // Rustdoc hides the added lines. The example's `main` becomes a function within another one.
        format!(
            "rust\n# fn main() {{ #[cfg(feature = {feature:?})] {{\n{code}\n# main().unwrap() }} }}"
        )
    } else {
        block.to_owned()
    }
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

fn link_pages(mut prose: &str, docs: &Path) -> Result<String> {
    let mut out = String::new();
    while let Some((before, after)) = prose.split_once("](") {
        let (before, text) = before.rsplit_once('[').ok_or("a link has no beginning")?;
        let (target, rest) = after.split_once(')').ok_or("a link has no end")?;
        match rustdoc_target(target, docs)? {
            Some(target) => write!(out, "{before}[{text}]({target})")?,
            None => write!(out, "{before}{text}")?,
        }
        prose = rest;
    }
    Ok(out + prose)
}

/// Returns `None` if the documentation does not have the target.
fn rustdoc_target(target: &str, docs: &Path) -> Result<Option<String>> {
    let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    if file.is_empty() || file.starts_with("https://") || file.starts_with("crate::") {
        return Ok(Some(target.to_owned()));
    }
    if file.ends_with(".svg") {
        return embed_picture(&docs.join(file)).map(Some);
    }

    let page = file.strip_suffix(".md").filter(|page| !page.contains('/'));
    Ok(page.map(|page| format!("mod@crate::{}{anchor}", module_of(page))))
}

/// Returns the module that shows a page.
fn module_of(page: &str) -> String {
    match page {
        "supervise" | "journal" | "cluster" | "node" | "object" | "sp" => page.to_owned(),
        "engine" => "manual::how_it_works".to_owned(),
        "events" => "manual::own_events".to_owned(),
        _ => format!("manual::{page}"),
    }
}

/// Returns a URL that contains the picture, since rustdoc copies no files.
fn embed_picture(path: &Path) -> Result<String> {
    let mut url = "data:image/svg+xml,".to_owned();
    for byte in read(path)?.bytes() {
        if byte.is_ascii_alphanumeric() {
            url.push(byte.into());
        } else {
            write!(url, "%{byte:02X}")?;
        }
    }
    Ok(url)
}
