//! The libraries, each with its defaults and without Nagle's algorithm. Every send copies from the caller's slice.

use std::io::{Read, Write};

use mainspring::sp;

pub(crate) type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;
type Open = fn(Role, &str) -> Result<Box<dyn End>>;

pub(crate) const LIBRARIES: [(&str, Open); 5] = [
    ("mainspring", mainspring),
    ("libzmq", libzmq),
    ("nng", nng),
    ("nanomsg", nanomsg),
    ("scaproust", scaproust),
];

#[derive(Clone, Copy)]
pub(crate) enum Role {
    Push,
    Pull,
    Req,
    Rep,
}

impl Role {
    fn binds(self) -> bool {
        matches!(self, Self::Pull | Self::Req)
    }

    /// Picks from the values for PUSH, PULL, REQ and REP.
    fn pick<T: Copy>(self, values: [T; 4]) -> T {
        values[self as usize]
    }
}

pub(crate) trait End {
    fn send(&mut self, body: &[u8]) -> Result<()>;
    /// Returns the size of the message.
    fn recv(&mut self) -> Result<usize>;
}

fn mainspring(role: Role, url: &str) -> Result<Box<dyn End>> {
    let mut session = sp::Session::new()?;
    let socket = match role {
        Role::Push => session.create_socket::<sp::Push>(),
        Role::Pull => session.create_socket::<sp::Pull>(),
        Role::Req => session.create_socket::<sp::Req>(),
        Role::Rep => session.create_socket::<sp::Rep>(),
    }?;
    if role.binds() { socket.bind(url) } else { socket.connect(url) }?;
    Ok(Box::new((socket, session)))
}

impl End for (sp::Socket, sp::Session) {
    fn send(&mut self, body: &[u8]) -> Result<()> {
        Ok(self.0.send(body)?)
    }

    fn recv(&mut self) -> Result<usize> {
        Ok(self.0.recv()?.len())
    }
}

fn libzmq(role: Role, url: &str) -> Result<Box<dyn End>> {
    let socket =
        zmq::Context::new().socket(role.pick([zmq::PUSH, zmq::PULL, zmq::REQ, zmq::REP]))?;
    if role.binds() { socket.bind(url) } else { socket.connect(url) }?;
    Ok(Box::new((socket, zmq::Message::new())))
}

impl End for (zmq::Socket, zmq::Message) {
    fn send(&mut self, body: &[u8]) -> Result<()> {
        Ok(self.0.send(body, 0)?)
    }

    fn recv(&mut self) -> Result<usize> {
        self.0.recv(&mut self.1, 0)?;
        Ok(self.1.len())
    }
}

fn nng(role: Role, url: &str) -> Result<Box<dyn End>> {
    use nng::Protocol::{Pull0, Push0, Rep0, Req0};
    let socket = nng::Socket::new(role.pick([Push0, Pull0, Req0, Rep0]))?;
    if role.binds() { socket.listen(url) } else { socket.dial(url) }?;
    Ok(Box::new(socket))
}

impl End for nng::Socket {
    fn send(&mut self, body: &[u8]) -> Result<()> {
        Ok(Self::send(self, body).map_err(|(_, error)| error)?)
    }

    fn recv(&mut self) -> Result<usize> {
        Ok(Self::recv(self)?.len())
    }
}

fn nanomsg(role: Role, url: &str) -> Result<Box<dyn End>> {
    use nanomsg::Protocol::{Pull, Push, Rep, Req};
    let mut socket = nanomsg::Socket::new(role.pick([Push, Pull, Req, Rep]))?;
    socket.set_tcp_nodelay(true)?;
    if role.binds() { socket.bind(url) } else { socket.connect(url) }?;
    Ok(Box::new((socket, vec![0; 64 << 10])))
}

impl End for (nanomsg::Socket, Vec<u8>) {
    fn send(&mut self, body: &[u8]) -> Result<()> {
        Ok(self.0.write_all(body)?)
    }

    fn recv(&mut self) -> Result<usize> {
        Ok(self.0.read(&mut self.1)?)
    }
}

fn scaproust(role: Role, url: &str) -> Result<Box<dyn End>> {
    let mut session = scaproust::SessionBuilder::new().with("tcp", scaproust::Tcp).build()?;
    let mut socket = match role {
        Role::Push => session.create_socket::<scaproust::Push>(),
        Role::Pull => session.create_socket::<scaproust::Pull>(),
        Role::Req => session.create_socket::<scaproust::Req>(),
        Role::Rep => session.create_socket::<scaproust::Rep>(),
    }?;
    socket.set_tcp_nodelay(true)?;
    if role.binds() { socket.bind(url) } else { socket.connect(url) }?;
    Ok(Box::new((socket, session)))
}

impl End for (scaproust::Socket, scaproust::Session) {
    fn send(&mut self, body: &[u8]) -> Result<()> {
        Ok(self.0.send(body.to_vec())?)
    }

    fn recv(&mut self) -> Result<usize> {
        Ok(self.0.recv()?.len())
    }
}
