//! Which address a node states. Each test runs again in a network namespace of its own, which has no default route.

use std::net::SocketAddr;

use mainspring::node::{Builder, Event, Node};

use crate::namespaces::is_in_own_network;
use crate::support::{CHILDREN, Nodes, connect, start, wait_for};

const IPV4: &str = "ip address add 192.0.2.7/32 dev lo";
const IPV6: &str = "ip address add 2001:db8::7/128 dev lo nodad";

/// Returns true inside the namespace. Outside, it runs the calling test there.
fn is_inside(setup: &[&str]) -> bool {
    let _children = CHILDREN.read();
    is_in_own_network(setup)
}

/// Every name has these addresses.
fn resolving(builder: Builder, addresses: &[&str]) -> Builder {
    let addresses: Vec<SocketAddr> = addresses.iter().map(|it| it.parse().unwrap()).collect();
    builder.resolver(move |_| Ok(addresses.clone()))
}

/// Waits until two nodes are connected. Returns the address that the first one has stated to the second.
fn stated(by: &Node, to: &Node) -> String {
    let _ = connect::<u32>(to, by);
    let mut events = to.events();
    loop {
        if let Some(peer) = to.stats().peers.iter().find(|peer| peer.id == *by.id()) {
            return peer.address.ip().to_string();
        }
        wait_for(&mut events, |event| matches!(event, Event::Connected { .. }));
    }
}

#[test]
fn a_node_without_a_default_route_states_the_address_that_reaches_its_seed() {
    if !is_inside(&[IPV4]) {
        return;
    }
    let nodes = Nodes::new();
    let seed = start(nodes.builder("seed", &[]).listen("0.0.0.0:7001"));
    // A node of the same machine comes first, through the machine's own name.
    let local = resolving(nodes.builder("local", &[]).join(["own:7001"]), &["127.0.1.1:7001"]);
    let local = start(local);
    assert_eq!(stated(&seed, &local), "127.0.0.1");

    let node =
        start(resolving(nodes.builder("node", &[]).join(["seed:7001"]), &["192.0.2.7:7001"]));
    assert_eq!([stated(&seed, &node), stated(&node, &seed)], ["192.0.2.7"; 2]);
    assert_eq!([&seed, &node].map(|it| it.address().ip().to_string()), ["192.0.2.7"; 2]);
}

#[test]
fn a_name_to_listen_at_may_stand_for_all_interfaces() {
    if !is_inside(&[IPV4]) {
        return;
    }
    let nodes = Nodes::new();
    let seed = start(nodes.builder("seed", &[]).listen("0:7001"));
    let node = start(nodes.builder("node", &[]).join(["192.0.2.7:7001"]));
    assert_eq!(stated(&seed, &node), "192.0.2.7");
}

#[test]
fn an_advertised_loopback_address_is_not_stated_to_another_machine() {
    if !is_inside(&[IPV4]) {
        return;
    }
    let nodes = Nodes::new();
    let seed = start(nodes.builder("seed", &[]).listen("192.0.2.7:7001"));
    let builder = nodes.builder("node", &[seed.address()]).listen("0.0.0.0:7002");
    let node = start(resolving(builder.advertise("own:7002"), &["127.0.1.1:7002"]));
    assert_eq!(stated(&node, &seed), "192.0.2.7");
    assert_eq!(node.address().to_string(), "192.0.2.7:7002");
}

#[test]
fn nodes_with_only_ipv6_find_each_other_by_a_name_of_both_families() {
    if !is_inside(&[IPV6]) {
        return;
    }
    let nodes = Nodes::new();
    let seed = start(nodes.builder("seed", &[]).listen("[::]:7001"));
    let builder = nodes.builder("node", &[]).join(["seed:7001"]);
    let node = start(resolving(builder, &["192.0.2.7:7001", "[2001:db8::7]:7001"]));
    assert_eq!([stated(&seed, &node), stated(&node, &seed)], ["2001:db8::7"; 2]);
    assert_eq!(seed.address().to_string(), "[2001:db8::7]:7001");
}

#[test]
fn a_link_local_address_can_name_its_interface() {
    if !is_inside(&["ip address add fe80::7/64 dev lo nodad"]) {
        return;
    }
    let nodes = Nodes::new();
    let seed = start(nodes.builder("seed", &[]).listen("[fe80::7%lo]:7001"));
    let node = start(nodes.builder("node", &[]).listen("[::]:7002").join(["[fe80::7%lo]:7001"]));
    assert_eq!(stated(&seed, &node), "fe80::7");
}

#[test]
fn a_node_of_both_families_states_to_each_peer_an_address_of_its_family() {
    if !is_inside(&[IPV4, IPV6]) {
        return;
    }
    let nodes = Nodes::new();
    let both = start(nodes.builder("both", &[]).listen("[::]:7001"));
    let six =
        start(nodes.builder("six", &[]).listen("[2001:db8::7]:0").join(["[2001:db8::7]:7001"]));
    assert_eq!(stated(&both, &six), "2001:db8::7");
    let four = start(nodes.builder("four", &[]).join(["192.0.2.7:7001"]));
    assert_eq!([stated(&both, &four), stated(&four, &both)], ["192.0.2.7"; 2]);
}

#[test]
fn a_node_on_the_loopback_interface_says_why_it_reaches_no_other_machine() {
    if !is_inside(&[IPV4]) {
        return;
    }
    let builder = Nodes::new().builder("node", &[]).listen("own:7001").join(["192.0.2.8:7001"]);
    let node = start(resolving(builder, &["127.0.1.1:7001"]));
    let event = wait_for(&mut node.events(), |event| matches!(event, Event::Unreachable { .. }));
    assert!(
        event.to_string().contains("listens at 127.0.1.1:7001, which other machines"),
        "{event}"
    );
}
