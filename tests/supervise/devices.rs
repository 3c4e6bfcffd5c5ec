//! Links and running work, without an engine.

use std::cell::Cell;
use std::collections::{BTreeSet, HashSet};
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::mpsc::channel;
use std::task::Poll;
use std::time::Duration;

use mainspring::supervise::LinkMode::{Monitor, Notify, Peer};
use mainspring::supervise::{Crash, Device, Line, Message, Reason, Threads, chain_panic_hook};

use crate::stage::{Defer, Exit, crash, now, reports, watcher_of};
use crate::support::to_the_end;

#[test]
fn d1_ids_are_never_reused() {
    let ids: HashSet<_> = (0..1000).map(|_| Device::new().device_id()).collect();
    assert_eq!(ids.len(), 1000);
}

/// With a search in a list for each link or queued report, this would take 10¹⁰ steps and count as a hang.
#[test]
fn d3_links_and_unlinks_do_not_search() {
    to_the_end(|| {
        let (hub, devices) = (Device::new(), Vec::from_iter((0..200_000).map(|_| Device::new())));
        devices.iter().for_each(|device| hub.link(device, Peer));
        let lines: Vec<_> = devices.into_iter().map(|device| device.line()).collect();
        lines[1..].iter().rev().for_each(|line| hub.unlink(line, Peer));
        assert_eq!(reports(&hub), [lines[0].report().unwrap()]);
    });
}

#[test]
fn d4_the_report_comes_after_the_destructors() {
    for end in ["returned", "failed", "panicked", "ended", "stopped", "killed", "cancelled", ""] {
        let (target, was_first) = (Device::new(), Cell::new(false));
        let device = watcher_of(&target);
        let line = device.line();
        let guard = Defer(|| was_first.set(line.report().is_none()));
        // Unlike an async block, this future keeps its guard when it is ready.
        let mut work = Box::pin(device.manage(poll_fn(move |_| match (end, &guard) {
            ("returned", _) => Poll::Ready(Ok(())),
            ("failed", _) => Poll::Ready(Err("no")),
            ("panicked", _) => crash(),
            _ => Poll::Pending,
        })));
        if !end.is_empty() && now(&mut work).is_none() {
            match end {
                "ended" => drop(target),
                "stopped" => line.stop(),
                "killed" => line.kill(),
                _ => {}
            }
            now(&mut work);
        }
        drop(work);
        assert!(was_first.get() && line.report().unwrap().to_string().contains(end), "{end}");
    }
}

#[test]
fn d5_a_line_can_ask_for_a_stop_but_cannot_forge_a_report() {
    let target = Device::new();
    let mut watcher = watcher_of(&target);
    (0..3).for_each(|_| target.line().stop());
    assert_eq!([target.receive(), target.receive()], [Some(Message::Shutdown), None]);
    assert_eq!(watcher.recv_timeout(Duration::ZERO), None);
}

#[test]
fn d6_unlink_withdraws_a_queued_fault() {
    let target = Device::new();
    let (watcher, line) = (watcher_of(&target), target.line());
    drop(target);
    watcher.unlink(&line, Monitor);
    assert_eq!(now(watcher.manage(async { Exit::Ok(()) })), Some(Ok(())));
}

#[test]
fn d7_either_side_removes_a_link_that_a_third_party_made() {
    let (watcher, target) = (Device::new(), Device::new());
    watcher.line().link(&target.line(), Monitor);
    target.unlink(&watcher, Notify);
    drop(target);
    assert_eq!(watcher.receive(), None);
}

#[test]
fn d8_monitors_are_independent_and_links_are_idempotent() {
    let target = Device::new();
    let (watcher, kept, cancelled) = (watcher_of(&target), target.ended(), target.ended());
    watcher.link(&target, Monitor);
    drop((cancelled, target));
    assert_eq!(reports(&watcher), [now(kept).unwrap()]);
}

#[test]
fn d9_a_dead_target_answers_at_once_in_every_mode() {
    let (dead, device) = (Device::new().line(), Device::new());
    for (one, other, mode) in
        [(&*device, &dead, Monitor), (&dead, &device, Notify), (&dead, &device, Peer)]
    {
        one.link(other, mode);
        assert_eq!(reports(&device), [dead.report().unwrap()]);
    }
}

#[test]
fn d10_the_first_cause_survives_a_cascade() {
    chain_panic_hook();
    let first = Device::new();
    let (id, mut next) = (first.device_id(), watcher_of(&first));
    let (_, line) = (now(first.manage::<(), u8>(async move { panic!("{id}") })), line!());
    for _ in 0..100 {
        let watcher = watcher_of(&next);
        now(std::mem::replace(&mut next, watcher).manage(pending::<Exit>()));
    }
    let cause = reports(&next)[0].first_cause().clone();
    let Reason::Panic(panic) = cause.reason else { panic!("{cause}") };
    assert_eq!((cause.device, &*panic.text), (id, &*id.to_string()));
    assert!(panic.place.unwrap().starts_with(&format!("{}:{line}:", file!())));
}

