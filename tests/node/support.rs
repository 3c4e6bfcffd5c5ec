//! Nodes on the loopback interface, and a network between them that loses what the test wants to be lost.

use std::collections::{BTreeMap, HashMap};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use mainspring::cluster::Config;
use mainspring::node::{Builder, Event, Message, Node, Secret, Topic, Undelivered, Waiting};
use mainspring::{Engine, Receiver};
use parking_lot::RwLock;

/// Nothing here takes longer, unless it never ends.
pub(crate) const LONG: Duration = Duration::from_secs(60);

/// A child process has copies of all sockets until its program runs. So a test that starts one takes this lock to read,
/// and a test that needs a port to be free at once takes it to write.
pub(crate) static CHILDREN: RwLock<()> = RwLock::new(());

/// Members notice each other's end within a second or two.
pub(crate) fn hasty() -> Config {
    Config {
        probe_period: Duration::from_millis(200),
        probe_timeout: Duration::from_millis(100),
        gossip_period: Duration::from_millis(50),
        exchange_period: Duration::from_secs(1),
        reconnect_period: Duration::from_millis(500),
        ..Config::lan()
    }
}

/// The settings of the nodes of one test.
pub(crate) struct Nodes {
    secret: Secret,
}

impl Nodes {
    pub(crate) fn new() -> Self {
        Self { secret: Secret::generate() }
    }

    /// A node that finds the others through an address.
    pub(crate) fn builder(&self, name: &str, join: &[SocketAddr]) -> Builder {
        Node::builder()
            .name(name)
            .secret(self.secret.clone())
            .membership(hasty())
            .join(join.iter().map(ToString::to_string))
    }

    pub(crate) fn start(&self, name: &str, join: &[SocketAddr]) -> Node {
        self.builder(name, join).start(&Engine::new()).unwrap()
    }
}

/// A topic with a subscriber on one node, and a publisher on another that knows of it.
pub(crate) fn connect<T: Message>(from: &Node, to: &Node) -> (Topic<T>, Receiver<T>) {
    let receiver = to.topic("messages").unwrap().subscribe().unwrap();
    let topic = from.topic("messages").unwrap();
    assert!(topic.wait_for_subscribers(1).wait_timeout(LONG).is_some(), "no subscriber");
    (topic, receiver)
}

/// Starts a node that a busy machine does not make declare others dead.
pub(crate) fn start(builder: Builder) -> Node {
    let patient = Config { suspicion_periods: LONG.as_secs_f64(), ..Config::lan() };
    builder.membership(patient).start(&Engine::new()).unwrap()
}

/// The nodes "here" and "there".
pub(crate) fn pair() -> (Node, Node) {
    let nodes = Nodes::new();
    let there = start(nodes.builder("there", &[]));
    (start(nodes.builder("here", &[there.address()])), there)
}

#[track_caller]
pub(crate) fn done<R>(mut waiting: Waiting<R>) -> R {
    waiting.wait_timeout(LONG).expect("the wait ends")
}

/// The messages that are reported by now.
pub(crate) fn messages_of<T: Message>(undelivered: &mut Receiver<Undelivered<T>>) -> Vec<T> {
    std::iter::from_fn(|| undelivered.try_recv().ok()).map(|(_, it)| it.message).collect()
}

#[track_caller]
pub(crate) fn read_to_end<T: Send + 'static>(receiver: &mut Receiver<T>) -> Vec<T> {
    let read = std::iter::from_fn(|| receiver.recv_timeout(LONG).ok()).map(|it| it.1).collect();
    assert!(receiver.is_closed());
    read
}

/// Waits for an event. The others before it are passed over.
pub(crate) fn wait_for(events: &mut Receiver<Event>, is_it: impl Fn(&Event) -> bool) -> Event {
    let began = Instant::now();
    loop {
        let event = events.recv_timeout(LONG.saturating_sub(began.elapsed())).unwrap().1;
        if is_it(&event) {
            return event;
        }
    }
}

/// Passes datagrams on to an address, except for those that it loses.
pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// Of a hundred datagrams, so many are lost.
    loss: AtomicU32,
    /// How many datagrams of each size have come.
    sizes: Mutex<BTreeMap<usize, usize>>,
    has_ended: AtomicBool,
}

impl Relay {
    /// A relay to an address of the loopback interface.
    pub(crate) fn new(target: SocketAddr) -> Self {
        assert!(target.ip().is_loopback());
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let (address, state) = (socket.local_addr().unwrap(), Arc::<State>::default());
        let passing = state.clone();
        std::thread::spawn(move || {
            let mut ways: HashMap<SocketAddr, UdpSocket> = HashMap::new();
            socket.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
            let mut buffer = [0; 65536];
            while !passing.has_ended.load(Relaxed) {
                let Ok((len, from)) = socket.recv_from(&mut buffer) else { continue };
                let way = ways.entry(from).or_insert_with(|| {
                    let way = UdpSocket::bind("127.0.0.1:0").unwrap();
                    way.connect(target).unwrap();
                    way.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
                    let (back, home) = (way.try_clone().unwrap(), socket.try_clone().unwrap());
                    let passing = passing.clone();
                    std::thread::spawn(move || {
                        let mut buffer = [0; 65536];
                        while !passing.has_ended.load(Relaxed) {
                            if let Ok(len) = back.recv(&mut buffer)
                                && !passing.loses(len)
                            {
                                home.send_to(&buffer[..len], from).ok();
                            }
                        }
                    });
                    way
                });
                if !passing.loses(len) {
                    way.send(&buffer[..len]).ok();
                }
            }
        });
        Self { address, state }
    }

    /// Loses so many of a hundred datagrams from now on.
    pub(crate) fn lose(&self, percent: u32) {
        self.state.loss.store(percent, Relaxed);
    }

    pub(crate) fn bytes(&self) -> usize {
        self.state.sizes.lock().unwrap().iter().map(|(size, count)| size * count).sum()
    }

    pub(crate) fn largest_datagram(&self) -> usize {
        self.state.sizes.lock().unwrap().keys().copied().max().unwrap_or(0)
    }

    pub(crate) fn datagrams_of(&self, size: usize) -> usize {
        self.state.sizes.lock().unwrap().get(&size).copied().unwrap_or(0)
    }
}

impl State {
    fn loses(&self, len: usize) -> bool {
        *self.sizes.lock().unwrap().entry(len).or_default() += 1;
        fastrand::u32(0..100) < self.loss.load(Relaxed)
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.state.has_ended.store(true, Relaxed);
    }
}

/// A free address of the loopback interface. Its port is below those that the system hands out, so no other socket
/// gets it by chance.
pub(crate) fn free_address() -> SocketAddr {
    static NEXT: LazyLock<AtomicU16> = LazyLock::new(|| fastrand::u16(10_000..30_000).into());
    let mut ports = std::iter::repeat_with(|| NEXT.fetch_add(1, Relaxed));
    let socket = ports.find_map(|port| UdpSocket::bind(("127.0.0.1", port)).ok());
    socket.unwrap().local_addr().unwrap()
}

/// A node whose datagrams from nodes that dial it go through a relay.
pub(crate) fn behind_relay(builder: Builder, engine: &Engine) -> (Node, Relay) {
    let address = free_address();
    let relay = Relay::new(address);
    let node = builder.listen(address.to_string()).advertise(relay.address.to_string());
    (node.start(engine).unwrap(), relay)
}

/// Waits for a state of which no event tells.
#[track_caller]
pub(crate) fn until(mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < LONG, "the state has not come");
        std::thread::sleep(Duration::from_millis(1));
    }
}
