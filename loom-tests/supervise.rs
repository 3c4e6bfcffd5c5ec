//! Devices: links, unlinks and requests that meet an end, and the notice of an end behind the last message.

use std::future::pending;

use loom::thread;
use mainspring::parts::send_with_pass;
use mainspring::supervise::{Crash, Device, LinkMode, Message, Reason, Report};
use mainspring::{Event, Receiver, RecvError};

use crate::harness::{models, must_reach, reach};
use crate::promises::engine;
use crate::tasks::block_on;

models! {
    a_link_may_meet_the_end_of_a_device, 3, 20;
    an_unlink_may_meet_the_end_of_a_device, 3, 10;
    a_renewed_link_to_an_ending_device_reports_once, 3, 20;
    linked_devices_may_end_at_once, 2, 100;
    devices_may_link_each_other_at_once, 3, 5;
    a_stop_wakes_the_work_of_a_device, 3, 1000;
    the_notice_of_a_device_follows_its_last_message, 1, 400;
    the_notice_of_a_killed_device_follows_what_was_sent, 2, 200;
    a_monitor_of_a_receiver_may_meet_the_end_of_a_device, 5, 60;
}

fn reports(device: &Device) -> usize {
    std::iter::from_fn(|| device.receive()).count()
}

fn a_link_may_meet_the_end_of_a_device() {
    must_reach(&["slept"]);
    let (mut watcher, target) = (Device::new(), Device::new());
    let line = target.line();
    let ending = thread::spawn(move || drop(target));
    watcher.link(&line, LinkMode::Monitor);
    assert_eq!(block_on(watcher.recv_async()), Message::Disconnected(line.report().unwrap()));
    ending.join().unwrap();
    assert_eq!(reports(&watcher), 0);
}

fn reports_after_unlink(links_again: bool) -> usize {
    let (watcher, target) = (Device::new(), Device::new());
    let line = target.line();
    watcher.link(&line, LinkMode::Peer);
    let ending = thread::spawn(move || drop(target));
    watcher.unlink(&line, LinkMode::Peer);
    if links_again {
        watcher.link(&line, LinkMode::Peer);
    }
    let early = reports(&watcher);
    ending.join().unwrap();
    early + reports(&watcher)
}

fn an_unlink_may_meet_the_end_of_a_device() {
    assert_eq!(reports_after_unlink(false), 0);
}

fn a_renewed_link_to_an_ending_device_reports_once() {
    assert_eq!(reports_after_unlink(true), 1);
}

/// A third party links the two meanwhile, and monitors both.
fn linked_devices_may_end_at_once() {
    let (third, pair) = (Device::new(), [Device::new(), Device::new()]);
    let [one, other] = pair.each_ref().map(Device::line);
    one.link(&other, LinkMode::Peer);
    third.link(&one, LinkMode::Monitor);
    let ending = pair.map(|device| thread::spawn(move || drop(device)));
    other.link(&one, LinkMode::Peer);
    third.link(&other, LinkMode::Monitor);
    ending.into_iter().for_each(|thread| thread.join().unwrap());
    assert_eq!(reports(&third), 2);
}

fn devices_may_link_each_other_at_once() {
    let (one, other) = (Device::new(), Device::new());
    let (first, second) = (one.line(), other.line());
    let linking = thread::spawn(move || other.link(&first, LinkMode::Notify));
    one.link(&second, LinkMode::Peer);
    linking.join().unwrap();
    assert_eq!(reports(&one), 1);
}

fn a_stop_wakes_the_work_of_a_device() {
    must_reach(&["slept"]);
    let device = Device::new();
    let line = device.line();
    let work = Box::pin(device.manage(pending::<Result<(), u8>>()));
    let stopping = line.stopping();
    let threads = (thread::spawn(|| block_on(work)), thread::spawn(|| block_on(stopping)));
    line.stop();
    assert_eq!(threads.0.join().unwrap(), Err(Crash::PowerOff));
    threads.1.join().unwrap();
}

/// Receives messages up to the notice. Returns how many, and the reason of the end.
fn receive_to_notice(rx: &mut Receiver<u64>) -> (usize, Reason) {
    let numbers: Vec<_> = rx.messages().map(|(seq, _)| seq).collect();
    let Ok(Event::Notice(seq, notice)) = rx.try_recv_event() else { panic!("no notice") };
    let report: &Report = notice.get().unwrap();
    assert!(numbers.last().copied() < report.seq && report.seq < Some(seq));
    (numbers.len(), report.reason.clone())
}

/// A device that owns the only sender of a receiver.
fn owner() -> (Device, mainspring::Sender<u64>, Receiver<u64>) {
    let (device, (tx, rx)) = (Device::new(), engine(2, 1).channel());
    device.owns(&tx).unwrap();
    (device, tx, rx)
}

fn the_notice_of_a_device_follows_its_last_message() {
    let (device, mut tx, mut rx) = owner();
    rx.monitor(&device).unwrap();
    let worker = thread::spawn(move || {
        tx.send(7).unwrap();
        drop((tx, device));
    });
    assert_eq!(receive_to_notice(&mut rx), (1, Reason::Cancelled));
    worker.join().unwrap();
    assert_eq!(rx.recv(), Err(RecvError::Closed));
}

fn the_notice_of_a_killed_device_follows_what_was_sent() {
    must_reach(&["sent", "fenced"]);
    let (device, mut tx, mut rx) = owner();
    rx.monitor(&device).unwrap();
    let worker = thread::spawn(move || (send_with_pass(&mut tx, 7).is_ok(), tx));
    device.kill();
    let (is_sent, _tx) = worker.join().unwrap();
    reach(if is_sent { "sent" } else { "fenced" });
    assert_eq!(receive_to_notice(&mut rx), (is_sent.into(), Reason::Overdue));
}

fn a_monitor_of_a_receiver_may_meet_the_end_of_a_device() {
    let (device, mut tx, mut rx) = owner();
    let (line, _keeps_it_open) = (device.line(), tx.new_lane());
    tx.send(7).unwrap();
    let ending = thread::spawn(move || drop(device));
    rx.monitor(&line).unwrap();
    ending.join().unwrap();
    assert_eq!(receive_to_notice(&mut rx), (1, Reason::Cancelled));
}
