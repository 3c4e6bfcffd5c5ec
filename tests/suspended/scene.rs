//! A channel with a receiving thread, and the other senders that have to go on.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use mainspring::{Engine, Merge, Receiver, Sender, TryRecvError};

use crate::calls::{Ends, Named, TIMED};
use crate::stepping::{Place, suspend};

pub(crate) const CAPACITY: usize = 4;

/// A thread that is not stopped takes microseconds.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// The receiver gets to know a lane.
    Greeting,
    OfSuspended,
    OfOther,
}

/// What the receiver does when the call begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Receiving {
    Parked,
    Polling,
    /// It works on a message until the call is suspended.
    Busy,
    /// It is a parked merge. Its other input closes during the suspension.
    Merging,
}

/// What the receiving thread tells the test.
#[derive(Debug, PartialEq, Eq)]
enum Report {
    Greeted { thread: i32 },
    Received,
}

/// Suspends a call at a place, while other senders of its channel send. False if the call has ended before.
///
/// Ends the process if a message does not arrive: the threads cannot be joined then.
pub(crate) fn try_once(&(name, prepare): &Named, receiving: Receiving, place: Place) -> bool {
    let engine = Engine::builder().capacity(CAPACITY).timestamps(name.contains(TIMED));
    let engine = engine.build().unwrap();
    let ((mut tx, mut rx), (closing, closing_rx)) = (engine.channel(), engine.channel());
    let (mut known, new, progress) = (tx.new_lane(), tx.new_lane(), rx.progress());
    let ((report, reports), (resume, resumed)) = (mpsc::channel(), mpsc::channel());
    let expect = |what: &str| {
        reports.recv_timeout(PATIENCE).unwrap_or_else(|_| {
            eprintln!("{name}, {receiving:?}, {place:?}: {what} is missing");
            std::process::exit(1)
        })
    };

    tx.send(Message::Greeting).unwrap();
    known.send(Message::Greeting).unwrap();
    let receiver = thread::spawn(move || receive([rx, closing_rx], receiving, &report, &resumed));
    let Report::Greeted { thread } = expect("the greeting") else {
        panic!("nothing else was sent")
    };
    let mut call = prepare(Ends { engine, tx, progress });
    while matches!(receiving, Receiving::Parked | Receiving::Merging) && !is_asleep(thread) {
        thread::yield_now();
    }

    let mut others = None;
    let was_suspended = suspend(place, &mut call, || {
        resume.send(()).unwrap();
        others = Some(thread::spawn(move || send_others(known, new, closing)));
        for what in ["a plain message", "a first message", "a stamped message", "a last message"] {
            assert_eq!(expect(what), Report::Received);
        }
    });
    drop((call, others.unwrap().join().unwrap()));
    receiver.join().unwrap();
    was_suspended
}

/// Sends four messages to the receiver. Also ends two lanes, which it has to finish meanwhile.
fn send_others(
    mut known: Sender<Message>,
    mut new: Sender<Message>,
    mut closing: Sender<Message>,
) -> Sender<Message> {
    closing.send(Message::Greeting).ok();
    drop(closing);
    known.send(Message::OfOther).unwrap();
    new.send(Message::OfOther).unwrap();
    new.send_stamped(Message::OfOther).unwrap();
    drop(new);
    known.send(Message::OfOther).unwrap();
    known
}

fn receive(
    [mut rx, closing]: [Receiver<Message>; 2],
    receiving: Receiving,
    report: &mpsc::Sender<Report>,
    resumed: &mpsc::Receiver<()>,
) {
    assert!(rx.messages().take(2).all(|(_, message)| message == Message::Greeting));
    // SAFETY: the call has no arguments, and cannot fail.
    let greet = || report.send(Report::Greeted { thread: unsafe { libc::gettid() } }).unwrap();
    let note = |(_, message)| {
        if message == Message::OfOther {
            report.send(Report::Received).unwrap();
        }
    };
    if receiving == Receiving::Merging {
        let mut merge = Merge::new([rx, closing]).unwrap();
        greet();
        return merge.messages().for_each(note);
    }

    greet();
    if receiving == Receiving::Busy {
        resumed.recv().unwrap();
    }
    if receiving != Receiving::Polling {
        return rx.messages().for_each(note);
    }
    loop {
        match rx.try_recv() {
            Ok(message) => note(message),
            Err(TryRecvError::Empty) => thread::yield_now(),
            Err(_) => return,
        }
    }
}

/// Whether a thread of this process sleeps in the kernel.
pub(crate) fn is_asleep(thread: i32) -> bool {
    std::fs::read_to_string(format!("/proc/self/task/{thread}/stat"))
        .is_ok_and(|stat| stat.contains(") S "))
}
