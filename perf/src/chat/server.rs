//! The server's process, and its parent's handle.
//!
//! The parent writes a question to the child's stdin, and reads one line as the answer. The child ends with its stdin,
//! so it never outlives the parent.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::str::FromStr;
use std::time::Duration;
use std::{env, fs, future};

use rustix::time::{ClockId, clock_gettime};
use tokio::net::TcpSocket;

use super::{example, on_tokio};
use crate::failure::{Failure, Result};

/// Accepted sockets inherit this. Linux would let each buffer grow to megabytes, which would take minutes to fill.
const SEND_BUFFER_BYTES: u32 = 16 * 1024;

/// What carries the lines of a room.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Library {
    Mainspring,
    Tokio,
}

impl Library {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Mainspring => "mainspring",
            Self::Tokio => "tokio",
        }
    }
}

/// A running server. A drop kills it.
pub(super) struct Server {
    child: Child,
    questions: ChildStdin,
    answers: BufReader<ChildStdout>,
}

impl Server {
    pub(super) fn start(library: Library) -> Result<Self> {
        let mut child = Command::new(env::current_exe()?)
            .args(["chat-child", library.name()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let questions = child.stdin.take().expect("it is piped");
        let answers = BufReader::new(child.stdout.take().expect("it is piped"));
        Ok(Self { child, questions, answers })
    }

    pub(super) fn address(&mut self) -> Result<SocketAddr> {
        self.ask("address")
    }

    pub(super) fn cpu_time(&mut self) -> Result<Duration> {
        self.ask("cpu").map(Duration::from_secs_f64)
    }

    pub(super) fn resident_kib_max(&self) -> Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let kib = |line: &str| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok();
        status.lines().find_map(kib).ok_or_else(ended)
    }

    fn ask<T: FromStr>(&mut self, question: &str) -> Result<T> {
        writeln!(self.questions, "{question}").map_err(|_| ended())?;
        let mut answer = String::new();
        self.answers.read_line(&mut answer)?;
        answer.trim().parse().map_err(|_| ended())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

fn ended() -> Failure {
    Failure::Child("the server has ended".into())
}

/// Serves on a free port of the loopback interface. This is the child's part.
pub(crate) fn run(library: Library, out: &mut impl Write) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let _entered = runtime.enter();
    let socket = TcpSocket::new_v4()?;
    socket.set_send_buffer_size(SEND_BUFFER_BYTES)?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
    let listener = socket.listen(1024)?;
    let address = listener.local_addr()?;

    runtime.spawn(async move {
        match library {
            Library::Mainspring => {
                let served = example::serve(listener, future::pending(), Duration::ZERO).await;
                served.map(drop).expect("it serves");
            }
            Library::Tokio => on_tokio::serve(listener).await.expect("it serves"),
        }
    });

    for question in io::stdin().lines() {
        if question? == "address" {
            writeln!(out, "{address}")?;
        } else {
            let time = clock_gettime(ClockId::ProcessCPUTime);
            writeln!(out, "{}.{:09}", time.tv_sec, time.tv_nsec)?;
        }
    }
    Ok(())
}
