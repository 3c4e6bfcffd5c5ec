//! Each handle, in each form, at a full lane and at a full log: the same result, one stall, and the same trace.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use mainspring::{
    Broadcaster, Drive, Engine, GroupTarget, Outbox, Receiver, Sender, SharedSender, Target,
};
use parking_lot::Mutex;
use tracing::Level;
use tracing::dispatcher::with_default;

use super::watch;
use crate::support::executors::poll_once;
use crate::support::{TILL_ASLEEP, to_the_end};

/// One handle of each kind, all to the only member of a group.
struct Handles {
    sender: Sender<u8>,
    shared: SharedSender<u8>,
    all: Broadcaster<u8>,
    out: Outbox,
    to: Target<u8>,
    group: GroupTarget<u8>,
}

/// Sends a value, and returns whether that has succeeded.
type Send = fn(&mut Handles) -> bool;

const LONG: Duration = Duration::from_secs(600);

/// Polls a future that does not depend on another thread.
fn run<T, E>(future: impl Future<Output = Result<T, E>>) -> bool {
    let mut future: Pin<Box<_>> = Box::pin(future);
    let mut polls = (0..TILL_ASLEEP).map(|_| poll_once(&mut future, Waker::noop()));
    matches!(polls.find(Poll::is_ready), Some(Poll::Ready(Ok(_))))
}

/// A handle: its `try_` form, its form with a time limit of zero if it has one, and the forms that wait.
struct Row {
    name: &'static str,
    try_send: Send,
    give_up: Option<Send>,
    waiting: Vec<Send>,
}

macro_rules! row_of_writer {
    ($tx:ident, $($more:expr),*) => {
        Row {
            name: stringify!($tx),
            try_send: |h| h.$tx.try_send(0).is_ok(),
            give_up: Some(|h| !h.$tx.send_timeout(0, Duration::ZERO).unwrap_err().is_timeout()),
            waiting: vec![
                |h| h.$tx.send(0).is_ok(),
                |h| h.$tx.send_timeout(0, LONG).is_ok(),
                |h| h.$tx.send_stamped(0).is_ok(),
                |h| run(h.$tx.send_async(0)),
                |h| run(h.$tx.send_stamped_async(0)),
                $($more),*
            ],
        }
    };
    ($tx:ident with batches) => {
        row_of_writer!(
            $tx,
            |h| h.$tx.send_batch([0]).is_ok(),
            |h| run(h.$tx.send_batch_async([0])),
            |h| h.$tx.reserve().is_ok(),
            |h| run(h.$tx.reserve_async())
        )
    };
}

fn rows_of_an_outbox() -> Vec<Row> {
    vec![
        Row {
            name: "outbox",
            try_send: |h| h.out.try_send(h.to, 0).is_ok(),
            give_up: Some(|h| {
                !h.out.send_timeout(h.to, 0, Duration::ZERO).unwrap_err().is_timeout()
            }),
            waiting: vec![
                |h| h.out.send(h.to, 0).is_ok(),
                |h| h.out.send_timeout(h.to, 0, LONG).is_ok(),
                |h| h.out.send_batch(h.to, [0]).is_ok(),
                |h| run(h.out.send_async(h.to, 0)),
            ],
        },
        Row {
            name: "keyed",
            try_send: |h| h.out.try_send_keyed(h.group, "key", 0).is_ok(),
            give_up: None,
            waiting: vec![|h| h.out.send_keyed(h.group, "key", 0).is_ok(), |h| {
                run(h.out.send_keyed_async(h.group, "key", 0))
            }],
        },
        Row {
            name: "next",
            try_send: |h| h.out.try_send_next(h.group, 0).is_ok(),
            give_up: None,
            waiting: vec![|h| h.out.send_next(h.group, 0).is_ok(), |h| {
                run(h.out.send_next_async(h.group, 0))
            }],
        },
        Row {
            name: "to all",
            try_send: |h| h.out.try_send_all(h.group, 0).is_ok(),
            give_up: None,
            waiting: vec![|h| h.out.send_all(h.group, 0).is_ok(), |h| {
                run(h.out.send_all_async(h.group, 0))
            }],
        },
    ]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Full {
    Lane,
    Log,
}

/// What happens when the sender parks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Then {
    Nothing,
    Frees,
    Closes,
}

