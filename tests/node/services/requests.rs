//! Each request ends once: with its answer, or with an error that says whether it may have run.

use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainspring::cluster::Config;
use mainspring::node::{
    AskError, Ended, Event, Json, Message, Node, Refusal, Service, Slow, TopicError, Undeliverable,
};
use mainspring::{Engine, Receiver, Reply};

use super::{QUICK_KEY, STUCK_KEY, far_and_near, next};
use crate::support::{LONG, Nodes, behind_relay, done, pair, wait_for};

type Inbox<Q, A> = Receiver<(Q, Reply<A>)>;

/// A service with one server.
fn connect<Q: Message, A: Message>(
    here: &Node,
    there: &Node,
    prefetch: usize,
) -> (Service<Q, A>, Inbox<Q, A>) {
    let inbox = there.service("s").unwrap().serve_options().prefetch(prefetch).open().unwrap();
    let service = here.service("s").unwrap();
    done(service.wait_for_servers(1)).unwrap();
    (service, inbox)
}

#[test]
fn threads_share_a_service_and_each_gets_its_own_answers() {
    far_and_near(|here, there| {
        let (service, mut inbox) = connect::<u32, u32>(here, there, 8);
        thread::spawn(move || {
            inbox.messages().for_each(|(_, (it, reply))| reply.send(it * it).unwrap());
        });
        thread::scope(|scope| {
            for first in [0, 1000, 2000] {
                let service = &service;
                scope.spawn(move || {
                    let asks: Vec<_> =
                        (first..first + 300).map(|it| (it, service.ask(it))).collect();
                    for (number, ask) in asks {
                        assert_eq!(ask.within(LONG).wait(), Ok(number * number));
                    }
                });
            }
        });
    });
}

#[test]
fn a_held_reply_blocks_no_other_request() {
    far_and_near(|here, there| {
        let (service, mut inbox) = connect::<Bytes, Bytes>(here, there, 2);
        let first = service.ask(Bytes::new());
        let (_, held) = next(&mut inbox);
        // Together far more than a link keeps.
        for round in 0..40 {
            let ask = service.ask(vec![round; 100_000].into());
            let (request, reply) = next(&mut inbox);
            reply.send(request).unwrap();
            assert_eq!(ask.within(LONG).wait().unwrap(), vec![round; 100_000]);
        }
        held.send("late".into()).unwrap();
        assert_eq!(smol::block_on(first.within(LONG)).unwrap(), "late");
    });
}

#[test]
fn no_server_is_an_error_at_once_also_after_the_last_one() {
    far_and_near(|here, there| {
        assert_eq!(here.service::<u32, u32>("s").unwrap().ask(1).wait(), Err(AskError::NoServer));

        let (service, mut inbox) = connect::<u32, u32>(here, there, 1);
        let (sent, waiting) = (service.ask(1), service.ask(2));
        let _reply = next(&mut inbox);
        drop(inbox);
        let lost = AskError::Lost { node: there.id().clone(), reason: Ended::Dropped };
        assert!(lost.may_have_run());
        assert_eq!(sent.within(LONG).wait(), Err(lost));
        assert_eq!(waiting.within(LONG).wait(), Err(AskError::NoServer));
        assert_eq!(service.ask(3).wait(), Err(AskError::NoServer));
    });
}

#[test]
fn an_answer_that_was_sent_outlasts_its_server() {
    far_and_near(|here, there| {
        for number in 0..20 {
            // A name of its own: the last server may still be on its way out.
            let name = number.to_string();
            let mut inbox = there.service::<u32, u32>(&name).unwrap().serve().unwrap();
            let service = here.service::<u32, u32>(&name).unwrap();
            done(service.wait_for_servers(1)).unwrap();

            let ask = service.ask(number);
            next(&mut inbox).1.send(number).unwrap();
            drop(inbox);
            assert_eq!(ask.within(LONG).wait(), Ok(number));
        }
    });
}

