//! Servers of NATS with JetStream, for the tests, the example `exchange` and `cargo perf journal`.

#![allow(dead_code, reason = "each program needs only some of it")]

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use crate::ports::free_port;

pub(crate) const LACK: &str =
    "no nats-server 2.15: run tests/tools/nats-server, or set NATS_SERVER";

/// Finds a server that is new enough: in `NATS_SERVER`, where `tests/tools/nats-server` unpacks one, or on the path.
pub(crate) fn program() -> Option<PathBuf> {
    let is_usable = |program: &PathBuf| {
        let Ok(output) = Command::new(program).arg("--version").output() else { return false };
        let version = String::from_utf8_lossy(&output.stdout);
        version.split(['v', '.']).filter_map(|it| it.parse::<u32>().ok()).ge([2, 15])
    };
    let root =
        Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().find(|it| it.join("loom-tests").exists());
    let unpacked = root.map(|root| root.join("target/tools/nats/usr/sbin/nats-server"));
    let named = env::var_os("NATS_SERVER").map(PathBuf::from);
    [named, unpacked, Some("nats-server".into())].into_iter().flatten().find(is_usable)
}

/// Where a server runs: on the loopback interface, or in a network namespace of a test.
#[derive(Clone)]
pub(crate) struct Host {
    pub(crate) ip: String,
    /// The words in front of its command.
    pub(crate) launcher: Vec<String>,
}

impl Host {
    pub(crate) fn at(ip: &str) -> Self {
        Self { ip: ip.into(), launcher: Vec::new() }
    }
}

/// One server. A drop kills it.
pub(crate) struct Server {
    program: PathBuf,
    host: Host,
    folder: PathBuf,
    pub(crate) address: String,
    pub(crate) monitor: String,
    child: Option<Child>,
}

impl Server {
    /// Starts the server, unless it runs.
    pub(crate) fn start(&mut self) -> io::Result<()> {
        if self.child.is_none() {
            let log = File::options().create(true).append(true).open(self.folder.join("log"))?;
            let mut command = Command::new("env");
            command.args(&self.host.launcher).arg(&self.program);
            command.arg("--config").arg(self.settings()).stdin(Stdio::null()).stdout(Stdio::null());
            self.child = Some(command.stderr(log).spawn()?);
        }
        Ok(())
    }

    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().and_then(|()| child.wait()).ok();
        }
    }

    pub(crate) fn process(&self) -> &Child {
        self.child.as_ref().expect("the server runs")
    }

    /// Changes a part of the settings, for the next start.
    pub(crate) fn replace_setting(&self, old: &str, new: &str) -> io::Result<()> {
        fs::write(self.settings(), fs::read_to_string(self.settings())?.replace(old, new))
    }

    fn settings(&self) -> PathBuf {
        self.folder.join("settings")
    }

    /// Returns the folder of its data.
    pub(crate) fn disk(&self) -> PathBuf {
        self.folder.join("disk")
    }

    fn is_ready(&self) -> io::Result<bool> {
        let mut socket = TcpStream::connect(&self.monitor)?;
        socket.set_read_timeout(Some(Duration::from_secs(1)))?;
        socket.write_all(b"GET /healthz HTTP/1.0\r\n\r\n")?;
        let mut status = [0; 12];
        socket.read_exact(&mut status)?;
        Ok(status.ends_with(b"200"))
    }
}

impl Drop for Server {
    /// A test that fails shows the end of the log.
    fn drop(&mut self) {
        self.kill();
        if thread::panicking() {
            let log = fs::read_to_string(self.folder.join("log")).unwrap_or_default();
            let end = log.lines().skip(log.lines().count().saturating_sub(30));
            writeln!(io::stderr(), "{}:\n{}", self.address, Vec::from_iter(end).join("\n")).ok();
        }
    }
}

/// Servers that sync always. The name of each one is its index behind an `n`.
pub(crate) struct Cluster {
    pub(crate) servers: Vec<Server>,
}

impl Cluster {
    /// Starts so many servers on 127.0.0.1, each with these further settings, and waits until they are ready.
    ///
    /// The settings may have a `jetstream` of their own, with `store_dir: $DISK`.
    pub(crate) fn start(folder: &Path, count: usize, further: &str) -> io::Result<Self> {
        Self::start_on(folder, &vec![Host::at("127.0.0.1"); count], further)
    }

    pub(crate) fn start_on(folder: &Path, hosts: &[Host], further: &str) -> io::Result<Self> {
        let program = program().ok_or_else(|| io::Error::other(LACK))?;
        let mut attempts = 1..3;
        loop {
            match Self::try_start(&program, folder, hosts, further) {
                // Another program may have taken one of the ports.
                Err(_) if attempts.next().is_some() => {}
                result => return result,
            }
        }
    }

    fn try_start(program: &Path, folder: &Path, hosts: &[Host], further: &str) -> io::Result<Self> {
        let address = |host: &Host| format!("{}:{}", host.ip, free_port());
        let routes = Vec::from_iter(hosts.iter().map(address));
        let mut cluster = Self { servers: Vec::new() };
        for (index, (host, route)) in hosts.iter().zip(&routes).enumerate() {
            let folder = folder.join(format!("n{index}"));
            fs::create_dir_all(&folder)?;
            let mut server = Server {
                program: program.into(),
                host: host.clone(),
                folder,
                address: address(host),
                monitor: address(host),
                child: None,
            };

            let mut settings = File::create(server.settings())?;
            writeln!(
                settings,
                "server_name: n{index}\nlisten: {}\nhttp: {}",
                server.address, server.monitor
            )?;
            writeln!(
                settings,
                "DISK: {:?}\njetstream {{ store_dir: $DISK, sync_interval: always }}\n{further}",
                server.disk()
            )?;
            if hosts.len() > 1 {
                let urls = Vec::from_iter(
                    routes.iter().filter(|it| *it != route).map(|it| format!("nats://{it}")),
                );
                writeln!(
                    settings,
                    "cluster {{ name: journal, listen: {route:?}, routes: {urls:?} }}"
                )?;
            }
            server.start()?;
            cluster.servers.push(server);
        }
        cluster.heal().map(|()| cluster)
    }

    /// Starts the servers that do not run, and waits until all are ready.
    pub(crate) fn heal(&mut self) -> io::Result<()> {
        self.servers.iter_mut().try_for_each(Server::start)?;
        let deadline = Instant::now() + Duration::from_secs(120);
        while !self.servers.iter().all(|server| server.is_ready().unwrap_or(false)) {
            for server in &mut self.servers {
                let has_ended = server.child.as_mut().map_or(Ok(None), Child::try_wait)?.is_some();
                if has_ended || Instant::now() > deadline && !server.is_ready().unwrap_or(false) {
                    let log = fs::read_to_string(server.folder.join("log"))?;
                    return Err(io::Error::other(format!(
                        "a server does not start: {}",
                        log.lines().last().unwrap_or_default()
                    )));
                }
            }
            // No event tells that a server is ready.
            thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    }

    pub(crate) fn url(&self, stream: &str) -> String {
        let addresses = Vec::from_iter(self.servers.iter().map(|it| it.address.as_str()));
        format!("nats://{}/{stream}", addresses.join(","))
    }
}
