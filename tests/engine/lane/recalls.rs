//! A message is either received or recalled, in each form of receiving.

use std::sync::Arc;
use std::thread;

use mainspring::parts::WithInbox;
use mainspring::parts::{allow_recalls, recall};
use mainspring::{Engine, Event, Receiver, Sender};

use crate::support::executors::block_on;

fn channel<T: Send + 'static>() -> (Sender<T>, Receiver<T>) {
    let (tx, mut rx) = Engine::new().channel();
    allow_recalls(&mut rx);
    (tx, rx)
}

/// Receives until the receiver closes.
type Form = fn(Receiver<u64>, &mut dyn FnMut(u64));

const FORMS: [Form; 8] = [
    |mut rx, take| rx.messages().for_each(|(_, it)| take(it)),
    |mut rx, take| while rx.recv_ref().map(|it| take(*it)).is_ok() {},
    |mut rx, take| while rx.handle_batch(9, |_, it| take(it)).is_ok_and(|count| count > 0) {},
    |mut rx, take| while rx.handle_batch_ref(9, |_, it| take(*it)).is_ok_and(|count| count > 0) {},
    |rx, take| rx.map(|it| it).messages().for_each(|(_, it)| take(it)),
    |rx, take| rx.into_shared().messages().for_each(|(_, it)| take(it)),
    |mut rx, take| while block_on(rx.recv_async()).map(|(_, it)| take(it)).is_ok() {},
    |mut rx, take| {
        while let Ok(event) = rx.recv_event() {
            if let Event::Message(_, it) = event {
                take(it);
            }
        }
    },
];

#[test]
fn a_recall_takes_the_messages_behind_the_one_that_has_begun() {
    for form in FORMS {
        let (mut tx, rx) = channel();
        tx.send_batch(0..5).unwrap();
        let (mut tx, mut received) = (Some(tx), Vec::new());
        form(rx, &mut |value| {
            received.push(value);
            if let Some(mut tx) = tx.take_if(|_| value == 1) {
                assert_eq!([recall(&tx), recall(&tx)], [2..5, 5..5]);
                tx.send(5).unwrap();
            }
        });
        assert_eq!(received, [0, 1, 5]);
    }
}

#[test]
fn each_message_is_received_or_recalled() {
    const COUNT: u64 = 3_000;
    for form in FORMS {
        let (mut tx, rx) = channel();
        let sender = thread::spawn(move || {
            let send_three = |first| tx.send_batch(first..first + 3).map(|_| recall(&tx)).unwrap();
            (0..COUNT).step_by(3).flat_map(send_three).collect::<Vec<_>>()
        });
        let mut all = Vec::new();
        form(rx, &mut |value| all.push(value));
        all.extend(sender.join().unwrap());
        all.sort_unstable();
        assert!(all.into_iter().eq(0..COUNT));
    }
}

#[test]
fn a_recalled_message_is_dropped_and_counts_as_handled() {
    let ((mut tx, mut rx), value) = (channel(), Arc::new(()));
    let progress = rx.stage();
    let seq = tx.send_stamped(value.clone()).unwrap();
    assert_eq!(recall(&tx), 0..1);
    assert!(rx.try_recv().unwrap_err().is_empty());
    assert_eq!((Arc::strong_count(&value), progress.now(), rx.missed()), (1, seq, 0));
}

#[test]
fn messages_in_the_overflow_queue_can_be_recalled() {
    let engine = Engine::new();
    let mut rx = engine.options().inbox(2).receiver().unwrap();
    allow_recalls(&mut rx);
    let mut senders = [(); 2].map(|()| engine.sender(&rx.address()).unwrap());
    let seqs: Vec<_> =
        (0..50).map(|value| senders[value % 2].send_stamped(value).unwrap()).collect();

    assert_eq!(recall(&senders[1]), 0..25);
    drop(senders);
    assert!(rx.messages().eq(seqs.into_iter().zip(0..).step_by(2)));
}

#[test]
fn an_unread_message_goes_to_one_side() {
    let (mut tx, rx) = channel();
    tx.send(0).unwrap();
    assert_eq!(recall(&tx), 0..1);
    tx.send(1).unwrap();
    assert_eq!((rx.into_unread(), recall(&tx)), (vec![1], 2..2));

    let (mut tx, rx) = channel();
    tx.send(0).unwrap();
    drop(rx);
    assert_eq!(recall(&tx), 0..1);
}

#[test]
fn a_shared_receiver_does_not_count_recalled_messages_as_unread() {
    let (mut tx, rx) = channel();
    let rx = rx.into_shared();
    tx.send_batch(0..5).unwrap();
    assert_eq!(rx.recv().unwrap().1, 0);
    assert_eq!(recall(&tx), 1..5);
    assert!(rx.try_recv().is_err());
    assert_eq!(rx.len(), 0);
}
