//! A stamped message takes no more instructions among 10,000 open lanes than among 10.

use mainspring::parts::is_open;
use mainspring::{Engine, Receiver, Sender};

use crate::lanes::lanes;
use crate::stepping::{install, instructions_of};

/// A receiver whose lanes are all open and empty.
fn open_lanes(count: usize) -> (Vec<Sender<u8>>, Receiver<u8>) {
    let (tx, mut rx) = Engine::builder().capacity(16).build().unwrap().channel();
    let mut senders = lanes![tx; count];
    for _ in 0..12 {
        senders.iter_mut().for_each(|tx| _ = tx.send_stamped(0).unwrap());
        (0..count).for_each(|_| _ = rx.recv().unwrap());
    }
    assert!(senders.iter().all(is_open));
    (senders, rx)
}

#[test]
fn a_message_costs_no_more_among_many_open_lanes() {
    let _stepping = install();
    let [few, many] = [10, 10_000].map(|count| {
        let (mut senders, mut rx) = open_lanes(count);
        let tx = &mut senders[0];
        let stamp = instructions_of(|| _ = tx.send_stamped(0).unwrap());

        // The first few looks read all lanes, and close the silent ones. Their stamps have paid for that.
        let mut pass_on = || {
            rx.recv().unwrap();
            tx.send_stamped(0).unwrap();
        };
        (0..5).for_each(|_| pass_on());
        [stamp, instructions_of(pass_on)]
    });
    for (few, many) in few.into_iter().zip(many) {
        assert!(many <= few + few / 10, "{many} instructions, and {few} among few lanes");
    }
}
