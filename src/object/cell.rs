//! `Cell`: the state of one object, in a slot of the engine.
//!
//! Readers read the slot without a lock. The cell's lock orders the writes, says which sink may write, and holds the
//! streams that are parked. A stream compares the count of writes under that lock before it parks, so it misses none.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use smallvec::SmallVec;

use super::descriptor::ObjectDescriptor;
use super::error::{SinkError, SinkReason};
use super::lease::{Key, Lease, WakeUps};
use super::state::{
    DataBytes, DataFormat, DataVersion, Freshness, ObjectState, Office, StaleReason,
};
use crate::{Engine, Latest, Publisher, Seq, Snapshot};

pub(super) struct Cell {
    pub(super) descriptor: ObjectDescriptor,
    pub(super) key: Key,
    /// The slot is made for the first state.
    pub(super) slot: OnceLock<Latest<Written>>,
    inner: Mutex<Inner>,
}

/// What the slot holds. It is small, because each write moves it several times.
#[derive(Clone, Default)]
pub(super) struct Written {
    /// None after the last observer has gone.
    data: Option<DataBytes>,
    format: DataFormat,
    label: Label,
    /// How many writes there were, with this one.
    pub(super) count: u64,
}

/// The live states of a sink share one label, and without a cluster they have none. A version with the number 0 stands
/// for the number in the slot.
type Label = Option<Arc<(DataVersion, Freshness)>>;

impl Written {
    fn new(ObjectState { data, format, version, freshness }: ObjectState) -> Self {
        let is_plain = version == DataVersion::default() && freshness.is_live();
        Self {
            data: Some(data),
            format,
            label: (!is_plain).then(|| Arc::new((version, freshness))),
            count: 0,
        }
    }

    #[inline]
    pub(super) fn state(written: &Snapshot<Self>) -> Option<ObjectState> {
        written.numbered(written.seq())
    }

    #[inline]
    fn numbered(&self, seq: Seq) -> Option<ObjectState> {
        let mut state =
            ObjectState { format: self.format.clone(), ..ObjectState::new(self.data.clone()?) };
        if let Some(label) = &self.label {
            (state.version, state.freshness) = **label;
        }
        if state.version.number == Seq::ZERO {
            state.version.number = seq;
        }
        Some(state)
    }
}

#[derive(Default)]
struct Inner {
    writer: Option<Box<Writer>>,
    parked: SmallVec<[Arc<Lease>; 2]>,
}

struct Writer {
    publisher: Publisher<Written>,
    count: u64,
    /// The label of the exposer's states.
    label: Label,
    /// A copy of the last write, if that had to wait for its sequence number: the slot does not show it before.
    pending: Option<Box<Written>>,
    /// When the data was written.
    written_at: Instant,
    /// The serial of the lease whose state is live, or 0.
    exposer: u64,
}

impl Cell {
    pub(super) fn new(descriptor: ObjectDescriptor, key: Key) -> Self {
        Self { descriptor, key, slot: OnceLock::new(), inner: Mutex::default() }
    }

    /// Returns the newest state that has its sequence number.
    pub(super) fn state(&self) -> Option<ObjectState> {
        Written::state(&self.slot.get()?.get()?)
    }

    /// Returns the state that was written last, even if it has no sequence number yet.
    pub(super) fn last(&self) -> Option<ObjectState> {
        self.lock(&mut WakeUps::default()).last()
    }

    /// Locks the cell. Streams that a write concerns are added to `wake_ups`.
    #[inline]
    pub(super) fn lock<'a>(&'a self, wake_ups: &'a mut WakeUps) -> CellGuard<'a> {
        CellGuard { cell: self, inner: self.inner.lock(), wake_ups }
    }

    /// How many writes there were. The last ones may wait for their sequence numbers.
    pub(super) fn count(&self) -> u64 {
        self.inner.lock().count()
    }

    /// Has the next write wake a stream. Returns false if there is a write after the `seen` ones already.
    pub(super) fn park(&self, lease: &Arc<Lease>, seen: u64, waker: std::task::Waker) -> bool {
        let mut inner = self.inner.lock();
        if inner.count() > seen {
            return false;
        }
        let before = lease.register(Some(waker));
        if before.is_none() {
            inner.parked.push(lease.clone());
        }
        drop(inner);
        true
    }

    /// Forgets a stream that may be parked.
    pub(super) fn forget(&self, lease: &Arc<Lease>) {
        self.inner.lock().parked.retain(|parked| !Arc::ptr_eq(parked, lease));
    }

    pub(super) fn written_at(&self) -> Option<Instant> {
        self.inner.lock().writer.as_ref().map(|writer| writer.written_at)
    }
}

impl Inner {
    fn count(&self) -> u64 {
        self.writer.as_ref().map_or(0, |writer| writer.count)
    }
}

