//! TCP with TLS 1.3, without anything around it.

use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::connection::{NAME, receive, send, tls};
use super::{Ends, Figures};

pub(super) fn measure(ends: &Ends, time: Duration) -> Figures {
    let (server, client) = tls();
    let (bound, address) = channel();
    ends.far.spawn(async move {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a socket");
        bound.send(listener.local_addr().expect("it is bound")).ok();
        let (stream, _) = listener.accept().await.expect("the near end dials");
        stream.set_nodelay(true).expect("the socket is open");
        let stream = TlsAcceptor::from(Arc::new(server)).accept(stream).await.expect("it may");
        let (messages, answers) = tokio::io::split(stream);
        receive(messages, answers).await;
    });
    let address = address.recv().expect("the far end listens");
    let (done, figures) = channel();
    ends.near.spawn(async move {
        let stream = TcpStream::connect(address).await.expect("the far end listens");
        stream.set_nodelay(true).expect("the socket is open");
        let name = ServerName::try_from(NAME).expect("a name");
        let stream = TlsConnector::from(Arc::new(client)).connect(name, stream).await;
        let (answers, messages) = tokio::io::split(stream.expect("the far end accepts"));
        done.send(send(messages, answers, time, super::round_trips(time)).await).ok();
    });
    figures.recv().expect("the near end has not failed")
}
