//! Keeps the compiler's incremental cache usable when a build is interrupted.
//!
//! A compiler that is killed while it optimises can damage its cache. Each later build then fails with undefined
//! symbols (rust-lang/rust#81280). So the cache stays only after a build that has succeeded.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::failure::Failure;

/// A build that has begun. A file records it, since this process may be killed together with the compiler.
#[derive(Debug)]
pub(crate) struct UnfinishedBuild {
    marker: PathBuf,
}

impl UnfinishedBuild {
    /// Records a build in cargo's target folder. Removes the caches there if the build before it has not succeeded.
    pub(crate) fn begin(target: &Path) -> Result<Self, Failure> {
        let marker = target.join("unfinished");
        if marker.exists() {
            remove_caches(target)?;
        }
        fs::create_dir_all(target).map_err(Failure::at(target))?;
        File::create(&marker).map_err(Failure::at(&marker))?;
        Ok(Self { marker })
    }

    /// Lets the next build use the caches.
    pub(crate) fn succeed(self) -> Result<(), Failure> {
        fs::remove_file(&self.marker).map_err(Failure::at(&self.marker))
    }
}

/// Removes the cache of each profile. The compiled dependencies stay, so that short runs still make progress.
fn remove_caches(target: &Path) -> Result<(), Failure> {
    for profile in fs::read_dir(target).map_err(Failure::at(target))? {
        let cache = profile.map_err(Failure::at(target))?.path().join("incremental");
        if cache.exists() {
            fs::remove_dir_all(&cache).map_err(Failure::at(&cache))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_stays_only_after_a_build_that_has_succeeded() {
        let target = std::env::temp_dir().join(format!("seeded-cache-{}", std::process::id()));
        let folders = ["loom/incremental/mainspring", "loom/deps"].map(|name| target.join(name));
        let kept_for_next_build = || {
            UnfinishedBuild::begin(&target).unwrap();
            folders.each_ref().map(|folder| folder.exists())
        };

        let first = UnfinishedBuild::begin(&target).unwrap();
        folders.iter().try_for_each(fs::create_dir_all).unwrap();
        first.succeed().unwrap();
        let after_success = kept_for_next_build();
        let after_interruption = kept_for_next_build();
        fs::remove_dir_all(&target).unwrap();

        assert_eq!(after_success, [true, true]);
        assert_eq!(after_interruption, [false, true]);
    }
}
