//! The manual reads well on a git host, and rustdoc has all pages for users.
//! `docs/internals/contributing.md` describes the form of a page.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use pulldown_cmark::{
    BrokenLink, CodeBlockKind, Event, HeadingLevel, LinkType, Options, Parser, Tag, TagEnd,
};

use super::{File, check, files, is_comment, root};

/// The names of the pages in a directory, with `.md`, and without its index.
fn names_in(directory: &str) -> Vec<String> {
    let entries = fs::read_dir(root().join(directory)).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> =
        names.filter(|name| name.ends_with(".md") && name != "README.md").collect();
    names.sort();
    assert!(names.len() >= 5, "found {} pages only in {directory}", names.len());
    names
}

/// Each of these has pages, and a `README.md` that lists them.
const DIRECTORIES: [&str; 2] = ["docs", "docs/internals"];

fn pages() -> Vec<File> {
    let in_docs = DIRECTORIES.into_iter().flat_map(|directory| {
        names_in(directory).into_iter().map(move |name| format!("{directory}/{name}"))
    });
    let readmes = [
        ".github/CONTRIBUTING.md",
        ".github/SECURITY.md",
        "README.md",
        "docs/README.md",
        "docs/examples/README.md",
        "docs/internals/README.md",
        "loom-tests/README.md",
        "tests/README.md",
        "perf/README.md",
        "perf/FIGURES.md",
    ]
    .map(String::from);
    in_docs.chain(readmes).map(|path| File::read(&path)).collect()
}

/// What a git host makes of a page.
#[derive(Default)]
struct Rendered {
    headings: Vec<(HeadingLevel, String)>,
    /// The targets of links and pictures.
    targets: Vec<String>,
    /// The targets that stand in the text, and not in a definition.
    inline: Vec<String>,
    /// The labels of the links by reference.
    labels: BTreeSet<String>,
    /// The target of each label that is defined.
    definitions: BTreeMap<String, String>,
    /// What stands in brackets and leads nowhere.
    undefined: Vec<String>,
    /// The code of the examples in Rust.
    examples: Vec<String>,
}

impl Rendered {
    fn of(markdown: &str) -> Self {
        let mut undefined = Vec::new();
        let note_undefined = |link: BrokenLink<'_>| {
            undefined.push(link.reference.to_string());
            None
        };
        let options = Options::ENABLE_TABLES;
        let parser = Parser::new_with_broken_link_callback(markdown, options, Some(note_undefined));

        let mut page = Self::default();
        for (label, definition) in parser.reference_definitions().iter() {
            page.definitions.insert(label.to_owned(), definition.dest.to_string());
        }
        let mut text = String::new();
        let mut is_rust = false;
        for event in parser {
            match event {
                Event::Text(part) | Event::Code(part) => text.push_str(&part),
                Event::Start(
                    Tag::Link { link_type, dest_url, id, .. }
                    | Tag::Image { link_type, dest_url, id, .. },
                ) => {
                    if matches!(link_type, LinkType::Inline | LinkType::Autolink) {
                        page.inline.push(dest_url.to_string());
                    } else {
                        page.labels.insert(id.to_string());
                    }
                    page.targets.push(dest_url.to_string());
                }
                Event::Start(Tag::Heading { .. }) => text.clear(),
                Event::End(TagEnd::Heading(level)) => page.headings.push((level, text.clone())),
                Event::Start(Tag::CodeBlock(kind)) => {
                    // Rustdoc takes a block without a language for Rust.
                    is_rust = match kind {
                        CodeBlockKind::Fenced(info) => info.is_empty() || info.starts_with("rust"),
                        CodeBlockKind::Indented => true,
                    };
                    text.clear();
                }
                Event::End(TagEnd::CodeBlock) if is_rust => page.examples.push(text.clone()),
                _ => {}
            }
        }
        Self { undefined, ..page }
    }

    fn has_anchor(&self, anchor: &str) -> bool {
        self.headings.iter().any(|(_, heading)| anchor_of(heading) == anchor)
    }
}

/// Git hosts and rustdoc agree on this rule.
fn anchor_of(heading: &str) -> String {
    let is_kept = |c: &char| c.is_alphanumeric() || ['-', '_'].contains(c);
    heading.to_lowercase().replace(' ', "-").chars().filter(is_kept).collect()
}

