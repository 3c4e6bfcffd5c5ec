//! What a command creates for private data is closed to other users. What its user has made keeps its rights.

use std::os::unix::fs::PermissionsExt;

use super::route::workspace::{AssertStatus, Workspace};

fn modes<const N: usize>(script: &str, names: [&str; N]) -> [u32; N] {
    let workspace = Workspace::new();
    workspace.shell(&format!("set -e; umask 022; {script}")).succeeds();
    names.map(|name| workspace.path(name).metadata().unwrap().permissions().mode() & 0o777)
}

#[test]
fn only_a_new_folder_of_a_journal_gets_the_mode_700() {
    let script = "mkdir old; for it in new old; do echo a | mainspring journal append $it; done
        mainspring journal copy new copy";
    assert_eq!(modes(script, ["new", "copy", "old", "old/head"]), [0o700, 0o700, 0o755, 0o644]);
}

#[test]
fn only_an_empty_file_for_a_secret_gets_the_mode_600() {
    let script = "mainspring secret > new; echo > old; mainspring secret >> old";
    assert_eq!(modes(script, ["new", "old"]), [0o600, 0o644]);
}
