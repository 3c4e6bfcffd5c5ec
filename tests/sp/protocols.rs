//! Each protocol delivers, blocks and drops as its rules say.

use mainspring::sp::ConfigOption::*;
use mainspring::sp::*;

use crate::support::*;

#[test]
fn a_pair_refuses_a_second_peer_until_the_first_has_left() {
    fn check<P: Protocol + Default>() {
        let mut net = Net::new();
        let (mut pair, mut second) = (net.socket::<P>(), net.socket::<P>());
        let mut first = net.peer::<P>(&mut pair);
        second.connect(pair.bind(ANY_PORT).unwrap().url()).unwrap();
        until_fault(&mut pair, Fault::TooMany);
        pass(&mut pair, &mut first, "there");
        pass(&mut first, &mut pair, "back");
        drop(first);
        until(&mut pair, |stats| stats.opened == 2);
        pass(&mut pair, &mut second, "next");
    }
    check::<Pair>();
    check::<Pair1>();
}

#[test]
fn push_takes_turns_while_peers_leave() {
    let mut net = Net::new();
    let mut push = net.socket::<Push>();
    let [mut a, mut b, mut c] = [(); 3].map(|()| net.peer::<Pull>(&mut push));
    pass(&mut push, &mut a, "1");
    pass(&mut push, &mut b, "2");
    drop(a);
    until(&mut push, |stats| stats.pipes.len() == 2);
    for _ in 0..3 {
        pass(&mut push, &mut c, "3");
        pass(&mut push, &mut b, "4");
    }
}

#[test]
fn push_uses_a_worse_priority_only_while_the_better_is_full_or_gone() {
    let mut net = Net::new();
    let mut push = net.socket::<Push>();
    let mut spare = net.peer::<Pull>(&mut push);
    push.set_option(SendPriority(1)).unwrap();
    for _ in 0..2 {
        let mut best = net.peer::<Pull>(&mut push);
        pass(&mut push, &mut best, "1");
        pass(&mut push, &mut best, "2");
        drop(best);
        until(&mut push, |stats| stats.pipes.len() == 1);
        pass(&mut push, &mut spare, "3");
    }
    let _never_reads = net.peer::<Pull>(&mut push);
    while push.try_send(vec![0; 100_000]).is_ok() {}
    assert_eq!(spare.recv().unwrap().len(), 100_000);
}

/// Returns what a PULL receives after two peers have each sent four messages.
fn order_of_arrival(priorities: [u8; 2], senders: [usize; 8]) -> String {
    let mut net = Net::new();
    let mut pull = net.with::<Pull>([RecvBuffer(0)]);
    let mut pushes = priorities.map(|priority| {
        pull.set_option(RecvPriority(priority)).unwrap();
        let mut push = net.socket::<Push>();
        join(&mut pull, &mut push, &net.url("inproc"));
        push
    });
    pushes[0].send("-").unwrap(); // fills the queue
    until(&mut pull, |stats| stats.received.messages == 1);
    for sender in senders {
        pushes[sender].send(sender.to_string()).unwrap();
    }
    pushes.into_iter().for_each(|push| push.close().unwrap());
    net.peer::<Push>(&mut pull); // the I/O thread has seen everything before this
    (0..9).map(|_| char::from(pull.recv().unwrap()[0])).collect()
}

#[test]
fn pull_reads_by_priority_and_then_in_turn() {
    for senders in [[0, 0, 0, 0, 1, 1, 1, 1], [0, 1, 0, 1, 0, 1, 0, 1]] {
        let fair = order_of_arrival([8, 8], senders);
        assert!(["-01010101", "-10101010"].contains(&&*fair), "{fair}");
        assert_eq!(order_of_arrival([8, 1], senders), "-11110000");
    }
}

#[test]
fn subscribers_get_their_prefixes_over_bound_and_connected_endpoints() {
    let mut net = Net::new();
    let (mut publisher, mut all) = (net.socket::<Pub>(), net.socket::<Sub>());
    publisher.try_send("before any peer").unwrap();
    join(&mut all, &mut publisher, ANY_PORT);
    let [mut some, mut none] = [(); 2].map(|()| net.peer::<Sub>(&mut publisher));
    all.subscribe("").unwrap();
    some.subscribe("a").unwrap();
    some.subscribe("c").unwrap();
    for body in ["b1", "a1", "a2", "c1"] {
        pass(&mut publisher, &mut all, body);
    }
    until(&mut some, |stats| stats.received.messages == 4);
    expect(&mut some, "a1");
    some.unsubscribe("a").unwrap();
    expect(&mut some, "c1");
    assert_eq!(some.subscriptions(), [b"c"]);
    assert_fails!(some.unsubscribe("a"), NotSubscribed);
    until(&mut none, |stats| stats.received.messages == 4);
    assert_fails!(none.try_recv(), WouldBlock);
}

#[test]
fn a_subscriber_that_does_not_read_loses_messages_alone() {
    let mut net = Net::new();
    let mut publisher = net.socket::<Pub>();
    let [slow, mut quick] = [(); 2].map(|()| net.peer::<Sub>(&mut publisher));
    slow.subscribe("").unwrap();
    quick.subscribe("").unwrap();
    let body = "x".repeat(100_000);
    (0..500).for_each(|_| pass(&mut publisher, &mut quick, &body));
    let stats = publisher.stats();
    assert_eq!(stats.pipes.iter().filter(|pipe| pipe.dropped > 0).count(), 1);
    assert_eq!(stats.sent.messages + stats.dropped, 1000);
    assert!(stats.pipes.iter().all(|pipe| pipe.queued_bytes < 400_000));
}

