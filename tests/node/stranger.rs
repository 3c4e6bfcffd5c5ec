//! A peer with valid credentials that does what no node does.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use mainspring::Engine;
use mainspring::node::{Builder, Event, Node};
use mainspring::supervise::{Device, Line, Reason};
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{
    Connection, ConnectionError, Endpoint, RecvStream, SendStream, TransportConfig, VarInt,
};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use serde::Serialize;
use tokio::runtime::Runtime;

use super::support::{LONG, done, wait_for};

pub(crate) const SOON: Duration = Duration::from_secs(20);

/// What a node states behind its first frame: the revision of its protocol, and no long name.
pub(crate) const INTRODUCTION: [u8; 2] = [31, 0];
/// An offer that names the codec `postcard`, and no shape. Messages then travel as plain postcard.
pub(crate) const OFFER: &[(u8, &str)] = &[(2, "postcard")];

/// A certificate that the nodes and the stranger share.
pub(crate) struct Credentials {
    folder: tempfile::TempDir,
    certificate: CertificateDer<'static>,
    key: Vec<u8>,
    authority: CertificateDer<'static>,
}

impl Credentials {
    pub(crate) fn new() -> Self {
        let (root_key, key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let mut root = CertificateParams::default();
        root.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = root.self_signed(&root_key).unwrap();
        let own = CertificateParams::new(vec!["node.mainspring".to_owned()]).unwrap();
        let certificate = own.signed_by(&key, &Issuer::new(root, root_key)).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: String| {
            std::fs::write(folder.path().join(name), text).unwrap();
        };
        write("own", certificate.pem());
        write("key", key.serialize_pem());
        write("authority", authority.pem());
        let (certificate, authority) = (certificate.der().clone(), authority.der().clone());
        Self { folder, certificate, key: key.serialize_der(), authority }
    }

    pub(crate) fn builder(&self, name: &str) -> Builder {
        let file = |name| self.folder.path().join(name);
        Node::builder().name(name).certificates(file("own"), file("key"), file("authority"))
    }

    fn key(&self) -> PrivateKeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.key.clone()).into()
    }

    /// Returns an endpoint that a node can dial. It needs a runtime.
    pub(crate) fn listen(&self) -> Endpoint {
        let mut tls = rustls::ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![self.certificate.clone()], self.key())
            .unwrap();
        tls.alpn_protocols = vec![b"mainspring/1".to_vec()];
        let tls = Arc::new(QuicServerConfig::try_from(tls).unwrap());
        let config = quinn::ServerConfig::with_crypto(tls);
        Endpoint::server(config, (Ipv4Addr::LOCALHOST, 0).into()).unwrap()
    }
}

#[expect(deprecated, reason = "nodes use the same")]
fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

pub(crate) fn runtime() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

pub(crate) struct Stranger {
    pub(crate) runtime: Runtime,
    pub(crate) connection: Connection,
    /// The node's first frame.
    pub(crate) welcome: Vec<u8>,
    _greeting: (SendStream, RecvStream),
    _endpoint: Endpoint,
}

/// What a stranger says of itself.
pub(crate) struct Hello<'a> {
    pub(crate) cluster: &'a str,
    pub(crate) name: &'a str,
    pub(crate) introduction: &'a [u8],
}

pub(crate) const HELLO: Hello<'_> =
    Hello { cluster: "default", name: "stranger", introduction: &INTRODUCTION };

pub(crate) fn frame(value: &impl Serialize) -> Vec<u8> {
    extended_frame(value, &[])
}

pub(crate) fn extended_frame(value: &impl Serialize, extension: &[u8]) -> Vec<u8> {
    let value = [&postcard::to_vec(value).unwrap(), extension].concat();
    [&(value.len() as u16).to_le_bytes(), &value[..]].concat()
}

/// The answer of a publisher whose link has joined at 0, lacks nothing, and is no service.
pub(crate) fn accepted() -> Vec<u8> {
    frame(&(0_u8, 0_u64, 0_u64, OFFER, None::<()>))
}

