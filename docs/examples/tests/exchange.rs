//! The exchange comes back from a kill with the same book, and a recorded day replays to the same answers.

#[expect(dead_code, reason = "a replay asks no query")]
#[path = "../tasks/exchange/book.rs"]
mod book;
#[path = "../tasks/exchange/fills.rs"]
mod fills;

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Lines, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, SystemTime};

use mainspring::Seq;
use mainspring::journal::durable::TestMachine;
use mainspring::journal::{Postcard, Reader, latest_snapshot, snapshot_at};

/// With these, a short run has snapshots, and prunes.
const SMALL: &str = "--no-traders --snapshot-every 100 --history-bytes 100000";

fn program() -> Command {
    crate::example("exchange")
}

/// The example with its follower. It is killed when this is dropped.
struct Exchange {
    child: Child,
    printed: Lines<BufReader<ChildStdout>>,
    address: String,
}

impl Exchange {
    fn start(folder: &Path) -> Self {
        Self::with(folder, SMALL)
    }

    fn with(folder: &Path, options: &str) -> Self {
        let mut exchange = Self::spawn(folder, options);
        exchange.wait_until_it_serves();
        exchange
    }

    fn spawn(folder: &Path, options: &str) -> Self {
        let mut command = program();
        command.arg(folder).args(options.split(' '));
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let printed = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, printed, address: String::new() }
    }

    fn wait_until_it_serves(&mut self) {
        self.address = self.next_line_with(" serves ").split([' ', ';']).nth(3).unwrap().to_owned();
    }

    /// Connects a client. The result sends a request, unless that is empty, and returns the next answer.
    fn client(&self, name: &str) -> impl FnMut(&str) -> String + use<> {
        let mut socket = TcpStream::connect(&self.address).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let mut answers = BufReader::new(socket.try_clone().unwrap()).lines();
        assert_eq!(answers.next().unwrap().unwrap(), "your name?");
        socket.write_all(format!("{name}\n").as_bytes()).unwrap();
        move |request| {
            if !request.is_empty() {
                socket.write_all(format!("{request}\n").as_bytes()).unwrap();
            }
            answers.next().unwrap().unwrap()
        }
    }

    fn next_line_with(&mut self, text: &str) -> String {
        self.printed.by_ref().map(Result::unwrap).find(|line| line.contains(text)).unwrap()
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.child.kill().and_then(|()| self.child.wait()).ok();
        // The output ends with the follower.
        self.printed.by_ref().for_each(drop);
    }
}

#[test]
fn after_a_kill_the_exchange_and_its_follower_have_the_same_book() {
    let folder = tempfile::tempdir().unwrap();
    let exchange = Exchange::start(folder.path());
    let (mut buyer, mut seller) = (exchange.client("buyer"), exchange.client("seller"));
    assert!(buyer("anything").starts_with("say: "));
    assert_eq!(
        (buyer("buy 90 0.01"), buyer("")),
        ("order 1 rests".into(), "order 1 expired".into())
    );
    assert_eq!(buyer("buy 99 3600"), "order 3 rests");
    assert_eq!(seller("cancel 3"), "order 3 is not yours, or has ended");
    assert_eq!(
        (seller("sell 95 1"), buyer("")),
        ("order 5 filled at 99".into(), "order 3 filled at 99".into())
    );
    (0..110).for_each(|index| {
        assert!(seller(&format!("sell {} 3600", 100 + index)).ends_with("rests"));
    });
    let book = buyer("book");
    assert!(book.starts_with("book of 110, 6: Sell 100, 7: Sell 101"), "{book}");
    // No event tells another process of a snapshot.
    while latest_snapshot(&folder).unwrap().unwrap().0 < Seq::new(100) {
        assert_eq!(buyer("orders"), "your orders:");
    }
    drop(exchange);
    // A reload takes the state that the writer has by then.
    let (saved, _) = latest_snapshot(&folder).unwrap().unwrap();

    let mut exchange = Exchange::start(folder.path());
    let recovered = exchange.next_line_with("recovered");
    assert_eq!(recovered, format!("recovered up to 116, from a snapshot at {saved}: {book}"));
    let mut seller = exchange.client("seller");
    assert_eq!((seller("book"), seller("cancel 6")), (book.clone(), "order 6 cancelled".into()));
    assert!(exchange.next_line_with("follower at 117").ends_with(&book));
}

