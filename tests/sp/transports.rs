//! Every transport carries messages of any size, reconnects, and names what is wrong with an address.

use std::os::unix::fs::PermissionsExt;
use std::sync::mpsc;
use std::time::Instant;
use std::{fs, io, thread};

use mainspring::sp::ConfigOption::*;
use mainspring::sp::transport::{Connector, Pipe, Setup, Tcp};
use mainspring::sp::*;

use crate::support::*;

#[test]
fn messages_of_all_sizes_pass_both_ways_at_once() {
    let mut bytes = vec![0; 1 << 20];
    fastrand::Rng::with_seed(1).fill(&mut bytes);
    let large = [4096, 4097, 65_531, 65_532, (1 << 20) - 4, 40_000, 0, 300_000];
    let bodies = (0..600).chain(large).cycle().take(1300).map(|size| &bytes[bytes.len() - size..]);
    for scheme in SCHEMES {
        let mut net = Net::new();
        let (mut a, mut b) = (net.socket::<Pair1>(), net.with::<Pair1>([SendBuffer(0)]));
        join(&mut a, &mut b, &net.url(scheme));
        thread::scope(|scope| {
            for (mut from, mut to) in [(a.context(), b.context()), (b.context(), a.context())] {
                let (sent, mut expected) = (bodies.clone(), bodies.clone());
                scope.spawn(move || sent.for_each(|body| from.send(body).unwrap()));
                scope.spawn(move || assert!(expected.all(|body| to.recv().unwrap().body == body)));
            }
        });
    }
}

#[test]
fn a_dialer_may_come_first_and_reconnects_until_it_is_closed() {
    for scheme in SCHEMES {
        let mut net = Net::new();
        let (mut push, mut pull) = (net.with::<Push>([RetryIvl(SHORT / 10)]), net.socket::<Pull>());
        let url = net.url(scheme);
        let dialer = push.connect(&url).unwrap();
        until(&mut push, |stats| !stats.faults.is_empty());
        let listener = pull.bind(&url).unwrap();
        assert_fails!(push.bind(&url), AddressInUse(_));
        pass(&mut push, &mut pull, "first");
        let before = push.stats().faults;
        listener.close();
        // The first cause comes again when the listener is gone.
        until(&mut push, |stats| before.iter().any(|(fault, old)| count(stats, *fault) > *old));
        pull.bind(&url).unwrap();
        pass(&mut push, &mut pull, "second");
        dialer.close();
        until(&mut pull, |stats| stats.pipes.is_empty());
        assert_fails!(push.send_timeout("third", SHORT), TimedOut);
    }
}

/// A transport whose dialer never connects, and reports its attempts. It listens by TCP.
#[derive(Clone)]
struct Absent(mpsc::Sender<Instant>);

impl Transport for Absent {
    fn connect(&self, _: &str, _: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        Ok(Box::new(self.clone()))
    }

    fn bind(&self, address: &str, setup: Setup<'_>) -> io::Result<Box<dyn Connector>> {
        Tcp::default().bind(address, setup)
    }
}

impl Connector for Absent {
    fn next_pipe(&mut self) -> Result<Option<Box<dyn Pipe>>, Fault> {
        self.0.send(Instant::now()).unwrap();
        Err(Fault::Unresolved)
    }
}

#[test]
fn a_users_transport_works_and_its_backoff_doubles_up_to_the_limit() {
    let (tx, attempts) = mpsc::channel();
    let mut net = Net::of(Session::builder().with("own", Absent(tx)).build().unwrap());
    let unit = SHORT / 50;
    let mut push = net.with::<Push>([RetryIvl(unit), RetryIvlMax(Some(16 * unit))]);
    let began = Instant::now();
    push.connect("own://").unwrap();
    // Without the limit, the last of these would take hours.
    let times: Vec<_> = (0..25).map(|_| attempts.recv_timeout(LONG).unwrap()).collect();
    assert!(times[24] - began >= unit * (15 + 20 * 16) * 3 / 4);
    let mut pull = net.socket::<Pull>();
    push.connect(&pull.bind("own://127.0.0.1:0").unwrap().url().replace("own", "tcp")).unwrap();
    pass(&mut push, &mut pull, "job");
}

