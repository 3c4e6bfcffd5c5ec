//! A machine with a simulated disk and a route to a simulated stream, and the service that it runs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use mainspring::Seq;
use mainspring::journal::{Error, Folder, Mirror, Raw, Stream};

use crate::disk::Simulated;
use crate::simulation::{PIECE, Route, World};
use crate::support::{LONG, Running, SCHEMA, SMALL, drain, message, messages_of};

/// No mark comes in a test with this lease, and it ends only when the test moves a clock.
pub(crate) const LEASE: Duration = Duration::from_secs(86_400);

/// Awaits a future, for a limited time.
#[track_caller]
pub(crate) fn finish<T>(future: impl Future<Output = T>) -> T {
    within(LONG, future).expect("the future has not ended")
}

pub(crate) fn within<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
    let timeout = async {
        smol::Timer::after(limit).await;
        None
    };
    smol::block_on(smol::future::or(async { Some(future.await) }, timeout))
}

#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) disk: Simulated,
    pub(crate) route: Route,
    pub(crate) lease: Duration,
}

/// Returns a stream with an empty journal, and machines with empty disks.
pub(crate) fn machines<const N: usize>() -> (World, [Machine; N]) {
    let world = World::default();
    Machine::new(&world).create().unwrap();
    let machines = std::array::from_fn(|_| Machine::new(&world));
    (world, machines)
}

impl Machine {
    pub(crate) fn new(world: &World) -> Self {
        Self::with(world, Simulated::default())
    }

    pub(crate) fn with(world: &World, disk: Simulated) -> Self {
        Self {
            disk,
            route: Route { world: world.clone(), state: Default::default() },
            lease: LEASE,
        }
    }

    pub(crate) fn stream(&self) -> Stream {
        Stream::at("nats://127.0.0.1/simulated")
            .unwrap()
            .lease(self.lease)
            .simulated(self.route.clone())
    }

    pub(crate) fn create(&self) -> Result<Seq, Error> {
        self.disk.folder().create_stream(&self.stream(), 3, &mut |_, _| {})
    }

    pub(crate) fn mirror(&self) -> Result<Mirror, Error> {
        let mirror = self.disk.folder().mirror(&self.stream())?;
        finish(mirror.caught_up()).map(|_| mirror)
    }

    /// Has a mirror stand by, and moves its clock until it has claimed.
    pub(crate) fn claim(&self, mirror: Mirror) -> Result<Mirror, Error> {
        mirror.stand_by("standby");
        let began = Instant::now();
        loop {
            if let Some(claimed) = within(Duration::from_millis(1), mirror.claimed()) {
                return claimed.map(|_| mirror);
            }
            assert!(began.elapsed() < LONG, "the standby does not claim");
            self.route.state.lock().clock += LEASE;
        }
    }

    /// Becomes the writer, also if the stream has one.
    pub(crate) fn writer(&self) -> Result<Running, Error> {
        writer_of(self.claim(self.mirror()?)?)
    }

    /// Catches up, and returns what a service recovers.
    pub(crate) fn book(&self) -> Vec<Vec<u8>> {
        self.mirror().unwrap().close().unwrap();
        book_in(&self.disk.folder())
    }

    /// Returns the segments, snapshots and shapes, without the zeros ahead.
    pub(crate) fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let mut files = self.disk.files();
        files.retain(|name, _| name.starts_with('0'));
        for bytes in files.values_mut() {
            while bytes.pop_if(|byte| *byte == 0).is_some() {}
        }
        files
    }

    /// Waits until the mirror has asked for the stream's end and has pulled, several times.
    pub(crate) fn let_it_look(&self) {
        let calls = self.route.state.lock().calls;
        self.route.state.wait_until(|it| it.calls >= calls + 12);
    }
}

pub(crate) fn writer_of(mirror: Mirror) -> Result<Running, Error> {
    Running::start(mirror.into_journal(SCHEMA, Raw)?.segment_bytes(SMALL))
}

/// Returns the state of the service: all messages, from the snapshot and from the records behind it.
pub(crate) fn book_in(folder: &Folder) -> Vec<Vec<u8>> {
    let report = folder.check(&mut |_, _| {}).unwrap();
    assert!(report.can_start() && report.damage.is_empty(), "{report:?}");
    let (saved, state) = folder.latest_snapshot().unwrap().unwrap_or_default();
    let (entries, end) = drain(&mut folder.reader(SCHEMA, Raw, saved).unwrap());
    end.unwrap();
    let saved = state.split(|byte| *byte == b',').filter(|it| !it.is_empty());
    saved.map(<[u8]>::to_vec).chain(messages_of(&entries)).collect()
}

/// Saves a snapshot of this book at the journal's end, and prunes up to it.
pub(crate) fn save_and_prune(writer: &Running, book: &[Vec<u8>]) -> Result<(), Error> {
    let last = writer.journal.last();
    writer.journal.save(last, &book.join(&b','))?;
    writer.journal.prune(last).map(drop)
}

/// Each fourth message needs several pieces.
pub(crate) fn order(index: usize) -> Vec<u8> {
    let filler = if index % 4 == 2 { PIECE } else { 0 };
    [message(index), vec![b'.'; filler]].concat()
}

pub(crate) fn orders(count: usize) -> Vec<Vec<u8>> {
    (0..count).map(order).collect()
}

/// Stores the next orders up to `count`, with each kind of change. `confirmed` counts the orders.
pub(crate) fn serve(
    writer: &mut Running,
    confirmed: &mut usize,
    count: usize,
) -> Result<(), Error> {
    while *confirmed < count {
        writer.store(order(*confirmed))?;
        *confirmed += 1;
        if confirmed.is_multiple_of(5) {
            save_and_prune(writer, &orders(*confirmed))?;
        }
    }
    Ok(())
}