/// Returns what a reader of the page would find wrong.
fn faults(page: &File) -> Vec<String> {
    let rendered = Rendered::of(&page.text);
    let mut faults = Vec::new();

    let titles = rendered.headings.iter().filter(|(level, _)| *level == HeadingLevel::H1);
    if !page.text.starts_with("# ") || titles.count() != 1 {
        faults.push("needs one title, in the first line".to_owned());
    }

    for name in &rendered.undefined {
        faults.push(format!("[{name}] leads nowhere"));
    }

    let folder = root().join(Path::new(&page.path).parent().unwrap());
    for target in rendered.targets.iter().filter(|target| !target.starts_with("https://")) {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        let path = folder.join(file);
        let has_anchor = || match file {
            "" => rendered.has_anchor(anchor),
            _ => Rendered::of(&fs::read_to_string(&path).unwrap()).has_anchor(anchor),
        };
        if file.starts_with('/') || !path.exists() {
            faults.push(format!("{target} is no file"));
        } else if !anchor.is_empty() && !has_anchor() {
            faults.push(format!("{target} is no heading"));
        }
    }

    for example in &rendered.examples {
        if example.lines().any(|line| line.split_whitespace().next() == Some("#")) {
            faults.push("an example has a line that only rustdoc hides".to_owned());
        }
        if !example.contains("fn ") {
            faults.push("an example is no whole function".to_owned());
        }
    }
    faults
}

