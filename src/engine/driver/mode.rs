//! The user's choice of the thread that runs passes.

use std::fmt;
use std::sync::Arc;

/// Which threads run the dispatcher.
///
/// [Embedding](crate::embedding#drives) compares the drives: which call runs a pass, and what that costs.
#[derive(Clone, Default)]
#[non_exhaustive]
pub enum Drive {
    /// The threads that need progress run it. This is the default.
    ///
    /// These are receivers that find nothing, and broadcasters and outboxes that wait. A `Sender` that waits for a
    /// sequence number [claims it without a pass](crate::how_it_works#lock-free-senders), and so does a waiter for the
    /// clock. While no thread needs progress, no message gets a sequence number, and the clock stands still.
    ///
    /// Only with this drive does the dispatcher have several [shards](crate::how_it_works#words), so that channels do
    /// not wait for each other's passes.
    #[default]
    Callers,
    /// A thread of its own runs it. Made by [`Drive::thread`] and [`Drive::named_thread`].
    ///
    /// Messages get their sequence numbers although no thread waits for them, so the clock moves while every receiver
    /// is busy. Sending, joining and leaving never run a pass. At most, they wake the dispatcher thread. Waiting
    /// receivers leave the passes to it, too. Calls that wait for a sequence number (`send_stamped`, `wait_for`,
    /// `catch_up`, …) run passes beside it.
    ///
    /// The thread ends when the last [`Engine`](crate::Engine) handle is dropped, or when the engine is closed. The
    /// remaining senders and receivers work on as with [`Callers`](Self::Callers). So keep a handle as long as you want
    /// the thread.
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
    /// drive call the hook instead, which means: a pass is due.
    ///
    /// Calls that wait (`recv`, `send` to a full lane, `send_stamped`, `wait_for`) park until another thread runs a
    /// pass. A program with one thread uses the `try_` forms. Keep an engine handle: without one, no pass can run.
    ///
    /// A pass assigns the numbers of each lane's messages together. The order of the lanes is not promised. If a script
    /// needs an order over several targets, use an [`Outbox`](crate::Outbox).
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
    /// Polls for a moment, if that has paid lately, and then parks until a pass is due. This is the default.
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
