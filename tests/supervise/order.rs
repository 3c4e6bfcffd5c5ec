//! The end of a device on the engine's clock.

use std::time::Duration;

use mainspring::supervise::{Device, OwnError, Reason, Report};
use mainspring::{AddressError, Engine, Event, Receiver, RecvError, TryRecvError};

use crate::stage::{Exit, crash, watcher_of};
use crate::support::{by_hand_with, engines, repeats, to_the_end};

/// Receives the messages in front of a notice, and the notice.
fn up_to_the_end(rx: &mut Receiver<u64>) -> (Vec<u64>, Report) {
    let (numbers, values): (Vec<_>, _) = rx.messages().unzip();
    let Ok(Event::Notice(seq, notice)) = rx.recv_event() else { panic!("no notice") };
    let report: &Report = notice.get().unwrap();
    assert!(numbers.iter().all(|&it| Some(it) < report.seq) && report.seq < Some(seq));
    (values, report.clone())
}

#[test]
fn d11_the_notice_follows_the_last_message_of_the_last_sender() {
    to_the_end(|| {
        for engine in engines() {
            for count in 0..repeats(100) {
                let (device, (mut tx, mut rx)) = (Device::new(), engine.channel());
                device.owns(&tx).unwrap();
                rx.monitor(&device).unwrap();
                let worker = device.run_thread("worker", move |_| {
                    tx.send_batch(0..count).unwrap();
                    crash::<Exit>()
                });
                assert_eq!(up_to_the_end(&mut rx).0, Vec::from_iter(0..count));
                assert_eq!(rx.recv(), Err(RecvError::Closed));
                assert!(worker.unwrap().join().unwrap().is_err());
            }
        }
    });
}

#[test]
fn neither_leaked_senders_nor_a_backlog_delay_the_end() {
    to_the_end(|| {
        let (engine, device) = (by_hand_with(4, 1), Device::new());
        let (mut tx, mut rx) = engine.channel();
        let (mut outbox, group) = (engine.outbox(), engine.group::<u64>());
        let (mut member, mut all) = (group.subscribe(), group.broadcaster());
        let to = outbox.add(&rx.address()).unwrap();
        device.owns(&tx).unwrap();
        device.owns(&outbox).unwrap();
        device.owns(&all).unwrap();
        rx.monitor(&device).unwrap();
        for value in 0..3 {
            engine.run_until_idle();
            tx.send(value).unwrap();
            outbox.send(to, value).unwrap();
            all.send(value).unwrap();
        }
        let watcher = watcher_of(&device);
        drop(device);
        assert_eq!(watcher.receive(), None, "the end has no number yet");
        engine.run_until_idle();
        assert!(watcher.receive().is_some());
        for late in [tx.send(9), outbox.send(to, 9), all.send(9)].map(Result::unwrap_err) {
            assert_eq!((late.reason, late.into_inner()), (mainspring::Reason::Fenced, 9));
        }
        let (values, report) = up_to_the_end(&mut rx);
        assert_eq!((values.len(), report.seq), (6, Some(10.into())));
        // A receiver without a monitor reads the same from its clock.
        for value in 0..3 {
            assert!(Some(member.caught_up_to()) < report.seq);
            assert_eq!(member.try_recv().unwrap().1, value);
        }
        assert!(Some(member.caught_up_to()) >= report.seq);
    });
}

#[test]
fn clones_and_disowned_senders_are_not_fenced() {
    let (device, (mut owned, _rx)) = (Device::new(), Engine::new().channel());
    device.owns(&owned).unwrap();
    let (mut clone, mut handed_on) = (owned.new_lane(), owned.new_lane());
    device.owns(&handed_on).unwrap();
    device.owns(&handed_on).unwrap();
    assert_eq!([&handed_on, &handed_on, &clone].map(|it| device.disown(it)), [true, false, false]);
    drop(device);
    assert_eq!(
        [&mut owned, &mut clone, &mut handed_on].map(|it| it.send(1).is_ok()),
        [false, true, true]
    );
}

#[test]
fn each_monitor_yields_one_notice_unless_it_is_cancelled() {
    let (device, (tx, mut rx)) = (Device::new(), Engine::new().channel());
    let line = device.line();
    let [cancelled, late] = [(); 2].map(|()| rx.monitor(&line).unwrap());
    assert!(cancelled.cancel());
    drop(device);
    assert!(!late.cancel());
    rx.monitor(&line).unwrap();
    drop(tx);
    (0..2).for_each(|_| assert_eq!(up_to_the_end(&mut rx).1.reason, Reason::Cancelled));
    assert_eq!(rx.try_recv(), Err(TryRecvError::Closed));
    assert_eq!(rx.monitor(&line).unwrap_err(), AddressError::Closed);
}

#[test]
fn a_device_has_one_engine_and_ends_also_when_that_is_closed() {
    let (engine, device) = (Engine::new(), Device::new());
    let ((tx, rx), line) = (engine.channel::<u8>(), device.line());
    device.owns(&tx).unwrap();
    rx.monitor(&device).unwrap();
    assert_eq!(device.owns(&Engine::new().outbox()), Err(OwnError::Foreign));
    assert!(engine.close(Duration::ZERO).is_clean());
    drop(device);
    assert_eq!((line.report().unwrap().seq, line.owns(&tx)), (None, Err(OwnError::Ended)));
}
