//! Secrets and certificates: their change while nodes run, their faults, and sessions that are not resumed.

use std::error::Error;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use mainspring::node::{
    Builder, CertificateError, Event, Node, Refusal, Secret, SecretError, Secrets, SecretsError,
    StartError,
};
use mainspring::{Engine, Receiver};
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, date_time_ymd,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{StoresServerSessions, WebPkiClientVerifier};
use tempfile::TempDir;

use super::support::{LONG, connect, done, wait_for};

fn start(builder: Builder, join: Option<&Node>) -> Node {
    let seed = join.map(|node| node.address().to_string());
    super::support::start(builder.listen("127.0.0.1:0").join(seed))
}

fn with_secrets(secrets: impl Into<Secrets>, join: Option<&Node>) -> Node {
    start(Node::builder().secrets(secrets.into()), join)
}

fn next_refusal(events: &mut Receiver<Event>) -> Refusal {
    match wait_for(events, |event| matches!(event, Event::Refused { .. })) {
        Event::Refused { reason, .. } => reason,
        other => unreachable!("{other}"),
    }
}

/// Returns why a new node is refused, or nothing if it connects.
fn outcome(node: &Node) -> Option<Refusal> {
    let decides = |event: &Event| matches!(event, Event::Refused { .. } | Event::Connected { .. });
    match wait_for(&mut node.events(), decides) {
        Event::Refused { reason, .. } => Some(reason),
        _ => None,
    }
}

/// Sends numbers before and after each step. All arrive once and in order, and none is reported.
fn assert_lossless(from: &Node, to: &Node, steps: &[&dyn Fn()]) {
    let (topic, mut receiver) = connect::<u32>(from, to);
    let mut publisher = topic.publisher();
    for (index, step) in (0..).zip(steps) {
        let numbers = 200 * index..200 * (index + 1);
        for number in numbers.clone() {
            if number % 200 == 100 {
                step();
            }
            publisher.send(number).unwrap();
        }
        for number in numbers {
            assert_eq!(receiver.recv_timeout(LONG).unwrap().1, number);
        }
    }
    assert_eq!((receiver.missed(), topic.stats().undelivered), (0, 0));
}

// ── secrets ────────────────────────────────────────────────────────────────────────────────────────────────

#[test]
fn nodes_connect_if_they_have_a_secret_in_common() {
    let [a, b, c] = [(); 3].map(|()| Secret::generate());
    let both = |one: &Secret, other: &Secret| Secrets::both(one.clone(), other.clone());
    let pairs = [
        (both(&a, &b), a.clone().into(), None),
        (both(&a, &b), b.clone().into(), None),
        (both(&a, &b), both(&c, &b), None),
        (both(&a, &b), c.clone().into(), Some(Refusal::OtherSecret)),
    ];
    for (one, other, expected) in pairs {
        for (dialled, dialler) in [(one.clone(), other.clone()), (other, one)] {
            let dialled = with_secrets(dialled, None);
            assert_eq!(outcome(&with_secrets(dialler, Some(&dialled))), expected);
        }
    }
}

#[test]
fn a_new_secret_loses_no_message_and_shuts_the_old_one_out() {
    let (old, new) = (Secret::generate(), Secret::generate());
    let both = Secrets::both(old.clone(), new.clone());
    let there = with_secrets(old.clone(), None);
    let here = with_secrets(old.clone(), Some(&there));
    assert_lossless(
        &here,
        &there,
        &[
            &|| here.set_secrets(both.clone()),
            &|| there.set_secrets(both.clone()),
            &|| here.set_secrets(new.clone().into()),
            &|| there.set_secrets(new.clone().into()),
        ],
    );
    assert_eq!(outcome(&with_secrets(old, Some(&there))), Some(Refusal::OtherSecret));
    assert_eq!(outcome(&with_secrets(new, Some(&there))), None);

    let mut events = here.events();
    let mut events = std::iter::from_fn(|| events.try_recv().ok());
    assert_eq!(events.find(|(_, event)| matches!(event, Event::Disconnected { .. })), None);
}

