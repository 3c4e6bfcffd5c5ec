//! A reply reaches a client that reads, and a request that cannot succeed fails or slows down.

use std::io::Write;
use std::thread;
use std::time::Duration;

use mainspring::sp::ConfigOption::*;
use mainspring::sp::*;

use crate::devices::bridge;
use crate::support::*;

const SEND_BUFFER: usize = 256 << 10;
/// A closed window opens after this time without a reply.
const PATIENCE: Duration = Duration::from_millis(250);
const MOMENT: Duration = Duration::from_millis(10);

/// Returns the frames of empty requests, whose ids count up.
fn requests(count: u32) -> Vec<u8> {
    (0..count).flat_map(|number| frame(&id(number))).collect()
}

fn id(number: u32) -> [u8; 4] {
    (number | 1 << 31).to_be_bytes()
}

/// Answers each request with this many bytes, until the session ends.
fn serve(rep: &Socket, size: usize) {
    let (mut rep, reply) = (rep.context(), Message::from(vec![0; size]));
    thread::spawn(move || while rep.recv().is_ok() && rep.send(reply.clone()).is_ok() {});
}

/// Returns a raw REP whose clock stands still.
fn raw_replier(net: &mut Net) -> Socket {
    let rep = net.session.create_raw_socket::<Rep>().unwrap();
    rep.advance_clock(Duration::ZERO);
    rep
}

fn take(rep: &mut Socket, count: usize) -> Vec<Message> {
    (0..count).map(|_| rep.recv_timeout(LONG).unwrap()).collect()
}

/// Checks that the window stays closed until just before its patience ends, and lets that time pass.
#[track_caller]
fn outwait_window(rep: &mut Socket) {
    rep.advance_clock(PATIENCE - MOMENT);
    assert_fails!(rep.try_recv(), WouldBlock);
    rep.advance_clock(MOMENT);
}

#[test]
fn many_large_replies_arrive_on_every_transport_and_through_a_device() {
    for (scheme, has_device) in SCHEMES.iter().flat_map(|scheme| [(scheme, false), (scheme, true)])
    {
        let mut net = Net::new();
        let (mut req, mut rep) = (net.socket::<Req>(), net.socket::<Rep>());
        if has_device {
            let (mut front, mut back, _) = bridge::<Rep, Req>(&mut net);
            join(&mut front, &mut req, &net.url(scheme));
            join(&mut back, &mut rep, ANY_PORT);
        } else {
            join(&mut rep, &mut req, &net.url(scheme));
        }
        let mut calls: Vec<_> = (0..64).map(|_| req.context()).collect();
        calls.iter_mut().for_each(|call| call.send("").unwrap());
        serve(&rep, 100_000);
        calls.iter_mut().for_each(|call| assert_eq!(call.recv().unwrap().len(), 100_000));
        assert_eq!(rep.stats().received.messages, 64, "{scheme}");
    }
}

#[test]
fn a_client_that_does_not_read_delays_no_other_and_loses_nothing() {
    let mut net = Net::new();
    let mut rep = net.socket::<Rep>();
    let mut slow = greeted(&mut rep);
    slow.write_all(&requests(1500)).unwrap();
    serve(&rep, 50_000);
    until(&mut rep, |stats| stats.pipes[0].queued_bytes > SEND_BUFFER);

    let mut quick = net.peer::<Req>(&mut rep);
    for _ in 0..20 {
        quick.send("").unwrap();
        quick.recv().unwrap();
    }

    for number in 0..1500 {
        let stats = rep.stats();
        assert!(stats.pipes.iter().all(|pipe| pipe.queued_bytes < SEND_BUFFER + 51_000));
        assert!(stats.received.messages - stats.sent.messages <= 258, "{stats:?}");
        assert_eq!(read_frame(&mut slow)[..4], id(number));
    }
    assert_eq!(rep.stats().dropped, 0);
}

#[test]
fn a_full_pipe_takes_the_reply_of_each_context() {
    let mut net = Net::new();
    let mut rep = net.socket::<Rep>();
    let mut client = greeted(&mut rep);
    client.write_all(&requests(80)).unwrap();
    let mut workers: Vec<_> = (0..80).map(|_| rep.context()).collect();
    workers.iter_mut().for_each(|worker| expect(worker, ""));

    let reply = Message::from(vec![0; 1 << 20]);
    workers.iter_mut().for_each(|worker| worker.try_send(reply.clone()).unwrap());
    assert_eq!(rep.stats().dropped, 0);
    (0..80).for_each(|number| assert_eq!(read_frame(&mut client)[..4], id(number)));
}

#[test]
fn a_device_keeps_all_replies_of_a_client_that_reads_late() {
    let mut net = Net::new();
    let (mut front, mut back, _) = bridge::<Rep, Req>(&mut net);
    // In real time, a busy machine can make the worker pause for longer than the window's patience.
    front.advance_clock(Duration::ZERO);
    let rep = net.peer::<Rep>(&mut back);
    serve(&rep, 1_000_000);
    let mut slow = greeted(&mut front);
    slow.write_all(&requests(150)).unwrap();
    until(&mut front, |stats| stats.sent.messages >= 64);

    let mut quick = net.peer::<Req>(&mut front);
    quick.send("").unwrap();
    quick.recv().unwrap();
    assert_eq!(front.stats().dropped, 0);
    (0..150).for_each(|number| assert_eq!(read_frame(&mut slow)[..4], id(number)));
}

