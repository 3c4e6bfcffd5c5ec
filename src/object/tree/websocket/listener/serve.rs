//! Accepts the connections of a listener, and runs each in a task of its own.
//!
//! ```text
//!   TCP ─▶ TLS ─▶ request ─▶ WebSocket ─▶ Hello ─▶ link, or one snapshot
//!                    └─▶ page, or refusal
//! ```
//!
//! Until its `Hello` is admitted, a connection is a *stranger*. A stranger has a limited time, and gives way to newer
//! ones. So connections that say nothing keep no client out.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::Poll;
use std::time::Duration;

use futures_util::SinkExt;
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::WebSocketStream;
use tungstenite::Message;
use tungstenite::handshake::server::{Request, Response};
use tungstenite::http::StatusCode;
use tungstenite::protocol::Role;

use super::clients::{Admission, Client};
use super::http::{self, Answer, headers};
use super::page;
use super::server::{ListenerLimit, Server};
use super::snapshots::Download;
use crate::base::http::{accept_websocket, host, wants_websocket};
use crate::base::log;
use crate::object::exchange::Exchange;
use crate::object::tree::handshake::{self, Hello};
use crate::object::tree::listener_link::{CONNECTION_BYTES, ListenerLink};
use crate::object::tree::reason::CloseReason;
use crate::object::tree::websocket::pump::{Link, Pump, own_waker};
use crate::object::tree::websocket::socket::{
    self, CLOSE_TIMEOUT, End, HANDSHAKE_TIMEOUT, Socket, Stream, Tcp,
};
use crate::object::tree::websocket::worker::Stop;

const STRANGERS_MAX: usize = 1024;
/// After the system has refused a connection, such as for the lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn accept(server: Arc<Server>, mut stop: Stop) {
    let mut connections = JoinSet::new();
    // Dropping a sender ends its stranger. The oldest one is first.
    let mut strangers = VecDeque::<oneshot::Sender<()>>::new();
    let mut is_failing = false;
    loop {
        let next = poll_fn(|cx| {
            server.port.lock().as_ref().map_or(Poll::Pending, |it| it.poll_accept(cx))
        });
        let accepted = tokio::select! {
            biased;
            () = stop.wait() => break,
            Some(_) = connections.join_next() => continue,
            accepted = next => accepted,
        };

        if strangers.len() >= STRANGERS_MAX || accepted.is_err() {
            strangers.retain(|stranger| !stranger.is_closed());
            let excess = if accepted.is_err() {
                strangers.len().div_ceil(2)
            } else {
                (strangers.len() + 1).saturating_sub(STRANGERS_MAX)
            };
            strangers.drain(..excess);
        }
        match accepted {
            Ok((tcp, address)) => {
                is_failing = false;
                let (stranger, displaced) = oneshot::channel();
                strangers.push_back(stranger);
                let connection = Connection { server: server.clone(), address, stop: stop.clone() };
                connections.spawn(connection.serve(tcp, displaced));
            }
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    log!(WARN, cause = error; "the listener cannot accept a connection");
                }
                // These two mean that the peer has given up.
                if !matches!(
                    error.kind(),
                    ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset
                ) {
                    (server.on_limit)(ListenerLimit::System(error));
                }
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }

    strangers.clear();
    let all_closed = async { while connections.join_next().await.is_some() {} };
    timeout(2 * CLOSE_TIMEOUT, all_closed).await.ok();
}

struct Connection {
    server: Arc<Server>,
    address: SocketAddr,
    stop: Stop,
}

