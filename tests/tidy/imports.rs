//! Which module uses which, read from the `use` declarations: the engine's modules have one order, and no folder has a
//! circle.

use std::collections::{BTreeMap, BTreeSet};

use super::{File, files};

/// Each layer of `src/`, and the layers below it. Any other module of `src/` is below all layers.
const LAYERS: &[(&str, &[&str])] = &[
    ("engine", &[]),
    ("codec", &[]),
    ("cluster", &[]),
    ("supervise", &["engine"]),
    ("journal", &["engine", "codec"]),
    ("node", &["engine", "codec", "supervise", "cluster"]),
    ("object", &["engine", "codec", "supervise", "cluster", "node"]),
    ("sp", &["engine"]),
    ("ffi", &["engine", "codec", "supervise", "cluster", "node", "object"]),
    ("web", &["engine", "codec", "supervise", "cluster", "node", "object"]),
    ("command", &["engine", "codec", "supervise", "journal", "cluster", "node", "object", "sp"]),
    ("manual", &[]),
];

/// The modules of `src/engine/`, in the order of its `mod.rs`. A file imports from its own module, or from modules
/// before it.
const ROOMS: &[&str] = &[
    "clock",
    "wait",
    "trace",
    "lane",
    "error",
    "board",
    "dispatcher",
    "branches",
    "driver",
    "stats",
    "receive",
    "event",
    "send",
    "slot",
    "handle",
    "follow",
    "parts",
];

/// A module's path below `crate`; the crate's root is empty.
type Module = Vec<String>;

/// The modules in a folder of sources, each with the paths that it imports.
struct Imports {
    of: BTreeMap<Module, Vec<Module>>,
}

impl Imports {
    /// The root of a program is left out: it uses all modules.
    fn read(top: &str) -> Self {
        let of = files()
            .iter()
            .filter(|file| file.path.starts_with(top) && file.path != format!("{top}main.rs"))
            .map(|file| (module(file, top), imports(file)))
            .collect();
        Self { of }
    }

    /// The module in which the last name of `path` is defined, as seen from module `from`: re-exports are followed.
    fn home(&self, from: &Module, path: &[String]) -> Option<Module> {
        let mut at = match path[0].as_str() {
            "crate" => Module::new(),
            "self" => from.clone(),
            "super" => from[..from.len().checked_sub(1)?].to_vec(),
            // Crates, though `src/sync/` has files of these names.
            "std" | "loom" => return None,
            _ => {
                let child: Module = from.iter().chain(&path[..1]).cloned().collect();
                self.of.contains_key(&child).then_some(child)?
            }
        };
        for (index, name) in path.iter().enumerate().skip(1) {
            let below: Module = at.iter().chain([name]).cloned().collect();
            if name == "super" {
                at.pop();
            } else if self.of.contains_key(&below) {
                at = below;
            } else {
                let is_it = |import: &&Module| import.last() == Some(name) && import.len() > 1;
                let further = self.of.get(&at)?.iter().find(is_it);
                return match further.filter(|_| name != "*" && index + 1 == path.len()) {
                    Some(further) => self.home(&at, further).or(Some(at)),
                    None => Some(at),
                };
            }
        }
        Some(at)
    }

    /// For each folder, which of its entries uses which, and where one such import stands.
    fn by_folder(&self) -> BTreeMap<Module, BTreeMap<(String, String), String>> {
        let mut found: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (from, imports) in &self.of {
            for path in imports {
                let Some(to) = self.home(from, path) else { continue };
                let same = from.iter().zip(&to).take_while(|(one, other)| one == other).count();
                // A folder's `mod.rs` and what stands in it belong together.
                if let (Some(one), Some(other)) = (from.get(same), to.get(same)) {
                    let place = format!("{} uses {}", from.join("::"), path.join("::"));
                    let uses = found.entry(from[..same].to_vec()).or_default();
                    uses.entry((one.clone(), other.clone())).or_insert(place);
                }
            }
        }
        found
    }
}

/// `engine::lane` for `src/engine/lane/mod.rs`.
fn module(file: &File, top: &str) -> Module {
    let path = file.path.trim_start_matches(top).trim_end_matches(".rs");
    let path = path.trim_suffix("/mod");
    path.split('/').filter(|name| *name != "lib").map(str::to_owned).collect()
}