#[test]
fn names_sources_paths_and_ipv6_are_understood() {
    let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
    let urls = ["tcp://localhost:0", "wss://localhost:0/a/b", "ws://[::1]:0", ANY_PORT];
    for url in urls.into_iter().filter(|url| has_ipv6 || !url.contains('[')) {
        let mut net = Net::new();
        let (mut push, mut pull) = (net.socket::<Push>(), net.socket::<Pull>());
        push.connect(&pull.bind(url).unwrap().url().replace("//127", "//127.0.0.1;127")).unwrap();
        pass(&mut push, &mut pull, url);
    }
}

#[test]
fn a_bad_url_names_its_cause() {
    let mut net = Net::with_tls(Tls::default());
    let socket = net.socket::<Bus>();
    for (url, cause) in [
        ("127.0.0.1:1", "must begin"),
        ("udp://127.0.0.1:1", "tcp://"),
        ("tcp://127.0.0.1", "port is missing"),
        ("tcp://127.0.0.1:65536", "65535"),
        ("tcp://::1:1", "[IPv6"),
        ("tcp://lo;127.0.0.1:1", "no IP address"),
        ("tcp://127.0.0.1:1/a", "path"),
        ("ws://127.0.0.1:1/a b", "path"),
        ("tls+tcp://127.0.0.1:1", "TLS needs"),
        ("ipc://", "empty"),
        (&format!("ipc://{}", "a".repeat(200)), "too long"),
        ("inproc://", "empty"),
    ] {
        for result in [socket.bind(url), socket.connect(url)] {
            assert!(
                matches!(&result, Err(Error::BadUrl { reason, .. }) if reason.contains(cause)),
                "{result:?}"
            );
        }
    }
    assert_fails!(socket.connect(ANY_PORT), BadUrl { .. });
    assert_fails!(socket.bind(&(net.url("ipc") + "/no/folder")), Endpoint { .. });
}

#[test]
fn ipc_replaces_only_a_stale_socket_file_and_removes_its_own() {
    let mut net = Net::new();
    let (socket, url) = (net.socket::<Pull>(), net.url("ipc"));
    let path = url.strip_prefix("ipc://").unwrap();
    let stale = socket2::Socket::new(socket2::Domain::UNIX, socket2::Type::STREAM, None).unwrap();
    stale.bind(&socket2::SockAddr::unix(path).unwrap()).unwrap();
    socket.bind(&url).unwrap().close();
    assert!(!fs::exists(path).unwrap());
    fs::write(path, "precious").unwrap();
    assert_fails!(socket.bind(&url), AddressInUse(_));
    assert_eq!(fs::read(path).unwrap(), b"precious");
}

#[test]
fn a_scheme_can_choose_the_version_of_ip() {
    let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
    let mut net = Net::new();
    for scheme in ["tcp", "tls+tcp", "ws", "wss"] {
        let (mut push, mut pull) = (net.socket::<Push>(), net.socket::<Pull>());
        join(&mut pull, &mut push, &format!("{scheme}4://localhost:0"));
        assert!(pull.stats().pipes[0].peer.as_ref().unwrap().starts_with("127."));
        assert_fails!(pull.bind(&format!("{scheme}4://[::1]:0")), BadUrl { .. });
        assert_fails!(pull.bind(&format!("{scheme}6://127.0.0.1:0")), BadUrl { .. });
    }
    if has_ipv6 {
        let (mut push, mut pull) = (net.socket::<Push>(), net.socket::<Pull>());
        let url = pull.bind("tcp6://*:0").unwrap().url().to_owned();
        assert!(url.starts_with("tcp6://[::]:"), "{url}");
        push.connect(&url.replace("[::]", "[::1]")).unwrap();
        pass(&mut push, &mut pull, "job");
    }
}

#[test]
fn an_ipc_file_has_the_given_permissions() {
    for mode in [0o600, 0o666] {
        let mut net = Net::new();
        let (mut push, url) = (net.socket::<Push>(), net.url("ipc"));
        let mut pull = net.with::<Pull>([IpcPermissions(Some(mode))]);
        join(&mut pull, &mut push, &url);
        let file = fs::metadata(url.strip_prefix("ipc://").unwrap()).unwrap();
        assert_eq!(file.permissions().mode() & 0o777, mode);
    }
}
