//! The README shows the example `hello`, and its comments are what it prints.

const PROGRAM: &str = include_str!("../plain/hello.rs");

#[test]
fn the_readme_has_this_program() {
    let program = &PROGRAM[PROGRAM.find("use ").unwrap()..];
    assert!(include_str!("../../../README.md").contains(&format!("```rust\n{program}```")));
}

#[test]
fn the_program_prints_what_its_comments_say() {
    let output = crate::example("hello").output().unwrap();
    assert!(output.status.success());

    let prints = PROGRAM.lines().filter(|line| line.contains("println!"));
    let comments: Vec<_> = prints.map(|line| line.split_once("// ").unwrap().1).collect();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert_eq!(printed.lines().collect::<Vec<_>>(), comments);
}