#[test]
fn a_connection_ends_with_the_secret_that_has_admitted_it() {
    for is_dialler in [false, true] {
        let old = Secret::generate();
        let dialled = with_secrets(old.clone(), None);
        let dialler = with_secrets(old, Some(&dialled));
        let (changed, behind) = if is_dialler { (dialler, dialled) } else { (dialled, dialler) };
        let (topic, mut receiver) = connect::<u32>(&changed, &behind);
        let mut events = changed.events();

        changed.set_secrets(Secret::generate().into());
        wait_for(&mut events, |event| matches!(event, Event::Disconnected { .. }));
        topic.broadcaster().send(1).unwrap();
        assert_eq!(next_refusal(&mut events), Refusal::OtherSecret);
        assert!(receiver.try_recv().is_err());
    }
}

#[test]
fn the_text_of_a_secret_may_have_a_byte_order_mark_and_any_line_end() {
    let (old, new) = (Secret::generate(), Secret::generate());
    assert_eq!(format!("\u{feff}{old}\r\n").parse(), Ok(old.clone()));
    let two = format!("\u{feff}{old}\r\n\r\n{new}");
    assert_eq!(two.parse(), Ok(Secrets::both(old.clone(), new)));

    assert_eq!(format!("{two}\n{old}").parse::<Secrets>(), Err(SecretsError::TooMany));
    for text in [String::new(), format!("{old}\nswordfish")] {
        assert!(text.parse::<Secrets>().unwrap_err().source().unwrap().is::<SecretError>());
    }
}

// ── certificates ───────────────────────────────────────────────────────────────────────────────────────────

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }
}

/// Makes a certificate differ from a valid one.
type Change = fn(&mut CertificateParams);

/// The three files of a node.
struct Files(TempDir);

impl Files {
    fn new(authority: &Authority, change: Change) -> Self {
        let files = Self(TempDir::new().unwrap());
        files.issue(authority, change);
        files.trust(&[authority]);
        files
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn issue(&self, authority: &Authority, change: Change) {
        let mut params = CertificateParams::new(["node.mainspring".to_owned()]).unwrap();
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        fs::write(self.path("cert"), params.signed_by(&key, &authority.0).unwrap().pem()).unwrap();
        fs::write(self.path("key"), key.serialize_pem()).unwrap();
    }

    fn trust(&self, authorities: &[&Authority]) {
        let text: String = authorities.iter().map(|authority| authority.0.pem()).collect();
        fs::write(self.path("ca"), text).unwrap();
    }

    fn builder(&self) -> Builder {
        Node::builder().certificates(self.path("cert"), self.path("key"), self.path("ca"))
    }
}

fn valid(_: &mut CertificateParams) {}

fn expired(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2001, 1, 1);
}

#[test]
fn a_new_authority_loses_no_message_and_shuts_the_old_one_out() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let files = [(); 2].map(|()| Files::new(&old, valid));
    let there = start(files[0].builder(), None);
    let here = start(files[1].builder(), Some(&there));
    let on_both = |change: &dyn Fn(&Files)| {
        for (files, node) in files.iter().zip([&there, &here]) {
            change(files);
            node.reload_certificates().unwrap();
        }
    };
    assert_lossless(
        &here,
        &there,
        &[
            &|| on_both(&|files| files.trust(&[&old, &new])),
            &|| on_both(&|files| files.issue(&new, valid)),
            &|| on_both(&|files| files.trust(&[&new])),
        ],
    );

    let late = Files::new(&old, valid);
    late.trust(&[&old, &new]);
    assert_eq!(outcome(&start(late.builder(), Some(&there))), Some(Refusal::OtherSecret));
    assert_eq!(outcome(&start(Files::new(&new, valid).builder(), Some(&there))), None);
}