/// A client that places orders which rest, and sends each again until it has the answer.
#[derive(Default)]
struct Trader {
    name: String,
    /// The order for each id, as it was answered.
    orders: Vec<String>,
    /// Whether the exchange may have stored requests that it has not answered.
    is_in_doubt: bool,
}

impl Trader {
    /// The requests that are on their way at one time.
    const WINDOW: usize = 3;

    /// Trades until the connection ends. Reports each new answer.
    fn trade(&mut self, address: &str, answered: &mpsc::Sender<()>) -> Option<()> {
        let mut socket = TcpStream::connect(address).ok()?;
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let mut answers = BufReader::new(socket.try_clone().unwrap()).lines().map_while(Result::ok);
        // A failed write must not cost the answers that have come.
        let mut send = |line: String| socket.write_all((line + "\n").as_bytes()).ok();
        send(format!("{}\norders", self.name));
        self.compare(&answers.nth(1)?);

        // The last request that has its answer is sent again, too.
        let (known, first) = (self.orders.len(), self.orders.len().saturating_sub(1));
        let mut unsent = (first..).map(|id| format!("{id} buy 50 3600"));
        send(Vec::from_iter(unsent.by_ref().take(Self::WINDOW)).join("\n"));
        for (id, answer) in (first..).zip(answers) {
            let order = answer
                .strip_prefix(&format!("{id}: order "))
                .and_then(|it| it.strip_suffix(" rests"));
            if id >= known {
                self.orders.push(order.expect(&answer).to_owned());
                answered.send(()).unwrap();
            }
            assert_eq!(order, Some(&*self.orders[id]), "a retry has another answer");
            self.is_in_doubt &= self.orders.len() < known + Self::WINDOW;
            send(unsent.next()?);
        }
        None
    }

    fn compare(&self, line: &str) {
        let resting = Vec::from_iter(line.split(' ').skip(2).map(str::to_owned));
        assert!(resting.starts_with(&self.orders), "lost, doubled or stale: {line}");
        let unanswered = resting.len() - self.orders.len();
        assert!(
            unanswered <= if self.is_in_doubt { Self::WINDOW } else { 0 },
            "{unanswered} unanswered"
        );
    }
}

#[test]
fn clients_that_retry_get_each_order_once_through_50_kills_and_20_orderly_stops() {
    let folder = tempfile::tempdir().unwrap();
    let mut traders = ["a", "b", "c"].map(|name| Trader { name: name.into(), ..Trader::default() });
    let mut exact_checks = 0;
    for life in 0..70 {
        let (mut exchange, is_orderly) = (Exchange::start(folder.path()), life % 7 >= 5);
        let Exchange { child, printed, address } = &mut exchange;
        let (answered, answers) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(|| printed.for_each(drop));
            for trader in &mut traders {
                let (answered, address) = (answered.clone(), &*address);
                scope.spawn(move || trader.trade(address, &answered));
            }
            drop(answered);

            // Some ends meet the recovery.
            answers.iter().take(life * 13 % 10 * 6).for_each(drop);
            let signal = if is_orderly { "TERM" } else { "KILL" };
            let script = format!("kill -{signal} {}", child.id());
            assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
            assert_eq!(child.wait().unwrap().success(), is_orderly, "life {life}");
        });
        for trader in &mut traders {
            trader.is_in_doubt |= !is_orderly;
            exact_checks += usize::from(!trader.is_in_doubt);
        }
    }

    let exchange = Exchange::start(folder.path());
    traders.iter().for_each(|trader| trader.compare(&exchange.client(&trader.name)("orders")));
    let orders: usize = traders.iter().map(|trader| trader.orders.len()).sum();
    assert!(orders >= 1890 && exact_checks >= 15, "{orders} orders, {exact_checks} checks");
}

