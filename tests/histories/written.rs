//! Histories that are written out, since seeds seldom choose their steps.

use crate::message::Flaw;
use crate::step::{AMPLE_MS, Burst, Call, Fault, Habits, Route, Settings, Step, Style, TopicName};
use crate::world::World;
use crate::{check, coverage, log};

#[test]
fn a_rejection_outlives_the_connection_that_has_lost_it() {
    let topic = TopicName::Jobs;
    let start = |node, name| {
        let settings = Settings {
            name,
            port: 10 * name as u16,
            message_max: 8000,
            capacity: 64,
            inbox: 256,
            unhandled_max: 1 << 20,
            idle_timeout_ms: 1000,
        };
        Step::Start { node, settings }
    };
    let habits = Habits { style: Style::Events, with_origin: false, work_ms: 0, answers: None };
    let burst = Burst {
        route: Route::Publish,
        count: 20,
        pause_ms: 0,
        odd_len: 0,
        odd_flaw: Flaw::DeserializeFails,
        is_stamped: false,
    };
    let leave = Call::Leave { within_ms: AMPLE_MS, exits: false };
    let steps = [
        start(1, 'a'),
        start(2, 'b'),
        Step::Subscribe { node: 2, topic, habits },
        Step::Settle,
        // The messages arrive, and no answer does. The cut outlasts the connection, but not the membership.
        Step::Fault { fault: Fault::Cut { node: 2, other: Some(1), both_ways: false }, ms: 2000 },
        Step::Send { node: 1, topic, burst },
        Step::Wait { ms: 2000 },
        Step::Settle,
        Step::Call { node: 1, call: leave },
        Step::Call { node: 2, call: leave },
        Step::Settle,
    ];

    fastrand::seed(1);
    let mut world = World::new(2);
    steps.into_iter().for_each(|step| world.take(step));

    let log = log::take();
    let violations: Vec<_> = check::violations(&log).iter().map(ToString::to_string).collect();
    assert!(violations.is_empty(), "{log}{violations:#?}");
    let seen = coverage::seen(&log);
    for kind in ["event Disconnected", "undelivered NotDecodable"] {
        assert!(seen.contains(kind), "{log}no {kind}");
    }
}
