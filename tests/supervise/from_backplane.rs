//! What users of async-backplane rely on: for `watch`, `part_manage` and `manage`, work alone and twelve linked cases.

use std::future::{pending, ready};
use std::thread;

use mainspring::supervise::{Crash, Device, LinkMode, Message, Reason, Report, Watched};

use crate::stage::{Exit, now, reports, watcher_of};

/// By device or by line, as monitor or as peer, to a target that returns, fails or is dropped on another thread.
fn for_each_case(check: impl Fn(Device, Report)) {
    let ends = [Reason::Returned, Reason::error("broken"), Reason::Cancelled];
    for by_line in [false, true] {
        for mode in [LinkMode::Monitor, LinkMode::Peer] {
            for reason in &ends {
                let (device, target) = (Device::new(), Device::new());
                let (line, given) = (target.line(), reason.clone());
                device.link(if by_line { &line } else { &target }, mode);
                let end = || {
                    if given == Reason::Cancelled { drop(target) } else { target.disconnect(given) }
                };
                thread::spawn(end).join().unwrap();
                let report = line.report().unwrap();
                assert_eq!((report.device, &report.reason), (line.device_id(), reason));
                check(device, report);
            }
        }
    }
}

fn reasons(watcher: &Device) -> Vec<Reason> {
    reports(watcher).into_iter().map(|report| report.reason).collect()
}

fn assert_cascade(crash: Crash<&str>, cause: Report, next: &Device) {
    assert_eq!(crash, Crash::Cascade(cause.clone()));
    assert_eq!(reasons(next), [Reason::Linked { from: cause.device, cause: cause.into() }]);
}

#[test]
fn watch_prefers_a_message_and_ends_nothing() {
    let completes = |mut device: Device| {
        assert_eq!(now(device.watch(ready(7))), Some(Ok(Watched::Completed(7))));
        assert_eq!(device.report(), None);
    };
    completes(Device::new());
    for_each_case(|mut device, report| {
        let message = Watched::Messaged(Message::Disconnected(report));
        assert_eq!(now(device.watch(ready(7))), Some(Ok(message)));
        completes(device);
    });
}

#[test]
fn part_manage_returns_the_device_unless_a_fault_ends_it() {
    let completes = |device: Device| {
        let (id, next) = (device.device_id(), watcher_of(&device));
        let (device, value) = now(device.part_manage(ready(Ok::<_, u8>(7)))).unwrap().unwrap();
        assert_eq!((device.device_id(), value, next.receive()), (id, 7, None));
        // The owner gets reports without a fault again.
        device.link(&next, LinkMode::Monitor);
        next.disconnect(Reason::Returned);
        assert_eq!(reasons(&device), [Reason::Returned]);
    };
    completes(Device::new());
    for_each_case(|device, report| {
        if report.reason == Reason::Returned {
            return completes(device);
        }
        let next = watcher_of(&device);
        assert_cascade(
            now(device.part_manage(pending::<Exit>())).unwrap().unwrap_err(),
            report,
            &next,
        );
    });
}

#[test]
fn manage_ends_the_device_with_its_work_or_with_a_fault() {
    let check = |device: Device, fault: Option<Report>| {
        let next = watcher_of(&device);
        let result = now(device.manage(ready(Ok(7)))).unwrap();
        match fault {
            Some(fault) => assert_cascade(result.unwrap_err(), fault, &next),
            None => assert_eq!((result, reasons(&next)), (Ok(7), vec![Reason::Returned])),
        }
    };
    check(Device::new(), None);
    for_each_case(|device, end| check(device, (end.reason != Reason::Returned).then_some(end)));
}