/// A client that places a few orders on each connection, and notes its fills.
#[derive(Default)]
struct Visitor {
    side: &'static str,
    /// The order of each answered request, and of each fill.
    orders: Vec<u64>,
    filled: Vec<u64>,
    /// How many of the fills it has missed at first.
    missed: usize,
}

impl Visitor {
    /// Leaves after so many answers, whatever else it has been sent. None if the connection ends before.
    fn visit(&mut self, address: &str, count: usize, answered: impl Fn()) -> Option<()> {
        let mut socket = TcpStream::connect(address).ok()?;
        socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let (side, end) = (self.side, self.orders.len() + count);
        let orders: String =
            (self.orders.len()..end).map(|id| format!("{id} {side} 50 3600\n")).collect();
        socket
            .write_all(format!("{side}\nfills {}\n{orders}", self.filled.len()).as_bytes())
            .ok()?;

        let (mut socket, mut is_up_to_date) = (BufReader::new(socket), false);
        while !is_up_to_date || self.orders.len() < end {
            let mut line = String::new();
            socket.read_line(&mut line).ok()?;
            match line.strip_suffix('\n')?.split(' ').collect::<Vec<_>>()[..] {
                ["fill", number, "order", order, "at", "50"] => {
                    self.filled.push(order.parse().unwrap());
                    self.missed += usize::from(!is_up_to_date);
                    assert_eq!(number, format!("{}:", self.filled.len()));
                }
                ["fills:", count, ..] => {
                    assert_eq!(count, self.filled.len().to_string());
                    is_up_to_date = true;
                }
                [id, "order", order, ..] => {
                    assert_eq!(id, format!("{}:", self.orders.len()));
                    self.orders.push(order.parse().unwrap());
                    answered();
                }
                _ => assert!(line == "your name?\n" || line.ends_with(" filled at 50\n"), "{line}"),
            }
        }
        Some(())
    }
}

#[test]
fn clients_that_come_and_go_get_each_fill_once_through_50_kills() {
    let folder = tempfile::tempdir().unwrap();
    let mut visitors = ["buy", "sell"].map(|side| Visitor { side, ..Visitor::default() });
    for life in 0..50 {
        let mut exchange = Exchange::start(folder.path());
        let Exchange { child, printed, address } = &mut exchange;
        let (answered, answers) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(|| printed.for_each(drop));
            // In two of five lives, one of them is away.
            for (_, visitor) in visitors.iter_mut().enumerate().filter(|it| it.0 != life % 5) {
                let (answered, address) = (answered.clone(), &*address);
                let answered = move || answered.send(()).unwrap();
                scope.spawn(move || while visitor.visit(address, 3, &answered).is_some() {});
            }
            drop(answered);
            answers.iter().take(life * 7 % 10 * 4).for_each(drop);
            child.kill().unwrap();
        });
    }

    // The first round repeats the requests that are in doubt, and the second one gets their fills.
    let exchange = Exchange::start(folder.path());
    for count in [3, 0] {
        visitors.iter_mut().for_each(|it| it.visit(&exchange.address, count, || {}).unwrap());
    }
    let trades = visitors.iter().map(|it| it.orders.len()).min().unwrap();
    for Visitor { orders, filled, missed, .. } in &visitors {
        assert_eq!(filled[..], orders[..trades], "the oldest orders are filled, each once");
        assert!(BTreeSet::from_iter(orders).len() == orders.len() && *missed > 10, "{missed}");
    }
    assert!(trades > 200, "{trades}");
}

