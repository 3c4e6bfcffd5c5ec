//! TLS admits the peers that the user trusts, checks each connection anew, and says what to change.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;

use mainspring::sp::*;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, HandshakeKind, RootCertStore, ServerConfig, ServerConnection,
    StreamOwned,
};

use crate::support::*;

const ANY_TLS_PORT: &str = "tls+tcp://127.0.0.1:0";

/// Returns a self-signed certificate that says CA:TRUE, as those of `openssl req -x509` do, and its key.
fn usual(name: &str, years: [i32; 2]) -> (String, String) {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    [params.not_before, params.not_after] = years.map(|year| date_time_ymd(year, 1, 1));
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

fn trusting(tls: Tls, (chain, _): &(String, String)) -> Tls {
    tls.trust(chain.as_bytes()).unwrap()
}

/// Checks that no pipe opens, and that the server (0) or the client (1) names the cause.
#[track_caller]
fn assert_refused(server: Tls, client: Tls, side: usize, cause: &str) {
    let mut nets = [server, client].map(Net::with_tls);
    let mut sockets = nets.each_mut().map(Net::socket::<Pair>);
    sockets[1].connect(sockets[0].bind(ANY_TLS_PORT).unwrap().url()).unwrap();
    let is_tls = |fault: &Fault| matches!(fault, Fault::Tls(_));
    let stats = until(&mut sockets[side], |it| it.opened > 0 || it.faults.keys().any(is_tls));
    assert!(format!("{:?}", stats.faults).contains(cause), "{stats:?}");
    assert!(sockets.iter().all(|socket| socket.stats().opened == 0));
}

#[test]
fn tls_refuses_what_it_cannot_verify() {
    let other = certificate(&["other.invalid"]);
    let mutual = || trusting(identity(&LOCAL), &LOCAL);
    let anonymous = |trusted| trusting(Tls::default(), trusted);
    assert_refused(identity(&other), mutual(), 1, "no trusted authority: trust its issuer");
    assert_refused(identity(&other), anonymous(&other), 1, "another host: its subjectAltName");
    assert_refused(mutual(), anonymous(&LOCAL), 0, "no certificate: give it one");
    assert_refused(mutual(), anonymous(&LOCAL), 1, "give this side a certificate");
    assert_refused(mutual(), trusting(identity(&other), &LOCAL), 0, "no trusted authority");
    assert_refused(mutual(), trusting(identity(&other), &LOCAL), 1, "make it trust the issuer");
    assert_fails!(Tls::default().trust(b"text"), Tls(_));
    assert_fails!(Tls::default().identity(LOCAL.0.as_bytes(), other.1.as_bytes()), Tls(_));
}

#[test]
fn the_usual_self_signed_certificate_passes_on_both_sides() {
    let own = usual("127.0.0.1", [2020, 3000]);
    let mut net = Net::with_tls(trusting(identity(&own), &own));
    let (mut push, mut pull) = (net.socket::<Push>(), net.socket::<Pull>());
    join(&mut pull, &mut push, ANY_TLS_PORT);
    pass(&mut push, &mut pull, "job");
}

#[test]
fn a_self_signed_certificate_needs_trust_its_name_and_its_dates() {
    let good = usual("127.0.0.1", [2020, 3000]);
    let twin = usual("127.0.0.1", [2020, 3000]);
    let expired = usual("127.0.0.1", [2020, 2021]);
    let early = usual("127.0.0.1", [2999, 3000]);
    for (shown, trusted, cause) in [
        (&twin, &good, "trust that very certificate"),
        (&expired, &expired, "has expired"),
        (&early, &early, "not valid yet"),
    ] {
        assert_refused(identity(shown), trusting(Tls::default(), trusted), 1, cause);
        let server = trusting(identity(&good), trusted);
        assert_refused(server, trusting(identity(shown), &good), 0, cause);
    }
    let other = usual("other.invalid", [2020, 3000]);
    assert_refused(identity(&other), trusting(Tls::default(), &other), 1, "another host");
}

#[test]
fn replaced_certificates_hold_for_endpoints_that_exist() {
    let old = certificate(&["other.invalid"]);
    let tls = trusting(identity(&old), &old);
    let mut net = Net::with_tls(tls.clone());
    let (mut push, mut pull) = (net.socket::<Push>(), net.socket::<Pull>());
    push.connect(pull.bind(ANY_TLS_PORT).unwrap().url()).unwrap();
    until(&mut push, |stats| !stats.faults.is_empty());

    assert_fails!(tls.replace(&identity(&LOCAL)), Tls(_));
    assert_fails!(tls.replace(&trusting(Tls::default(), &LOCAL)), Tls(_));
    tls.replace(&trusting(identity(&LOCAL), &LOCAL)).unwrap();
    pass(&mut push, &mut pull, "job");
}

/// Exchanges the greetings of PAIR, with which any session tickets arrive.
fn greet(stream: &mut (impl Read + Write)) {
    stream.write_all(&greeting(0x10)).unwrap();
    stream.read_exact(&mut [0; 8]).unwrap();
}

/// A resumed session verifies no certificate, so it would admit one that has expired meanwhile.
#[test]
fn no_session_is_resumed_though_the_peer_offers_it() {
    let certificate = CertificateDer::from_pem_slice(LOCAL.0.as_bytes()).unwrap();
    #[expect(deprecated, reason = "the library has these algorithms")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    for version in [&TLS12, &TLS13] {
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone()).unwrap();
        let client = ClientConfig::builder_with_provider(provider.clone());
        let client = client.with_protocol_versions(&[version]).unwrap();
        let client = Arc::new(client.with_root_certificates(roots).with_no_client_auth());
        let mut net = Net::with_tls(identity(&LOCAL));
        let listening = net.socket::<Pair>();
        let url = listening.bind(ANY_TLS_PORT).unwrap().url().to_owned();
        for _ in 0..2 {
            let tls = ClientConnection::new(client.clone(), "127.0.0.1".try_into().unwrap());
            let mut stream = StreamOwned::new(tls.unwrap(), stranger(&url, &[]));
            greet(&mut stream);
            assert_eq!(stream.conn.handshake_kind(), Some(HandshakeKind::Full));
        }

        let key = PrivateKeyDer::from_pem_slice(LOCAL.1.as_bytes()).unwrap();
        let server = ServerConfig::builder_with_provider(provider.clone());
        let server = server.with_protocol_versions(&[version]).unwrap().with_no_client_auth();
        let server = Arc::new(server.with_single_cert(vec![certificate.clone()], key).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut net = Net::new();
        let mut dialer = net.socket::<Pair>();
        dialer.connect(&format!("tls+tcp://{}", listener.local_addr().unwrap())).unwrap();
        for opened in 1..=2 {
            let (tcp, _) = listener.accept().unwrap();
            tcp.set_read_timeout(Some(LONG)).unwrap();
            let mut stream = StreamOwned::new(ServerConnection::new(server.clone()).unwrap(), tcp);
            greet(&mut stream);
            assert_eq!(stream.conn.handshake_kind(), Some(HandshakeKind::Full));
            until(&mut dialer, |stats| stats.opened == opened);
        }
    }
}