/// The write side of a cell.
pub(super) struct CellGuard<'a> {
    cell: &'a Cell,
    inner: MutexGuard<'a, Inner>,
    wake_ups: &'a mut WakeUps,
}

impl CellGuard<'_> {
    /// Whether the live state is this sink's.
    #[inline]
    pub(super) fn is_written_by(&self, lease: &Lease) -> bool {
        self.inner.writer.as_ref().is_some_and(|writer| writer.exposer == lease.serial)
    }

    /// Writes the first state of a sink under an office. From now on the cell is written by this sink alone.
    pub(super) fn take_over(
        &mut self,
        engine: &Engine,
        (lease, office): (&Lease, Office),
        state: ObjectState,
        now: Instant,
    ) -> Result<(), SinkError> {
        let version = DataVersion { term: office.term, home: office.home, number: Seq::ZERO };
        let written = Written::new(ObjectState { version, freshness: Freshness::Live, ..state });
        let writer = self.writer(engine, now);
        (writer.exposer, writer.label) = (lease.serial, written.label.clone());
        self.write(written).map_err(refusal)
    }

    /// Writes a further state of the sink that has taken over.
    #[inline(always)]
    pub(super) fn publish(
        &mut self,
        data: DataBytes,
        format: DataFormat,
        now: Instant,
    ) -> Result<(), SinkError> {
        let label = self.inner.writer.as_mut().and_then(|writer| {
            writer.written_at = now;
            writer.label.clone()
        });
        self.write(Written { data: Some(data), format, label, count: 0 }).map_err(refusal)
    }

    /// Writes a state that has its version from another node, unless the cell has a higher one.
    pub(super) fn merge(&mut self, engine: &Engine, state: ObjectState, now: Instant) {
        match self.last() {
            Some(last) if last.version > state.version => return,
            Some(last) if last.version == state.version => {
                if last.freshness.reason() == state.freshness.reason() {
                    return;
                }
            }
            _ => _ = self.writer(engine, now),
        }
        self.replace(Written::new(state));
    }

    /// Makes the state stale, so that its sink cannot write any more.
    pub(super) fn make_stale(&mut self, reason: StaleReason, now: Instant) {
        let Some(writer) = &mut self.inner.writer else { return };
        writer.exposer = 0;
        if let Some(state) = self.last().filter(|state| state.freshness.reason() != Some(reason)) {
            self.replace(Written::new(ObjectState {
                freshness: state.freshness.stale(reason, now),
                ..state
            }));
        }
    }

    /// Makes a live state stale. A stale one keeps its reason.
    pub(super) fn lose_home(&mut self, now: Instant) {
        if self.last().is_some_and(|state| state.freshness.is_live()) {
            self.make_stale(StaleReason::HomeLost, now);
        }
    }

    /// Drops the state.
    pub(super) fn clear(&mut self) {
        if self.last().is_some() {
            self.replace(Written::default());
        }
    }

    /// Returns the state that was written last, with its sequence number if that is assigned.
    pub(super) fn last(&self) -> Option<ObjectState> {
        let writer = self.inner.writer.as_ref()?;
        match self.cell.slot.get()?.get() {
            Some(shown) if shown.count == writer.count => Written::state(&shown),
            _ => writer.pending.as_ref()?.numbered(Seq::ZERO),
        }
    }

    /// Prepares the write of new data.
    fn writer(&mut self, engine: &Engine, now: Instant) -> &mut Writer {
        let writer = self.inner.writer.get_or_insert_with(|| {
            let slot = engine.slot();
            self.cell.slot.get_or_init(|| slot.latest());
            Box::new(Writer {
                publisher: slot.publisher(),
                count: 0,
                label: None,
                pending: None,
                written_at: now,
                exposer: 0,
            })
        });
        writer.written_at = now;
        writer
    }

    /// Writes, unless the engine is closed. Then the slot keeps its last state.
    fn replace(&mut self, written: Written) {
        drop(self.write(written));
    }

    #[inline(always)]
    fn write(&mut self, mut written: Written) -> Result<(), Written> {
        let Inner { writer: Some(writer), parked } = &mut *self.inner else { return Err(written) };
        let Writer { publisher, count, pending, .. } = &mut **writer;
        (written.count, *pending) = (*count + 1, None);
        let keep = |written: &Written| *pending = Some(Box::new(written.clone()));
        publisher.publish_with(written, false, keep).map_err(|error| error.value)?;
        *count += 1;
        while let Some(lease) = parked.pop() {
            self.wake_ups.add(lease.register(None));
        }
        Ok(())
    }
}

#[cold]
fn refusal(Written { data, format, .. }: Written) -> SinkError {
    SinkReason::Closed.with(ObjectState { format, ..ObjectState::new(data.unwrap_or_default()) })
}
