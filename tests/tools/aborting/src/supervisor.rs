//! A supervisor restarts a child after an error, and the child's panic ends the process.

use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::{env, io};

use mainspring::supervise::{Child, Supervisor};

const ROLE: &str = "supervisor";
const SIGABRT: i32 = 6;

/// Runs the supervisor in a second process of this program.
pub(crate) fn check() -> io::Result<()> {
    if env::args().any(|word| word == ROLE) {
        let child =
            Child::thread("a", |cx| cx.last_end().map_or(Err("once"), |end| panic!("{end}")));
        Supervisor::builder("root").child(child).start_blocking().unwrap().ended().wait();
        return Err(io::Error::other("the process has outlived a panic"));
    }

    let output = Command::new(env::current_exe()?).arg(ROLE).output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("failed: once"), "{said}");
    assert_eq!(output.status.signal(), Some(SIGABRT), "{said}");
    Ok(())
}
