//! Builds the scenarios with the library of the checkout, or with that of a commit from the clone's history.
//!
//! ```text
//!  target/sources/COMMIT/            the files of a commit
//!  target/sources/against-COMMIT/    a package that joins the scenarios with these files
//!  target/sources/target/            all builds, which share their other dependencies
//! ```
//!
//! Each package has Cargo's default profiles, and the versions of `perf/Cargo.lock`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// One version of the library's source.
#[derive(Debug)]
pub(crate) struct Source {
    name: String,
    folder: PathBuf,
}

/// The scenarios are a library, so that a further layout compiles only a `main` of one line.
const MANIFEST: &str = concat!(
    concat!("gauge = { path = '", env!("CARGO_MANIFEST_DIR"), "/../gauge' }\n"),
    "rustix = { version = '1.1', default-features = false, features = ['std', 'thread'] }\n",
    "serde = { version = '1', features = ['derive'] }\n",
    "tokio = { version = '1', default-features = false, features = ['rt-multi-thread'] }\n",
    "[lib]\n",
    "name = 'scenarios'\n",
    concat!("path = '", env!("CARGO_MANIFEST_DIR"), "/src/scenarios/lib.rs'\n"),
);

impl Source {
    /// The files of the checkout, with the changes that are not committed.
    pub(crate) fn checkout() -> Self {
        Self { name: "checkout".into(), folder: ROOT.into() }
    }

    /// Unpacks a commit, which can have any name that git knows.
    /// Fails if the clone lacks the commit, or if git or tar fails.
    pub(crate) fn of_commit(commit: &str) -> io::Result<Self> {
        let is_shallow = output_of(git().args(["rev-parse", "--is-shallow-repository"]))? == "true";
        let find = ["rev-parse", "--quiet", "--verify", "--end-of-options"];
        let Ok(hash) = output_of(git().args(find).arg(format!("{commit}^{{commit}}"))) else {
            let hint = if is_shallow { ": `git fetch --unshallow` brings the history" } else { "" };
            return Err(io::Error::other(format!("this clone has no commit {commit}{hint}")));
        };

        // The folder gets its name when it is complete.
        let folder = in_target(&hash);
        if !folder.exists() {
            let (part, archive) = (folder.with_extension("part"), folder.with_extension("tar"));
            fs::create_dir_all(&part)?;
            output_of(git().args(["archive", &hash, "--output"]).arg(&archive))?;
            output_of(Command::new("tar").arg("-xf").arg(&archive).current_dir(&part))?;
            fs::remove_file(archive)?;
            fs::rename(part, &folder)?;
        }
        Ok(Self { name: hash[..8].into(), folder })
    }

    /// Returns `checkout`, or the first eight digits of the commit.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Builds the scenarios, and returns the path of their program. The next build with this source replaces the file.
    ///
    /// A `layout` is the seed with which the linker shuffles the functions. Only the default linker of Linux on x86-64
    /// can do that; elsewhere, the seed has no effect.
    /// Fails if the program does not compile. Cargo has printed the reason then.
    pub(crate) fn build(&self, layout: usize) -> io::Result<PathBuf> {
        // In a shared folder, cargo takes two packages with one name for the same one.
        let name = format!("against-{}", self.name);
        let package = in_target(&name);
        let manifest = format!(
            "package = {{ name = {name:?}, edition = \"2024\" }}\nworkspace = {{}}\n\n[dependencies]\n\
             mainspring = {{ path = {:?}, features = ['journal', 'tokio'] }}\n{MANIFEST}",
            self.folder.canonicalize()?,
        );
        fs::create_dir_all(package.join("src"))?;
        fs::write(package.join("Cargo.toml"), manifest)?;
        fs::write(package.join("src/main.rs"), "fn main() { scenarios::main() }")?;
        fs::copy(Path::new(ROOT).join("perf/Cargo.lock"), package.join("Cargo.lock"))?;

        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["rustc", "--quiet", "--bin", &name, "--release"]);
        cargo.args(["--target-dir", "../target"]).current_dir(package);
        if cfg!(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")) {
            // The seed 0 would be a random one.
            cargo.arg("--").arg(format!("-Clink-arg=-Wl,--shuffle-sections=.text*={}", layout + 1));
        }
        output_of(&mut cargo)?;
        Ok(in_target("target/release").join(name))
    }
}

/// Runs a command, and returns what it has printed, without the space around it. Its errors go to stderr.
/// Fails if the command cannot start, or does not succeed.
pub(crate) fn output_of(command: &mut Command) -> io::Result<String> {
    let output = command.stderr(Stdio::inherit()).output();
    let program = Path::new(command.get_program()).file_name().unwrap_or_default().display();
    match output {
        Ok(output) if output.status.success() => {
            Ok(String::from_utf8_lossy(&output.stdout).trim().into())
        }
        Ok(output) => Err(io::Error::other(format!("{program} has failed ({})", output.status))),
        Err(error) => Err(io::Error::new(error.kind(), format!("cannot run {program}: {error}"))),
    }
}

fn git() -> Command {
    let mut git = Command::new("git");
    git.current_dir(ROOT);
    git
}

fn in_target(name: &str) -> PathBuf {
    Path::new(ROOT).join("target/sources").join(name)
}
