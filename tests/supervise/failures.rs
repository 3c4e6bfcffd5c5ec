//! What a report tells: the failures of children in a stop, and the causes of an error.

use std::error::Error;
use std::future::ready;
use std::{fmt, io};

use mainspring::supervise::Strategy::OneForOne;
use mainspring::supervise::{
    AutoShutdown, Backoff, Child, Crash, Device, Outcome, Reason, Report, Restart, Supervisor,
};

use crate::stage::{Stage, crash, now, root, secs};
use crate::support::to_the_end;

fn failures(report: &Report) -> Vec<String> {
    report.failures().iter().map(ToString::to_string).collect()
}

fn fails_at_stop(name: &str) -> Child {
    Child::task(name, |cx| async move {
        cx.stopping().await;
        Err("disk full")
    })
}

#[test]
fn a_stop_tells_the_failures_on_all_levels() {
    let stage = Stage::new();
    let pool = Child::supervisor(Supervisor::pool("pool", 1, fails_at_stop("w")));
    let tree = stage.start(root(OneForOne, [stage.child("fine"), stage.deaf("deaf"), pool]));
    stage.fail("fine"); // before the stop
    let stopped = tree.stop();
    stage.pass(5);
    let end = stage.finish(stopped);
    assert_eq!(end.reason, Reason::Stopped);
    assert_eq!(failures(&end), [r#""pool/w-0" failed: disk full"#, r#""deaf" was killed"#]);
}

#[test]
fn the_text_of_a_report_names_the_first_failures() {
    let stage = Stage::new();
    let pool = stage.start(Supervisor::pool("pool", 11, fails_at_stop("w")));
    let end = stage.finish(pool.stop());
    assert_eq!(end.failures().len(), 11);
    assert!(end.to_string().ends_with(r#"; "w-7" failed: disk full; and 3 more"#), "{end}");
}

#[test]
fn a_supervisor_that_ends_by_itself_tells_the_failures() {
    let stage = Stage::new();
    let children = [fails_at_stop("a"), stage.child("b")];
    let tree = stage.start(root(OneForOne, children).intensity(0, secs(1)));
    stage.fail("b");
    assert_eq!(failures(&stage.finish(tree.ended())), [r#""a" failed: disk full"#]);

    let job = stage.child("job").restart(Restart::Temporary).significant();
    let tree = stage.start(root(OneForOne, [job]).auto_shutdown(AutoShutdown::AnySignificant));
    stage.fail("job");
    assert_eq!(failures(&stage.finish(tree.ended())), [r#""job" failed: failure"#]);
}

#[cfg(feature = "serde")]
#[test]
fn failures_leave_the_serialized_report_as_it_is() {
    let stage = Stage::new();
    let end = stage.finish(stage.start(root(OneForOne, [fails_at_stop("a")])).stop());
    let json = serde_json::json!({ "device": end.device, "name": "root", "reason": "stopped", "seq": null });
    assert_eq!(serde_json::to_value(&end).unwrap(), json);
    assert_eq!(end, serde_json::from_value(json).unwrap());
    let json = serde_json::json!([{ "child": "a", "reason": { "error": "disk full" } }]);
    assert_eq!(serde_json::to_value(end.failures()).unwrap(), json);
}

/// An error with a text and a source.
#[derive(Debug)]
struct Layer(&'static str, Option<Box<Self>>);

impl fmt::Display for Layer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl Error for Layer {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&**self.1.as_ref()?)
    }
}

/// Its second layer prints its own source.
fn layers() -> Layer {
    let read = Layer("no read: no disk", Some(Layer("no disk", None).into()));
    Layer("no config", Some(read.into()))
}

#[test]
fn a_report_keeps_the_causes_of_an_error() {
    fn check<O: Outcome + 'static>(fail: fn() -> O) {
        for child in
            [Child::task("a", move |_| async move { fail() }), Child::thread("a", move |_| fail())]
        {
            let tree = root(OneForOne, [child]).intensity(0, secs(1)).start_blocking().unwrap();
            let end = tree.ended().wait();
            assert_eq!(end.first_cause().reason, Reason::error("no config: no read: no disk"));
        }
    }
    to_the_end(|| {
        check(|| Err::<(), Box<dyn Error>>(Box::new(layers())));
        check(|| Err::<(), Box<dyn Error + Send>>(Box::new(layers())));
        check(|| Err::<(), Box<dyn Error + Send + Sync>>(Box::new(layers())));
        check(|| Err(io::Error::other(layers())));
        // The convention of anyhow and eyre.
        check(|| {
            Err(fmt::from_fn(|f| {
                f.write_str(if f.alternate() { "no config: no read: no disk" } else { "no config" })
            }))
        });

        let device = Device::new();
        let ended = device.ended();
        device.run_thread("a", |_| Err::<(), _>(io::Error::other(layers()))).unwrap();
        assert_eq!(ended.wait().reason, Reason::error_with_causes(&layers()));
    });
}

#[test]
fn a_circle_of_causes_ends() {
    #[derive(Debug)]
    struct Circle;

    impl fmt::Display for Circle {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("again")
        }
    }

    impl Error for Circle {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            Some(self)
        }
    }

    assert_eq!(to_the_end(|| Reason::error_with_causes(&Circle)), Reason::error("again"));
}

#[test]
fn an_error_without_a_text_is_described_by_the_caller() {
    let (fail, describe) = (|| Err::<u8, ()>(()), |(): &()| Reason::error("no value"));
    let devices = [(); 4].map(|()| Device::new());
    let lines = devices.each_ref().map(Device::line);
    let [whole, part, thread, panics] = devices;

    assert_eq!(now(whole.manage_with(ready(fail()), describe)), Some(Err(Crash::Error(()))));
    assert!(matches!(
        now(part.part_manage_with(ready(fail()), describe)),
        Some(Err(Crash::Error(())))
    ));
    let thread = thread.run_thread_with("a", move |_| fail(), describe).unwrap();
    assert_eq!(thread.join().unwrap(), Err(Crash::Error(())));
    assert_eq!(now(panics.manage_with(ready(fail()), |()| crash())), Some(Err(Crash::Error(()))));

    let [reasons @ .., panic] = lines.map(|line| line.report().unwrap().reason);
    assert!(
        reasons.iter().all(|reason| *reason == describe(&())) && matches!(panic, Reason::Panic(_))
    );
}

#[test]
fn a_stop_tells_the_failure_of_a_child_that_waits_for_its_restart() {
    let stage = Stage::new();
    let waiting = stage.child("waiting").backoff(Backoff::exponential(secs(5)..=secs(9)));
    let tree = stage.start(root(OneForOne, [stage.child("fine"), waiting]));
    stage.fail("waiting");
    let end = stage.finish(tree.stop());
    assert_eq!(Vec::from_iter(end.failures().iter().map(|it| &*it.child)), ["waiting"]);
}

#[test]
fn a_stop_tells_of_a_child_that_was_overdue_before() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("stuck")]));
    stage.freeze("stuck");
    let terminated = tree.terminate("stuck");
    stage.run();
    stage.pass(5);
    stage.pass(1);
    stage.finish(terminated).unwrap();
    let end = stage.finish(tree.stop());
    assert_eq!(Vec::from_iter(end.failures().iter().map(|it| &it.reason)), [&Reason::Overdue]);
}