pub(crate) async fn read_frame(stream: &mut RecvStream) -> Vec<u8> {
    let mut len = [0; 2];
    stream.read_exact(&mut len).await.unwrap();
    let mut frame = vec![0; u16::from_le_bytes(len).into()];
    stream.read_exact(&mut frame).await.unwrap();
    frame
}

impl Stranger {
    /// `window` is how much each stream may bring before it is read.
    pub(crate) fn connect(credentials: &Credentials, node: SocketAddr, window: u32) -> Self {
        Self::greet(credentials, node, window, &HELLO)
    }

    pub(crate) fn greet(
        credentials: &Credentials,
        node: SocketAddr,
        window: u32,
        hello: &Hello<'_>,
    ) -> Self {
        let runtime = runtime();
        let mut roots = rustls::RootCertStore::empty();
        roots.add(credentials.authority.clone()).unwrap();
        let mut tls = rustls::ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![credentials.certificate.clone()], credentials.key())
            .unwrap();
        tls.alpn_protocols = vec![b"mainspring/1".to_vec()];
        let mut config =
            quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls).unwrap()));
        let mut transport = TransportConfig::default();
        transport.keep_alive_interval(Some(Duration::from_secs(1)));
        transport.stream_receive_window(VarInt::from_u32(window));
        config.transport_config(Arc::new(transport));
        let (connection, welcome, greeting, endpoint) = runtime.block_on(async {
            let endpoint = Endpoint::client((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
            let connecting = endpoint.connect_with(config, node, "node.mainspring").unwrap();
            let connection = connecting.await.unwrap();
            let (mut send, mut recv) = connection.open_bi().await.unwrap();
            let life = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
            let address = endpoint.local_addr().unwrap();
            let fields = (hello.cluster, (hello.name, life), address, 0_u64);
            send.write_all(&extended_frame(&fields, hello.introduction)).await.unwrap();
            let welcome = read_frame(&mut recv).await;
            send.write_all(&frame(&None::<u64>)).await.unwrap();
            (connection, welcome, (send, recv), endpoint)
        });
        Self { runtime, connection, welcome, _greeting: greeting, _endpoint: endpoint }
    }

    /// Sends bytes, and checks that the node closes the connection with the code for malformed input.
    fn assert_rejected(&self, stream: &mut SendStream, bytes: &[u8]) {
        let closed = self.runtime.block_on(async {
            stream.write_all(bytes).await.unwrap();
            tokio::time::timeout(SOON, self.connection.closed()).await.unwrap()
        });
        let ConnectionError::ApplicationClosed(close) = closed else { panic!("{closed}") };
        assert_eq!(close.error_code, VarInt::from_u32(4));
    }

    pub(crate) fn subscribe(&self, topic: &str, number: u64) -> (SendStream, RecvStream) {
        self.subscribe_as(topic, number, None, OFFER)
    }

    pub(crate) fn subscribe_as(
        &self,
        topic: &str,
        number: u64,
        schema: Option<&str>,
        offer: &[(u8, &str)],
    ) -> (SendStream, RecvStream) {
        let (message_max, no_wishes) = (1_u64 << 20, [None::<()>; 4]);
        let request = frame(&(topic, schema, number, number, 0_u64, message_max, offer, no_wishes));
        self.runtime.block_on(async {
            let (mut send, recv) = self.connection.open_bi().await.unwrap();
            send.write_all(&[1]).await.unwrap();
            send.write_all(&request).await.unwrap();
            (send, recv)
        })
    }

    /// Lets a node attach a monitor. Returns its line, its number, and the stream.
    pub(crate) fn accept_monitor(&self, node: &Node) -> (Line, u64, (SendStream, RecvStream)) {
        let attaching = node.monitor("stranger", "worker", LONG);
        let (monitor, streams) = self.runtime.block_on(async {
            let (mut send, mut recv) = self.connection.accept_bi().await.unwrap();
            let mut kind = [0];
            recv.read_exact(&mut kind).await.unwrap();
            let (_, resumed): (u64, u64) =
                postcard::from_bytes(&read_frame(&mut recv).await).unwrap();
            let (request, monitor, name): (u8, u64, String) =
                postcard::from_bytes(&read_frame(&mut recv).await).unwrap();
            assert_eq!((kind, resumed, request, &*name), ([6], 0, 0, "worker"));
            send.write_all(&frame(&(monitor, 0_u8))).await.unwrap();
            (monitor, (send, recv))
        });
        (done(attaching).unwrap(), monitor, streams)
    }
}

