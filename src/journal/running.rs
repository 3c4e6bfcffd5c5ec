//! What the handle of a journal does that blocks, whatever the type of the messages.

use std::sync::Arc;
use std::thread::Thread;

use super::error::{Error, Result};
use super::files::{Folder, Id, Lock, Upstream};
use super::shared::{Request, Shared};
use crate::sync::{Mutex, block_on};
use crate::{Address, Sender, Seq};

pub(super) struct Running {
    pub(super) folder: Folder,
    pub(super) id: Id,
    pub(super) upstream: Option<Arc<dyn Upstream>>,
    pub(super) shared: Arc<Shared>,
    pub(super) writer: Thread,
    /// The process of that thread.
    pub(super) process: u32,
    pub(super) inputs: Vec<Address<()>>,
    /// Sends the request to close, once. It has a lane of its own, which ticks cannot fill.
    pub(super) closer: Mutex<Option<Sender<Request>>>,
    /// None once the journal is closed. The writer has it, too. The mutex also keeps `save` and `prune` apart.
    pub(super) folder_lock: Arc<Mutex<Option<Lock>>>,
}

impl Running {
    pub(super) fn save(&self, seq: Seq, state: &[u8]) -> Result {
        let last = self.shared.head().last;
        if seq > last {
            return Err(Error::Ahead { last });
        }
        self.with_lock(|| self.folder.save(self.id, seq, state, self.upstream.as_deref()))
    }

    pub(super) fn prune(&self, wanted: Seq) -> Result<Seq> {
        self.with_lock(|| {
            let up_to = self.shared.backlogs.limit_prune(wanted);
            if up_to < wanted {
                self.folder.list()?.check_saved(wanted)?;
            }
            self.folder.prune(self.id, up_to, self.shared.head(), self.upstream.as_deref())?;
            Ok(up_to)
        })
    }

    /// Changes the folder, unless it has another history by now. After a close, takes its lock again for that time.
    fn with_lock<R>(&self, change: impl FnOnce() -> Result<R>) -> Result<R> {
        let lock = self.folder_lock.lock();
        let _again = if lock.is_none() { Some(self.folder.lock_alone()?) } else { None };
        if let (_, Some(Err(error @ Error::Replaced { .. }))) = self.shared.head_and_end() {
            return Err(error);
        }
        if lock.is_none() {
            self.folder.check_id(self.id)?;
            if self.upstream.is_none() {
                self.folder.refuse_mirrored()?;
            }
        }
        let result = change();
        self.shared.take_inventory(&self.folder, None);
        result
    }

    pub(super) fn close(&self) -> Result<Seq> {
        self.request_close();
        let end = block_on(self.shared.clone().ended());
        *self.folder_lock.lock() = None;
        end.and_then(|last| self.shared.unreported_refusal().map_or(Ok(last), Err))
    }

    pub(super) fn request_close(&self) {
        let Some(mut closer) = self.closer.lock().take() else { return };
        self.shared.backlogs.lift_for_close();
        let writer = self.writer.clone();
        Address::close_channels_then(&self.inputs, move || {
            // The send fails only if the writer has ended.
            closer.send(Request::Close).ok();
            writer.unpark();
        });
        // An engine that has closed may not make that call.
        self.writer.unpark();
    }
}