#[test]
fn a_client_is_told_of_the_fills_that_are_no_longer_kept() {
    let folder = tempfile::tempdir().unwrap();
    let exchange = Exchange::with(folder.path(), "--no-traders --fills-kept 2");
    let mut away = exchange.client("away");
    (1..=4)
        .for_each(|id| assert_eq!(away(&format!("sell {id} 3600")), format!("order {id} rests")));
    drop(away);
    let mut buyer = exchange.client("buyer");
    (1..=4).for_each(|price| assert!(buyer("buy 9 1").ends_with(&format!(" filled at {price}"))));

    let mut back = exchange.client("away");
    let lines = ["fills 1", "", "", ""].map(&mut back);
    assert_eq!(
        lines,
        ["lost: fills 2 to 2", "fill 3: order 3 at 3", "fill 4: order 4 at 4", "fills: 4 so far"]
    );
    assert_eq!(back("fills 2"), "fill 3: order 3 at 3");
}

#[test]
fn a_client_that_floods_gets_each_answer() {
    const ORDERS: usize = 30_000;
    let folder = tempfile::tempdir().unwrap();
    let mut exchange = Exchange::with(folder.path(), "--no-traders");
    let Exchange { child, printed, address } = &mut exchange;
    let mut socket = TcpStream::connect(&*address).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let lines = BufReader::new(socket.try_clone().unwrap()).lines().map_while(Result::ok);
    let fills = thread::scope(|scope| {
        scope.spawn(|| printed.for_each(drop));
        let requests = "buy 5 60\nsell 5 60\n".repeat(ORDERS / 2);
        scope.spawn(move || socket.write_all(format!("flood\nfills 0\n{requests}").as_bytes()));
        let fills = lines.filter(|line| line.starts_with("fill ")).take(ORDERS).count();
        child.kill().unwrap();
        fills
    });
    assert_eq!(fills, ORDERS);
}

#[test]
fn the_book_of_an_earlier_time_comes_from_the_snapshot_before_it() {
    let folder = tempfile::tempdir().unwrap();
    let exchange = Exchange::with(folder.path(), "--no-traders --snapshot-every 4");
    let mut seller = exchange.client("seller");
    let mut sell = |count| {
        (0..count).for_each(|_| assert!(seller("sell 7 3600").ends_with("rests")));
        humantime::format_rfc3339_nanos(SystemTime::now()).to_string()
    };
    let times = [2, 3, 3].map(&mut sell);

    let show_at = |time: &str| program().arg(folder.path()).args(["--at", time]).output().unwrap();
    let [early, middle, late] = times.each_ref().map(|time| show_at(time));
    assert!(early.stdout.starts_with(b"at 2: book of 2, "), "{early:?}");
    assert!(middle.stdout.starts_with(b"at 5: book of 5, 1: Sell 7, "), "{middle:?}");
    assert!(late.stdout.starts_with(b"at 8: book of 8, "), "{late:?}");
    drop(exchange);

    let options = "--no-traders --snapshot-every 1 --history-bytes 1";
    let exchange = Exchange::with(folder.path(), options);
    let mut seller = exchange.client("seller");
    while snapshot_at(&folder, Seq::new(2)).unwrap().is_some() {
        seller("book");
    }
    let early = show_at(&times[0]);
    assert!(!early.status.success() && early.stderr.ends_with(b" are pruned\n"), "{early:?}");
}

/// `recorded_day` is the bare journal of a run with the made-up traders. `answers.txt` has its follower's lines.
#[test]
fn a_recorded_day_replays_to_the_same_answers() {
    let day = Path::new(env!("CARGO_MANIFEST_DIR")).join("recorded_day");
    let mut inputs = Reader::open(&day, "exchange/1", Postcard, Seq::ZERO).unwrap();
    let (mut book, mut answers) = (TestMachine::new(book::Book::default()), String::new());
    while let Some(entry) = inputs.try_recv().unwrap() {
        let seq = entry.seq;
        book.apply(entry);
        for book::Notice { client, line } in book.take_events() {
            if let book::Line::Answer(line) = line {
                answers += &format!("follower at {seq}: {client:?}: {line}\n");
            }
        }
    }
    assert_eq!(answers, std::fs::read_to_string(day.join("answers.txt")).unwrap());
    assert!(answers.contains("expired") && answers.contains("filled"));
}

