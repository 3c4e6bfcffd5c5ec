//! A process that forks after it has opened a journal keeps the lock, and only one of the two processes writes.
//!
//! A child has copies of the locks of all threads. So this program has only one test.

#![cfg(all(target_os = "linux", feature = "journal", not(loom)))]
#![expect(unsafe_code, reason = "fork")]

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use mainspring::Engine;
use mainspring::journal::{Builder, Error, Journal, Raw};

/// Starts the journal, and stores one record.
fn store(builder: Builder<Vec<u8>>) -> Result<Journal<Vec<u8>>, Error> {
    let engine = Engine::builder().start_after(builder.last()).build().unwrap();
    let (mut sender, input) = engine.channel();
    let journal = builder.input(input, |it| it).start(&engine)?;
    journal.wait_for(sender.send_stamped(vec![7]).unwrap())?;
    Ok(journal)
}

/// Forks. The function that is returned has the child run `act` on its copy of the value, and returns the result.
fn fork<T>(value: T, act: fn(T) -> bool) -> (T, impl FnOnce() -> bool) {
    let (mut parent, mut child) = UnixStream::pair().unwrap();
    // SAFETY: the child ends without returning to the harness.
    if unsafe { libc::fork() } == 0 {
        drop(parent);
        let result = child.read_exact(&mut [0]).is_ok() && act(value);
        child.write_all(&[result.into()]).ok();
        // SAFETY: the call has no conditions.
        unsafe { libc::_exit(0) };
    }
    let ask = move || {
        let mut result = [0];
        parent.write_all(&[0]).and_then(|()| parent.read_exact(&mut result)).unwrap();
        result == [1]
    };
    (value, ask)
}

#[test]
fn a_fork_keeps_the_lock_and_has_one_writer() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Journal::open(folder.path(), "test/1", Raw);
    let is_locked = || matches!(open(), Err(Error::InUse { .. }));

    let (builder, daemon_stores) = fork(open().unwrap(), |it| store(it).is_ok());
    drop(builder);
    assert!(is_locked() && daemon_stores());

    let is_refused = |builder| matches!(store(builder), Err(Error::InUse { .. }));
    let (builder, is_refused_beside) = fork(open().unwrap(), is_refused);
    let (builder, is_refused_after) = fork(builder, is_refused);
    let journal = store(builder).unwrap();
    assert!(is_refused_beside() && is_locked());
    journal.close().unwrap();
    assert!(is_refused_after());
    assert_eq!(open().unwrap().last().get(), 2);
}
