//! The plain journal beside the last source without streams, which comes from the history of the clone.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use gauge::Better;

use crate::{Result, Row};

const COMMIT: &str = "587662c0";

const MANIFEST: &str = r#"
package = { name = "earlier-journal", edition = "2024" }
workspace = { exclude = ["source"] }

[dependencies]
mainspring = { path = "source", features = ["journal"] }
serde = { version = "1", features = ["derive"] }
"#;

const MAIN: &str = "
#![allow(dead_code)]
mod logs;
mod plain;
use plain::main;
type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;
";

fn output_of(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output()?;
    if output.status.success() {
        Ok(String::from_utf8(output.stdout)?)
    } else {
        Err(format!("{command:?} has failed").into())
    }
}

/// Builds `plain` with the earlier source, and with the profile and the dependencies of this program.
fn build(own: &Path) -> Result<PathBuf> {
    let target = own.ancestors().nth(2).ok_or("this program is in no folder of cargo")?;
    let folder = target.join(format!("journal-{COMMIT}"));
    fs::create_dir_all(folder.join("src"))?;
    let archive = folder.join("source.tar");
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    output_of(
        Command::new("git")
            .args(["-C", root, "archive", "--prefix=source/", COMMIT, "-o"])
            .arg(&archive),
    )?;
    output_of(Command::new("tar").arg("-xf").arg(&archive).current_dir(&folder))?;
    for (name, text) in [
        ("Cargo.toml", MANIFEST),
        ("Cargo.lock", crate::LOCK),
        ("src/main.rs", MAIN),
        ("src/logs.rs", include_str!("logs.rs")),
        ("src/plain.rs", include_str!("plain.rs")),
    ] {
        fs::write(folder.join(name), text)?;
    }

    let profile = if cfg!(debug_assertions) { "dev" } else { "release" };
    output_of(
        Command::new("cargo")
            .args(["build", "--profile", profile, "--target-dir"])
            .arg(target)
            .current_dir(folder),
    )?;
    Ok(own.with_file_name("earlier-journal"))
}

pub(crate) fn rows() -> Result<Vec<Row<'static>>> {
    let own = env::current_exe()?;
    let earlier = build(&own)?;
    let row = |what, better, kind: &'static str| {
        let run = |program: PathBuf| {
            move |folder: &Path| {
                Ok(output_of(Command::new(&program).args(["--plain", kind]).arg(folder))?
                    .trim()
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