#[test]
fn a_peer_that_stops_a_stream_and_keeps_the_other_half_harms_nobody() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let topic = here.topic::<u32>("messages").unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    let (_send, mut recv) = stranger.subscribe("messages", 1);
    assert!(topic.wait_for_subscribers(1).wait_timeout(SOON).is_some());
    let _entered = stranger.runtime.enter();
    stranger.runtime.block_on(read_frame(&mut recv));
    recv.stop(0_u32.into()).unwrap();
    std::thread::sleep(Duration::from_millis(100));
    topic.broadcaster().send_batch(0..10).unwrap();
    std::thread::sleep(Duration::from_millis(100));

    let join = [here.address().to_string()];
    let there = credentials.builder("there").join(join).start(&Engine::new()).unwrap();
    let _receiver = there.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let is_well = topic.wait_for_subscribers(2).wait_timeout(SOON).is_some();
    if !is_well {
        std::mem::forget(here); // its end would wait for ever
    }
    assert!(is_well);
}

/// How much memory this process has.
#[cfg(target_os = "linux")]
fn memory() -> usize {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    pages.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * 4096
}

#[cfg(target_os = "linux")]
#[test]
fn a_peer_that_asks_without_end_and_never_reads_takes_no_memory() {
    use std::process::{Command, Stdio};

    use super::support::CHILDREN;

    // The test runs again in a process of its own, so that the memory of other tests does not count.
    const ALONE: &str = "MAINSPRING_TEST_ALONE";
    if std::env::var_os(ALONE).is_none() {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", std::thread::current().name().unwrap()]).env(ALONE, "yes");
        let starting = CHILDREN.read();
        let child = command.stdout(Stdio::piped()).spawn().unwrap();
        drop(starting);
        let output = String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap();
        return assert!(output.contains(" 1 passed"), "{output}");
    }

    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let topic = here.topic::<u32>("messages").unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1000);
    let (mut send, _recv) = stranger.subscribe("messages", 1);
    assert!(topic.wait_for_subscribers(1).wait_timeout(SOON).is_some());
    let before = memory();
    let asking = async {
        for _ in 0..400 {
            // The node has to keep reading, at any speed.
            let requests = [2, 0].repeat(5000);
            tokio::time::timeout(LONG, send.write_all(&requests)).await.unwrap().unwrap();
        }
    };
    stranger.runtime.block_on(asking);
    std::thread::sleep(Duration::from_millis(500));
    let grown = memory().saturating_sub(before);
    assert!(grown < 50 << 20, "4 MB of requests take {} MB", grown >> 20);
}

#[test]
fn a_peer_has_no_more_subscriptions_than_allowed() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").subscriptions_max(10).start(&Engine::new()).unwrap();
    let topic = here.topic::<u32>("messages").unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    for number in 0..500 {
        let (mut send, mut recv) = stranger.subscribe("messages", number);
        stranger.runtime.block_on(read_frame(&mut recv));
        let _entered = stranger.runtime.enter();
        send.reset(0_u32.into()).unwrap();
    }
    let subscribers = topic.subscribers().len();
    assert!(subscribers <= 20, "{subscribers}");
}

#[test]
fn a_peer_that_gives_a_stream_no_room_can_be_removed() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let topic = here.topic::<u32>("messages").unwrap();
    let narrow = Stranger::connect(&credentials, here.address(), 1);
    let _streams = narrow.subscribe("messages", 1);
    assert!(topic.wait_for_subscribers(1).wait_timeout(SOON).is_some());
    let stuck = topic.subscribers().remove(0);
    assert!(topic.remove(&stuck.address));
    wait_for(&mut here.events(), |event| matches!(event, Event::Unsubscribed { .. }));
    assert!(topic.subscribers().is_empty());
}

