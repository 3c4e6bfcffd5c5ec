//! Follows a stream until this process has claimed it.
//!
//! The mirror stands by only when the replay has caught up. After a difference or a panic, the keeper drops the mirror,
//! and with it any claim. The next mirror waits for a snapshot behind that record.

use std::sync::Arc;
use std::time::Duration;

use super::board::Store;
use super::error::{Error, Result};
use super::history::{History, Source};
use super::hub::Hub;
use super::machine::StateMachine;
use super::pruning::thin_out;
use super::settings::Settings;
use crate::Seq;
use crate::engine::now;
use crate::journal::error::Error as JournalError;
use crate::journal::files::Folder;
use crate::journal::stats::{Role, Stats};
use crate::journal::stream::{Mirror, Stream};
use crate::sync::{block_on, block_on_timeout};

/// How often a standby looks for the snapshot that it lacks.
const LOOK: Duration = Duration::from_millis(250);
const THINNING_PAUSE: Duration = Duration::from_secs(10);

impl Store for Mirror {
    fn stats(&self) -> Stats {
        self.stats()
    }

    fn request_close(&self) {
        self.request_close();
    }
}

/// Returns a mirror that has claimed the stream. The history is at its end, unless the stream had no snapshot yet.
pub(super) fn follow<M: StateMachine>(
    hub: &Arc<Hub<M>>,
    folder: &Folder,
    stream: &Stream,
    settings: &Settings,
    first_snapshot: Seq,
) -> Result<(Arc<Mirror>, Option<History>)> {
    let mirror = Arc::new(folder.clone().mirror(stream)?);
    hub.board.set_store(Some(mirror.clone()));
    settings.repairs.check(block_on(mirror.caught_up())?)?;
    let stand_by = {
        let (mirror, board) = (mirror.clone(), hub.board.clone());
        move || {
            mirror.stand_by(&Mirror::default_name());
            board.set_role(Role::Standby);
        }
    };

    loop {
        let last = mirror.last();
        match folder.snapshots()?.pop() {
            None if last == Seq::ZERO => stand_by(),
            Some(newest) if newest < first_snapshot => {}
            _ => match catch_up(hub, folder, &mirror, settings, stand_by.clone()) {
                // The writer has saved a later snapshot.
                Err(Error::Journal(JournalError::Pruned { .. })) => continue,
                history => {
                    let history = history?;
                    block_on(mirror.claimed())?;
                    return Ok((mirror, Some(history)));
                }
            },
        }
        if block_on_timeout(LOOK, mirror.claimed()).transpose()?.is_some() {
            return Ok((mirror, None));
        }
    }
}

/// Replays from the newest snapshot until the mirror ends. Calls `stand_by` on the way, when it has caught up.
fn catch_up<M: StateMachine>(
    hub: &Arc<Hub<M>>,
    folder: &Folder,
    mirror: &Arc<Mirror>,
    settings: &Settings,
    stand_by: impl FnOnce() + 'static,
) -> Result<History> {
    let mut history =
        History::load(folder, Source::Mirror(mirror.clone()), Seq::MAX, Some(settings.limits))?;
    let (board, target) = (hub.board.clone(), mirror.last());
    let mut stand_by = Some(stand_by);
    let (thinned, mut next_thinning) = (settings.history.map(|_| folder.clone()), now());
    history.on_progress = Box::new(move |applied| {
        board.status.lock().stats.applied = applied;
        if let Some(stand_by) = stand_by.take_if(|_| applied >= target) {
            stand_by();
        }
        // The stream also brings the snapshots that the writer thins out. The next attempt makes up for a failure.
        if let Some(folder) = thinned.as_ref().filter(|_| now() >= next_thinning) {
            thin_out(folder).ok();
            next_thinning = now() + THINNING_PAUSE;
        }
        board.check_open()
    });
    hub.recover(&mut history, settings)?;
    Ok(history)
}
