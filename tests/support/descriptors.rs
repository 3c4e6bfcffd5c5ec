//! Descriptors for the tests that open hundreds of connections. By default, a Mac allows a process only 256.

/// Raises the limit of the whole process as far as the system allows.
pub(crate) fn allow_many_descriptors() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

        let maximum = getrlimit(Resource::Nofile).maximum;
        // A Mac has no hard limit, but may refuse a soft limit that is infinite.
        setrlimit(Resource::Nofile, Rlimit { current: maximum.or(Some(16_384)), maximum }).unwrap();
    }
}