/// Fills a lane or a log by `fill`, and calls `send`. Returns its result, the stalls of the receiver and of the outbox,
/// and the trace. The subscriber ends the wait, so that one thread does everything.
fn trial(full: Full, fill: Send, send: Send, then: Then) -> (bool, [u64; 2], Vec<String>) {
    // The hook runs the passes, but none while the log has to stay full.
    let passes: Arc<Mutex<Option<Engine>>> = Arc::default();
    let of_hook = passes.clone();
    let hook = move || {
        let engine = of_hook.lock().take();
        engine.as_ref().inspect(|engine| engine.run_until_idle());
        engine.into_iter().for_each(|engine| *of_hook.lock() = Some(engine));
    };
    let (log, lane) = if full == Full::Log { (2, 64) } else { (64, 2) };
    let engine = Engine::builder().capacity(log).drive(Drive::manual(hook)).build().unwrap();
    let group = engine.options().capacity(lane).group().unwrap();
    let (rx, mut out): (Receiver<u8>, _) = (group.subscribe(), engine.outbox());
    let (address, id) = (rx.address(), rx.address().id());
    let mut handles = Handles {
        sender: engine.sender(&address).unwrap(),
        shared: engine.sender(&address).unwrap().into_shared(),
        all: group.broadcaster(),
        to: out.add(&address).unwrap(),
        group: out.add_group(&group).unwrap(),
        out,
    };
    engine.run_until_idle();
    if full == Full::Lane {
        *passes.lock() = Some(engine.clone());
    }
    assert!(fill(&mut handles) && fill(&mut handles));

    let (rx, of_trace, has_acted) = (Mutex::new(rx), engine.clone(), Mutex::new(false));
    let (dispatch, told) = watch(Level::DEBUG, move || {
        if std::mem::replace(&mut *has_acted.lock(), true) {
            return;
        }
        match then {
            Then::Nothing => {}
            Then::Frees => {
                of_trace.run_until_idle();
                assert_eq!(rx.lock().try_handle_batch(2, |_, _| ()), Ok(2));
            }
            Then::Closes => mainspring::parts::poison(&of_trace),
        }
    });
    let is_sent = with_default(&dispatch, || send(&mut handles));
    passes.lock().take();

    let stats = engine.stats();
    let stalls = [stats.receivers[0].stalls, stats.outboxes[0].stalls];
    let of_waits = told.try_iter().filter(|seen| {
        seen.level == Some(Level::DEBUG) && (full == Full::Log || seen.get("id") == id.to_string())
    });
    (is_sent, stalls, of_waits.map(|seen| seen.get("message").to_owned()).collect())
}

#[test]
fn each_form_of_each_handle_waits_in_the_same_way() {
    to_the_end(|| {
        let writers = [
            row_of_writer!(sender with batches),
            row_of_writer!(all with batches),
            row_of_writer!(shared,),
        ];
        let at_lanes = writers.into_iter().chain(rows_of_an_outbox()).map(|row| (Full::Lane, row));
        let at_logs = rows_of_an_outbox().into_iter().map(|row| (Full::Log, row));
        for (full, Row { name, try_send, give_up, waiting }) in at_lanes.chain(at_logs) {
            let stall = if full == Full::Lane { [1, 0] } else { [0, 1] };
            let waited =
                |is_sent, end: &str| (is_sent, stall, vec!["waits for a slot".into(), end.into()]);

            let refused = trial(full, try_send, try_send, Then::Nothing);
            assert_eq!(refused, (false, [0, 0], Vec::new()), "{name}, {full:?}");
            if let Some(give_up) = give_up {
                let timed_out = trial(full, try_send, give_up, Then::Nothing);
                assert_eq!(timed_out, waited(false, "waits no longer"), "{name}, {full:?}");
            }
            for (form, send) in waiting.into_iter().enumerate() {
                let freed = trial(full, try_send, send, Then::Frees);
                assert_eq!(freed, waited(true, "has a slot"), "{name}, form {form}, {full:?}");
                let closed = trial(full, try_send, send, Then::Closes);
                assert_eq!(
                    closed,
                    waited(false, "waits no longer"),
                    "{name}, form {form}, {full:?}"
                );
            }
        }
    });
}
