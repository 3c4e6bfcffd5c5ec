//! The user's choice of the thread that runs passes.

use std::fmt;
use std::sync::Arc;

use super::{Condition, OnClock, Policy, Shard};
use crate::engine::wait::Parker;
use crate::sync::Ordering::Relaxed;
use crate::sync::atomic::AtomicBool;
use crate::sync::{self, Polling};

/// Which threads run the dispatcher.
///
/// [Embedding](crate::manual::embedding#drives) compares the drives.
///
/// # Blocking
///
/// Each method says what it waits for. This section is for a program that has to go on while one of its threads is
/// suspended. It does not describe manual passes. A *short lock* is never held during a wait. The allocator can have
/// locks, too.
///
/// **These calls can hold a [shard](crate::manual::how_it_works#words)**, so a thread that is suspended in one can stop
/// a channel:
///
/// - Receiving, and making or dropping a receiver.
/// - Each call of a group or an outbox. Its members and writers share one shard, and stop each other.
/// - Gates, fences, notices, closing a receiver or the engine, and uniting two shards.
/// - `Engine::pass`, and so the thread of [`Drive::Thread`].
/// - `Sender::source`, and the drop of a sender that a gate waits for, or whose receiver has left.
/// - A sender that needs a number while a gate, a fence, a notice or an outbox's mark waits for a pass, or after it was
///   fenced or closed.
/// - While a [place](crate::manual::how_it_works#words) waits for a pass, these run that pass: `send_stamped` and
///   `stamped`, just before they park; a sweep; and a send beside a parked waiter for the clock. Otherwise a plain send
///   runs no pass for a place.
/// - Making the first sender of a receiver. Making any sender of a channel with `prefault` or `spin`, whose receiver
///   must not allocate.
/// - A send to a `SharedReceiver`.
///
/// **These calls can wait for a suspended thread:**
///
/// - Clones of one `SharedSender` wait for each other, also in `try_send` and beyond the limit of `send_timeout`.
/// - A plain send on a shared lane waits behind a `send_stamped` of that lane which waits for its number.
/// - A handle that [spins](crate::Options::spin) waits for the holder of its shard when it sends into a merge, since it
///   must not allocate a place.
/// - Making a sender and `stats` share the short lock of the receiver's table of lanes. So do the receiver's `len`,
///   `is_empty`, merging and drop, and receiving behind another receiver, from a group or from an outbox. The drop of a
///   sender can hold that lock, but does not wait for it.
/// - Making a receiver, a group or an outbox shares a short lock of the engine with `stats`.
/// - Receiving the next run can take the short lock of the overflow queue, which a pass takes, too.
/// - A group's backlog has a short lock. A broadcaster takes it to number its own message, or to take slots back. A
///   member takes it if it is behind, or if a lane waits for it.
/// - A send waits while a fence or a close is deciding about its lane. A sender's first message and its drop wait while
///   another thread unites its shard or closes the engine.
/// - `send_stamped` waits for the holder of its shard. So can a `try_` call that finds nothing, a thread's batch that
///   is not full, and a receiver's `is_closed` after its last source has ended.
/// - A waiter for the clock waits for the thread that has the sweeper's list, whichever channel that thread uses. That
///   can be another waiter, a busy receiver, a call of `Engine::pass`, or the drop of a sender.
/// - A claim that a reader can look up, such as an allotment, takes one of the engine's 13 *places for claims* for a
///   few instructions. It waits if suspended threads have all of them.
/// - While over 1,024 changes wait for another thread's pass, a call that adds one, such as the drop of a receiver,
///   sleeps for about 70 µs.
///
/// **A task's wake-up is not lock-free.** If a sender is suspended between taking the waker and calling it, the task
/// stays asleep, or its next poll waits. Outside Linux, the same holds for a sender inside `Thread::unpark`.
///
/// **An empty `try_recv` is wait-free** while nothing is sent, and no sender comes or goes, except for a rare sweep.
/// But it needs a pass while claimed numbers of its shard are not handed out yet. It always needs one at a receiver
/// that has a prepared notice, is in a follower's group, or has more than 64 outboxes. With manual passes, senders
/// count towards these 64.
///
/// # Which call runs your code
///
/// The engine holds no lock while it runs this code. Keep wakers short: they delay a call of any thread.
///
/// | code | runs in |
/// |---|---|
/// | a waker's `wake`, `clone` and `drop` | any call that runs a pass, claims a sequence number or frees a slot |
/// | the hook of [`Drive::manual`] | any call that would run a pass with another drive |
/// | the destructor of a message | the drop of a receiver or of a lane's last owner; a broadcaster's `send` |
/// | the clone of a broadcast message, the closure of a batch | the receiver's call |
/// | the callback of a mark | any call that runs a pass or submits a mark |
#[derive(Clone, Default)]
#[non_exhaustive]
pub enum Drive {
    /// The threads that need progress run it. This is the default.
    ///
    /// These are receivers that find nothing, and broadcasters and outboxes that wait. A `Sender` that waits for a
    /// sequence number [claims it without a pass](crate::manual::how_it_works#lock-free-senders), and so does a waiter
    /// for the clock. While no thread needs progress or sends into a merge, no message gets a sequence number, and the
    /// clock stands still.
    #[default]
    Callers,
    /// A thread of its own runs it, beside the callers. Made by [`Drive::thread`] and [`Drive::named_thread`].
    ///
    /// The thread calls [`Engine::pass`](crate::Engine::pass) again and again. So messages get their sequence numbers
    /// although no thread waits for them, and the clock moves while every receiver is busy. All other calls work as
    /// with [`Callers`](Self::Callers), but no handle can [spin](crate::Options::spin). To keep these calls from
    /// running passes, take [`Drive::manual`].
    ///
    /// The thread ends when the last [`Engine`](crate::Engine) handle is dropped, or when the engine is closed. The
    /// remaining senders and receivers work on. So keep a handle as long as you want the thread.
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use mainspring::{Drive, Engine, Idle};
    /// let engine = Engine::builder().drive(Drive::thread(Idle::Park)).build()?;
    /// let (mut tx, rx) = engine.channel();
    /// tx.send("nobody waits for it")?;
    /// # let clock = engine.clock();
    /// while engine.clock().now().get() < 1 {
    ///     std::thread::yield_now(); // the dispatcher thread assigns the sequence number
    /// }
    /// # drop(rx);
    /// # Ok(()) }
    /// ```
    Thread(Driver),
    /// Only [`Engine::pass`](crate::Engine::pass) and [`Engine::run_until_idle`](crate::Engine::run_until_idle) run it.
    /// Made by [`Drive::manual`].
    ///
    /// This is for tests, simulations, and programs with a loop of their own. Calls that would run a pass with another
    /// drive call the hook instead, which means: a pass is due. The exception is the owner of a slot of a shared lane,
    /// a permit or a `send_async` that has waited. It runs the pass that a `send_stamped` of that lane is waiting for.
    ///
    /// Calls that wait (`recv`, `send` to a full lane, `send_stamped`, `wait_for`) park until another thread runs a
    /// pass. A program with one thread uses the `try_` forms. Keep an engine handle: without one, no pass can run. The
    /// state of a [`Slot`](crate::Slot) needs no pass, so it comes before the marks that wait for one.
    ///
    /// A pass assigns the numbers of each lane's messages together. The order of the lanes is not promised, also in a
    /// merge. If a script needs an order over several targets, use an [`Outbox`](crate::Outbox).
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// use mainspring::error::TryRecvError;
    /// use mainspring::{Drive, Engine};
    /// let engine = Engine::builder().drive(Drive::manual(|| {})).build()?;
    /// let (mut tx, mut rx) = engine.channel();
    /// tx.send("later")?;
    /// assert_eq!(rx.try_recv(), Err(TryRecvError::Empty)); // no pass has run
    /// engine.run_until_idle();
    /// assert_eq!(rx.try_recv(), Ok((1.into(), "later")));
    /// # Ok(()) }
    /// ```
    Manual(Hook),
}