#[test]
fn what_a_later_version_asks_for_is_refused_alone() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let topic = here.topic::<u32>("messages").unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    let (mut send, mut recv) = stranger.subscribe("messages", 1);
    let is_reset = async |stream: &mut RecvStream, code: u32| {
        stream.received_reset().await == Ok(Some(code.into()))
    };
    let asking = async {
        read_frame(&mut recv).await;
        let (mut unknown, mut answer) = stranger.connection.open_bi().await.unwrap();
        unknown.write_all(&[99]).await.unwrap();
        assert!(is_reset(&mut answer, 255).await);

        let (mut refusal, mut message) = ([0; 4], [0; 3]);
        send.write_all(&[99, 2, 0, 0]).await.unwrap();
        recv.read_exact(&mut refusal).await.unwrap();
        assert_eq!(refusal, [0, 18, 1, 99]);
        topic.broadcaster().send(7).unwrap();
        recv.read_exact(&mut message).await.unwrap();
        assert_eq!(message[1..], [1, 7]);

        // A request without a length cannot be passed over, so its link ends: as down, after one message.
        send.write_all(&[9]).await.unwrap();
        assert!(is_reset(&mut recv, 2 << 8 | 4).await);
    };
    stranger.runtime.block_on(async { tokio::time::timeout(SOON, asking).await }).unwrap();
    assert_eq!((stranger.connection.close_reason(), topic.stats().undelivered), (None, 1));
}

#[test]
fn a_record_of_a_later_version_is_passed_over() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let mut receiver = here.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    let (mut send, _recv) = stranger.runtime.block_on(stranger.connection.accept_bi()).unwrap();
    let bytes = [accepted(), vec![0, 99, 2, 5, 5], vec![1, 1, 7]].concat();
    stranger.runtime.block_on(send.write_all(&bytes)).unwrap();
    assert_eq!(receiver.recv_timeout(SOON).unwrap().1, 7);
}

#[test]
fn a_peer_that_goes_before_it_is_a_member_delays_no_leave() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let _receiver = here.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    // The subscription now waits for the stranger's answer.
    let (_send, mut recv) = stranger.runtime.block_on(stranger.connection.accept_bi()).unwrap();
    stranger.runtime.block_on(async {
        recv.read_exact(&mut [0]).await.unwrap();
        read_frame(&mut recv).await;
    });

    stranger.connection.close(VarInt::from_u32(1), b"");
    assert_eq!(here.leave(Duration::from_secs(3600)).wait_timeout(SOON), Some(true));
}

#[test]
fn a_malformed_frame_closes_the_connection_with_a_code() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    let (mut send, _recv) = stranger.runtime.block_on(stranger.connection.open_bi()).unwrap();
    stranger.assert_rejected(&mut send, &[1, 255, 255]);
}

#[test]
fn a_message_of_an_impossible_length_closes_the_connection_with_a_code() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let _receiver = here.topic::<u32>("messages").unwrap().subscribe().unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    let (mut send, _recv) = stranger.runtime.block_on(stranger.connection.accept_bi()).unwrap();
    let record = postcard::to_vec(&(1_u64, 1_u64 << 62)).unwrap();
    stranger.assert_rejected(&mut send, &[accepted(), record].concat());
}

#[test]
fn a_report_that_cannot_be_read_ends_its_monitor_with_a_fault() {
    let of_a_later_version = vec![1, 0, 99, 0];
    let linked_without_end = [1, 0, 7, 1].repeat(50_000);
    for report in [of_a_later_version, linked_without_end] {
        let credentials = Credentials::new();
        let here = credentials.builder("here").start(&Engine::new()).unwrap();
        let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
        let (line, monitor, (mut send, _recv)) = stranger.accept_monitor(&here);
        let ended = [frame(&(monitor, 3_u8, report.len())), report].concat();
        stranger.runtime.block_on(send.write_all(&ended)).unwrap();
        let reason = line.ended().wait_timeout(LONG).unwrap().reason;
        assert!(reason.to_string().starts_with("failed: the reason cannot be read"), "{reason}");
    }
}

