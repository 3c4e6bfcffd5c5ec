//! Nodes find each other by names and addresses. The tests supply the resolver, so no name server is asked.

use std::io::{self, ErrorKind};
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, mpsc};

use mainspring::Engine;
use mainspring::node::{Builder, Event, NAME_MAX, Node, NodeId, StartError};
use parking_lot::Mutex;

use crate::support::{LONG, Nodes, Relay, connect, done, free_address, start, wait_for};
use crate::ways::eventually;

const SERVICE: &str = "service.test:7001";

/// The addresses of every name. A test changes them while its nodes run.
#[derive(Clone, Default)]
struct Names(Arc<Mutex<Vec<SocketAddr>>>);

impl Names {
    fn set(&self, addresses: impl Into<Vec<SocketAddr>>) {
        *self.0.lock() = addresses.into();
    }

    fn serve(&self, builder: Builder) -> Builder {
        let names = self.clone();
        builder.resolver(move |_| Ok(names.0.lock().clone()))
    }
}

fn on_loopback(nodes: &Nodes, name: &str) -> Builder {
    nodes.builder(name, &[]).listen("127.0.0.1:0")
}

/// A resolver that answers only when the sender is dropped.
fn stuck(builder: Builder) -> (Builder, mpsc::Sender<()>) {
    let (release, released) = mpsc::channel();
    let released = Mutex::new(released);
    (builder.resolver(move |_| Err(io::Error::other(released.lock().recv().unwrap_err()))), release)
}

fn unreachable(node: &Node) -> (String, String) {
    match wait_for(&mut node.events(), |event| matches!(event, Event::Unreachable { .. })) {
        Event::Unreachable { address, reason } => (address, reason),
        _ => unreachable!(),
    }
}

#[test]
fn nodes_that_join_one_name_form_one_cluster() {
    let (nodes, names) = (Nodes::new(), Names::default());
    let all =
        ["a", "b", "c"].map(|name| start(names.serve(on_loopback(&nodes, name).join([SERVICE]))));
    // One after the other, the silent addresses would take longer than the test waits.
    let silent = [(); 24].map(|()| UdpSocket::bind("127.0.0.1:0").unwrap());
    let silent = silent.iter().map(|socket| socket.local_addr().unwrap());
    names.set(Vec::from_iter(silent.chain(all.iter().map(Node::address))));

    let _receivers = all.each_ref().map(|it| it.topic::<u32>("t").unwrap().subscribe().unwrap());
    for node in &all {
        done(node.topic::<u32>("t").unwrap().wait_for_subscribers(3)).unwrap();
    }
}

#[test]
fn a_name_is_looked_up_again_while_its_node_answers() {
    let (nodes, names) = (Nodes::new(), Names::default());
    let (first, second) =
        (start(on_loopback(&nodes, "first")), start(on_loopback(&nodes, "second")));
    let node = start(names.serve(on_loopback(&nodes, "node").join([SERVICE])));
    let mut events = node.events();
    for other in [&first, &second] {
        names.set([other.address()]);
        wait_for(&mut events, |event| *event == Event::MemberUp(other.id().clone()));
    }
}

#[test]
fn a_lookup_that_never_ends_blocks_no_start_no_other_seed_and_no_end() {
    let nodes = Nodes::new();
    let seed = start(on_loopback(&nodes, "seed"));
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let builder =
        on_loopback(&nodes, "node").join([SERVICE.to_owned(), seed.address().to_string()]);
    let (builder, _release) = stuck(builder.advertise("own.test:7001"));

    let (ended, has_ended) = mpsc::channel();
    std::thread::spawn(move || {
        let embedded = start(builder.clone().name("embedded").runtime(runtime.handle().clone()));
        let node = start(builder);
        let (topic, _receiver) = connect::<u32>(&node, &seed);
        done(topic.wait_for_running_subscribers(LONG)).unwrap();
        assert_eq!(unreachable(&node).0, SERVICE);
        drop((node, embedded, runtime));
        ended.send(()).unwrap();
    });
    has_ended.recv_timeout(2 * LONG).unwrap();
}

#[test]
fn a_name_to_listen_at_is_resolved_or_named_in_the_error() {
    let (builder, names) =
        (Nodes::new().builder("node", &[]).listen("own.test:0"), Names::default());
    let address = free_address();
    names.set([address]);
    assert_eq!(start(names.serve(builder.clone())).address(), address);

    let (builder, _release) = stuck(builder);
    let error = builder.start(&Engine::new()).unwrap_err();
    let StartError::Address { address, error } = error else { panic!("{error}") };
    assert_eq!((&*address, error.kind()), ("own.test:0", ErrorKind::TimedOut));
}

#[test]
fn a_name_of_this_machine_needs_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    let names = Names::default();
    let builder = names.serve(Node::builder().state_dir(folder.path()).join([SERVICE]));
    let error = builder.clone().start(&Engine::new()).unwrap_err();
    assert!(matches!(error, StartError::NoSecret { .. }), "{error}");
    names.set([free_address()]);
    assert!(start(builder).address().ip().is_loopback());
}

