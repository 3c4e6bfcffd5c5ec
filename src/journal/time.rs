//! The time of a journal: that of the system's clock, unless that is behind.
//!
//! Then the time goes on by the monotonic clock, a little slower. So timers fire, and a small lead disappears.

use std::time::{Duration, SystemTime};

use super::files::Folder;

/// While it is ahead, the journal's time loses one second in so many.
const SLOWDOWN: u32 = 100;

pub(super) struct TimeSource {
    folder: Folder,
    /// The last time that was taken from the system's clock, or from the last record.
    anchor: SystemTime,
    /// The monotonic clock at that moment, or a little later.
    anchored_at: Duration,
}

impl TimeSource {
    /// Goes on from the time of the last record.
    pub(super) fn after(last: SystemTime, folder: Folder) -> Self {
        Self { anchor: last, anchored_at: folder.monotonic(), folder }
    }

    /// Returns the journal's time, and how far that is ahead of the system's clock.
    pub(super) fn read(&self) -> (SystemTime, Duration) {
        // In this order, a thread that is suspended between the two clocks gains no lead.
        let elapsed = self.folder.monotonic().saturating_sub(self.anchored_at);
        let system = self.folder.now();
        let time = system.max(self.anchor + (elapsed - elapsed / SLOWDOWN));
        (time, time.duration_since(system).unwrap_or_default())
    }

    /// Returns the time for the next block. It never falls.
    pub(super) fn assign(&mut self) -> SystemTime {
        let (time, lead) = self.read();
        if lead.is_zero() {
            (self.anchor, self.anchored_at) = (time, self.folder.monotonic());
        }
        time
    }
}
