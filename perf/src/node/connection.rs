//! What the plain connections have in common: a socket, a certificate, and what they send.

use std::net::UdpSocket;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::{BATCH, Figures, SIZE, median_time};

/// The name in the certificate.
pub(super) const NAME: &str = "far.end";

/// A socket on the loopback interface, with buffers as large as those of a node.
pub(super) fn bind() -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
    let options = socket2::SockRef::from(&socket);
    options.set_recv_buffer_size(4 << 20).expect("the system lowers the size");
    options.set_send_buffer_size(4 << 20).expect("the system lowers the size");
    socket
}

/// A server with a new certificate, and a client that trusts it.
pub(super) fn tls() -> (ServerConfig, ClientConfig) {
    let made = rcgen::generate_simple_self_signed(vec![NAME.to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(made.signing_key.serialize_der()));
    let certificate = made.cert.der().clone();
    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone()).expect("the certificate is valid");
    #[expect(deprecated, reason = "mainspring's nodes use the same")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let versions = [&rustls::version::TLS13];
    let server = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&versions)
        .expect("TLS 1.3 is there")
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .expect("the key fits");
    let client = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions)
        .expect("TLS 1.3 is there")
        .with_root_certificates(roots)
        .with_no_client_auth();
    (server, client)
}

/// The near end: sends for this time, waits until the far end has everything, then sends messages
/// there and back.
pub(super) async fn send(
    mut to: impl AsyncWrite + Unpin,
    mut from: impl AsyncRead + Unpin,
    time: Duration,
    trips: usize,
) -> Figures {
    let (began, mut sent) = (Instant::now(), 0);
    while began.elapsed() < time {
        // Made anew, as the messages of a program are.
        let mut batch = Vec::with_capacity(BATCH * SIZE);
        for number in 0..BATCH {
            batch.extend_from_slice(&[number as u8 & 0x7f; SIZE]);
        }
        to.write_all(&batch).await.expect("the far end reads");
        sent += BATCH;
    }
    let (last, mut answer) = ([0xff; SIZE], [0; SIZE]);
    to.write_all(&last).await.expect("the far end reads");
    to.flush().await.expect("the far end reads");
    from.read_exact(&mut answer).await.expect("the far end answers");
    let rate = sent as f64 / began.elapsed().as_secs_f64();
    let mut times = Vec::with_capacity(trips);
    for _ in 0..trips {
        let began = Instant::now();
        to.write_all(&last).await.expect("the far end reads");
        to.flush().await.expect("the far end reads");
        from.read_exact(&mut answer).await.expect("the far end answers");
        times.push(began.elapsed());
    }
    Figures { rate, round_trip: median_time(times) }
}

/// The far end: looks at each message, and answers those that begin with 0xff.
pub(super) async fn receive(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
    let (mut buffer, mut len) = (vec![0; 256 << 10], 0);
    while let Ok(read @ 1..) = from.read(&mut buffer[len..]).await {
        len += read;
        let whole = len - len % SIZE;
        for message in buffer[..whole].as_chunks::<SIZE>().0 {
            if message[0] == 0xff {
                let answered = to.write_all(message).await;
                answered.expect("the near end reads");
                to.flush().await.expect("the near end reads");
            }
        }
        buffer.copy_within(whole..len, 0);
        len -= whole;
    }
}
