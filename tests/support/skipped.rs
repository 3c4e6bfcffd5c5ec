//! Tells that a test has left out a part, because the machine lacks something for it.

use std::fs::OpenOptions;
use std::io::{self, Write};

/// Names what is left out, on standard error and in the file `MAINSPRING_SKIPPED`, which the scripts of `.ci` list.
pub(crate) fn skip(what: &str) {
    // The harness would hide what `eprintln` writes. Each line is one write, because tests run side by side.
    io::stderr().write_all(format!("SKIPPED: {what}\n").as_bytes()).unwrap();
    if let Some(list) = std::env::var_os("MAINSPRING_SKIPPED") {
        let mut list = OpenOptions::new().create(true).append(true).open(list).unwrap();
        list.write_all(format!("{what}\n").as_bytes()).unwrap();
    }
}