#[test]
fn a_queue_that_prefers_new_messages_drops_the_oldest() {
    let mut net = Net::new();
    let mut sub = net.with::<Sub>([RecvPreferNew(true)]);
    sub.subscribe("").unwrap();
    let mut publisher = net.peer::<Pub>(&mut sub);
    (0..1000).for_each(|n| publisher.send(n.to_string()).unwrap());
    assert_eq!(until(&mut sub, |stats| stats.received.messages == 1000).dropped, 744);
    (744..1000).for_each(|n| expect(&mut sub, &n.to_string()));
}

#[test]
fn a_bus_reaches_direct_peers_and_never_the_origin() {
    let mut net = Net::new();
    let mut left = net.socket::<Bus>();
    let mut middle = net.peer::<Bus>(&mut left);
    let mut right = net.peer::<Bus>(&mut middle);
    pass(&mut left, &mut middle, "not forwarded");
    left.send("relayed").unwrap();
    let message = middle.recv().unwrap();
    middle.send(message).unwrap();
    pass(&mut middle, &mut left, "all");
    expect(&mut right, "relayed");
    expect(&mut right, "all");
}

#[test]
fn calls_out_of_order_or_direction_are_errors() {
    let mut net = Net::new();
    assert_fails!(net.socket::<Req>().recv(), NothingAsked);
    assert_fails!(net.socket::<Surveyor>().recv(), NothingAsked);
    assert_fails!(net.socket::<Rep>().send(""), NothingToAnswer);
    assert_fails!(net.socket::<Respondent>().send(""), NothingToAnswer);
    assert_fails!(net.socket::<Push>().recv(), Unsupported("receive"));
    assert_fails!(net.socket::<Pub>().recv(), Unsupported("receive"));
    assert_fails!(net.socket::<Pull>().send(""), Unsupported("send"));
    assert_fails!(net.socket::<Sub>().send(""), Unsupported("send"));
    assert_fails!(net.socket::<Bus>().subscribe(""), Unsupported("subscribe"));
}

#[test]
fn a_new_request_cancels_the_old_one_and_a_timeout_does_not() {
    let mut net = Net::new();
    let mut req = net.socket::<Req>();
    let mut rep = net.peer::<Rep>(&mut req);
    pass(&mut req, &mut rep, "1");
    rep.send("queued").unwrap();
    until(&mut req, |stats| stats.received.messages == 1);
    pass(&mut req, &mut rep, "2");
    req.send("3").unwrap();
    rep.send("late").unwrap();
    expect(&mut rep, "3");
    assert_fails!(req.recv_timeout(SHORT), TimedOut);
    pass(&mut rep, &mut req, "third");
    assert_fails!(req.recv(), NothingAsked);
    assert_fails!(rep.send("twice"), NothingToAnswer);
}

#[test]
fn a_request_is_resent_while_its_receive_waits() {
    let mut net = Net::new();
    let mut req = net.with::<Req>([ReqResendIvl(Some(SHORT))]);
    let mut rep = net.peer::<Rep>(&mut req);
    req.send("ping").unwrap();
    let asking = std::thread::spawn(move || expect(&mut req, "pong"));
    (0..3).for_each(|_| expect(&mut rep, "ping"));
    rep.send("pong").unwrap();
    asking.join().unwrap();
}

#[test]
fn a_request_whose_pipe_ends_goes_to_another_peer_or_is_lost() {
    let mut net = Net::new();
    let mut req = net.socket::<Req>();
    let [mut first, mut second] = [(); 2].map(|()| net.peer::<Rep>(&mut req));
    pass(&mut req, &mut first, "ping");
    drop(first);
    expect(&mut second, "ping");
    pass(&mut second, &mut req, "pong");
    req.set_option(ReqResendIvl(None)).unwrap();
    pass(&mut req, &mut second, "once");
    drop(second);
    assert_fails!(req.recv(), RequestLost);
}

#[test]
fn a_reply_to_a_peer_that_has_left_is_dropped() {
    let mut net = Net::new();
    let mut rep = net.socket::<Rep>();
    pass(&mut net.peer::<Req>(&mut rep), &mut rep, "ping");
    until_fault(&mut rep, Fault::Disconnected);
    rep.try_send("pong").unwrap();
    assert_eq!(rep.stats().dropped, 1);
}

#[test]
fn contexts_on_many_threads_get_their_own_replies() {
    let mut net = Net::new();
    let mut req = net.socket::<Req>();
    let rep = net.peer::<Rep>(&mut req);
    std::thread::scope(|scope| {
        for thread in 0..8 {
            let (mut req, mut rep) = (req.context(), rep.context());
            scope.spawn(move || {
                (0..200).for_each(|_| rep.recv().and_then(|echo| rep.send(echo)).unwrap());
            });
            scope.spawn(move || {
                for body in (0..200).map(|n| format!("{thread} {n}")) {
                    req.send(&body).unwrap();
                    expect(&mut req, &body);
                }
            });
        }
    });
}

#[test]
fn a_survey_collects_answers_and_its_deadline_ends_the_wait() {
    let mut net = Net::new();
    let mut surveyor = net.socket::<Surveyor>();
    let mut peers = [(); 2].map(|()| net.peer::<Respondent>(&mut surveyor));
    surveyor.send("who").unwrap();
    for peer in &mut peers {
        expect(peer, "who");
        pass(peer, &mut surveyor, "me");
    }
    surveyor.set_option(SurveyDeadline(SHORT)).unwrap();
    let began = std::time::Instant::now();
    pass(&mut surveyor, &mut peers[0], "again");
    assert_fails!(surveyor.recv(), TimedOut);
    assert!((SHORT..LONG).contains(&began.elapsed()));
    peers[0].send("late").unwrap();
    until(&mut surveyor, |stats| stats.dropped == 1);
    assert_fails!(surveyor.recv(), NothingAsked);
}