#[test]
fn a_server_that_closes_answers_what_it_has_and_leaves_the_rest_to_another() {
    far_and_near(|here, there| {
        let (service, mut closing) = connect::<u32, u32>(here, there, 8);
        let early = service.ask(0);
        let (request, reply) = next(&mut closing);
        let other = there.service::<u32, u32>("s").unwrap().serve().unwrap();
        thread::spawn(|| {
            other.into_iter().for_each(|(_, (request, reply))| _ = reply.send(request));
        });
        done(service.wait_for_servers(2)).unwrap();

        closing.close();
        reply.send(request).unwrap();
        assert!(!closing.recv_timeout(LONG).unwrap_err().is_timeout());
        assert_eq!(early.within(LONG).wait(), Ok(0));
        let asks: Vec<_> = (0..16).map(|number| service.ask(number).within(LONG)).collect();
        assert!(asks.into_iter().map(|ask| ask.wait().unwrap()).eq(0..16));
    });
}

#[test]
fn a_request_of_a_lost_server_goes_to_no_other_one() {
    far_and_near(|here, there| {
        let (service, mut lost) = connect::<u32, u32>(here, there, 1);
        let (sent, waiting) = (service.ask(1), service.ask_keyed("key", 2));
        let (_, reply) = next(&mut lost);
        let mut other = there.service::<u32, u32>("s").unwrap().serve().unwrap();
        done(service.wait_for_servers(2)).unwrap();
        drop(lost);

        assert!(matches!(sent.within(LONG).wait(), Err(AskError::Lost { .. })));
        let (request, other_reply) = next(&mut other);
        other_reply.send(request).unwrap();
        assert_eq!(waiting.within(LONG).wait(), Ok(2));
        drop(reply);
    });
}

#[test]
fn a_dropped_reply_is_an_error() {
    far_and_near(|here, there| {
        let (service, mut inbox) = connect::<u32, u32>(here, there, 1);
        let ask = service.ask(1);
        drop(next(&mut inbox));
        assert_eq!(ask.within(LONG).wait(), Err(AskError::Unanswered { node: there.id().clone() }));
    });
}

#[test]
fn open_requests_are_bounded_and_abandoned_ones_leave_nothing() {
    far_and_near(|here, there| {
        let _sized = here.topic_options().capacity(2).open_service::<u32, u32>("s").unwrap();
        let (service, mut inbox) = connect::<u32, u32>(here, there, 1);
        let [sent, dropped, late] = [1, 2, 3].map(|number| service.ask(number));
        assert_eq!(service.ask(4).wait(), Err(AskError::Busy));
        let (_, mut reply) = next(&mut inbox);

        drop(dropped);
        let timeout = |may_have_run| Err(AskError::Timeout { may_have_run });
        assert_eq!(late.within(Duration::from_millis(1)).wait(), timeout(false));
        assert_eq!(sent.within(Duration::ZERO).wait(), timeout(true));
        smol::block_on(reply.closed());

        // The stuck server still has its one request.
        assert_eq!(service.ask(5).within(Duration::from_millis(20)).wait(), timeout(false));
        let ask = service.ask(6);
        drop(reply);
        let (request, reply) = next(&mut inbox);
        reply.send(request).unwrap();
        assert_eq!(ask.within(LONG).wait(), Ok(6));
    });
}

#[test]
fn an_abandoned_request_is_released_with_its_reply_whatever_else_the_server_does() {
    far_and_near(|here, there| {
        let (service, mut inbox) = connect::<u32, u32>(here, there, 2);
        inbox.stage(); // its progress stands still, as that of a `Kept` with a long request
        let _long = service.ask(0);
        let _held = next(&mut inbox);
        for number in 1..5 {
            let ask = service.ask(number);
            let (request, mut reply) = next(&mut inbox);
            drop(ask);
            smol::block_on(reply.closed());
            assert_eq!(reply.send(request).unwrap_err().value, number);
        }
    });
}

