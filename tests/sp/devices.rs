//! Devices forward every protocol, and stop when they are told.

use std::thread::{self, JoinHandle};

use mainspring::sp::*;

use crate::support::*;

/// Runs a device until the session ends. Returns a context of each of its sockets.
pub(crate) fn bridge<A: Protocol + Default, B: Protocol + Default>(
    net: &mut Net,
) -> (Socket, Socket, JoinHandle<Result<(), Error>>) {
    let (front, back) = (net.socket::<A>(), net.socket::<B>());
    let device = net.session.create_bridge_device(front.context(), back.context()).unwrap();
    (front, back, thread::spawn(|| device.run()))
}

#[test]
fn every_protocol_passes_a_device_that_stops_alone() {
    fn check<A: Protocol + Default, B: Protocol + Default>(has_way_back: bool) {
        let mut net = Net::new();
        let (mut front, mut back, device) = bridge::<B, A>(&mut net);
        let (mut from, mut to) = (net.peer::<A>(&mut front), net.peer::<B>(&mut back));
        to.subscribe("").ok(); // only SUB can
        pass(&mut from, &mut to, "there");
        if has_way_back {
            pass(&mut to, &mut from, "back");
        }
        drop(front);
        back.close().unwrap();
        until_fault(&mut from, Fault::Disconnected);
        device.join().unwrap().unwrap();
    }
    check::<Push, Pull>(false);
    check::<Pub, Sub>(false);
    check::<Req, Rep>(true);
    check::<Surveyor, Respondent>(true);
    check::<Bus, Bus>(true);
    check::<Pair, Pair>(true);
    check::<Pair1, Pair1>(true);
}

#[test]
fn replies_in_another_order_find_their_clients() {
    let mut net = Net::new();
    let (mut front, mut back, _) = bridge::<Rep, Req>(&mut net);
    let mut ends =
        ["a", "b"].map(|body| (net.peer::<Req>(&mut front), net.peer::<Rep>(&mut back), body));
    ends.iter_mut().for_each(|(client, worker, body)| pass(client, worker, body));
    ends.iter_mut().rev().for_each(|(client, worker, body)| pass(worker, client, body));
}

#[test]
fn a_device_keeps_its_messages_until_a_peer_comes() {
    let mut net = Net::new();
    let (mut front, mut back, _) = bridge::<Pull, Push>(&mut net);
    let mut push = net.peer::<Push>(&mut front);
    (0..2000).for_each(|n| push.send(n.to_string()).unwrap());
    let mut pull = net.peer::<Pull>(&mut back);
    (0..2000).for_each(|n| expect(&mut pull, &n.to_string()));
}

#[test]
fn a_relay_does_not_echo_and_ends_with_the_session() {
    let mut net = Net::new();
    let mut hub = net.socket::<Bus>();
    let [mut a, mut b] = [(); 2].map(|()| net.peer::<Bus>(&mut hub));
    let relay = net.session.create_relay_device(hub).unwrap().run_async();
    let relay = thread::spawn(|| smol::block_on(relay));
    pass(&mut a, &mut b, "from a");
    pass(&mut b, &mut a, "from b");
    drop(net);
    relay.join().unwrap().unwrap();
}

#[test]
fn a_request_in_a_loop_dies_after_eight_hops() {
    let mut net = Net::new();
    let (mut front, mut back, _) = bridge::<Rep, Req>(&mut net);
    join(&mut front, &mut back, ANY_PORT);
    let mut req = net.peer::<Req>(&mut front);
    req.send("round").unwrap();
    assert_eq!(until(&mut back, |stats| stats.dropped == 1).sent.messages, 7);
}

#[test]
fn only_counterparts_make_a_device() {
    let mut net = Net::new();
    let (pull, req) = (net.socket::<Pull>(), net.socket::<Req>());
    assert_fails!(net.session.create_relay_device(req.context()), Incompatible("req", "req"));
    assert_fails!(net.session.create_bridge_device(pull, req), Incompatible("pull", "req"));
}

#[test]
fn only_a_raw_socket_shows_headers() {
    let mut net = Net::new();
    let mut raw = net.session.create_raw_socket::<Rep>().unwrap();
    let mut req = net.peer::<Req>(&mut raw);
    req.send(Message::from("ping").with_header("ignored")).unwrap();
    let request = raw.recv_timeout(LONG).unwrap();
    assert_eq!(request.header.len(), 8);
    assert_eq!(request.header[..4], request.pipe.unwrap().0.to_be_bytes());
    raw.send(request).unwrap();
    let reply = req.recv().unwrap();
    assert_eq!([reply.header, reply.body], ["", "ping"]);
}