#[test]
fn a_monitor_that_the_other_node_gives_up_or_answers_with_nonsense_is_lost() {
    for is_malformed in [false, true] {
        let credentials = Credentials::new();
        let here = credentials.builder("here").start(&Engine::new()).unwrap();
        let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
        let (line, monitor, (mut send, _recv)) = stranger.accept_monitor(&here);
        if is_malformed {
            stranger.assert_rejected(&mut send, &frame(&(monitor, 3_u8, 1_u64 << 30)));
        } else {
            stranger.runtime.block_on(send.write_all(&frame(&(monitor, 4_u8)))).unwrap();
        }
        let reason = line.ended().wait_timeout(LONG).unwrap().reason;
        assert_eq!(reason, Reason::NodeLost { node: "stranger".into() });
    }
}

#[test]
fn the_latest_stream_of_monitors_keeps_only_those_that_it_lists() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let worker = Device::new();
    here.register("worker", &worker).unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    let open = async |stream: u64, resumed: &[u64]| {
        let (mut send, recv) = stranger.connection.open_bi().await.unwrap();
        let mut bytes = [vec![6], frame(&(stream, resumed.len()))].concat();
        bytes.extend(resumed.iter().flat_map(frame));
        send.write_all(&bytes).await.unwrap();
        (send, recv)
    };
    let asking = async {
        let mut first = open(1, &[]).await;
        for monitor in [7, 8] {
            first.0.write_all(&frame(&(0_u8, monitor, "worker"))).await.unwrap();
            assert_eq!(read_frame(&mut first.1).await, [monitor, 0]);
        }
        let mut second = open(3, &[7, 9]).await;
        assert_eq!(read_frame(&mut second.1).await, [9, 4]);

        // A stream that comes late changes nothing.
        let mut late = open(2, &[8]).await;
        assert_eq!(late.1.read_to_end(0).await, Ok(Vec::new()));

        worker.disconnect(Reason::Stopped);
        assert_eq!(read_frame(&mut second.1).await[..2], [7, 3]);
        let mut third = open(4, &[7, 8]).await;
        assert_eq!(read_frame(&mut third.1).await, [8, 4]);
        assert_eq!(read_frame(&mut third.1).await[..2], [7, 3]);
    };
    stranger.runtime.block_on(async { tokio::time::timeout(LONG, asking).await }).unwrap();

    let (mut send, _recv) = stranger.runtime.block_on(stranger.connection.open_bi()).unwrap();
    stranger.assert_rejected(&mut send, &[vec![6], frame(&(5_u64, 10_001_u64))].concat());
}

#[test]
fn the_version_of_a_peer_is_safe_to_print_whatever_it_states() {
    let credentials = Credentials::new();
    let here = credentials.builder("here").start(&Engine::new()).unwrap();
    let stranger = Stranger::connect(&credentials, here.address(), 1 << 20);
    wait_for(&mut here.events(), |it| matches!(it, Event::Connected { .. }));

    // The status ends with two empty lists, of peers and topics. Three lists and the version follow it.
    let status = postcard::to_vec(&(("stranger", 1_u64), here.address(), [0_u8; 2])).unwrap();
    let stated = |version: &str| postcard::to_vec(&([0_u8; 3], version)).unwrap();
    let longest = "1".repeat(64);
    for (appended, expected) in [
        (vec![0; 3], "unknown"),
        (stated("1.20.3-rc.1+a"), "1.20.3-rc.1+a"),
        ([stated("0.2.0"), vec![7]].concat(), "0.2.0"),
        (stated(&longest), &longest),
        (stated(&"1".repeat(65)), "unknown"),
        (stated(""), "unknown"),
        (stated("0.2.0\x1b[2J"), "unknown"),
        (stated("0.2 0"), "unknown"),
        (vec![0, 0, 0, 1, 0xff], "unknown"), // no UTF-8
        (vec![0, 0, 0, 5, b'1'], "unknown"), // cut short
    ] {
        let (connection, answer) = (stranger.connection.clone(), [&status[..], &appended].concat());
        stranger.runtime.spawn(async move {
            let (mut send, mut recv) = connection.accept_bi().await.unwrap();
            recv.read_exact(&mut [0]).await.unwrap();
            send.write_all(&answer).await.unwrap();
        });
        let versions = done(here.cluster_stats()).into_iter().map(|it| it.version);
        assert_eq!(Vec::from_iter(versions), [env!("CARGO_PKG_VERSION"), expected], "{appended:?}");
    }
}