#[test]
fn a_time_limit_also_ends_a_request_that_nothing_awaits() {
    far_and_near(|here, there| {
        let (service, mut inbox) = connect::<u32, u32>(here, there, 1);
        let _first = service.ask(1);
        let (_, reply) = next(&mut inbox);
        let unawaited = service.ask(2).within(Duration::from_millis(1));
        // The timers end in order.
        let later = smol::block_on(service.ask(3).within(Duration::from_millis(50)));
        assert_eq!(later, Err(AskError::Timeout { may_have_run: false }));

        drop(reply);
        let _last = service.ask(4);
        assert_eq!(next(&mut inbox).0, 4);
        assert_eq!(unawaited.wait(), Err(AskError::Timeout { may_have_run: false }));
    });
}

#[test]
fn an_unsent_request_has_not_run_also_if_a_poll_meets_the_timer() {
    let (here, there) = pair();
    let (service, mut inbox) = connect::<u32, u32>(&here, &there, 1);
    let _first = service.ask(0);
    let _held = next(&mut inbox);
    for round in 0..2000 {
        let (began, limit) = (Instant::now(), Duration::from_micros(100));
        let ask = service.ask(1).within(limit);
        // The timer's thread takes some microseconds to wake. Each round polls at another moment of them.
        while began.elapsed() < limit + Duration::from_nanos(round * 100) {}
        assert_eq!(ask.wait(), Err(AskError::Timeout { may_have_run: false }));
    }
}

#[test]
fn a_stuck_server_makes_only_its_own_keys_busy() {
    let (here, there) = pair();
    let service = here.topic_options().capacity(2).open_service::<u32, u32>("s").unwrap();
    let serve = |id| {
        there.service::<u32, u32>("s").unwrap().serve_options().id(id).prefetch(1).open().unwrap()
    };
    let (_stuck, mut inbox) = (serve("stuck"), serve("quick"));
    thread::spawn(move || inbox.messages().for_each(|(_, (it, reply))| reply.send(it).unwrap()));
    done(service.wait_for_servers(2)).unwrap();

    // The ids decide over the keys.
    let _open = [(); 3].map(|()| service.ask_keyed(&STUCK_KEY, 0));
    assert_eq!(service.ask_keyed(&STUCK_KEY, 0).within(LONG).wait(), Err(AskError::Busy));
    assert_eq!(service.ask_keyed(&QUICK_KEY, 1).within(LONG).wait(), Ok(1));
    assert_eq!(service.ask(2).within(LONG).wait(), Ok(2));
}

#[test]
fn what_cannot_travel_fails_alone() {
    let (here, there) = pair();
    let options = there.topic_options().message_max(20);
    let mut inbox = options.open_service_with::<u8, String>("s", Json).unwrap().serve().unwrap();
    thread::spawn(move || {
        for (_, (len, reply)) in inbox.messages() {
            reply.send("7".repeat(len.into())).unwrap();
        }
    });
    let service =
        here.topic_options().open_service_with::<serde_json::Value, char>("s", Json).unwrap();
    done(service.wait_for_servers(1)).unwrap();
    let ask = |request: serde_json::Value| service.ask(request).within(LONG).wait();

    let not_run = |request| match ask(request) {
        Err(AskError::Undeliverable(reason)) => reason,
        other => panic!("{other:?}"),
    };
    assert_eq!(not_run("x".repeat(30).into()), Undeliverable::TooLarge { len: 32 });
    assert!(matches!(not_run("x".into()), Undeliverable::NotDecodable(_)));
    let has_run = |len: u8| match ask(len.into()) {
        Err(AskError::BadAnswer { reason, .. }) => reason,
        other => panic!("{other:?}"),
    };
    assert_eq!(has_run(30), Undeliverable::TooLarge { len: 32 });
    assert!(matches!(has_run(2), Undeliverable::NotDecodable(_)));
    assert_eq!(ask(1.into()), Ok('7'));
}