#[test]
fn a_refusal_says_whose_certificate_has_which_fault() {
    let faults: [(Change, &str); 4] = [
        (expired, "has expired"),
        (|it| it.not_before = date_time_ymd(4000, 1, 1), "is not valid yet"),
        (|it| it.is_ca = IsCa::Ca(BasicConstraints::Unconstrained), "is that of an authority"),
        (|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning], "needs both"),
    ];
    let authority = Authority::new("authority");
    for ((change, fault), is_dialler) in faults.iter().flat_map(|it| [(it, false), (it, true)]) {
        let (good, bad) = (Files::new(&authority, valid), Files::new(&authority, *change));
        let [first, second] = if is_dialler { [&good, &bad] } else { [&bad, &good] };
        let dialled = start(first.builder(), None);
        let dialler = start(second.builder(), Some(&dialled));
        let (good, bad) = if is_dialler { (dialled, dialler) } else { (dialler, dialled) };

        for (node, owner) in [(&good, "the other node"), (&bad, "this node")] {
            let refusal = next_refusal(&mut node.events()).to_string();
            assert!(refusal.contains(&format!("that of {owner} {fault}")), "{refusal}");
        }
        good.check_certificate().unwrap();
        assert!(bad.check_certificate().unwrap_err().to_string().contains(fault));
    }
}

#[test]
fn a_node_with_an_expired_certificate_gets_in_after_a_reload() {
    let authority = Authority::new("authority");
    let there = start(Files::new(&authority, valid).builder(), None);
    let files = Files::new(&authority, expired);
    let here = start(files.builder(), Some(&there));
    let mut events = here.events();
    next_refusal(&mut events);

    files.issue(&authority, valid);
    here.reload_certificates().unwrap();
    wait_for(&mut events, |event| matches!(event, Event::Connected { .. }));
}

#[test]
fn a_failed_reload_names_the_file_keeps_its_source_and_changes_nothing() {
    let authority = Authority::new("authority");
    let (files, other) = (Files::new(&authority, valid), Files::new(&authority, valid));
    let node = start(files.builder(), None);
    let assert_fails = |file: &str, fault: &str| {
        let error = node.reload_certificates().unwrap_err();
        let expected = format!("{}: {fault}", files.path(file).display());
        assert!(error.to_string().starts_with(&expected), "{error}");
        assert!(error.source().is_some());
    };

    files.issue(&authority, expired);
    assert_fails("cert", "this node's certificate has expired");
    fs::copy(other.path("key"), files.path("key")).unwrap();
    assert_fails("key", "this is not the key of");
    let key = fs::read_to_string(files.path("key")).unwrap();
    fs::write(files.path("key"), key.replace("PRIVATE", "ENCRYPTED PRIVATE")).unwrap();
    assert_fails("key", "it has no fitting section in PEM form, and needs a private key without");
    fs::write(files.path("key"), key).unwrap();
    fs::write(files.path("ca"), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
        .unwrap();
    assert_fails("ca", "an authority's certificate cannot be used");
    fs::remove_file(files.path("cert")).unwrap();
    assert_fails("cert", "");
    let missing = files.builder().start(&Engine::new()).unwrap_err();
    assert!(
        matches!(missing, StartError::File { error, .. } if error.kind() == ErrorKind::NotFound)
    );

    assert_eq!(outcome(&start(other.builder(), Some(&node))), None);
    let without = with_secrets(Secret::generate(), None).reload_certificates();
    assert!(matches!(without, Err(CertificateError::NoFiles)));
}

#[test]
fn the_files_of_a_certificate_may_have_a_byte_order_mark() {
    let files = Files::new(&Authority::new("authority"), valid);
    for path in ["cert", "key", "ca"].map(|name| files.path(name)) {
        fs::write(&path, format!("\u{feff}{}", fs::read_to_string(&path).unwrap())).unwrap();
    }
    let node = start(files.builder(), None);
    assert_eq!(outcome(&start(files.builder(), Some(&node))), None);
}

#[test]
fn an_authority_counts_however_its_file_was_appended() {
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let other = Files::new(&new, valid);
    other.trust(&[&old]);
    let other = start(other.builder(), None);
    let refused = Some(Refusal::OtherSecret);
    for (between, expected) in
        [("", None), ("\u{feff}", None), ("\r\n\u{feff}", None), ("\n#", refused)]
    {
        let files = Files::new(&old, valid);
        fs::write(files.path("ca"), [old.0.pem().trim_end(), between, &new.0.pem()].concat())
            .unwrap();
        assert_eq!(outcome(&start(files.builder(), Some(&other))), expected, "{between:?}");
    }
}

// ── resumption ─────────────────────────────────────────────────────────────────────────────────────────────

/// The certificate, the key and the authorities of a peer that tries to resume its TLS sessions.
fn parts(
    files: &Files,
) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>, Arc<rustls::RootCertStore>) {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(files.path("ca")).unwrap()).unwrap();
    let chain = vec![CertificateDer::from_pem_file(files.path("cert")).unwrap()];
    (chain, PrivateKeyDer::from_pem_file(files.path("key")).unwrap(), roots.into())
}

