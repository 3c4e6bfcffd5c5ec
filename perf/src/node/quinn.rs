//! A stream of quinn, with the settings of mainspring's nodes, and without anything around it.

use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use mainspring::node::quic_settings;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::{ClientConfig, Endpoint, RecvStream, SendStream, ServerConfig, TokioRuntime};
use tokio::runtime::Handle;

use super::connection::{NAME, bind, receive, send, tls};
use super::{Ends, Figures, round_trips};

/// The default of a node.
const UNHANDLED_MAX: usize = 1 << 20;

pub(super) fn measure(ends: &Ends, time: Duration) -> Figures {
    run(ends, time, round_trips(time))
}

/// Sends for this time, and then makes so many round trips.
pub(super) fn run(ends: &Ends, time: Duration, trips: usize) -> Figures {
    over_stream(ends, move |to, from| send(to, from, time, trips), receive)
}

/// Opens a stream between the ends, and runs a task at each.
pub(super) fn over_stream<N, F>(
    ends: &Ends,
    at_near: impl FnOnce(SendStream, RecvStream) -> N + Send + 'static,
    at_far: impl FnOnce(RecvStream, SendStream) -> F + Send + 'static,
) -> Figures
where
    N: Future<Output = Figures> + Send,
    F: Future<Output = ()> + Send,
{
    let (near, far) = endpoints(ends, UNHANDLED_MAX);
    let to = far.local_addr().expect("it is bound");
    ends.far.spawn(async move {
        let connection = far.accept().await.expect("the near end dials").await.expect("it may");
        let (answers, messages) = connection.accept_bi().await.expect("it opens a stream");
        at_far(messages, answers).await;
    });
    let (done, figures) = channel();
    ends.near.spawn(async move {
        let connection = near.connect(to, NAME).expect("the address is valid");
        let connection = connection.await.expect("the far end accepts");
        let (messages, answers) = connection.open_bi().await.expect("it may");
        done.send(at_near(messages, answers).await).ok();
    });
    figures.recv().expect("the near end has not failed")
}

/// Returns the near end, which dials, and the far end.
pub(super) fn endpoints(ends: &Ends, unhandled_max: usize) -> (Endpoint, Endpoint) {
    let (config, transport) = quic_settings(unhandled_max);
    let transport = Arc::new(transport);
    let (server, client) = tls();
    let server = QuicServerConfig::try_from(server).expect("TLS 1.3 is there");
    let client = QuicClientConfig::try_from(client).expect("TLS 1.3 is there");
    let mut server = ServerConfig::with_crypto(Arc::new(server));
    let mut client = ClientConfig::new(Arc::new(client));
    server.transport_config(transport.clone());
    client.transport_config(transport);

    let start = |runtime: &Handle, server| {
        let _entered = runtime.enter();
        Endpoint::new(config.clone(), server, bind(), Arc::new(TokioRuntime)).expect("a socket")
    };
    let mut near = start(&ends.near, None);
    near.set_default_client_config(client);
    (near, start(&ends.far, Some(server)))
}
