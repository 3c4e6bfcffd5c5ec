//! `Alarm`: how a waiter wakes an event loop.

use std::ffi::{c_int, c_void};
#[cfg(unix)]
use std::io::{self, Read, Write};
#[cfg(unix)]
use std::os::{fd::AsRawFd, unix::net::UnixStream};
use std::ptr;

use crate::ffi::arguments::invalid;
use crate::ffi::status::Outcome;
use crate::ffi::status::mainspring_status::MAINSPRING_SYSTEM;

pub(super) enum Alarm {
    /// The context is an exposed address: the caller promises that any thread may use it.
    Callback(extern "C" fn(*mut c_void), usize),
    /// Both ends close together, so a write raises no SIGPIPE.
    #[cfg(unix)]
    Socket { reader: UnixStream, writer: UnixStream },
}

impl Alarm {
    pub(super) fn callback(wake: extern "C" fn(*mut c_void), context: *mut c_void) -> Self {
        Self::Callback(wake, context.expose_provenance())
    }

    #[cfg(unix)]
    pub(super) fn descriptor() -> Outcome<Self> {
        let open = || -> io::Result<Self> {
            let (reader, writer) = UnixStream::pair()?;
            reader.set_nonblocking(true)?;
            writer.set_nonblocking(true)?;
            Ok(Self::Socket { reader, writer })
        };
        open().map_err(|error| MAINSPRING_SYSTEM.because(error))
    }

    #[cfg(not(unix))]
    pub(super) fn descriptor() -> Outcome<Self> {
        Err(MAINSPRING_SYSTEM
            .because("this system has no descriptors: use a waiter with a callback"))
    }

    pub(super) fn number(&self) -> Outcome<c_int> {
        match self {
            Self::Callback(..) => Err(invalid("the waiter has a callback, and no descriptor")),
            #[cfg(unix)]
            Self::Socket { reader, .. } => Ok(reader.as_raw_fd()),
        }
    }

    pub(super) fn ring(&self) {
        match self {
            Self::Callback(wake, context) => wake(ptr::with_exposed_provenance_mut(*context)),
            // A socket that is full is readable already.
            #[cfg(unix)]
            Self::Socket { writer, .. } => drop((&*writer).write(&[1])),
        }
    }

    pub(super) fn clear(&self) {
        #[cfg(unix)]
        if let Self::Socket { reader, .. } = self {
            while (&*reader).read(&mut [0; 256]).is_ok_and(|len| len > 0) {}
        }
    }
}
