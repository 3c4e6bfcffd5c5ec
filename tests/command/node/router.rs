//! `mainspring router`, and the commands that are its clients.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use super::{Running, User, assert_ended, send_signal, text};
use crate::ports::free_port;
use crate::skipped::skip;

pub(super) const LONG: Duration = Duration::from_secs(60);
const MANUAL: &str = include_str!("../../../docs/trees.md");

/// A command that runs, and the lines of its standard output and standard error.
pub(super) struct Process {
    running: Running,
    lines: Receiver<String>,
    seen: Vec<String>,
}

impl Process {
    fn of(mut command: Command, input: &str) -> Self {
        let (output, writer) = std::io::pipe().unwrap();
        command.stdin(Stdio::piped()).stdout(writer.try_clone().unwrap()).stderr(writer);
        let mut child = command.spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).ok();
        let (sender, lines) = channel();
        thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        Self { running: Running(child), lines, seen: Vec::new() }
    }

    fn start(user: &User, args: &str, input: &str) -> Self {
        Self::of(user.command(&args.split(' ').collect::<Vec<_>>()), input)
    }

    /// Waits for a line that has this text.
    #[track_caller]
    fn says(&mut self, wanted: &str) -> String {
        loop {
            let Ok(line) = self.lines.recv_timeout(LONG) else {
                panic!("no {wanted:?} in {:#?}", self.seen)
            };
            self.seen.push(line.clone());
            if line.contains(wanted) {
                return line;
            }
        }
    }

    fn code(&mut self) -> Option<i32> {
        self.running.0.wait().unwrap().code()
    }
}

/// Returns a router and its URL.
pub(super) fn router(user: &User, args: &str) -> (Process, String) {
    let bind = if args.contains("--bind") { "" } else { "--bind ws://127.0.0.1:0 " };
    let mut router = Process::start(user, format!("router {bind}{args}").trim(), "");
    let line = router.says("listening at ");
    (router, line.split([' ', ';']).nth(2).unwrap().to_owned())
}

pub(super) fn run(user: &User, args: &str) -> std::process::Output {
    user.run(&args.split(' ').collect::<Vec<_>>())
}

fn get(url: &str, path: &str) -> String {
    let host = url.trim_start_matches("ws://");
    let mut tcp = TcpStream::connect(host).unwrap();
    write!(tcp, "GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").unwrap();
    let mut answer = String::new();
    tcp.read_to_string(&mut answer).unwrap();
    answer
}

/// The first block of the manual in this language.
fn block(language: &str) -> &'static str {
    MANUAL.split(&format!("```{language}\n")).nth(1).unwrap().split("```").next().unwrap()
}

