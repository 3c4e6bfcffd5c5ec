//! The exchange comes back from a kill with the same book, and a recorded day replays to the same answers.

#[expect(dead_code, reason = "a replay waits for no timer")]
#[path = "../tasks/exchange/book.rs"]
mod book;

use std::io::{BufRead, BufReader, Lines, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use mainspring::Seq;
use mainspring::journal::{Postcard, Reader};

fn program() -> Command {
    // `cargo test` builds the examples, unless it is told to run a single file.
    let tests = std::env::current_exe().unwrap();
    Command::new(tests.ancestors().nth(2).unwrap().join("examples/exchange"))
}

/// The example with its follower. It is killed when this is dropped.
struct Exchange {
    child: Child,
    printed: Lines<BufReader<ChildStdout>>,
    address: String,
}

impl Exchange {
    fn start(folder: &Path) -> Self {
        let mut command = program();
        let mut child =
            command.arg(folder).arg("--no-traders").stdout(Stdio::piped()).spawn().unwrap();
        let mut printed = BufReader::new(child.stdout.take().unwrap()).lines();
        let address = printed.next().unwrap().unwrap().split([' ', ';']).nth(3).unwrap().to_owned();
        Self { child, printed, address }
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
    drop(exchange);

    let mut exchange = Exchange::start(folder.path());
    let recovered = exchange.next_line_with("recovered");
    assert_eq!(recovered, format!("recovered up to 116, from a snapshot at 100: {book}"));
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

/// `recorded_day` is the journal of a run with the made-up traders. `answers.txt` is what its follower has printed.
#[test]
fn a_recorded_day_replays_to_the_same_answers() {
    let day = Path::new(env!("CARGO_MANIFEST_DIR")).join("recorded_day");
    let mut inputs = Reader::open(&day, book::SCHEMA, Postcard, Seq::ZERO).unwrap();
    let (mut book, mut answers) = (book::Book::default(), String::new());
    while let Some(entry) = inputs.try_recv().unwrap() {
        let seq = entry.seq;
        book.apply(entry, |client, line| {
            answers += &format!("follower at {seq}: {client:?}: {line}\n");
        });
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