/// A function that is called when a pass is due. Made by [`Drive::manual`].
#[derive(Clone)]
pub struct Hook(pub(super) Arc<dyn Fn() + Send + Sync>);

/// The name of a dispatcher thread, and what the thread does while there is nothing to do.
#[derive(Clone, Debug)]
pub struct Driver {
    pub(super) name: Box<str>,
    pub(super) idle: Idle,
}

/// What a dispatcher thread does when a pass finds nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Idle {
    /// Spins: runs the next pass after a short pause of the processor.
    ///
    /// Use it if the thread has a core to itself. On a shared core, it takes time from the senders and receivers.
    Spin,
    /// Yields to other threads, and then runs the next pass.
    Yield,
    /// Polls for a moment, if that has paid lately, and then parks until the next message. This is the default.
    #[default]
    Park,
}

impl Drive {
    /// Leaves all passes to your own calls. The engine calls `hook` when a pass may be due.
    ///
    /// The hook is called from any thread, and often: when a source or receiver joins or leaves, when a call finds no
    /// message, and when a message is sent that a receiver waits for. It may wake another thread, or run passes itself.
    ///
    /// The engine owns the hook. So a hook that owns an [`Engine`](crate::Engine) handle keeps the engine for ever.
    ///
    /// # Panics
    ///
    /// The hook must not panic. The panic would continue in the call that has called the hook, and could leave a join
    /// or a leave half done.
    ///
    /// # A thread of your own
    ///
    /// The hook can wake a thread with a priority or a core of your choice:
    ///
    /// ```rust
    /// use mainspring::{Drive, Engine};
    /// use std::sync::mpsc::sync_channel;
    /// use std::time::Duration;
    ///
    /// fn main() -> Result<(), Box<dyn std::error::Error>> {
    ///     let (due, is_due) = sync_channel(1); // one place is enough: a pass finds all earlier messages
    ///     let hook = {
    ///         let due = due.clone();
    ///         move || {
    ///             due.try_send(true).ok();
    ///         }
    ///     };
    ///     let engine = Engine::builder().drive(Drive::manual(hook)).build()?;
    ///     let passing = engine.clone();
    ///     let driver = std::thread::spawn(move || {
    ///         // Here: pin it, give it a priority.
    ///         while is_due.recv() == Ok(true) {
    ///             passing.run_until_idle();
    ///         }
    ///     });
    ///     let (mut tx, mut rx) = engine.channel();
    ///     let worker = std::thread::spawn(move || rx.messages().count());
    ///     for n in 0..100 {
    ///         tx.send(n)?;
    ///     }
    ///     assert!(engine.close(Duration::from_secs(10)).is_clean());
    ///     due.send(false)?;
    ///     driver.join().unwrap();
    ///     assert_eq!(worker.join().unwrap(), 100);
    ///     Ok(())
    /// }
    /// ```
    ///
    /// With real-time priorities, give that thread the highest one. Let it also call `Engine::close`, which runs passes
    /// with every drive. If a thread of low priority can hold a shard, the others have to wait in calls that park, such
    /// as `recv`. A loop around `try_recv`, [`Idle::Spin`] and [`Idle::Yield`] do not free their core for it.
    pub fn manual(hook: impl Fn() + Send + Sync + 'static) -> Self {
        Self::Manual(Hook(Arc::new(hook)))
    }