#[expect(deprecated, reason = "nodes use the same")]
fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// A resumed session would show the certificate of the first one.
#[tokio::test]
async fn a_node_checks_the_certificate_of_a_dialler_that_would_resume() {
    let (authority, other) = (Authority::new("authority"), Authority::new("other"));
    let files = Files::new(&authority, valid);
    let node = start(files.builder(), None);

    let (chain, key, roots) = parts(&Files::new(&authority, valid));
    let tls = rustls::ClientConfig::builder_with_provider(provider());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
    let mut tls = tls.with_client_auth_cert(chain, key).unwrap();
    tls.alpn_protocols = vec![b"mainspring/1".to_vec()];
    let config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls).unwrap()));
    let endpoint = quinn::Endpoint::client("127.0.0.1:0".parse().unwrap()).unwrap();
    let end_of_connection = async || {
        let dial = endpoint.connect_with(config.clone(), node.address(), "node.mainspring");
        let connection = dial.unwrap().await.unwrap();
        if let Ok((mut send, _recv)) = connection.open_bi().await {
            send.write_all(&[0xff; 2]).await.ok(); // no frame is so long
        }
        connection.closed().await
    };

    let admitted = end_of_connection().await;
    assert!(matches!(admitted, quinn::ConnectionError::ApplicationClosed(_)), "{admitted}");
    files.trust(&[&other]);
    node.reload_certificates().unwrap();
    let refused = end_of_connection().await;
    assert!(refused.to_string().contains("UnknownIssuer"), "{refused}");
}

/// Issues tickets, and counts those that come back.
#[derive(Debug, Default)]
struct Tickets {
    issued: AtomicUsize,
    returned: AtomicUsize,
}

impl StoresServerSessions for Tickets {
    fn put(&self, _: Vec<u8>, _: Vec<u8>) -> bool {
        self.issued.fetch_add(1, Relaxed);
        true
    }

    fn get(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        self.take(ticket)
    }

    fn take(&self, _: &[u8]) -> Option<Vec<u8>> {
        self.returned.fetch_add(1, Relaxed);
        None
    }

    fn can_cache(&self) -> bool {
        true
    }
}

#[tokio::test]
async fn a_node_resumes_no_session_that_another_one_offers() {
    let files = Files::new(&Authority::new("authority"), valid);
    let (chain, key, roots) = parts(&files);
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider()).build().unwrap();
    let tls = rustls::ServerConfig::builder_with_provider(provider());
    let tls =
        tls.with_safe_default_protocol_versions().unwrap().with_client_cert_verifier(verifier);
    let mut tls = tls.with_single_cert(chain, key).unwrap();
    let tickets = Arc::new(Tickets::default());
    tls.session_storage = tickets.clone();
    tls.alpn_protocols = vec![b"mainspring/1".to_vec()];
    let config =
        quinn::ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(tls).unwrap()));
    let endpoint = quinn::Endpoint::server(config, "127.0.0.1:0".parse().unwrap()).unwrap();

    let node = start(files.builder().join([endpoint.local_addr().unwrap().to_string()]), None);
    for _ in 0..2 {
        let connection = endpoint.accept().await.unwrap().await.unwrap();
        // The tickets come before the end of this stream. The node then closes the connection.
        drop(connection.accept_bi().await.unwrap());
        connection.closed().await;
    }
    assert!(tickets.issued.load(Relaxed) > 0);
    assert_eq!(tickets.returned.load(Relaxed), 0);
    assert!(done(node.leave(LONG)));
}
