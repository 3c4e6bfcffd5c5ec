//! The program `nats-server`, as a child process on the loopback interface.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use async_nats::{Client, ConnectOptions};

/// How long the server may take to listen.
const START_LIMIT: Duration = Duration::from_secs(10);

/// A running server with its default settings. The drop ends it.
pub(crate) struct Server {
    child: Child,
    pub(crate) address: SocketAddr,
}

impl Server {
    pub(crate) fn start() -> io::Result<Self> {
        let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let child = Command::new("nats-server")
            .args(["-a", "127.0.0.1", "-p", &address.port().to_string()])
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| io::Error::other(format!("cannot start `nats-server`: {error}")))?;
        Ok(Self { child, address })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
    }
}

/// Connects a client, whose task runs on the current runtime.
pub(crate) async fn connect(address: SocketAddr) -> Client {
    let began = Instant::now();
    loop {
        // A full subscription would drop messages, and the last one among them.
        let options = ConnectOptions::new().subscription_capacity(1 << 24);
        match options.connect(address.to_string()).await {
            Ok(client) => return client,
            Err(error) => assert!(began.elapsed() < START_LIMIT, "nats-server: {error}"),
        }
        // The server takes a moment to listen.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) fn version() -> Option<String> {
    let output = Command::new("nats-server").arg("--version").output().ok()?;
    Some(String::from_utf8(output.stdout).ok()?.rsplit_once('v')?.1.trim().into())
}
