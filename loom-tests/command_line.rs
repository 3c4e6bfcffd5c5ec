//! The command line of `cargo loom`: which models run, and whether orderings are weakened.

use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::harness::{Model, Outcome, in_parallel, limit_in_force, run_apart, run_here};
use crate::weaken;

pub(crate) fn main(models: &[Model]) -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["--model", name] => run_here(model_named(models, name), limit_in_force(), false),
        ["--sites", name] => run_here(model_named(models, name), limit_in_force(), true),
        ["--list"] => {
            for model in models {
                println!("{:44} at most {} preemptions", model.name, model.preemptions);
            }
            ExitCode::SUCCESS
        }
        ["--help" | "-h"] => {
            println!(
                "cargo loom -- [NAME…] | --short | --list | --weaken [SITE…] | --weaken-known | --guard NAME…"
            );
            ExitCode::SUCCESS
        }
        ["--short"] => run_all(models, &[], Some(SHORT)),
        ["--weaken-known"] => weaken::known(models),
        ["--guard", names @ ..] => weaken::guard(models, names),
        ["--weaken", only @ ..] => weaken::main(models, only),
        names => run_all(models, names, None),
    }
}

fn model_named<'a>(models: &'a [Model], name: &str) -> &'a Model {
    models.iter().find(|model| model.name == name).expect("a model of that name")
}

/// The limit of `--short`: about half of the models are explored completely, and the others in part.
const SHORT: usize = 1000;

fn run_all(models: &[Model], names: &[&str], limit: Option<usize>) -> ExitCode {
    let chosen: Vec<Model> = models
        .iter()
        .filter(|model| names.is_empty() || names.iter().any(|name| model.name.contains(name)))
        .copied()
        .collect();
    let count = chosen.len();

    let failed = AtomicUsize::new(0);
    in_parallel(chosen, |model| {
        let began = Instant::now();
        let outcome = run_apart(&model, None, limit);
        println!("{:44} {outcome} ({:.1} s)", model.name, began.elapsed().as_secs_f32());
        if !matches!(outcome, Outcome::Held { .. }) {
            failed.fetch_add(1, Ordering::Relaxed);
        }
    });
    let failed = failed.into_inner();
    println!("{} passed, {failed} failed", count - failed);
    if failed == 0 && count > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