impl Connection {
    async fn serve(self, tcp: TcpStream, displaced: oneshot::Receiver<()>) {
        let mut expelled = Box::pin(async {
            match timeout(HANDSHAKE_TIMEOUT, displaced).await {
                Ok(_) => CloseReason::Busy,
                Err(_) => CloseReason::Silent,
            }
        });
        // Boxed, because a task keeps the memory of its largest step.
        let opened = tokio::select! {
            opened = Box::pin(self.open(tcp)) => opened,
            _ = &mut expelled => None,
        };
        let Some(mut socket) = opened else { return };

        let admitted = tokio::select! {
            admitted = self.admit(&mut socket) => admitted,
            reason = &mut expelled => Err(reason.into()),
        };
        let end = match admitted {
            Ok((admission, wants_snapshot)) => {
                drop(expelled);
                self.run(&mut socket, &admission.client, wants_snapshot).await
            }
            Err(end) => {
                if let End::Here(reason) = &end {
                    log!(WARN, address = self.address, cause = reason; "a client is refused");
                }
                end
            }
        };
        self.server.clients.count_end(&end);
        Box::pin(socket::close(socket, &end)).await;
    }

    /// Returns a WebSocket, or answers a request that asks for none.
    async fn open(&self, tcp: TcpStream) -> Option<Socket> {
        socket::tune(&tcp).ok()?;
        let tls = self.server.tls.lock().clone();
        let stream: Box<dyn Stream> = match tls {
            Some(tls) => {
                let failed =
                    |error: &_| log!(WARN, address = self.address, cause = error; "TLS has failed");
                Box::new(tls.accept(Tcp(tcp)).await.inspect_err(failed).ok()?)
            }
            None => Box::new(Tcp(tcp)),
        };

        let upgraded = &OnceLock::new();
        let answer = async |request| match self.upgrade(&request).await {
            Ok(response) => {
                upgraded.get_or_init(|| ());
                response.map(|()| String::new())
            }
            Err(answer) => {
                self.note(&answer);
                answer.into_response()
            }
        };
        let (mut stream, rest) = http::exchange(stream, answer).await;
        match rest {
            Ok(rest) if upgraded.get().is_some() => {
                let config = Some(socket::config());
                return Some(
                    WebSocketStream::from_partially_read(stream, rest, Role::Server, config).await,
                );
            }
            Err(error) if error.is_parse() => self.server.clients.count_refused_request(),
            _ => {}
        }
        timeout(CLOSE_TIMEOUT, socket::finish(&mut stream)).await.ok();
        None
    }

    /// Returns the response that opens a WebSocket, or else a page or a refusal.
    async fn upgrade(&self, request: &Request) -> Result<Response, Answer> {
        let host = host(request)?;
        // The probe of a load balancer may name no host. A browser always does.
        if host.is_none() && request.uri().path() == page::HEALTH {
            return Err(page::answer(&self.server, request).await);
        }
        let origins: Vec<_> = headers(request, "Origin").collect();
        let allowed = self.server.sites.check(host.as_ref(), &origins);
        allowed.map_err(|reason| Answer::refusal(StatusCode::FORBIDDEN, reason))?;
        match wants_websocket(request) {
            true => Ok(accept_websocket(request)?),
            false => Err(page::answer(&self.server, request).await),
        }
    }

    /// Logs and counts a refusal.
    fn note(&self, answer: &Answer) {
        if answer.status == StatusCode::FORBIDDEN {
            log!(WARN, address = self.address, cause = answer.body.trim_end(); "a request is refused");
        }
        if answer.status.is_client_error() && answer.status != StatusCode::NOT_FOUND {
            self.server.clients.count_refused_request();
        }
    }

    /// Also returns whether the client wants a snapshot.
    async fn admit(&self, socket: &mut Socket) -> Result<(Admission<'_>, bool), End> {
        let hello = Hello::read(&socket::receive(socket).await?)?;
        self.server.check_protection()?;
        let Server { clients, on_limit, .. } = &*self.server;
        let admission = clients.admit(&hello, self.address).inspect_err(|reason| {
            if *reason == CloseReason::Busy {
                on_limit(ListenerLimit::Clients);
            }
        })?;
        if !clients.budget.admits(CONNECTION_BYTES) {
            return Err(CloseReason::OutOfMemory.into());
        }
        Ok((admission, hello.wants_snapshot))
    }

