//! `mainspring.h` is what cbindgen makes of `src/ffi`, says what each function needs said, and is tested and explained.
//! It keeps what was released.

#![cfg(not(loom))]

#[expect(
    dead_code,
    non_camel_case_types,
    unsafe_code,
    reason = "as in src/ffi, which uses all of it"
)]
#[path = "../src/ffi/status.rs"]
mod status; // for its unit test

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const ENUM_BASE: &str = " MAINSPRING_ENUM_BASE";

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

fn generated() -> String {
    let config = cbindgen::Config::from_file(path("src/ffi/cbindgen.toml")).unwrap();
    let bindings = cbindgen::Builder::new().with_config(config).with_src(path("src/ffi/mod.rs"));
    let mut header = Vec::new();
    bindings.generate().unwrap().write(&mut header);

    // cbindgen's own form of a fixed type would change the released types in C.
    let with_base = |line: &str| match line.starts_with("typedef enum") {
        true => line.replace(" {", &format!("{ENUM_BASE} {{")),
        false => line.to_owned(),
    };
    String::from_utf8(header).unwrap().split_inclusive('\n').map(with_base).collect()
}

/// The name and the comment of each function.
fn functions() -> Vec<(String, String)> {
    let header = generated();
    let declarations = header.split_once("extern \"C\" {").unwrap().1.split("/**").skip(1);
    let split = |declaration: &str| {
        let (comment, signature) = declaration.split_once("*/").unwrap();
        let name = signature.split('(').next().unwrap().rsplit([' ', '*']).next().unwrap();
        (name.to_owned(), comment.replace("\n *", "").to_lowercase())
    };
    let functions: Vec<_> = declarations.map(split).collect();
    assert_eq!(functions.len(), header.matches(");\n").count(), "a function has no comment");
    functions
}

#[test]
fn the_header_is_that_of_the_source() {
    if std::env::var_os("MAINSPRING_WRITE_HEADER").is_some() {
        fs::write(path("src/ffi/mainspring.h"), generated()).unwrap();
    }
    let is_current = fs::read_to_string(path("src/ffi/mainspring.h")).unwrap() == generated();
    assert!(is_current, "MAINSPRING_WRITE_HEADER=1 lets this test write the header");
}

/// Splits a header into the parts on which a compiled program relies: constants, members of enums, whole structs,
/// other types, and functions. Comments and spacing do not count.
fn declarations(header: &str) -> BTreeSet<String> {
    let header = header.replace(ENUM_BASE, "");
    let code: String =
        header.split("/*").map(|it| it.split_once("*/").map_or(it, |it| it.1)).collect();
    let mut declarations = BTreeSet::new();
    let mut words = Vec::new();
    let mut enum_line = None;
    for line in code.lines().map(str::trim_end).filter(|line| !line.is_empty()) {
        if line.starts_with("#define") {
            declarations.insert(line.to_owned());
        } else if line.starts_with('#') || line.contains("extern \"C\"") {
            continue;
        } else if line.starts_with("typedef enum") {
            enum_line = Some(line);
        } else if let Some(name) = enum_line {
            // An enum may get further members. A struct may not: its callers allocate it.
            declarations.insert(format!("{name}{line}"));
            enum_line = enum_line.filter(|_| !line.starts_with('}'));
        } else {
            words.extend(line.split_whitespace());
            let is_in_struct = words.contains(&"{") && !words.contains(&"}");
            if line.ends_with(';') && !is_in_struct {
                declarations.insert(std::mem::take(&mut words).join(" "));
            }
        }
    }
    declarations
}

/// The released declarations that a header lacks.
fn broken_by(header: &str) -> Vec<String> {
    let released = declarations(&fs::read_to_string(path("tests/c/released.h")).unwrap());
    released.difference(&declarations(header)).cloned().collect()
}

#[test]
fn the_header_keeps_each_released_function_layout_and_number() {
    assert_eq!(broken_by(&generated()), [""; 0]);
}