#[test]
fn pages_read_well_on_a_git_host() {
    let mut complaints = Vec::new();
    for page in pages() {
        complaints.extend(faults(&page).iter().map(|fault| format!("{}: {fault}", page.path)));
    }
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

#[test]
fn each_kind_of_fault_in_a_page_is_found() {
    let cases = [
        ("Text.", "needs one title"),
        ("# A\n\n# B", "needs one title"),
        ("# A\n\n[`Engine`]", "leads nowhere"),
        ("# A\n\n[text][name]", "leads nowhere"),
        ("# A\n\n[text](crate::Engine)", "is no file"),
        ("# A\n\n![text](absent.svg)", "is no file"),
        ("# A\n\n[text](#b)", "is no heading"),
        ("# A\n\n[text](engine.md#absent)", "is no heading"),
        ("# A\n\n```rust\n# use std::fs;\nfn main() {}\n```", "only rustdoc hides"),
        ("# A\n\n```rust\nlet a = 1;\n```", "no whole function"),
    ];
    for (text, fault) in cases {
        let found = faults(&File { path: "docs/a.md".to_owned(), text: text.to_owned() });
        assert!(found.iter().any(|found| found.contains(fault)), "{text:?} has {found:?}");
    }
}

#[test]
fn the_index_lists_each_page() {
    for directory in DIRECTORIES {
        let listed = Rendered::of(&File::read(&format!("{directory}/README.md")).text).targets;
        for name in names_in(directory) {
            assert!(listed.contains(&name), "{directory}/README.md does not list {name}");
        }
    }
}

/// A build script would run for each user, and a page that the compiler reads would build the library again.
#[test]
fn only_rustdoc_reads_the_pages() {
    let manifest = File::read("Cargo.toml").text;
    assert!(!manifest.contains("\nbuild = ") && !root().join("build.rs").exists());
    check(|file, complain| {
        for (number, line) in file.lines().filter(|(_, line)| !is_comment(line)) {
            let includes_page = line.contains("include_str!(") && line.contains("/docs/");
            let is_for_rustdoc =
                line.contains("[cfg_attr(doc, ") || line.contains("[cfg_attr(all(doc, ");
            if file.is_library() && includes_page && !is_for_rustdoc {
                complain(number, "includes a page in each build");
            }
        }
    });
}

fn pages_in_rustdoc() -> impl Iterator<Item = File> {
    let names = names_in("docs").into_iter().chain(["README.md".to_owned()]);
    names.map(|name| File::read(&format!("docs/{name}")))
}

/// Returns what is wrong with the links of a page. `items` are the arguments of its `links!`.
fn faults_of_links(markdown: &str, items: &[&str]) -> Vec<String> {
    let page = Rendered::of(markdown);
    let mut faults = Vec::new();

    for target in &page.inline {
        if !target.starts_with('#') && !target.starts_with("https://") {
            faults.push(format!("{target} needs a link by reference"));
        }
    }
    if markdown.replace("```", "").contains("``") {
        faults.push("two backticks make no link".to_owned());
    }
    for label in page.labels.iter().filter(|label| !page.definitions.contains_key(*label)) {
        faults.push(format!("[{label}] is defined in another case"));
    }
    for item in items.iter().filter(|item| !page.labels.contains(&format!("`{item}`"))) {
        faults.push(format!("{item} of `links!` is not used"));
    }

    for (label, target) in &page.definitions {
        if !page.labels.contains(label) {
            faults.push(format!("[{label}] is not used"));
        }
        if label.starts_with('`') {
            let item = label.trim_matches('`');
            if !items.contains(&item) {
                faults.push(format!("{item} is not in `links!`"));
            }
            let source = fs::read_to_string(root().join("docs").join(target)).unwrap_or_default();
            if !source.contains(item.rsplit("::").next().unwrap()) {
                faults.push(format!("{target} does not have {item}"));
            }
        } else if label != target {
            faults.push(format!("[{label}] is not its target"));
        }
    }
    faults
}

/// Rustdoc checks the links to modules and items. It would pass over a link to a file.
#[test]
fn rustdoc_includes_each_page_behind_its_links() {
    let library = Vec::from_iter(files().into_iter().filter(File::is_library));
    let mut complaints = Vec::new();
    for page in pages_in_rustdoc() {
        let inclusion = format!("/{}\"))]", page.path);
        let found = library.iter().find_map(|file| file.text.split_once(&inclusion));
        let (before, after) = found.unwrap_or_else(|| panic!("no module includes {}", page.path));

        let attributes = before.rsplit("\n\n").next().unwrap();
        let mut items = Vec::new();
        if let Some((_, arguments)) = attributes.split_once("links!(") {
            let arguments = arguments.split(')').next().unwrap().split(',');
            items.extend(arguments.map(str::trim).filter(|item| !item.is_empty()));
        } else {
            // The crate's own attributes cannot call its macro.
            assert!(attributes.contains("\"links.md\""), "{} has no `links!`", page.path);
        }

        let mut faults = faults_of_links(&page.text, &items);
        for label in Rendered::of(&page.text).labels {
            if label.ends_with(".svg") && !after.split("\n\n").next().unwrap().contains(&label) {
                faults.push(format!("{label} is not included behind the page"));
            }
        }
        complaints.extend(faults.iter().map(|fault| format!("{}: {fault}", page.path)));
    }
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

#[test]
fn each_kind_of_fault_in_a_link_is_found() {
    let cases = [
        ("[text](c.md)", "needs a link by reference"),
        ("``Engine``", "make no link"),
        ("[`Cut`] [`cut`]\n\n[`Cut`]: ../src/lib.rs", "in another case"),
        ("Text.", "of `links!` is not used"),
        ("[c.md]: c.md", "[c.md] is not used"),
        ("[`Seq`]: ../src/lib.rs", "is not in `links!`"),
        ("[`Engine`]: ../LICENSE-MIT", "does not have"),
        ("[c.md]: sp.md", "is not its target"),
    ];
    for (text, fault) in cases {
        let found = faults_of_links(text, &["Engine"]);
        assert!(found.iter().any(|found| found.contains(fault)), "{text:?} has {found:?}");
    }
}

/// Returns where rustdoc shows the page or the file of a label.
fn target_in_rustdoc(label: &str) -> String {
    let Some((page, anchor)) = label.split_once(".md").filter(|_| !label.contains('/')) else {
        return "mod@crate::manual#links".to_owned();
    };
    match page {
        "features" => "crate#features".to_owned(),
        "supervise" | "journal" | "cluster" | "node" | "object" | "sp" => {
            format!("mod@crate::{page}{anchor}")
        }
        "durable" => format!("mod@crate::journal::durable{anchor}"),
        "README" => format!("mod@crate::manual{anchor}"),
        "engine" => format!("mod@crate::manual::how_it_works{anchor}"),
        "events" => format!("mod@crate::manual::own_events{anchor}"),
        _ => format!("mod@crate::manual::{page}{anchor}"),
    }
}

#[test]
fn rustdoc_has_a_definition_for_each_link_to_a_file() {
    let mut defined = Rendered::of(&File::read("src/links.md").text).definitions;
    let labels = pages_in_rustdoc().flat_map(|page| Rendered::of(&page.text).labels);
    for label in BTreeSet::from_iter(labels.filter(|label| !label.starts_with('`'))) {
        let target = defined.remove(&label).unwrap_or_default();
        if label.ends_with(".svg") {
            assert!(target.starts_with("data:"), "src/links.md has no note for {label}");
        } else {
            assert_eq!(target, target_in_rustdoc(&label), "[{label}] in src/links.md");
        }
    }
    assert!(defined.is_empty(), "no page uses these of src/links.md: {defined:?}");
}

/// Rustdoc does not check the anchor of a link such as `crate::embedding#drives`.
#[test]
fn doc_comments_link_to_headings_that_exist() {
    check(|file, complain| {
        for (number, line) in file.lines().filter(|_| file.is_library()) {
            for link in line.split("crate::").skip(1) {
                let link = link.split(')').next().unwrap();
                let Some((module, anchor)) = link.split_once('#') else { continue };
                let page = match module.trim_start_matches("manual::") {
                    "how_it_works" => "engine",
                    "own_events" => "events",
                    module => module,
                };
                let page = fs::read_to_string(root().join(format!("docs/{page}.md")));
                if page.is_ok_and(|page| !Rendered::of(&page).has_anchor(anchor)) {
                    complain(number, "links to a heading that the page does not have");
                }
            }
        }
    });
}

/// These pages name files by their paths in `src/engine/`.
#[test]
fn every_file_that_the_manual_names_exists() {
    for page in ["docs/engine.md", "docs/internals/numbering.md"].map(File::read) {
        let quoted = page.text.split('`').skip(1).step_by(2);
        for file in quoted.filter(|quoted| quoted.ends_with(".rs")) {
            assert!(root().join("src/engine").join(file).exists(), "{} names {file}", page.path);
        }
    }
}

fn tests_of_promises() -> String {
    let page = File::read("tests/README.md").text;
    page.split_once("| promise | kept by |").unwrap().1.to_owned()
}

#[test]
fn each_promise_has_its_tests() {
    let labels = |text: &str, opening| -> Vec<String> {
        let rows = text.lines().filter_map(|line| line.strip_prefix::<&str>(opening));
        let label = |row: &str| row.chars().take_while(char::is_ascii_alphanumeric).collect();
        let mut labels: Vec<String> = rows.map(label).collect();
        labels.sort();
        labels
    };
    let page = File::read("docs/engine.md").text;
    let promises = page.split("\n## ").find(|section| section.starts_with("Promises")).unwrap();
    let promises = promises.to_owned() + &File::read("docs/internals/promises.md").text;
    assert_eq!(labels(&promises, "- **"), labels(&tests_of_promises(), "| "));
}

/// A test is named by its module, such as `whole::promises::o1_dense` and `loom::o5_clock_safety`.
#[test]
fn every_test_that_the_manual_names_exists() {
    let files = files();
    let mut named = 0;
    for quoted in tests_of_promises().split('`').skip(1).step_by(2) {
        let Some((place, test)) = quoted.rsplit_once("::") else { continue };
        let is_name = |word: &str| {
            word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        };
        if !place.split("::").all(is_name) || !is_name(test) {
            continue;
        }
        named += 1;
        let exists = files.iter().any(|file| match place {
            // Some models have another name than their function.
            "loom" => {
                file.path.starts_with("loom-tests/")
                    && [format!("\"{test}\""), format!("fn {test}(")]
                        .iter()
                        .any(|name| file.text.contains(name))
            }
            _ => {
                let path = file.path.strip_prefix("tests/").unwrap_or("");
                let path = path.trim_prefix("engine/").trim_end_matches(".rs");
                let module = path.replace('/', "::") + "::";
                let is_inline = place
                    .strip_prefix(&module)
                    .is_some_and(|inner| file.text.contains(&format!("mod {inner} {{")));
                let is_there = is_inline || module.starts_with(&format!("{place}::"));
                is_there && file.text.contains(&format!("fn {test}("))
            }
        });
        assert!(exists, "tests/README.md names {quoted}, which does not exist");
    }
    assert!(named >= 50, "tests/README.md names {named} tests only");
}