#[test]
fn a_name_of_this_machine_with_both_families_reaches_a_node_of_ipv4() {
    let (folder, names) = (tempfile::tempdir().unwrap(), Names::default());
    let builder = names.serve(Node::builder().state_dir(folder.path()));
    let seed = start(builder.clone());
    names.set([(Ipv6Addr::LOCALHOST, seed.address().port()).into(), seed.address()]);
    let node = start(builder.join([SERVICE]));
    assert_eq!(node.address().ip(), seed.address().ip());
    let _ = connect::<u32>(&node, &seed);
}

#[test]
fn an_advertised_name_may_resolve_late() {
    let (nodes, names, address) = (Nodes::new(), Names::default(), free_address());
    let builder = nodes.builder("node", &[]).listen(address.to_string()).advertise(SERVICE);
    let node = start(names.serve(builder));
    let (name, reason) = unreachable(&node);
    assert!(name == SERVICE && reason.contains("advertise"), "{name}: {reason}");

    let relay = Relay::new(address);
    names.set([relay.address]);
    let began = std::time::Instant::now();
    while node.address() != relay.address {
        assert!(began.elapsed() < LONG);
        std::thread::sleep(LONG / 6000); // a new address is no event
    }
    let other = start(nodes.builder("other", &[address]));
    let _ = connect::<u32>(&other, &node);
    assert_eq!(other.stats().peers[0].address, relay.address);
}

#[test]
fn a_bad_address_is_named_with_its_fault() {
    let builder = Names::default().serve(on_loopback(&Nodes::new(), "node"));
    for (text, fault) in [
        ("host", "not a host and a port"),
        ("host:65536", "not a host and a port"),
        (":7001", "not a host and a port"),
        ("127.0.0.1:0", "port 0"),
        ("host:0", "port 0"),
        ("0.0.0.0:7001", "one machine"),
        ("[::]:7001", "one machine"),
        ("224.0.0.1:7001", "one machine"),
        ("10.0.0.256:7001", "neither a host name nor"),
        ("udp://host:7001", "neither a host name nor"),
        ("one:7001,two:7001", "neither a host name nor"),
        (" host:7001", "neither a host name nor"),
        ("fe80::1", "neither a host name nor"),
        ("[host]:7001", "neither a host name nor"),
    ] {
        for builder in [builder.clone().join([text]), builder.clone().advertise(text)] {
            let error = builder.start(&Engine::new()).unwrap_err().to_string();
            assert!(error.contains(&format!("{text:?}")) && error.contains(fault), "{error}");
        }
    }
}

#[test]
fn a_seed_of_the_other_family_is_named_as_such() {
    let node = start(on_loopback(&Nodes::new(), "node").join(["[::1]:7001"]));
    let (address, reason) = unreachable(&node);
    assert!(address == "[::1]:7001" && reason.contains("IPv6"), "{address}: {reason}");
}

#[test]
fn long_names_are_known_in_full_and_kept_apart() {
    let folder = tempfile::tempdir().unwrap();
    let builder = Node::builder().state_dir(folder.path()).cluster("c".repeat(NAME_MAX));
    let names = ["é".repeat(127) + "a", "é".repeat(127) + "b", "p".repeat(41), "q".repeat(40)];
    let mut all = Vec::from(names.each_ref().map(|name| start(builder.clone().name(name))));
    let shown = |ids: &mut dyn Iterator<Item = NodeId>| {
        let mut shown = Vec::from_iter(ids.map(|id| id.name().to_owned()));
        shown.sort_by_key(|name| names.iter().position(|it| it == name));
        shown
    };

    let mut events = all[0].events();
    let mut next_up = || match wait_for(&mut events, |event| matches!(event, Event::MemberUp(_))) {
        Event::MemberUp(id) => id,
        _ => unreachable!(),
    };
    assert_eq!(shown(&mut [next_up(), next_up(), next_up()].into_iter()), names[1..]);
    assert_eq!(shown(&mut all[0].members().into_iter()), names[1..]);
    done(all[0].topic::<u32>("t").unwrap().wait_for_running_subscribers(LONG)).unwrap();
    // A node that answers late is left out.
    eventually(|| shown(&mut done(all[0].cluster_stats()).into_iter().map(|it| it.id)) == names);

    assert!(done(all.remove(1).leave(LONG)));
    let down = wait_for(&mut events, |event| matches!(event, Event::MemberDown { .. }));
    assert_eq!(down.to_string(), format!("{} has left", names[1]));
    let error = builder.name("x".repeat(NAME_MAX + 1)).start(&Engine::new()).unwrap_err();
    assert!(matches!(error, StartError::Name(_)), "{error}");
}

#[test]
fn the_wire_has_the_short_form_of_a_name() {
    let node = start(on_loopback(&Nodes::new(), &"a".repeat(64)));
    let id = node.id();
    // The hash is the beginning of what `sha256sum` prints.
    assert_eq!(id.short_name(), "a".repeat(23) + "~ffe054fe7ae0cb6d");

    let bytes = postcard::to_vec(id).unwrap();
    assert_eq!(postcard::from_bytes(&bytes), Ok((id.short_name(), id.life())));
    assert_eq!(postcard::from_bytes(&bytes).as_ref(), Ok(id));
    let read: NodeId = serde_json::from_str(&serde_json::to_string(id).unwrap()).unwrap();
    assert_eq!((&read, read.name()), (id, id.name()));
}