#[test]
fn a_leaving_server_answers_what_it_was_sent_and_a_leaving_asker_gets_its_answers() {
    for server_leaves in [true, false] {
        let (here, there) = pair();
        let (service, mut inbox) = connect::<u32, u32>(&here, &there, 4);
        let asks: Vec<_> = (0..100).map(|number| service.ask(number)).collect();
        let left = if server_leaves { there.leave(LONG) } else { here.leave(LONG) };
        thread::spawn(move || {
            inbox.messages().for_each(|(_, (it, reply))| reply.send(it).unwrap());
        });

        for (number, ask) in (0..).zip(asks) {
            assert_eq!(ask.within(LONG).wait(), Ok(number));
        }
        assert!(done(left));
        let error = if server_leaves { AskError::NoServer } else { AskError::Left };
        assert_eq!(service.ask(0).wait(), Err(error));
    }
}

#[test]
fn the_drop_of_the_node_ends_its_open_requests() {
    let (here, there) = pair();
    let (service, mut inbox) = connect::<u32, u32>(&here, &there, 1);
    let (sent, waiting) = (service.ask(1), service.ask(2));
    let (_, mut reply) = next(&mut inbox);
    drop(here);
    assert!(matches!(sent.within(LONG).wait(), Err(AskError::Lost { reason: Ended::Left, .. })));
    assert_eq!(waiting.within(LONG).wait(), Err(AskError::Left));
    smol::block_on(reply.closed());
}

#[test]
fn a_broken_connection_loses_no_answer_and_repeats_no_request() {
    let nodes = Nodes::new();
    let start = |name: &str, join: &[_]| {
        let patient = Config { suspicion_periods: LONG.as_secs_f64(), ..Config::lan() };
        let builder = nodes.builder(name, join).membership(patient).cut_timeout(LONG);
        behind_relay(builder.idle_timeout(Duration::from_millis(600)), &Engine::new())
    };
    let (there, relay) = start("there", &[]);
    let (here, way_back) = start("here", &[relay.address]);
    let (service, mut inbox) = connect::<u32, u32>(&here, &there, 8);
    let (answered, abandoned) = (service.ask(1), service.ask(2));
    let ((_, reply), (_, mut closing)) = (next(&mut inbox), next(&mut inbox));

    let mut events = here.events();
    [&relay, &way_back].iter().for_each(|way| way.lose(100));
    reply.send(1).unwrap();
    drop(abandoned);
    let unsent = service.ask(3);
    wait_for(&mut events, |event| matches!(event, Event::Disconnected { .. }));
    [&relay, &way_back].iter().for_each(|way| way.lose(0));

    assert_eq!(answered.within(LONG).wait(), Ok(1));
    let (request, reply) = next(&mut inbox);
    reply.send(request).unwrap();
    assert_eq!(unsent.within(LONG).wait(), Ok(3));
    smol::block_on(closing.closed());
}

#[test]
fn a_name_is_a_topic_or_a_service() {
    let (here, there) = pair();
    let service = here.service::<u32, u32>("s").unwrap();
    assert_eq!(here.topic::<u32>("s").unwrap_err(), TopicError::OtherType);
    assert_eq!(here.service::<u32, u16>("s").unwrap_err(), TopicError::OtherType);
    let skipping = here.topic_options().slow(Slow::Skip).open_service::<u32, u32>("other");
    assert_eq!(skipping.unwrap_err(), TopicError::Options);

    let _subscriber = there.topic::<u32>("s").unwrap().subscribe().unwrap();
    let _topic = here.topic::<u32>("t").unwrap();
    let _server = there.service::<u32, u32>("t").unwrap().serve().unwrap();
    done(service.wait_for_running_servers(LONG / 2)).unwrap();
    for node in [&here, &there] {
        let mut events = node.events();
        for _ in ["s", "t"] {
            wait_for(&mut events, |it| {
                matches!(it, Event::Refused { reason: Refusal::Service { .. }, .. })
            });
        }
    }
}
