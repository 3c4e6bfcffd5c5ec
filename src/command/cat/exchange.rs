//! The loops that send and receive. The socket type and the presence of data choose one.

use std::io::{self, BufWriter, StdoutLock, Write};
use std::thread;
use std::time::{Duration, Instant};

use mainspring::sp::{self, Message, Probe, Session, Socket};

use super::args::{Args, SocketType};
use super::error::Error;
use super::format::Format;
use super::monitor;
use crate::command::pipe::wait_while_read;

/// How long the first broadcast waits for the outcome of the connections.
const CONNECT_WAIT: Duration = Duration::from_secs(1);

pub(super) struct Exchange<'a> {
    socket: &'a mut Socket,
    probe: Probe,
    args: &'a Args,
    out: BufWriter<StdoutLock<'static>>,
    count: u64,
    received: u64,
    send_timeout: Duration,
    recv_timeout: Duration,
}

impl<'a> Exchange<'a> {
    pub(super) fn new(session: &Session, socket: &'a mut Socket, args: &'a Args) -> Self {
        let send_timeout = args.send_timeout.0.unwrap_or(Duration::MAX);
        let recv_timeout = args.recv_timeout.0.unwrap_or(Duration::MAX);
        let (out, count) = (BufWriter::new(io::stdout().lock()), args.count.unwrap_or(u64::MAX));
        let probe = session.create_probe([socket.create_poll_req(true, true)]);
        Self { socket, probe, args, out, count, received: 0, send_timeout, recv_timeout }
    }

    pub(super) fn run(mut self, data: Option<Message>) -> Result<(), Error> {
        if let Some(delay) = self.args.delay.0.filter(|delay| !delay.is_zero()) {
            self.pause(delay)?;
        }
        let exchanged = match (data, self.args.socket_type()) {
            (None, _) => self.listen(),
            (Some(data), SocketType::Rep | SocketType::Respondent) => self.answer(&data),
            (Some(data), SocketType::Pub | SocketType::Bus | SocketType::Surveyor) => {
                self.await_connections();
                self.send(&data)
            }
            (Some(data), _) => self.send(&data),
        };

        // A refusal is the cause of any timeout.
        let stats = self.socket.stats();
        if let Some(fault) = monitor::refusal(&stats) {
            return Err(Error::Fault(fault));
        }
        exchanged?;

        // A lost message does not matter if all that was asked for has come.
        let has_reply = self.args.socket_type() == SocketType::Req && self.received > 0;
        let loss = monitor::loss(&stats).filter(|_| self.args.count.is_none() && !has_reply);
        loss.map_or(Ok(()), |fault| Err(Error::Fault(fault)))
    }

    /// Receives until the count is reached, or until no message comes in time.
    fn listen(&mut self) -> Result<(), Error> {
        while self.received < self.count && self.receive(self.recv_timeout)? {}
        match self.args.count {
            Some(wanted) if self.received < wanted => {
                Err(Error::Count { received: self.received, wanted })
            }
            _ => Ok(()),
        }
    }

    fn answer(&mut self, data: &Message) -> Result<(), Error> {
        for _ in 0..self.count {
            if !self.receive(self.recv_timeout)? {
                return Err(Error::Receive(sp::Error::TimedOut));
            }
            self.socket.send(data.clone()).map_err(Error::Send)?;
        }
        Ok(())
    }

    /// Waits until each connection has been made or has failed: a broadcast reaches only the pipes that are open.
    fn await_connections(&mut self) {
        let wanted = self.args.connects().len() as u64;
        let is_known = |stats: &sp::Stats| {
            stats.handshakes == 0 && stats.opened + stats.faults.values().sum::<u64>() >= wanted
        };
        self.socket.wait_until(CONNECT_WAIT, is_known).ok(); // a slow peer misses the message
    }

