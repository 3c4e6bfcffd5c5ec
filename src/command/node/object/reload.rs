//! `Reloads`: the files of a listener or a connector that SIGHUP reads again.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};

use crate::command::node::early_end::Reload;
use crate::command::node::error::Error;
use crate::command::terminal::say;

/// Signals are caught before the target starts, so a reload waits for it.
pub(super) struct Reloads<T>(Arc<OnceLock<Weak<T>>>);

/// What a reload reads, as its messages name it.
#[derive(Clone, Copy)]
pub(super) enum Noun {
    Singular(&'static str),
    Plural(&'static str),
}

impl<T: Send + Sync + 'static> Reloads<T> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    pub(super) fn set_target(&self, target: &Arc<T>) {
        self.0.get_or_init(|| Arc::downgrade(target));
    }

    /// Returns a reload that calls `load`, and tells the user the result.
    pub(super) fn of(
        &self,
        noun: Noun,
        load: impl Fn(&T) -> Result<(), Error> + Send + 'static,
    ) -> Reload {
        let (what, done, failed) = match noun {
            Noun::Singular(what) => (what, "is reloaded", "stays as it was"),
            Noun::Plural(what) => (what, "are reloaded", "stay as they were"),
        };
        let target = self.0.clone();
        Box::new(move || match target.wait().upgrade().map(|target| load(&target)) {
            Some(Ok(())) => say(format_args!("note: the {what} {done}")),
            Some(Err(error)) => say(format_args!("warning: the {what} {failed}: {error}")),
            None => {}
        })
    }
}

/// Returns the path if it can be read again, which a pipe cannot.
pub(super) fn regular_file(path: &Option<PathBuf>) -> Option<PathBuf> {
    path.clone().filter(|path| path.is_file())
}