    /// Runs passes on a thread named `mainspring`.
    pub fn thread(idle: Idle) -> Self {
        Self::named_thread("mainspring", idle)
    }

    /// Runs passes on a thread with this name. On Linux, tools show the first 15 bytes of it.
    pub fn named_thread(name: impl Into<String>, idle: Idle) -> Self {
        Self::Thread(Driver { name: name.into().into_boxed_str(), idle })
    }
}

impl fmt::Debug for Drive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Callers => f.write_str("Callers"),
            Self::Thread(driver) => f.debug_tuple("Thread").field(driver).finish(),
            Self::Manual(_) => f.write_str("Manual"),
        }
    }
}

impl fmt::Debug for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hook")
    }
}

// ---------------------------------------------------------------------------------------------------------------------
// The thread of `Drive::Thread`: it calls `Engine::pass` again and again, and idles as the user has chosen.
//
// The thread is a user of the engine like any other, and no other part knows of it. It parks as a waiter for the
// clock's next move, as `recv_event` does. So each message that is sent meanwhile gets its number from its sender, and
// that claim wakes the thread. The end of the engine wakes all waiters of the clock, and so ends the thread, too.

/// Stops the dispatcher thread when it is dropped, with the last handle of the engine.
pub(crate) struct ThreadGuard(Arc<Stop>);

/// How the guard reaches the thread.
#[derive(Default)]
struct Stop {
    is_due: AtomicBool,
    parker: Arc<Parker>,
}

impl ThreadGuard {
    /// Starts the dispatcher thread of an engine.
    pub(crate) fn start(shard: &Arc<Shard>, driver: &Driver) -> std::io::Result<Self> {
        let stop = Arc::new(Stop::default());
        let thread = DispatcherThread { shard: shard.clone(), stop: stop.clone() };
        let idle = driver.idle;
        sync::spawn(&driver.name, move || thread.run(idle))?;
        Ok(Self(stop))
    }
}

impl Drop for ThreadGuard {
    fn drop(&mut self) {
        // Relaxed: `wake` releases it, by a read-modify-write of the word in which the thread announces its park. So
        // the thread is woken, or it announces later and then acquires the flag by the fence before its last look.
        self.0.is_due.store(true, Relaxed);
        self.0.parker.wake();
    }
}

struct DispatcherThread {
    shard: Arc<Shard>,
    stop: Arc<Stop>,
}

impl DispatcherThread {
    fn run(mut self, idle: Idle) {
        let shard = self.shard.clone();
        let mut polling = Polling::default();
        while !self.must_end() {
            if shard.pass_everywhere() {
                std::mem::take(&mut polling).succeed();
                // In a stream, the callers run the passes that they need, and this thread would only slow them.
                if matches!(idle, Idle::Park) {
                    sync::stand_back();
                }
                continue;
            }
            match idle {
                Idle::Spin => sync::pause(),
                Idle::Yield => sync::yield_now(),
                Idle::Park if polling.pause(|| 0) => {}
                Idle::Park => {
                    shard.park_once(&mut self, None);
                    polling = Polling::default();
                }
            }
        }
    }

    fn must_end(&self) -> bool {
        // Relaxed: see the drop of the guard.
        self.stop.is_due.load(Relaxed) || self.shard.is_poisoned()
    }
}

/// A pass has done something, or the thread has to end. Each claim wakes the thread, and so does its guard.
impl Condition for DispatcherThread {
    fn policy(&self) -> Policy {
        // The look runs the passes.
        Policy { on_clock: OnClock::AnyMove, outlasts_engine: true, ..Policy::PLAIN }
    }

    fn look(&mut self) -> bool {
        self.shard.pass_everywhere() || self.must_end()
    }

    fn parker(&self) -> Option<&Arc<Parker>> {
        Some(&self.stop.parker)
    }
}
