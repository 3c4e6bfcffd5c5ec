//! The limit on open files. A process begins with about a thousand, and may take many more.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit towards `wanted`, as far as the system allows. Returns the limit that is in force then.
pub(crate) fn raise_file_limit(wanted: u64) -> u64 {
    let Rlimit { current: Some(limit), maximum } = getrlimit(Resource::Nofile) else {
        return u64::MAX;
    };
    let raised = wanted.min(maximum.unwrap_or(u64::MAX));
    let set = || setrlimit(Resource::Nofile, Rlimit { current: Some(raised), maximum });
    if raised > limit && set().is_ok() { raised } else { limit }
}
