//! Trees, events and traces.

use mainspring::supervise::Strategy::OneForOne;
use mainspring::supervise::{Child, Reason, Supervisor};

use crate::stage::{Stage, root, secs};
use crate::support::to_the_end;

fn after_one_failure(stage: &Stage) -> Supervisor {
    let inner = Supervisor::builder("inner").intensity(1, secs(5)).child(stage.child("a"));
    let tree = stage.start(root(OneForOne, [Child::supervisor(inner)]));
    stage.fail("a");
    tree
}

#[test]
fn the_tree_and_the_child_know_restarts_and_the_last_reason() {
    let stage = Stage::new();
    let tree = after_one_failure(&stage).tree();
    let text =
        "root: running\n  inner: running\n    a: running, restarts: 1, last end: failed: failure\n";
    assert_eq!(tree.to_string(), text);
    let cx = stage.life("a").unwrap();
    assert_eq!((cx.restarts(), &cx.last_end().unwrap().reason), (1, &Reason::error("failure")));
    #[cfg(feature = "serde")]
    {
        let json = serde_json::to_value(&tree).unwrap();
        assert_eq!(json["children"][0]["children"][0]["last_reason"]["error"], "failure");
        assert_eq!(tree, serde_json::from_value(json).unwrap());
    }
}

#[test]
fn the_report_of_a_supervisor_has_its_name() {
    let stage = Stage::new();
    let tree = after_one_failure(&stage);
    let inner = tree.child("inner").unwrap();
    stage.fail("a");
    let text = r#""inner" gave up restarting "a", which failed: failure"#;
    assert_eq!(inner.report().unwrap().to_string(), text);
    assert_eq!(stage.finish(tree.stop()).name(), Some("root"));
}

#[test]
fn events_cover_all_levels_and_end_with_the_tree() {
    to_the_end(|| {
        let stage = Stage::new();
        let tree = after_one_failure(&stage);
        let mut events = tree.events();
        let next = move || Some(events.recv()?.to_string());
        let reader = std::thread::spawn(|| Vec::from_iter(std::iter::from_fn(next)));
        stage.finish(tree.stop());
        let expected = "inner starts, inner/a starts, inner/a is ready, inner is ready, inner/a failed: failure, \
            inner/a starts, inner/a is ready, inner is asked to stop, inner/a is asked to stop, inner/a stopped, \
            inner stopped";
        let expected = expected.split(", ").map(|event| format!("root/{event}"));
        assert_eq!(reader.join().unwrap(), Vec::from_iter(expected));
    });
}

#[test]
fn a_slow_reader_is_told_how_many_events_it_missed() {
    let stage = Stage::new();
    let tree = stage.start(root(OneForOne, [stage.child("a")]));
    let mut events = tree.events();
    (0..400).for_each(|_| drop(stage.fail("a")));
    assert_eq!(std::iter::from_fn(|| events.try_recv()).count(), 1024);
    assert_eq!(events.missed(), 2 + 3 * 400 - 1024);
}

#[cfg(feature = "tracing")]
#[test]
fn faults_are_traced_and_a_subscriber_may_panic() {
    use std::fmt::Debug;
    use std::sync::mpsc::{Sender, channel};
    use std::thread::{ThreadId, current};
    use tracing::span::{Attributes, Id, Record};
    use tracing::{Event, Level, Metadata, Subscriber, field::Field};

    struct Warnings(ThreadId, Sender<String>);

    impl Subscriber for Warnings {
        fn register_callsite(&self, _: &Metadata<'_>) -> tracing::subscriber::Interest {
            tracing::subscriber::Interest::sometimes()
        }
        fn enabled(&self, what: &Metadata<'_>) -> bool {
            *what.level() <= Level::WARN && current().id() == self.0
        }
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
        fn event(&self, event: &Event<'_>) {
            let mut text = event.metadata().level().to_string();
            event.record(&mut |_: &Field, value: &dyn Debug| text += &format!(", {value:?}"));
            self.1.send(text).unwrap();
            crate::stage::crash::<()>();
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }
    }

    let (stage, (note, traced)) = (Stage::new(), channel());
    tracing::subscriber::set_global_default(Warnings(current().id(), note)).unwrap();
    tracing::callsite::rebuild_interest_cache();
    let _tree = after_one_failure(&stage);
    assert_eq!(Vec::from_iter(traced.try_iter()), ["WARN, failed: failure, root/inner, a"]);
    stage.fail("a");
    assert!(
        traced.try_iter().any(|it| it == "ERROR, exceeds the restart intensity, root/inner, a")
    );
}
