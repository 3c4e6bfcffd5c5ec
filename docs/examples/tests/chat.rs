//! The chat example over real connections: rooms, a slow client, and the end.

#[expect(dead_code, reason = "`main`")]
#[path = "../tasks/chat.rs"]
mod example;

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use mainspring::Closing;
use tokio::net::TcpSocket;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::support::to_the_end;

/// The sockets of the slow client are full after a few lines.
const BUFFER_BYTES: u32 = 4096;

struct Server {
    runtime: Runtime,
    at: SocketAddr,
    end: oneshot::Sender<()>,
    task: JoinHandle<Closing>,
}

impl Server {
    fn start(within: Duration) -> Self {
        let (runtime, socket) = (Runtime::new().unwrap(), TcpSocket::new_v4().unwrap());
        socket.set_send_buffer_size(BUFFER_BYTES).unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let listener = runtime.block_on(async { socket.listen(16) }).unwrap();
        let (at, (end, ended)) = (listener.local_addr().unwrap(), oneshot::channel());
        let serving = example::serve(listener, async { ended.await.unwrap_or_default() }, within);
        let task = runtime.spawn(async { serving.await.unwrap() });
        Self { runtime, at, end, task }
    }

    /// Connects a client, and reads the line of its own arrival.
    fn connect(&self, name: &str) -> Client {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(BUFFER_BYTES).unwrap();
        let stream = self.runtime.block_on(socket.connect(self.at)).unwrap().into_std().unwrap();
        stream.set_nonblocking(false).unwrap();
        stream.set_nodelay(true).unwrap();
        let mut client = Client(BufReader::new(stream));
        client.expect(&format!("* {name} has joined"));
        client
    }

    fn end(self) -> Closing {
        self.end.send(()).unwrap();
        self.runtime.block_on(self.task).unwrap()
    }
}

struct Client(BufReader<TcpStream>);

impl Client {
    fn send(&mut self, line: &str) {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    fn next(&mut self) -> Option<String> {
        (&mut self.0).lines().next()?.ok()
    }

    #[track_caller]
    fn expect(&mut self, line: &str) {
        assert_eq!(self.next().as_deref(), Some(line));
    }

    #[track_caller]
    fn ask(&mut self, line: &str, answer: &str) {
        self.send(line);
        self.expect(answer);
    }

    /// Says far more than the sockets and a room hold, and gets each line back. Returns how many.
    fn flood(&mut self, name: &str) -> usize {
        let lines = (0..1_000).map(|nth| format!("{nth:0500}"));
        lines.map(|line| self.ask(&line, &format!("{name}: {line}"))).count()
    }
}

#[test]
fn clients_come_and_go_between_rooms() {
    to_the_end(|| {
        let server = Server::start(Duration::from_secs(60));
        let (mut first, mut second) = (server.connect("guest1"), server.connect("guest2"));
        first.expect("* guest2 has joined");
        first.ask("hello\x1b[2J", "guest1: hello[2J");
        second.expect("guest1: hello[2J");

        // Without a room, and so without a source, the client stays.
        second.ask("/leave", "* guest2 has left");
        first.expect("* guest2 has left");
        second.ask("anybody?", "* you are in no room");
        second.ask("/join rust", "* guest2 has joined");
        second.ask("alone", "guest2: alone");
        first.ask("/rooms", "* rooms: lobby, rust");

        first.ask("/join rust", "* guest1 has left");
        first.expect("* guest1 has joined");
        first.ask("/rooms", "* rooms: rust");
        first.ask("/dance", "* try /join ROOM, /leave or /rooms");
        drop(second);
        first.expect("* guest2 has left");

        let mut third = server.connect("guest3");
        third.0.get_mut().write_all(&[b'x'; 1024]).unwrap();
        third.expect("* that line is too long");
        assert_eq!(third.next(), None);

        let report = server.end();
        assert!(report.is_clean(), "{report}");
        first.expect("* the server is ending");
        assert_eq!(first.next(), None);
    });
}

#[test]
fn a_slow_client_delays_no_other_and_learns_what_it_has_missed() {
    to_the_end(|| {
        let server = Server::start(Duration::from_secs(60));
        let (mut slow, mut fast) = (server.connect("guest1"), server.connect("guest2"));
        slow.expect("* guest2 has joined");
        let said = fast.flood("guest2");

        let (mut next, mut missed) = (0, 0);
        while next < said {
            let line = slow.next().unwrap();
            if let Some(gap) = line.strip_prefix("* you have missed ") {
                let gap: usize = gap.strip_suffix(" lines").unwrap().parse().unwrap();
                (next, missed) = (next + gap, missed + gap);
            } else {
                assert_eq!(line, format!("guest2: {next:0500}"));
                next += 1;
            }
        }
        assert!(missed > 0, "the sockets have held everything");
        assert!(server.end().is_clean());
    });
}

#[test]
fn a_stuck_client_is_cut_off_and_reported() {
    to_the_end(|| {
        let server = Server::start(Duration::from_millis(200));
        let (_stuck, mut fast) = (server.connect("guest1"), server.connect("guest2"));
        fast.flood("guest2");
        let report = server.end();
        assert!(report.left.iter().any(|left| left.unread > 1), "{report}");
    });
}
