//! Do two builds work together? `tests/compat/run` builds this program in both trees, and starts it.
//!
//! So it uses only what the first release has. `trials` lists what is tried, `process` runs the programs, and `typed`
//! has the programs that use the library.

#![allow(clippy::print_stdout, reason = "the program reports, and its parts talk through pipes")]

mod process;
mod trials;
mod typed;

use std::path::Path;
use std::process::ExitCode;

use process::{Build, Outcome};

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let outcome = match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["try", old, new] => try_all(Path::new(old), Path::new(new)),
        ["ask"] => typed::ask(),
        ["answer"] => typed::answer(),
        ["refuse", role] => typed::refuse(role == "subscriber"),
        _ => Err("start this program with tests/compat/run".into()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn try_all(old: &Path, new: &Path) -> Outcome {
    let mut failures = 0;
    for (name, trial) in trials::ALL {
        for (direction, from, to) in [("old to new", old, new), ("new to old", new, old)] {
            let home = tempfile::tempdir()?;
            match trial(&Build::new(from, home.path()), &Build::new(to, home.path())) {
                Ok(()) => println!("ok     {direction}  {name}"),
                Err(error) => {
                    println!("FAILS  {direction}  {name}: {error}");
                    failures += 1;
                }
            }
        }
    }

    let total = 2 * trials::ALL.len();
    if failures > 0 {
        return Err(format!("{failures} of {total} trials have failed").into());
    }
    println!("all {total} trials hold");
    Ok(())
}
