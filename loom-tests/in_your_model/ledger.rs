//! A ledger: one thread books the deposits that others send, and a depositor can read the balance.
//!
//! ```text
//!   Teller ──deposit──▶ lane ──▶ Ledger ──▶ balance
//!      │                           │           ▲
//!      └── waits until the ledger has handled it, then reads
//! ```
//!
//! Its own atomics are loom's in a model and the standard library's elsewhere. So are mainspring's, if it is built with
//! `--cfg loom`.

#[cfg(loom)]
use loom::sync::atomic::{AtomicU64, Ordering};
use std::sync::Arc;
#[cfg(not(loom))]
use std::sync::atomic::{AtomicU64, Ordering};

use mainspring::{Engine, Progress, Receiver, Sender, Seq};

/// Books deposits, in the order of their numbers.
#[derive(Debug)]
pub struct Ledger {
    deposits: Receiver<u64>,
    balance: Arc<AtomicU64>,
}

/// Sends deposits, and reads the balance.
#[derive(Debug)]
pub struct Teller {
    deposits: Sender<u64>,
    progress: Progress,
    balance: Arc<AtomicU64>,
}

/// A ledger, and a teller that deposits there.
pub fn open(engine: &Engine) -> (Ledger, Teller) {
    let (tx, mut rx) = engine.channel();
    let balance = Arc::new(AtomicU64::new(0));
    let progress = rx.progress();
    let ledger = Ledger { deposits: rx, balance: balance.clone() };
    (ledger, Teller { deposits: tx, progress, balance })
}

impl Ledger {
    /// Books until no teller is left.
    pub fn run(mut self) {
        for (_, amount) in self.deposits.messages() {
            let balance = self.balance.load(Ordering::Relaxed);
            self.balance.store(balance + amount, Ordering::Relaxed);
        }
    }
}

impl Teller {
    /// Deposits, and returns the sequence number of that; `None` if the ledger was dropped.
    pub fn deposit(&mut self, amount: u64) -> Option<Seq> {
        self.deposits.send_stamped(amount).ok()
    }

    /// The balance, once everything up to this number is booked; `None` if the ledger was dropped before. Relaxed is
    /// enough: a thread that has waited for progress sees the earlier writes of the receiver.
    pub fn balance_after(&self, seq: Seq) -> Option<u64> {
        self.progress.wait_handled(seq).ok()?;
        Some(self.balance.load(Ordering::Relaxed))
    }

    /// A mistake, kept to show that a model finds it: a sequence number says that the deposit has its place, not that
    /// the ledger has booked it.
    pub fn balance_too_early(&self) -> u64 {
        self.balance.load(Ordering::Relaxed)
    }
}
