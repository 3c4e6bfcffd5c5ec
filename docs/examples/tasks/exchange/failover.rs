//! Starts three servers and two exchanges, kills the writer, and checks that the standby goes on with the same book.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use mainspring::journal::Stream;
use tokio::signal::unix::{SignalKind, signal};

use super::Result;
use super::nats::Cluster;
use super::ports::free_port;

/// How long a client waits for one answer, and for how long it tries again.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

pub(crate) fn show() -> Result {
    let folder = Scratch::new();
    let cluster = Cluster::start(&folder.0, 3, "")?;
    let url = cluster.url("exchange");
    Stream::at(&url)?.trust_sync().create(folder.0.join("a"), 3)?;
    println!("three servers have the stream {url}");

    let addresses = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let ask = |line: &str| ask_any(&addresses, line);
    let writer = Exchange::start(&folder.0.join("a"), &url, &addresses[0])?;
    ask("1 buy 97 3600")?;
    let _standby = Exchange::start(&folder.0.join("b"), &url, &addresses[1])?;
    for order in ["2 buy 98 3600", "3 sell 103 3600", "4 sell 102 3600"] {
        ask(order)?;
    }
    let last_order = "5 buy 99 3600";
    let before = (ask(last_order)?, ask("book")?);

    println!(
        "\nkill -9 {}; the client repeats its last order, as if the answer were lost\n",
        writer.0.id()
    );
    drop(writer);
    let killed_at = Instant::now();
    let answer = ask(last_order)?;
    let pause = killed_at.elapsed();
    if (answer, ask("book")?) != before {
        return Err("the standby has another book".into());
    }

    ask("6 sell 101 3600")?;
    ask("book")?;
    println!(
        "\nthe standby went on with the same book; the pause was {pause:.1?}, with a lease of 5s"
    );
    Ok(())
}

#[tokio::main]
pub(crate) async fn run_servers() -> Result {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let folder = Scratch::new();
    let cluster = Cluster::start(&folder.0, 3, "")?;
    for server in &cluster.servers {
        println!(
            "process {} serves {}; its monitoring address is {}",
            server.process().id(),
            server.address,
            server.monitor
        );
    }
    println!(
        "a stream's URL is {}\nCtrl-C ends the servers, and deletes their data",
        cluster.url("NAME")
    );
    tokio::select! {
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    }
}

/// Sends a line to each exchange in turn, until one answers. Its id makes sure that it is applied once.
fn ask_any(addresses: &[String], line: &str) -> Result<String> {
    let began = Instant::now();
    for address in addresses.iter().cycle().take_while(|_| began.elapsed() < PATIENCE) {
        if let Ok(answer) = ask(address, line) {
            println!("  {line:16} -> {address} says: {answer}");
            return Ok(answer);
        }
        thread::sleep(RETRY_PAUSE);
    }
    Err("no exchange answers".into())
}

fn ask(address: &str, line: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    socket.write_all(format!("trader\n{line}\n").as_bytes())?;
    // An answer begins with the first word of its request. Other lines ask for the name, or answer an earlier try.
    let word = line.split(' ').next().unwrap_or_default();
    let mut lines = BufReader::new(socket).lines();
    let answer = lines.find(|it| it.as_ref().map_or(true, |it| it.starts_with(word)));
    answer.ok_or(io::ErrorKind::UnexpectedEof)?
}

/// A process of this program. A drop kills it.
struct Exchange(Child);

impl Exchange {
    /// Returns when the process stands by.
    fn start(folder: &Path, url: &str, address: &str) -> Result<Self> {
        let (output, input) = io::pipe()?;
        let mut command = Command::new(env::current_exe()?);
        command.arg(folder).args(["--stream", url, "--listen", address]);
        let exchange = Self(command.stdin(Stdio::null()).stdout(input).spawn()?);
        drop(command);

        let mut lines = BufReader::new(output).lines();
        println!("{}, for {address}", lines.next().ok_or("an exchange does not start")??);
        thread::spawn(|| lines.map_while(io::Result::ok).for_each(drop));
        Ok(exchange)
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).ok();
    }
}

/// The folder of one run. A drop deletes it.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Self {
        Self(format!("target/failover-{}-{:08x}", process::id(), fastrand::u32(..)).into())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).ok();
    }
}
