//! `mainspring.h` is what cbindgen makes of `src/ffi`, says what each function needs said, and is tested and explained.

#![cfg(not(loom))]

use std::fs;
use std::path::{Path, PathBuf};

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(file)
}

fn generated() -> String {
    let config = cbindgen::Config::from_file(path("src/ffi/cbindgen.toml")).unwrap();
    let bindings = cbindgen::Builder::new().with_config(config).with_src(path("src/ffi/mod.rs"));
    let mut header = Vec::new();
    bindings.generate().unwrap().write(&mut header);
    String::from_utf8(header).unwrap()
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
fn the_test_in_c_calls_each_function() {
    let test = fs::read_to_string(path("tests/c/each_function.c")).unwrap();
    let is_missing = |name: &String| !test.contains(&format!("{name}("));
    assert_eq!(
        functions().into_iter().map(|it| it.0).filter(is_missing).collect::<Vec<_>>(),
        [""; 0]
    );
}

#[test]
fn the_guide_has_its_program_and_names_only_what_there_is() {
    let (guide, header) = (fs::read_to_string(path("docs/c.md")).unwrap(), generated());
    assert!(guide.contains(&fs::read_to_string(path("tests/c/clock.c")).unwrap()));
    for word in guide.split(|c: char| !c.is_ascii_alphanumeric() && c != '_') {
        assert!(!word.to_lowercase().starts_with("mainspring_") || header.contains(word), "{word}");
    }
}