    /// Sends once, or in rounds. Prints what comes in between, and after the last round.
    fn send(&mut self, data: &Message) -> Result<(), Error> {
        let interval = self.args.interval.0;
        let socket_type = self.args.socket_type();
        let rounds = if interval.is_some() { self.count } else { self.args.count.unwrap_or(1) };
        // Only an endless series gives up a request when the next one is due.
        let is_endless = interval.is_some() && self.args.count.is_none();
        for round in 1..=rounds {
            let began = Instant::now();
            let interval = interval.filter(|_| round < rounds);
            if socket_type == SocketType::Req {
                self.request(data)?;
            } else {
                self.send_one(data)?;
            }

            match socket_type {
                SocketType::Req if !is_endless => self.await_reply()?,
                SocketType::Surveyor if interval.is_none() => {
                    while self.receive(self.recv_timeout)? {}
                }
                _ => {}
            }
            if let Some(interval) = interval {
                let rest = || interval.saturating_sub(began.elapsed());
                while self.receive(rest())? && !rest().is_zero() {}
                self.pause(rest())?;
            }
        }

        // With a count and without a format, the user has asked only for the sending.
        let is_two_way =
            matches!(socket_type, SocketType::Pair | SocketType::Pair1 | SocketType::Bus);
        let listens = self.args.count.is_none()
            || self.args.given_format().is_some_and(|it| it != Format::No);
        if is_two_way && listens { self.listen() } else { Ok(()) }
    }

    fn request(&mut self, data: &Message) -> Result<(), Error> {
        if self.recv_timeout > self.send_timeout {
            return self.send_one(data);
        }
        // nanomsg queues a request without a peer, so there the wait for a peer is part of the receive.
        let sent = wait(self.args, self.recv_timeout, |time| {
            unless_timed_out(self.socket.send_timeout(data.clone(), time))
        });
        sent?.unwrap_or(Ok(())).map_err(Error::Send)
    }

    fn await_reply(&mut self) -> Result<(), Error> {
        // nanocat, which has no count, ends with 0 without a reply.
        let is_optional = self.args.is_link && self.args.count.is_none();
        let has_reply = self.receive(self.recv_timeout)?;
        if has_reply || is_optional { Ok(()) } else { Err(Error::Receive(sp::Error::TimedOut)) }
    }

    /// Sends a message, and prints what comes while it waits. Otherwise two full PAIRs would wait for each other.
    fn send_one(&mut self, data: &Message) -> Result<(), Error> {
        let began = Instant::now();
        loop {
            match self.socket.try_send(data.clone()) {
                Err(sp::Error::WouldBlock) => {}
                sent => return sent.map_err(Error::Send),
            }
            let rest = self.send_timeout.checked_sub(began.elapsed());
            let ready = wait(self.args, rest.ok_or(Error::Send(sp::Error::TimedOut))?, |time| {
                let ready = self.probe.poll_any(time).map(|all| all[0]);
                ready.map(|it| (it.recv || it.send).then_some(it)).transpose()
            });
            if ready?.transpose()?.is_some_and(|ready| !ready.send) {
                self.receive(Duration::ZERO)?;
            }
        }
    }

    fn pause(&self, time: Duration) -> Result<(), Error> {
        let sleep = |time| {
            thread::sleep(time);
            None::<()>
        };
        wait(self.args, time, sleep).map(drop)
    }

    /// Prints the next message. Returns false if none comes in time, or none can come.
    fn receive(&mut self, timeout: Duration) -> Result<bool, Error> {
        // The end of a survey is a timeout, too. The next attempt then finds that nothing is asked.
        let found =
            wait(self.args, timeout, |time| unless_timed_out(self.socket.recv_timeout(time)));
        match found?.unwrap_or(Err(sp::Error::TimedOut)) {
            Ok(message) => {
                self.received += 1;
                let printed = self.args.format().print(&message, &mut self.out);
                printed.and_then(|()| self.out.flush()).map(|()| true).map_err(Error::Output)
            }
            Err(sp::Error::TimedOut | sp::Error::NothingAsked | sp::Error::Unsupported(_)) => {
                Ok(false)
            }
            Err(error) => Err(Error::Receive(error)),
        }
    }
}

/// Waits for an attempt to find something within `limit`. A command that prints fails if its reader goes meanwhile.
fn wait<T>(
    args: &Args,
    limit: Duration,
    mut attempt: impl FnMut(Duration) -> Option<T>,
) -> Result<Option<T>, Error> {
    if args.format() == Format::No {
        return Ok(attempt(limit));
    }
    wait_while_read(limit, attempt).map_err(Error::Output)
}

fn unless_timed_out<T>(result: Result<T, sp::Error>) -> Option<Result<T, sp::Error>> {
    Some(result).filter(|result| !matches!(result, Err(sp::Error::TimedOut)))
}
