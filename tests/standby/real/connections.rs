//! Names with several addresses, a name server that is away, and timeouts after an outage.

use std::net::{Shutdown, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use mainspring::Seq;
use mainspring::journal::{Mirror, Raw, Stream, StreamRefusal};

use super::{Site, reason_of};
use crate::machine::{finish, save_and_prune};
use crate::namespaces::is_in_own_network;
use crate::nats::Host;
use crate::support::{LONG, SCHEMA, messages};

/// Replaces a file of `/etc`, in the test's own namespace.
fn replace_in_etc(site: &Site, name: &str, text: &str) {
    fs::write(site.folder(name), text).unwrap();
    let mut mount = Command::new("mount");
    mount.arg("--bind").arg(site.folder(name)).arg(format!("/etc/{name}"));
    assert!(mount.status().unwrap().success());
}

const MAY_MOUNT: &str =
    "for it in hosts nsswitch.conf resolv.conf; do mount --bind /etc/$it /etc/$it; done";

fn port_of(site: &Site) -> u16 {
    site.cluster.servers[0].address.rsplit(':').next().unwrap().parse().unwrap()
}

#[test]
fn each_address_of_a_name_is_tried_and_tls_checks_the_name() {
    if !is_in_own_network(&[MAY_MOUNT]) {
        return;
    }
    let keys = tempfile::tempdir().unwrap();
    let [chain, key] = ["chain", "key"].map(|it| keys.path().join(it));
    let made = rcgen::generate_simple_self_signed(["servers".into()]).unwrap();
    fs::write(&chain, made.cert.pem()).unwrap();
    fs::write(&key, made.signing_key.serialize_pem()).unwrap();
    let settings = format!("tls {{ cert_file: {chain:?}, key_file: {key:?} }}");
    let Some(mut site) = Site::on(&[Host::at("127.0.0.3")], &settings) else { return };

    // The first address is that of a frozen server, and nothing listens at the second one.
    let port = port_of(&site);
    let frozen = TcpListener::bind(("127.0.0.1", port)).unwrap();
    replace_in_etc(&site, "nsswitch.conf", "hosts: files\n");
    replace_in_etc(
        &site,
        "hosts",
        "127.0.0.1 servers\n127.0.0.2 servers\n127.0.0.3 servers other\n",
    );
    let found = Vec::from_iter(("servers", port).to_socket_addrs().unwrap());
    assert_eq!((found.len(), found[0]), (3, frozen.local_addr().unwrap()));

    let at =
        |name| Stream::at(&format!("tls://{name}:{port}/quotes")).unwrap().root_certificate(&chain);
    site.stream = at("servers").trust_sync();
    site.stream.create(site.folder("a"), 1).unwrap();
    site.writer("a").store_all([1]);
    for wrong in ["other", "127.0.0.3"] {
        assert!(matches!(reason_of(at(wrong).status()), StreamRefusal::Tls(_)));
    }

    // The server demands TLS of this client, too. A program with two providers would panic for the default one.
    let plain = Stream::at(&format!("nats://other:{port}/quotes")).unwrap();
    assert!(matches!(reason_of(plain.status()), StreamRefusal::Tls(_)));
    assert!(rustls::crypto::CryptoProvider::get_default().is_none());
}

#[test]
fn a_slow_name_server_is_awaited_once_and_the_addresses_outlast_it() {
    if !is_in_own_network(&[MAY_MOUNT]) {
        return;
    }
    let Some(mut site) = Site::start(1) else { return };
    let _silent = UdpSocket::bind("127.0.0.1:53").unwrap();
    replace_in_etc(&site, "nsswitch.conf", "hosts: dns files\n");
    replace_in_etc(
        &site,
        "resolv.conf",
        "nameserver 127.0.0.1\nsearch .\noptions attempts:1 timeout:3\n",
    );
    replace_in_etc(&site, "hosts", "127.0.0.1 servers\n");
    site.stream = Stream::at(&format!("nats://servers:{}/quotes", port_of(&site))).unwrap();
    let mirror = site.mirror("a");

    // A claim, a purge and a new start of the server each need a new connection.
    fs::write(site.folder("hosts"), "").unwrap();
    assert!(("servers", 1).to_socket_addrs().is_err());
    let mut writer = crate::machine::writer_of(mirror).unwrap();
    writer.store_all(1..=4);
    save_and_prune(&writer, &messages(1..=4)).unwrap();
    site.cluster.servers[0].kill();
    site.cluster.heal().unwrap();
    writer.store_all([5]);
}

/// Connects the proxy's next client to the server. Returns the two sockets.
fn relay(proxy: &TcpListener, site: &Site) -> [TcpStream; 2] {
    let client = proxy.accept().unwrap().0;
    let server = TcpStream::connect(&site.cluster.servers[0].address).unwrap();
    for sockets in [[&client, &server], [&server, &client]] {
        let [mut from, mut to] = sockets.map(|it| it.try_clone().unwrap());
        thread::spawn(move || io::copy(&mut from, &mut to));
    }
    [client, server]
}

#[test]
fn after_an_outage_a_frozen_server_is_left_as_soon_as_before() {
    let Some(site) = Site::start(1) else { return };
    let mut writer = site.writer("a");
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    rustix::net::sockopt::set_socket_timeout(
        &proxy,
        rustix::net::sockopt::Timeout::Recv,
        Some(LONG),
    )
    .unwrap();
    let stream = Stream::at(&format!("nats://{}/quotes", proxy.local_addr().unwrap())).unwrap();
    let mirror = Mirror::start(site.folder("b"), &stream).unwrap();
    let [_client, server] = relay(&proxy, &site);
    finish(mirror.caught_up()).unwrap();

    // Three connects get no answer, so the timeout grows to 8 s.
    server.shutdown(Shutdown::Both).unwrap();
    let _unanswered = [(); 3].map(|()| proxy.accept().unwrap());
    let [_client, server] = relay(&proxy, &site);
    writer.store_all([1]);
    mirror.read_after(SCHEMA, Raw, Seq::ZERO).unwrap().recv_timeout(LONG).unwrap().unwrap();

    server.shutdown(Shutdown::Both).unwrap();
    let frozen_at = Instant::now();
    proxy.accept().unwrap();
    assert!(frozen_at.elapsed() < Duration::from_secs(7));
}
