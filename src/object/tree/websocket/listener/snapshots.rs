//! `Snapshots`: the objects that a listener knows, for many readers at a bounded cost.
//!
//! A snapshot holds the table's lock for a time that grows with the objects. So readers that wait share one, and a
//! pause follows each.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep_until;

use crate::object::exchange::Exchange;
use crate::object::table::{Budget, Charge, ExchangeSnapshot};
use crate::object::time::{self, Instant};
use crate::object::tree::listener_link::CONNECTION_BYTES;
use crate::object::tree::pieces::Outbound;
use crate::object::tree::reason::CloseReason;
use crate::object::tree::websocket::pump::Link;
use crate::object::tree::websocket::token::Pass;

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The pause is so many times as long as the snapshot took.
const PAUSE_FACTOR: u32 = 4;

pub(super) struct Snapshots {
    last: Mutex<Option<Taken>>,
}

struct Taken {
    snapshot: Arc<ExchangeSnapshot>,
    began: Instant,
    pause_end: Instant,
}

impl Snapshots {
    pub(super) fn new() -> Self {
        Self { last: Mutex::new(None) }
    }

    /// Returns a snapshot that has begun after this call. None if the runtime ends.
    pub(super) async fn fresh(&self, exchange: &Exchange) -> Option<Arc<ExchangeSnapshot>> {
        let asked = time::now();
        let mut last = self.last.lock().await;
        match &*last {
            Some(last) if last.began >= asked => return Some(last.snapshot.clone()),
            Some(last) => sleep_until(last.pause_end.into()).await,
            None => {}
        }

        let (began, exchange) = (time::now(), exchange.clone());
        let snapshot = Arc::new(spawn_blocking(move || take(&exchange)).await.ok()?);
        let now = time::now();
        let pause_end = now + ((now - began) * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        *last = Some(Taken { snapshot: snapshot.clone(), began, pause_end });
        Some(snapshot)
    }
}

/// A node asks its home.
fn take(exchange: &Exchange) -> ExchangeSnapshot {
    #[cfg(feature = "net")]
    if let Some(snapshot) = exchange.cluster_snapshot().wait() {
        return snapshot;
    }
    exchange.snapshot()
}

/// One snapshot on its way to a client. The client closes the connection when it has all of it.
pub(super) struct Download {
    out: Outbound,
    _charge: Charge,
}

impl Download {
    pub(super) fn new(
        snapshot: &ExchangeSnapshot,
        pass: &Pass,
        budget: &Arc<Budget>,
    ) -> Result<Self, CloseReason> {
        let mut out = Outbound::default();
        out.frames =
            postcard::to_vec(&visible(snapshot, pass)).expect("a snapshot can be serialized");
        let bytes = CONNECTION_BYTES + out.len();
        if !budget.admits(bytes) {
            return Err(CloseReason::OutOfMemory);
        }
        Ok(Self { out, _charge: Charge::new(budget.clone(), bytes) })
    }

    pub(super) fn len(&self) -> usize {
        self.out.len()
    }
}

impl Link for Download {
    fn wants_input(&self) -> bool {
        true
    }

    fn frame_len(&self, _: &[u8]) -> Option<usize> {
        None
    }

    fn handle(&mut self, _: &[u8]) -> Result<(), CloseReason> {
        Err(CloseReason::Malformed)
    }

    fn transmit(&mut self) -> Result<Option<Vec<u8>>, CloseReason> {
        Ok(self.out.take_message())
    }
}

/// Returns what a client with this pass could observe.
fn visible(snapshot: &ExchangeSnapshot, pass: &Pass) -> ExchangeSnapshot {
    let rights = &pass.rights;
    let objects = snapshot.objects.iter().filter(|it| rights.observe.reaches(&it.descriptor));
    let tags = snapshot.tags.iter().filter(|it| rights.observe.has(&it.descriptor));
    let mut visible = ExchangeSnapshot {
        node: snapshot.node.clone(),
        is_home: snapshot.is_home,
        objects: objects.cloned().collect(),
        tags: tags.cloned().collect(),
    };

    let of_objects = visible
        .objects
        .iter_mut()
        .flat_map(|it| it.exposer.iter_mut().chain(&mut it.standbys).chain(&mut it.observers));
    let of_tags =
        visible.tags.iter_mut().flat_map(|it| it.exposers.iter_mut().chain(&mut it.observers));
    for name in of_objects.chain(of_tags) {
        *name = pass.shown_name(name).to_owned();
    }
    visible
}
