//! Writes the figures of `perf/measured` into the manual of the repository in the current folder.

use std::path::Path;
use std::process::ExitCode;
use std::{env, fs, io};

fn main() -> ExitCode {
    if env::args_os().len() > 1 {
        eprintln!("gauge takes no arguments: it writes perf/measured into the manual");
        return ExitCode::from(2);
    }
    match write() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn write() -> io::Result<()> {
    for page in gauge::stale_pages(Path::new("."))? {
        fs::write(page.path, page.text)?;
        eprintln!("wrote {}", page.path);
    }
    Ok(())
}