#[cfg(feature = "jetstream")]
#[test]
fn after_a_kill_the_standby_goes_on_with_the_same_book() {
    if crate::nats::program().is_none() {
        return crate::skipped::skip(&format!("the example's failover ({})", crate::nats::LACK));
    }
    let folder = tempfile::tempdir().unwrap();
    let output = program().arg("--failover").current_dir(&folder).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(printed.contains("the pause was ") && printed.contains("book of 6, "), "{printed}");
}

#[cfg(feature = "jetstream")]
#[test]
fn after_a_takeover_a_client_gets_the_fills_that_it_has_missed() {
    if crate::nats::program().is_none() {
        return crate::skipped::skip(&format!("the example's takeover ({})", crate::nats::LACK));
    }
    let folder = tempfile::tempdir().unwrap();
    let [first, second] = ["a", "b"].map(|name| folder.path().join(name));
    let cluster = crate::nats::Cluster::start(folder.path(), 1, "").unwrap();
    let url = cluster.url("exchange");
    mainspring::journal::Stream::at(&url).unwrap().trust_sync().create(&first, 1).unwrap();
    let options = format!("--stream {url} --snapshot-every 3");
    let writer = Exchange::with(&first, &options);
    let mut standby = Exchange::spawn(&second, &options);
    standby.next_line_with("stands by");

    let [mut seller, mut buyer] =
        ["sell", "buy"].map(|side| Visitor { side, ..Visitor::default() });
    seller.visit(&writer.address, 5, || {}).unwrap();
    buyer.visit(&writer.address, 2, || {}).unwrap();
    seller.visit(&writer.address, 0, || {}).unwrap();
    buyer.visit(&writer.address, 2, || {}).unwrap();
    drop(writer);

    standby.wait_until_it_serves();
    buyer.visit(&standby.address, 1, || {}).unwrap();
    seller.visit(&standby.address, 0, || {}).unwrap();
    assert_eq!((&seller.filled, seller.missed), (&seller.orders, 5));
}

#[cfg(feature = "jetstream")]
#[test]
fn clients_that_retry_get_each_order_once_through_20_takeovers() {
    if crate::nats::program().is_none() {
        return crate::skipped::skip(&format!("the example's takeovers ({})", crate::nats::LACK));
    }
    let folder = tempfile::tempdir().unwrap();
    let folders = ["a", "b"].map(|name| folder.path().join(name));
    let cluster = crate::nats::Cluster::start(folder.path(), 1, "").unwrap();
    let url = cluster.url("exchange");
    mainspring::journal::Stream::at(&url).unwrap().trust_sync().create(&folders[0], 1).unwrap();
    let options = format!("{SMALL} --stream {url} --lease 1s");

    let mut traders = ["a", "b", "c"].map(|name| Trader { name: name.into(), ..Trader::default() });
    let mut writer = Exchange::with(&folders[0], &options);
    for term in 1..=20 {
        let mut standby = Exchange::spawn(&folders[term % 2], &options);
        standby.next_line_with("stands by");
        let Exchange { child, printed, address } = &mut writer;
        let (answered, answers) = mpsc::channel();
        thread::scope(|scope| {
            scope.spawn(|| printed.for_each(drop));
            for trader in &mut traders {
                let (answered, address) = (answered.clone(), &*address);
                scope.spawn(move || trader.trade(address, &answered));
            }
            drop(answered);
            answers.iter().take(5 + term * 13 % 10 * 6).for_each(drop);
            child.kill().unwrap();
        });
        traders.iter_mut().for_each(|trader| trader.is_in_doubt = true);
        standby.wait_until_it_serves();
        writer = standby;
    }

    traders.iter().for_each(|trader| trader.compare(&writer.client(&trader.name)("orders")));
    let orders: usize = traders.iter().map(|trader| trader.orders.len()).sum();
    assert!(orders >= 400, "{orders}");
}
