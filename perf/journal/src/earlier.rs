//! The plain journal beside the last source without streams, which comes from the history of the clone.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use gauge::{Better, Program, Source, output_of};

use crate::{Result, Row};

const COMMIT: &str = "587662c0";

/// `plain` alone, with the profile of this program.
const PLAIN: Program<'_> = Program {
    name: "journal",
    features: &["journal"],
    manifest: r#"serde = { version = "1", features = ["derive"] }"#,
    main: concat!(
        "#![allow(dead_code)]",
        concat!("#[path = r\"", env!("CARGO_MANIFEST_DIR"), "/src/logs.rs\"] mod logs;"),
        concat!("#[path = r\"", env!("CARGO_MANIFEST_DIR"), "/src/plain.rs\"] mod plain;"),
        "use plain::main;",
        "type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;",
    ),
    profile: if cfg!(debug_assertions) { "dev" } else { "release" },
};

pub(crate) fn rows() -> Result<Vec<Row<'static>>> {
    let own = env::current_exe()?;
    let earlier = Source::of_commit(COMMIT)?.build(&PLAIN, None)?;
    let row = |what, better, kind: &'static str| {
        let run = |program: PathBuf| {
            move |folder: &Path| {
                Ok(output_of(Command::new(&program).args(["--plain", kind]).arg(folder))?
                    .parse()?)
            }
        };
        Row::new(what, better, run(own.clone()))
            .beside("the source without streams", run(earlier.clone()))
    };
    Ok(vec![
        row("plain journal: stream, records/s", Better::More, "stream"),
        row("plain journal: one record, µs", Better::Less, "single"),
    ])
}