#[test]
fn a_raw_socket_takes_many_requests_before_it_answers_and_small_replies_widen_its_window() {
    let mut net = Net::new();
    let mut rep = raw_replier(&mut net);
    let mut client = greeted(&mut rep);
    client.write_all(&requests(300)).unwrap();
    let mut taken = take(&mut rep, 64);
    for count in [128, 108] {
        outwait_window(&mut rep);
        taken.extend(take(&mut rep, count));
    }
    taken.into_iter().for_each(|request| rep.try_send(request).unwrap());
    (0..300).for_each(|number| assert_eq!(read_frame(&mut client), id(number)));

    client.write_all(&requests(3000)).unwrap();
    for count in 301..=3300 {
        until(&mut rep, |stats| stats.received.messages >= count);
        rep.try_recv().unwrap();
    }
}

#[test]
fn lost_requests_do_not_close_a_window_for_good_in_real_time() {
    let mut net = Net::new();
    let mut rep = net.session.create_raw_socket::<Rep>().unwrap();
    let mut client = greeted(&mut rep);
    client.write_all(&requests(65)).unwrap();
    let last = take(&mut rep, 65).pop().unwrap();
    rep.try_send(last).unwrap();
    assert_eq!(read_frame(&mut client), id(64));
}

#[test]
fn a_worker_that_pauses_while_the_pipe_is_full_costs_no_reply() {
    let mut net = Net::new();
    let mut rep = raw_replier(&mut net);
    let mut slow = greeted(&mut rep);
    slow.write_all(&requests(150)).unwrap();
    let reply = Message::from(vec![0; 1_000_000]);
    for (number, request) in take(&mut rep, 64).into_iter().enumerate() {
        if number == 48 {
            (0..20).for_each(|_| outwait_window(&mut rep));
        }
        rep.try_send(reply.clone().with_header(request.header)).unwrap();
    }
    assert_eq!(rep.stats().dropped, 0);
    (0..64).for_each(|number| assert_eq!(read_frame(&mut slow)[..4], id(number)));
    assert_eq!(rep.recv_timeout(LONG).unwrap().header[4..], id(64));
}

#[test]
fn the_replies_of_a_raw_socket_take_bounded_memory() {
    let mut net = Net::new();
    let mut rep = raw_replier(&mut net);
    let mut client = greeted(&mut rep);
    client.write_all(&requests(100)).unwrap();
    let mut taken = take(&mut rep, 64);
    outwait_window(&mut rep);
    taken.extend(take(&mut rep, 36));

    let reply = Message::from(vec![0; 1 << 20]);
    taken.into_iter().for_each(|it| rep.try_send(reply.clone().with_header(it.header)).unwrap());
    let stats = rep.stats();
    assert!(stats.sent.messages > 64 && stats.dropped > 0, "{stats:?}");
    assert!(stats.pipes[0].queued_bytes < 66 << 20);
}

#[test]
fn the_waiting_requests_of_a_client_that_leaves_are_received() {
    let mut net = Net::new();
    let mut rep = net.socket::<Rep>();
    let mut client = greeted(&mut rep);
    client.write_all(&requests(3)).unwrap();
    until(&mut rep, |stats| stats.received.messages == 3);
    expect(&mut rep, "");
    rep.send(vec![0; 32 << 20]).unwrap();
    assert_fails!(rep.try_recv(), WouldBlock);

    drop(client);
    (0..2).for_each(|_| expect(&mut rep, ""));
    until(&mut rep, |stats| stats.pipes.is_empty());
}

#[test]
fn a_reply_that_is_too_large_fails_its_request_and_no_other() {
    for (scheme, req_binds) in SCHEMES.iter().flat_map(|scheme| [(scheme, false), (scheme, true)]) {
        let mut net = Net::new();
        let (mut req, mut rep) = (net.with::<Req>([RecvMaxSize(100)]), net.socket::<Rep>());
        let (bound, connected) =
            if req_binds { (&mut req, &mut rep) } else { (&mut rep, &mut req) };
        join(bound, connected, &net.url(scheme));
        let mut other = req.context();
        pass(&mut other, &mut rep, "small");
        pass(&mut req, &mut rep, "large");
        rep.send(&[0; 97]).unwrap();

        let mut probe = net.session.create_probe([req.create_poll_req(true, false)]);
        assert!(probe.poll(LONG).unwrap()[0].recv, "{scheme}");
        assert_fails!(req.try_recv(), ReplyTooLarge);
        expect(&mut rep, "small");
        pass(&mut rep, &mut other, "fits");
        assert_fails!(req.try_recv(), NothingAsked);
        assert_eq!(rep.stats().received.messages, 3);
    }
}

#[test]
fn a_reply_of_which_only_the_length_has_come_fails_the_only_request() {
    let mut net = Net::new();
    let mut req = net.socket::<Req>();
    let mut server = greeted(&mut req);
    req.send("large").unwrap();
    server.write_all(&u64::MAX.to_be_bytes()).unwrap();
    assert_fails!(req.recv(), ReplyTooLarge);
}

#[test]
fn a_request_that_ends_each_pipe_is_reported_and_fails_at_the_limit() {
    let mut net = Net::new();
    let mut req = net.with::<Req>([RetryIvl(SHORT / 10), ReqLossesMax(Some(4))]);
    let mut rep = net.with::<Rep>([RecvMaxSize(10)]);
    join(&mut rep, &mut req, ANY_PORT);
    req.send("above the limit").unwrap();
    assert_fails!(req.recv(), RequestLost);
    assert_eq!(count(&req.stats(), Fault::RequestRepeats), 2);
    assert_eq!(count(&rep.stats(), Fault::TooLarge), 4);
    pass(&mut req, &mut rep, "fits");
}