    async fn run(&self, socket: &mut Socket, client: &Client, wants_snapshot: bool) -> End {
        let mut stop = self.stop.clone();
        let stop = async {
            tokio::select! {
                reason = client.evicted() => reason,
                () = stop.wait() => CloseReason::GoingAway,
            }
        };
        if wants_snapshot {
            return Box::pin(self.send_snapshot(socket, client, stop))
                .await
                .unwrap_or_else(|end| end);
        }

        let (address, name) = (self.address, client.name.escape_debug());
        let token = client.pass.token_name.as_deref().unwrap_or("none").escape_debug();
        log!(INFO, client = name, address = address, token_name = token; "a client has connected");
        let end = self.run_link(socket, client, stop).await.unwrap_or_else(|end| end);
        match &end {
            End::Here(CloseReason::GoingAway) | End::There(CloseReason::GoingAway) => {
                log!(INFO, client = name; "a client has left");
            }
            End::Here(cause) | End::There(cause) => {
                log!(WARN, client = name, cause = cause; "a connection is closed");
            }
            End::Broken(cause) => log!(INFO, client = name, cause = cause; "a client is gone"),
        }
        end
    }

    async fn run_link(
        &self,
        socket: &mut Socket,
        client: &Client,
        stop: impl Future<Output = CloseReason>,
    ) -> Result<End, End> {
        let Server { exchange, clients, contracts_max, idle_timeout, .. } = &*self.server;
        let (rights, waker) = (client.pass.rights.clone(), own_waker().await);
        let budget = clients.budget.clone();
        let mut link = ListenerLink::with_budget(
            exchange,
            &client.name,
            rights,
            *contracts_max,
            budget,
            &waker,
        );
        self.send(socket, link.welcome(*idle_timeout)?).await?;
        let unguarded = clients.is_access_unset().then_some(exchange);
        Ok(Pump::new(socket, Counted { link, client, unguarded }, *idle_timeout).run(stop).await)
    }

    async fn send_snapshot(
        &self,
        socket: &mut Socket,
        client: &Client,
        stop: impl Future<Output = CloseReason>,
    ) -> Result<End, End> {
        let Server { exchange, clients, snapshots, idle_timeout, .. } = &*self.server;
        let mut stop = pin!(stop);
        let snapshot = tokio::select! {
            snapshot = snapshots.fresh(exchange) => snapshot.ok_or(CloseReason::GoingAway)?,
            reason = &mut stop => return Err(reason.into()),
        };
        let download = Download::new(&snapshot, &client.pass, &clients.budget)?;
        drop(snapshot);

        self.send(socket, handshake::write(&download.len())).await?;
        Ok(Pump::new(socket, download, *idle_timeout).run(stop).await)
    }

    async fn send(&self, socket: &mut Socket, message: Vec<u8>) -> Result<(), End> {
        let sending = socket.send(Message::Binary(message.into()));
        Ok(timeout(self.server.idle_timeout, sending).await.map_err(|_| CloseReason::Unread)??)
    }
}

/// A link that keeps the count of its client's contracts.
struct Counted<'a> {
    link: ListenerLink,
    client: &'a Client,
    /// The exchange, if the client has its rights only because that exchange protects nothing so far.
    unguarded: Option<&'a Exchange>,
}

impl Counted<'_> {
    fn check_rights(&self) -> Result<(), CloseReason> {
        let has_lost_them = self.unguarded.is_some_and(Exchange::is_protected);
        if has_lost_them { Err(CloseReason::NewRights) } else { Ok(()) }
    }
}

impl Link for Counted<'_> {
    fn wants_input(&self) -> bool {
        self.link.wants_input()
    }

    fn frame_len(&self, bytes: &[u8]) -> Option<usize> {
        Some(self.link.frame_len(bytes))
    }

    fn handle(&mut self, bytes: &[u8]) -> Result<(), CloseReason> {
        self.check_rights()?;
        self.link.handle(bytes)
    }

    fn transmit(&mut self) -> Result<Option<Vec<u8>>, CloseReason> {
        let message = self.link.transmit();
        self.client.set_contracts(self.link.contracts());
        self.check_rights().and(message)
    }

    fn check(&mut self) -> Result<(), CloseReason> {
        self.link.check_memory()
    }
}
