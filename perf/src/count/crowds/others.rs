//! The handles beside which a scene counts its calls: few or many, of the present or of the past.

use mainspring::Engine;

use super::meter::Outcome;

const FEW: usize = 10;
const MANY: usize = 10_000;

/// The other handles of a scene.
#[derive(Clone, Copy)]
pub(super) struct Others {
    /// The head of their column.
    pub(super) name: &'static str,
    pub(super) made: usize,
    /// So many stay. They are the newest ones, whose keys keep each table at its greatest length.
    pub(super) kept: usize,
    /// Each one that can send, or be sent to, has had a message.
    pub(super) have_sent: bool,
}

impl Others {
    /// The counts beside the first are the measure for the others.
    pub(super) const ALL: [Self; 4] = [
        Self { name: "among 10", made: FEW, kept: FEW, have_sent: true },
        Self { name: "among 10,000", made: MANY, kept: MANY, have_sent: true },
        Self { name: "10,000 yet to send", made: MANY, kept: MANY, have_sent: false },
        Self { name: "3 left of 10,000", made: MANY, kept: 3, have_sent: true },
    ];

    pub(super) fn are_many(self) -> bool {
        self.kept > FEW
    }

    /// [Makes](Self::make) the handles, and [keeps](Self::keep) those that stay.
    pub(super) fn crowd<T>(
        self,
        engine: &Engine,
        make: impl FnMut() -> Outcome<T>,
    ) -> Outcome<&'static mut [T]> {
        Ok(self.keep(engine, self.make(make)?))
    }

    /// Returns all handles of the peak.
    pub(super) fn make<T>(self, make: impl FnMut() -> Outcome<T>) -> Outcome<Vec<T>> {
        std::iter::repeat_with(make).take(self.made).collect()
    }

    /// Drops the handles that do not stay. The others are never dropped, because that would only prolong the child.
    pub(super) fn keep<T>(self, engine: &Engine, mut handles: Vec<T>) -> &'static mut [T] {
        if self.kept < self.made {
            handles.drain(..self.made - self.kept);
            engine.run_until_idle();
        }
        handles.leak()
    }
}