#[test]
fn d12_a_flood_of_reports_does_not_starve_the_work() {
    let (device, polls) = (Device::new(), Cell::new(0));
    let line = device.line();
    let mut work = pin!(device.manage(poll_fn(|_| {
        polls.set(polls.get() + 1);
        Poll::<Exit>::Pending
    })));
    for round in 1..=3 {
        for target in (0..1000).map(|_| Device::new()) {
            line.link(&target, Monitor);
            target.disconnect(Reason::Returned);
        }
        assert_eq!((now(&mut work), polls.get()), (None, round));
    }
}

#[test]
fn d14_any_future_can_be_managed_and_watched() {
    struct NoDebug;
    let (mut device, borrowed) = (Device::new(), std::rc::Rc::new(7));
    assert_eq!(
        &*now(device.watch(async { crash::<NoDebug>() })).unwrap().err().unwrap().text,
        "crash"
    );
    assert_eq!(now(device.manage(async { Err::<(), _>(*borrowed) })), Some(Err(Crash::Error(7))));
}

#[test]
fn d15_threads_are_devices_too() {
    to_the_end(|| {
        for end in ["returned", "failed", "panicked", "stopped", "ended because"] {
            let (target, (tell, told)) = (Device::new(), channel());
            let device = watcher_of(&target);
            let (mut watcher, line, own) = (watcher_of(&device), device.line(), device.line());
            let guard = Defer(move || tell.send(own.report()).unwrap());
            let work = move |line: &Line| {
                match (end, &guard) {
                    ("returned", _) => {}
                    ("failed", _) => return Err("no"),
                    ("panicked", _) => crash(),
                    _ => line.stopping().wait(),
                }
                Ok(())
            };
            let thread = device.run_thread(end, work).unwrap();
            match end {
                "stopped" => line.stop(),
                "ended because" => drop(target),
                _ => {}
            }
            let Message::Disconnected(report) = watcher.recv() else { panic!() };
            assert!(report.reason.to_string().starts_with(end), "{report}");
            assert_eq!(told.try_recv(), Ok(None), "the destructor has run before");
            assert_eq!(thread.join().unwrap().is_err(), report.reason.is_fault());
        }
    });
}

#[test]
fn a_stop_with_a_deadline_lets_work_finish_or_kills_it() {
    to_the_end(|| {
        let obedient = Device::new().spawn(&Threads, |device| {
            let line = device.line();
            device
                .manage(async move { line.until_stopping(pending::<()>()).await.ok_or("finished") })
        });
        assert_eq!(
            obedient.unwrap().stop_within(Duration::MAX).wait().reason,
            Reason::error("finished")
        );
        // Polled here: on a loaded machine, another thread could be late enough to be overdue.
        let deaf = Device::new();
        let (mut ended, work) = (deaf.stop_within(Duration::ZERO), deaf.manage(pending::<Exit>()));
        assert_eq!(now(&mut ended), None);
        assert_eq!(now(work), Some(Err(Crash::Killed)));
        assert_eq!(ended.wait().reason, Reason::Killed);
        let stuck = Device::new();
        let (line, _never_polled) = (stuck.line(), stuck.manage(pending::<Exit>()));
        assert_eq!(line.stop_within(Duration::ZERO).wait().reason, Reason::Overdue);
    });
}

/// The model is a set of links, and a queue of reports for each device.
#[test]
fn random_links_agree_with_a_model() {
    const DEVICES: usize = 8;
    for seed in 0..500 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut devices = [(); DEVICES].map(|()| Some(Device::new()));
        let lines: Vec<_> = devices.iter().flatten().map(Device::line).collect();
        let (mut links, mut queues) = (BTreeSet::new(), vec![Vec::new(); DEVICES]);
        for _ in 0..150 {
            let (a, b) = (random.usize(..DEVICES), random.usize(..DEVICES));
            let modes =
                [(Monitor, vec![(a, b)]), (Notify, vec![(b, a)]), (Peer, vec![(a, b), (b, a)])];
            let (mode, pairs) = random.choice(modes).unwrap();
            match random.u8(..20) {
                0 => devices[a] = None,
                1..11 => {
                    lines[a].link(&lines[b], mode);
                    links.extend(
                        pairs.into_iter().filter(|(by, of)| by != of && !queues[*by].contains(of)),
                    );
                }
                11..16 => {
                    lines[a].unlink(&lines[b], mode);
                    for (by, of) in pairs {
                        links.remove(&(by, of));
                        queues[by].retain(|&it| it != of);
                    }
                }
                _ => {
                    let Some(device) = &devices[a] else { continue };
                    let expected = queues[a].drain(..).map(|of: usize| lines[of].report().unwrap());
                    assert_eq!(reports(device), Vec::from_iter(expected), "seed {seed}");
                }
            }
            for (by, of) in links.extract_if(.., |&(_, of)| devices[of].is_none()) {
                queues[by].push(of);
            }
        }
    }
}