/// What the file imports, one path for each name.
fn imports(file: &File) -> Vec<Module> {
    let mut lines = file.text.lines();
    let mut found = Vec::new();
    while let Some(line) = lines.next() {
        let code = line.trim_start();
        let code = code.strip_prefix("pub").map_or(code, |rest| {
            rest.split_once(") ").filter(|_| rest.starts_with('(')).map_or(rest, |(_, rest)| rest)
        });
        let Some(tree) = code.trim_start().strip_prefix("use ") else { continue };
        let mut tree = tree.to_owned();
        while !tree.ends_with(';') {
            tree.push_str(lines.next().expect("the declaration ends").trim_start());
        }
        let mut paths = Vec::new();
        unfold(&Module::new(), tree.trim_end_matches(';'), &mut paths);
        // The parent of a module within the file is the file.
        paths.retain(|path| !(line.starts_with(' ') && path[0] == "super"));
        found.append(&mut paths);
    }
    found
}

/// Takes `a::{b, c::d}` apart: `a::b`, `a::c::d`.
fn unfold(before: &Module, tree: &str, found: &mut Vec<Module>) {
    let names = |path: &str| -> Module {
        let names = path.split("::").map(|name| name.split(" as ").next().unwrap().trim());
        let names = names.filter(|name| !name.is_empty() && *name != "self" || before.is_empty());
        before.iter().cloned().chain(names.map(str::to_owned)).collect()
    };
    let Some((path, rest)) = tree.split_once('{') else {
        found.push(names(tree));
        return;
    };
    let (path, rest) = (names(path.trim_end_matches("::")), &rest[..rest.rfind('}').unwrap()]);
    let (mut depth, mut start) = (0, 0);
    for (at, c) in rest.char_indices().chain([(rest.len(), ',')]) {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => {
                if !rest[start..at].trim().is_empty() {
                    unfold(&path, rest[start..at].trim(), found);
                }
                start = at + 1;
            }
            _ => {}
        }
    }
}

/// A way from `from` back to itself.
fn circle<'a>(
    uses: &'a BTreeMap<(String, String), String>,
    way: &mut Vec<&'a str>,
    done: &mut BTreeSet<&'a str>,
) -> bool {
    let at = way[way.len() - 1];
    for (_, to) in uses.keys().filter(|(from, to)| from == at && to != at) {
        if let Some(start) = way.iter().position(|name| name == to) {
            way.drain(..start);
            return true;
        }
        if !done.contains(to.as_str()) {
            way.push(to);
            if circle(uses, way, done) {
                return true;
            }
            way.pop();
        }
    }
    done.insert(at);
    false
}

#[test]
fn imports_have_no_circles() {
    assert_no_circles("src/", 11);
}

#[test]
fn imports_of_the_models_have_no_circles() {
    assert_no_circles("loom-tests/", 1);
}

#[test]
fn imports_of_the_benchmarks_have_no_circles() {
    assert_no_circles("perf/src/", 3);
}

fn assert_no_circles(top: &str, folders_min: usize) {
    let folders = Imports::read(top).by_folder();
    assert!(folders.len() >= folders_min, "found imports in {} folders only", folders.len());
    let mut complaints = Vec::new();
    for (folder, uses) in &folders {
        let mut done = BTreeSet::new();
        for (from, _) in uses.keys() {
            let mut way = vec![from.as_str()];
            if !done.contains(from.as_str()) && circle(uses, &mut way, &mut done) {
                let steps = way.iter().zip(way.iter().cycle().skip(1));
                let places = steps.map(|(one, other)| {
                    format!("\n    {}", uses[&((*one).to_owned(), (*other).to_owned())])
                });
                complaints.push(format!(
                    "{}: {way:?}{}",
                    folder.join("::"),
                    places.collect::<String>()
                ));
                done.extend(way);
            }
        }
    }
    assert!(complaints.is_empty(), "\n{}\n", complaints.join("\n"));
}

#[test]
fn a_layer_uses_only_the_layers_below_it() {
    let below =
        |layer: &str| LAYERS.iter().find(|(name, _)| *name == layer).map(|(_, below)| *below);

    for ((from, to), place) in &Imports::read("src/").by_folder()[&Module::new()] {
        // The manual imports names only for its links.
        let is_allowed = from == "manual"
            || below(to).is_none()
            || below(from).is_some_and(|below| below.contains(&to.as_str()));
        assert!(is_allowed, "{place}, but {to} is not below {from}");
    }
}

#[test]
fn the_rooms_of_the_engine_stand_in_one_order() {
    let order = |room: &str| {
        let found = ROOMS.iter().position(|name| *name == room);
        found.unwrap_or_else(|| panic!("src/engine/{room} has no place in the order"))
    };
    let folders = Imports::read("src/").by_folder();
    let uses = &folders[&vec!["engine".to_owned()]];
    let wrong: Vec<&String> = uses
        .iter()
        .filter(|((from, to), _)| order(from) < order(to))
        .map(|(_, place)| place)
        .collect();
    assert!(wrong.is_empty(), "imports from rooms that come later:\n{wrong:#?}");
}
