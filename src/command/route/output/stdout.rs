//! Standard output, and whether it was open when the process started.
//!
//! Before `main`, Rust's runtime puts `/dev/null` in the place of a closed standard output. A run would then lose every
//! line and report success. Only code that runs earlier can tell that from a `/dev/null` that the user has chosen.

#![allow(unsafe_code, reason = "a function that runs before `main`")]

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::command::input::ProtectedFiles;
use crate::command::route::error::Error;

/// Relaxed: it is written before the process has a second thread.
static WAS_CLOSED: AtomicBool = AtomicBool::new(false);

/// # Safety
///
/// The loader calls each entry of this section as a C function. This one needs nothing of Rust's runtime.
#[cfg_attr(target_vendor = "apple", unsafe(link_section = "__DATA,__mod_init_func"))]
#[cfg_attr(not(target_vendor = "apple"), unsafe(link_section = ".init_array"))]
#[used]
static BEFORE_MAIN: extern "C" fn() = note_closed;

extern "C" fn note_closed() {
    // SAFETY: F_GETFD takes no pointer, changes nothing, and is defined for a closed descriptor.
    let flags = unsafe { libc::fcntl(libc::STDOUT_FILENO, libc::F_GETFD) };
    WAS_CLOSED.store(flags == -1, Ordering::Relaxed);
}

/// Fails if the process has started without a standard output.
pub(crate) fn check_stdout() -> Result<(), Error> {
    if WAS_CLOSED.load(Ordering::Relaxed) { Err(Error::ClosedStdout) } else { Ok(()) }
}

/// Returns standard output without a buffer. If it is a file, it must not be an input.
pub(crate) fn open_stdout(protected: &mut ProtectedFiles) -> Result<File, Error> {
    check_stdout()?;
    let failed = |source| Error::Prepare { path: "standard output".into(), source };
    let file = File::from(io::stdout().as_fd().try_clone_to_owned().map_err(failed)?);
    let metadata = file.metadata().map_err(failed)?;
    if metadata.is_file() {
        protected.add(&metadata, "standard output".into());
    }
    Ok(file)
}