#[test]
fn the_commands_of_the_manual_run_as_written() {
    let user = User::new();
    fs::write(user.path("readings"), "21.5\n").unwrap();
    let lines = block("sh").replace(":3001", &format!(":{}", free_port()));
    let start = |line: &str| {
        let mut shell = Command::new("sh");
        let line = line.replacen("mainspring", "exec \"$0\"", 1);
        shell.args(["-c", &line, env!("CARGO_BIN_EXE_mainspring")]).current_dir(user.0.path());
        shell.env_remove("MAINSPRING_TOKEN");
        Process::of(shell, "")
    };
    let [router, observe, expose, objects] = lines.lines().collect::<Vec<_>>()[..] else {
        panic!("{lines}")
    };

    let (mut observer, _exposer) = (start(observe), start(expose));
    observer.says("note: waiting for ws://127.0.0.1:");
    let mut router = start(router);
    router.says("; the page is at http://127.0.0.1:");
    observer.says("21.5");
    let mut objects = start(objects);
    assert!(objects.says(r#""temperature""#).contains("live"));
    assert_eq!(objects.code(), Some(0));

    send_signal(&router.running.0, "TERM");
    assert_eq!(router.code(), Some(143));
    observer.says("is stale: ");
}

#[test]
fn an_exposer_that_exits_knows_whether_its_state_has_arrived_through_two_routers() {
    let user = User::new();
    let (_root, root) = router(&user, "--state-max 10");
    let (_branch, branch) = router(&user, &format!("--upstream {root}"));
    let expose = |input| Process::start(&user, &format!("expose 1 --exit -u {branch}"), input);
    let mut unobserved = expose("lost\n");
    unobserved.says("there is no observer");
    assert_eq!(unobserved.code(), Some(1));

    let mut observer = Process::start(&user, &format!("observe 1 -u {root} --name reader"), "");
    while !text(&run(&user, &format!("objects -u {root}")).stdout).contains("reader") {}
    assert_eq!(expose("first\nlast\n").code(), Some(0));
    observer.says("last");

    let mut long = expose("more than ten bytes\n");
    long.says("error: the state has 19 bytes, and may have 10");
    assert_eq!(long.code(), Some(1));
    assert!(
        text(&run(&user, &format!("objects -u {branch}")).stdout)
            .ends_with("It is not the root.\n")
    );
}

#[test]
fn an_exposer_takes_the_limit_of_a_root_that_starts_before_it_or_after_it() {
    let user = User::new();
    let root = format!("ws://127.0.0.1:{}", free_port());
    let (_branch, url) = router(&user, &format!("--state-max 10 --upstream {root}"));
    let expose = |name| {
        let args = format!("expose {name} --state-max 10 -u {url}");
        Process::start(&user, &args, "more than ten bytes\n")
    };
    let mut early = expose(1);
    early.says("note: waiting for the root");
    let _root = router(&user, &format!("--bind {root} --state-max 100"));
    Process::start(&user, &format!("observe 1 -u {url}"), "").says("more than ten bytes");
    let _late = expose(2);
    Process::start(&user, &format!("observe 2 -u {url}"), "").says("more than ten bytes");
}

#[test]
fn a_router_without_its_root_says_so_to_its_clients_and_in_its_metrics() {
    let user = User::new();
    let (_router, url) = router(&user, &format!("--upstream ws://127.0.0.1:{}", free_port()));
    Process::start(&user, &format!("observe 1 -u {url}"), "").says("note: waiting for the root");
    assert!(get(&url, "/metrics").contains("\nmainspring_listener_has_home 0\n"));
}

#[test]
fn an_open_router_lists_its_clients_only_if_it_is_told_to() {
    let user = User::new();
    for (args, is_hidden) in
        [("--open observe", true), ("--open --show-clients", false), ("", false)]
    {
        let (_router, url) = router(&user, args);
        assert_eq!(get(&url, "/objects").contains(r#""clients":null"#), is_hidden, "{args}");
    }
}

#[test]
fn a_router_in_a_cluster_joins_its_clients_to_the_nodes() {
    let user = User::new();
    let (_router, url) = router(&user, "--node --open --name gate");
    let _exposer = Process::start(&user, "expose 1", "from a node\n");
    Process::start(&user, &format!("observe 1 -u {url}"), "").says("from a node");
    let _client = Process::start(&user, &format!("expose 2 -u {url}"), "from a client\n");
    Process::start(&user, "observe 2", "").says("from a client");

    let metrics = get(&url, "/metrics");
    assert!(
        metrics.contains("\nmainspring_members ")
            && metrics.contains("\nmainspring_listener_clients ")
    );
}

#[test]
fn tokens_decide_and_stand_in_no_log() {
    let user = User::new();
    let [dashboard, sensor] = ["dashboard-0123456789", "sensor-0123456789"];
    let entries = block("json").replacen('…', dashboard, 1).replacen('…', sensor, 1);
    fs::write(user.path("tokens"), format!("\u{feff}{}", entries.replace('\n', "\r\n"))).unwrap();
    fs::write(user.path("sensor"), format!("{sensor}\n")).unwrap();
    let (mut router, url) = router(&user, "--tokens tokens -vv");

    assert_ended(
        &run(&user, &format!("observe 1 -u {url}")),
        3,
        &format!("error: {url}: the listener needs a token\n"),
    );
    let denied = run(&user, &format!("observe 1 -u {url} --token-file sensor"));
    assert_eq!(denied.status.code(), Some(3));
    assert!(text(&denied.stderr).contains("the rights of the client"), "{denied:?}");

    let mut exposer = Process::start(
        &user,
        &format!(r#"expose 1 -t "room" -u {url} --token-file sensor -vv"#),
        "7\n",
    );
    let mut command =
        user.command(&["observe", "1", "-t", r#""room""#, "-u", &url, "--count", "1"]);
    assert_eq!(command.env("MAINSPRING_TOKEN", dashboard).output().unwrap().stdout, b"7\n");

    fs::write(user.path("tokens"), sensor).unwrap();
    send_signal(&router.running.0, "HUP");
    router.says("warning: the tokens stay as they were: tokens: the tokens are no JSON");
    fs::write(user.path("tokens"), entries.lines().next().unwrap()).unwrap();
    send_signal(&router.running.0, "HUP");
    router.says("note: the tokens are reloaded");
    exposer.says(&format!("note: waiting for {url}: the listener does not know the token"));
    for line in router.seen.iter().chain(&exposer.seen) {
        assert!(!line.contains("0123456789"), "{line}");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_token_reaches_another_address_in_the_clear_only_if_the_user_says_so() {
    if !crate::namespaces::is_in_own_network(&["ip address add 192.0.2.1/32 dev lo"]) {
        return;
    }
    let (user, token) = (User::new(), "token-0123456789");
    fs::write(user.path("tokens"), format!(r#"{{"token": "{token}", "observe": true}}"#)).unwrap();
    fs::write(user.path("own"), token).unwrap();
    renew_certificate_of(&user, "192.0.2.1");
    let _plain = router(&user, "--bind ws://0.0.0.0:3001 --tokens tokens");
    let _secure =
        router(&user, "--bind wss://0.0.0.0:3002 --tokens tokens --tls-cert cert --tls-key key");

    for command in ["objects", "observe 1"] {
        let refused = run(&user, &format!("{command} --token-file own -u ws://192.0.2.1:3001"));
        assert_eq!(refused.status.code(), Some(3), "{refused:?}");
        assert!(text(&refused.stderr).contains("--plain-token"), "{refused:?}");
    }
    for upstream in [
        "ws://192.0.2.1:3001 --plain-token",
        "wss://192.0.2.1:3002 --trust cert",
        "ws://localhost:3001",
    ] {
        assert_ended(&run(&user, &format!("objects --token-file own -u {upstream}")), 0, "");
    }
}

/// Writes a new self-signed certificate to the files `cert` and `key`.
fn renew_certificate(user: &User) {
    renew_certificate_of(user, "127.0.0.1");
}

fn renew_certificate_of(user: &User, host: &str) {
    let made = rcgen::generate_simple_self_signed([host.to_owned()]).unwrap();
    fs::write(user.path("cert"), made.cert.pem()).unwrap();
    fs::write(user.path("key"), made.signing_key.serialize_pem()).unwrap();
}

#[test]
fn sighup_reloads_the_token_and_the_trust_of_each_client() {
    let user = User::new();
    let renew = |token: &str| {
        let entry = format!(r#"{{"token": "{token}", "observe": true, "expose": true}}"#);
        fs::write(user.path("tokens"), entry).unwrap();
        fs::write(user.path("own"), token).unwrap();
        renew_certificate(&user);
    };
    renew("old-token-0123456789");
    let (root, url) =
        router(&user, "--bind wss://127.0.0.1:0 --tokens tokens --tls-cert cert --tls-key key");
    let mut clients =
        ["router --open --bind ws://127.0.0.1:0", "observe 1", "expose 1"].map(|command| {
            let args = format!("{command} -v -u {url} --token-file own --trust cert");
            let mut client = Process::start(&user, &args, "7\n");
            client.says("connected");
            client
        });

    fs::write(user.path("own"), "short").unwrap();
    send_signal(&clients[0].running.0, "HUP");
    clients[0].says("warning: the token for the upstream stays as it was: own: a token has");
    clients[0].says("note: the trusted certificates are reloaded");

    renew("new-token-0123456789");
    send_signal(&root.running.0, "HUP");
    for client in &mut clients {
        client.says("no trusted authority");
        send_signal(&client.running.0, "HUP");
        client.says("note: the token for the upstream is reloaded");
        client.says("note: connected to");
    }
}

#[test]
fn sighup_reloads_the_certificate_of_cat() {
    let user = User::new();
    renew_certificate(&user);
    let args = "cat -v --rep --bind tls+tcp://127.0.0.1:0 --cert cert --key key --data pong";
    let mut server = Process::start(&user, args, "");
    let url = server.says("listening at ").replace("listening at ", "");

    renew_certificate(&user);
    send_signal(&server.running.0, "HUP");
    server.says("note: the certificates are reloaded");
    fs::remove_file(user.path("key")).unwrap();
    send_signal(&server.running.0, "HUP");
    server.says("warning: the certificates stay as they were: key: ");
    let args = format!("cat --req --connect {url} --cacert cert --data ping --ascii");
    Process::start(&user, &args, "").says("pong");
}

#[test]
fn a_limit_that_turns_clients_away_is_named_without_the_log() {
    let user = User::new();
    let mut shell = Command::new("sh");
    let line = "ulimit -n 40 && exec \"$0\" router --bind ws://127.0.0.1:0";
    shell.args(["-c", line, env!("CARGO_BIN_EXE_mainspring")]).env_remove("RUST_LOG");
    let mut limited = Process::of(shell, "");
    let line = limited.says("listening at ");
    let _clients = [(); 40].map(|()| TcpStream::connect(line.rsplit('/').next().unwrap()).unwrap());
    limited.says("warning: clients are turned away: the system's limit is 40 open files");

    let (_root, root) = router(&user, "");
    let (mut small, url) = router(&user, &format!("--memory-max 1MiB --clients-max 2 -u {root}"));
    let observe = || Process::start(&user, &format!("observe 1 -u {url}"), "");
    let _observer = observe();
    let mut exposer = Process::start(&user, &format!("expose 1 -u {url}"), &"x".repeat(2 << 20));
    exposer.says("the listener has reached its limit of memory");
    small.says("--memory-max");
    let _others = [observe(), observe()];
    small.says("--clients-max");
}

#[test]
fn wrong_settings_end_a_router_with_their_cause() {
    let user = User::new();
    let (_first, taken) = router(&user, "");
    let own = format!("ws://127.0.0.1:{}", free_port());
    fs::write(user.path("token"), "token-0123456789").unwrap();
    let with_token = format!("--bind ws://127.0.0.1:0 --upstream {taken} --token-file token");
    for (args, code, cause) in [
        ("--bind ws://127.0.0.1:0 --node", 2, "give --tokens FILE, or --open"),
        (&with_token, 2, "give --tokens FILE, or --open"),
        ("--bind ws://0.0.0.0:0", 2, "give --tokens FILE, or --open"),
        ("--bind 127.0.0.1:3001", 2, "must have the form ws://host:port"),
        ("--bind wss://127.0.0.1:0", 2, "a certificate and its key"),
        ("--bind ws://127.0.0.1:0 --allow-origin example.org", 2, "is no origin"),
        ("--bind ws://127.0.0.1:0 --allow-host a.example:1", 2, "without a scheme, a port"),
        ("--bind ws://127.0.0.1:0 --upstream ws://127.0.0.1:0", 2, "a port above 0"),
        ("--bind ws://127.0.0.1:0 --memory-max 2MiB", 2, "has to hold four states"),
        ("--tokens absent", 1, "absent: No such file"),
        ("--upstream ws://127.0.0.1:1 --join 127.0.0.1:1", 2, "cannot be used with"),
        (&format!("--bind {taken}"), 1, "cannot listen at 127.0.0.1:"),
        (&format!("--bind {own} --upstream {own}"), 3, "would be a cycle"),
    ] {
        let output = run(&user, &format!("router {args}"));
        assert_eq!(output.status.code(), Some(code), "{args}: {output:?}");
        assert!(text(&output.stderr).contains(cause), "{args}: {output:?}");
    }
}

#[test]
fn clients_work_through_nginx_as_the_manual_sets_it_up() {
    if Command::new("nginx").arg("-v").output().is_err() {
        return skip("a router behind a proxy (no nginx)");
    }
    let (user, port) = (User::new(), free_port());
    let bind = format!("--bind ws://127.0.0.1:{}", free_port());
    let (first, url) = router(&user, &bind);
    let location = block("nginx").replace("127.0.0.1:3001", url.trim_start_matches("ws://"));
    let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|it| format!("{it}_temp_path {it};"));
    let server = format!(
        "access_log off; {} server {{ listen 127.0.0.1:{port}; {location} }}",
        folders.concat()
    );
    let settings =
        format!("daemon off; master_process off; pid pid; events {{}} http {{ {server} }}");
    fs::write(user.path("nginx.conf"), settings).unwrap();
    let mut nginx = Command::new("nginx");
    nginx.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(user.0.path());
    let _nginx = Process::of(nginx, "");

    let proxied = format!("ws://127.0.0.1:{port}/live/");
    let large = "x".repeat(200_000);
    let _exposer = Process::start(&user, &format!("expose 1 -u {proxied}"), &format!("{large}\n"));
    let mut observer = Process::start(&user, &format!("observe 1 --json -u {proxied}"), "");
    assert!(observer.says(r#""stale":null"#).contains(&large));
    assert!(get(&format!("127.0.0.1:{port}"), "/live/objects").contains(r#""bytes":200000"#));

    drop(first);
    observer.says("HTTP status 502");
    let _second = router(&user, &bind);
    observer.says(r#""stale":null"#);
}