#[test]
fn each_kind_of_break_in_the_header_is_found_and_an_addition_is_none() {
    let released = fs::read_to_string(path("tests/c/released.h")).unwrap();
    for (from, to, breaks) in [
        ("mainspring_version(void)", "mainspring_release(void)", 1),
        ("exposer, uint32_t capacity", "exposer, uint64_t capacity", 1),
        ("  uint64_t term;\n  uint64_t home;", "  uint64_t home;\n  uint64_t term;", 1),
        ("  uint64_t missing;", "  uint64_t missing;\n  uint64_t more;", 1),
        ("MAINSPRING_GAP = 2", "MAINSPRING_GAP = 3", 1),
        ("MAINSPRING_FOREVER -1", "MAINSPRING_FOREVER -2", 1),
        ("const char *mainspring_text;", "const void *mainspring_text;", 1),
        ("MAINSPRING_GAP = 2,", "MAINSPRING_GAP = 2,\n  MAINSPRING_MORE = 3,", 0),
        ("mainspring_version(void);", "mainspring_version(void);\nint mainspring_more(void);", 0),
    ] {
        assert!(released.contains(from), "{from}");
        assert_eq!(broken_by(&released.replace(from, to)).len(), breaks, "{to}");
    }
}

#[test]
fn each_function_says_who_owns_what_blocks_and_which_threads_may_call() {
    for (name, comment) in functions() {
        assert!(name.starts_with("mainspring_"), "{name}");
        for words in [
            &["owns", "keeps", "caller's", "frees", "lives"][..],
            &["block"],
            &["any threads", "one thread"],
        ] {
            assert!(
                words.iter().any(|word| comment.contains(word)),
                "{name} says none of {words:?}"
            );
        }
    }
}

#[test]
fn each_handle_says_whether_it_is_for_two_threads() {
    let header = generated();
    let listed = header.split_once("not for two threads").unwrap().1.split('.').next().unwrap();
    let handles: Vec<_> = (header.split("/**"))
        .filter_map(|item| item.split_once("*/\ntypedef struct mainspring_"))
        .filter(|(_, declaration)| !declaration.contains('{'))
        .collect();
    assert_eq!(handles.len(), header.matches("_free(").count());

    for (comment, declaration) in handles {
        let name = declaration.split(' ').next().unwrap();
        let is_listed = listed.split([' ', ',']).any(|word| word == name);
        let rule = if is_listed { "One thread at a time" } else { "Any threads" };
        assert!(comment.contains(rule), "{name} does not say: {rule}");
    }
}

#[test]
fn the_header_has_the_version_of_the_crate() {
    let declarations = declarations(&generated());
    for line in [
        concat!("#define MAINSPRING_VERSION \"", env!("CARGO_PKG_VERSION"), "\""),
        concat!("#define MAINSPRING_VERSION_MAJOR ", env!("CARGO_PKG_VERSION_MAJOR")),
        concat!("#define MAINSPRING_VERSION_MINOR ", env!("CARGO_PKG_VERSION_MINOR")),
        concat!("#define MAINSPRING_VERSION_PATCH ", env!("CARGO_PKG_VERSION_PATCH")),
    ] {
        assert!(declarations.contains(line), "src/ffi/cbindgen.toml lacks {line}");
    }
}

#[test]
fn the_tests_in_c_call_each_function() {
    let read = |name| fs::read_to_string(path("tests/c").join(name)).unwrap();
    let test = ["check.h", "released.c", "embedding.c", "services.c"].map(read).concat();
    let is_missing = |name: &String| !test.contains(&format!("{name}("));
    assert_eq!(
        functions().into_iter().map(|it| it.0).filter(is_missing).collect::<Vec<_>>(),
        [""; 0]
    );
}

#[test]
fn the_guide_has_its_program_and_names_only_what_there_is() {
    let (guide, header) = (fs::read_to_string(path("docs/c.md")).unwrap(), generated());
    assert!(guide.contains(&fs::read_to_string(path("docs/examples/c/clock.c")).unwrap()));
    let server = fs::read_to_string(path("docs/examples/c/serve.c")).unwrap();
    let start = server.find("static sigset_t").unwrap();
    let end = server.find("\nstatic void serve_until").unwrap();
    assert!(guide.contains(&format!("```c\n{}```", &server[start..end])));
    let pages = guide + &fs::read_to_string(path("docs/porting.md")).unwrap();
    for word in pages.split(|c: char| !c.is_ascii_alphanumeric() && c != '_') {
        assert!(!word.to_lowercase().starts_with("mainspring_") || header.contains(word), "{word}");
    }
}
