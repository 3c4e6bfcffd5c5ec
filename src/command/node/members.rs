//! `mainspring members`: which nodes there are, what they send to each other, and which subscriber is behind.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use clap::ArgAction;
use indicatif::HumanCount;
use mainspring::Engine;
use mainspring::node::{Node, NodeId, NodeStats, PoolStats, SubscriberStats, TopicStats};
use serde_json::{Value, json};

use super::connection::{Connection, ConnectionArgs};
use super::early_end::{FAREWELL, OnEarlyEnd};
use super::error::Error;
use super::silence::is_connected;
use crate::command::json::print_line;
use crate::command::terminal::{Table, say};

/// How often the table is drawn.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long the first node may take to answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// Show the nodes of the cluster, their topics and versions, the broken links, and which subscriber is behind.
///
/// In a terminal the tables stay, with new figures every second. Elsewhere they are printed once.
///
/// Each node reports its own row. So a member that is not reached has no row, and a warning names it.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Print the tables once
    #[arg(long, action = ArgAction::SetTrue)]
    once: bool,

    /// Print one JSON object with all nodes, once
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    pub(in crate::command) connection: ConnectionArgs,
}

const AFTER_HELP: &str = r#"Columns:
  version   the version of mainspring that a node runs; a malformed version is `unknown`
  sent      messages that have left for the subscriber
  a second  the same, in the last second
  behind    messages that the subscriber has not handled, sent or not. A subscriber that stays
            behind blocks the senders of the topic on that node
  waiting   jobs of a node that no worker of the pool has started; `oldest` is the age of the first
  workers   the id or the node of each, and how many jobs it holds, started or waiting
  no link   the nodes to which a node has no connection; shown only if there are any

With --json, in one line:
  {"nodes":[{"node":"a","address":"10.0.0.2:7001","version":"0.2.0",
             "topics":[{"topic":"jobs","subscribers":[{"node":"b","sent":12,"behind":2}],
                        "pools":[{"pool":"p","waiting":3,"oldest_seconds":0.5,
                                  "workers":[{"node":"b","id":"w1","held":2}]}]}]}],
   "unreached":[{"node":"c","address":"10.0.0.4:7001"}],
   "broken":[{"from":"a","to":"c"}]}

Exit codes:
  0    the tables were printed
  1    no other node was found
  2    wrong usage
  3    the other nodes refuse this one
  130  interrupted (Ctrl-C); 143 terminated (SIGTERM); 129 hung up (SIGHUP)"#;

pub(crate) fn run(args: &Args) -> Result<(), Error> {
    let connection = args.connection.start(&Engine::new(), OnEarlyEnd::Exit, Vec::new())?;
    let shown = show(args, &connection);
    let ended = connection.end(FAREWELL);
    ended.and(shown)
}

fn show(args: &Args, connection: &Connection) -> Result<(), Error> {
    let node = &connection.node;
    let mut stats = find_others(node);
    if stats.is_empty() {
        return Err(connection.explained(Error::Alone));
    }
    let known = stats.iter().flat_map(|it| &it.peers).filter(|it| it.id != *node.id());
    let silent = known.filter(|peer| stats.iter().all(|it| it.id != peer.id));
    let silent = BTreeMap::from_iter(silent.map(|peer| (&peer.id, peer.address)));
    for (id, address) in &silent {
        say(format_args!("warning: the member {id} at {address} is not reached"));
    }
    if args.json {
        let silent =
            silent.iter().map(|(id, address)| json!({"node": id.name(), "address": address}));
        let nodes = Value::from_iter(stats.iter().map(node_json));
        let broken = broken_links(&stats, node.id());
        let broken = broken.iter().map(|(from, to)| json!({"from": from.name(), "to": to.name()}));
        let (silent, broken) = (Value::from_iter(silent), Value::from_iter(broken));
        let all = json!({"nodes": nodes, "unreached": silent, "broken": broken});
        return print_line(&all).map_err(Error::Output);
    }
    let (mut sent, mut last) = (HashMap::new(), Instant::now());
    if args.once || !io::stdout().is_terminal() {
        return write!(io::stdout(), "{}", tables(&stats, node.id(), &mut sent, INTERVAL))
            .map_err(Error::Output);
    }
    loop {
        let passed = std::mem::replace(&mut last, Instant::now()).elapsed();
        let text = if stats.is_empty() {
            Error::Alone.to_string()
        } else {
            tables(&stats, node.id(), &mut sent, passed)
        };
        draw(&text).map_err(Error::Output)?;
        std::thread::sleep(INTERVAL);
        stats = others(node);
    }
}

/// Replaces the screen with as much of a text as fits. A line loses whole words, so no number is cut.
fn draw(text: &str) -> io::Result<()> {
    let size = ratatui::crossterm::terminal::size().ok().filter(|size| size.0 > 0 && size.1 > 0);
    let (columns, rows) = size.map_or((80, 24), |size| (usize::from(size.0), usize::from(size.1)));
    let (shown, mut out) = (rows.saturating_sub(2), io::stdout().lock());
    write!(out, "\x1b[H")?;
    for line in text.lines().take(shown).map(str::trim_end) {
        let fitting = match line.char_indices().nth(columns - 1) {
            Some((end, _)) => format!("{}…", &line[..line[..end].rfind(' ').unwrap_or(0)]),
            None => line.to_owned(),
        };
        writeln!(out, "{fitting}\x1b[K")?;
    }
    match text.lines().count().saturating_sub(shown) {
        0 => write!(out, "\x1b[J\nCtrl-C ends. ")?,
        more => writeln!(out, "\x1b[J{more} more lines: see --once")?,
    }
    out.flush()
}

/// Waits until all nodes that the others know have answered, and are connected. A new node needs a moment for that.
fn find_others(node: &Node) -> Vec<NodeStats> {
    let began = Instant::now();
    let mut events = node.events();
    loop {
        let found = others(node);
        let known = found.iter().flat_map(|it| &it.peers).filter(|it| it.id != *node.id());
        let are_all = known.clone().all(|peer| found.iter().any(|it| it.id == peer.id));
        let is_whole = are_all && broken_links(&found, node.id()).is_empty();
        if (!found.is_empty() && is_whole) || began.elapsed() > PATIENCE {
            return found;
        }
        // A connection, for example.
        events.recv_timeout(Duration::from_millis(200)).ok();
    }
}

fn others(node: &Node) -> Vec<NodeStats> {
    let mut stats = node.cluster_stats().wait();
    stats.retain(|it| it.id != *node.id());
    stats
}

/// Returns each node that has answered, with each known node to which it has no connection.
fn broken_links<'a>(stats: &'a [NodeStats], me: &NodeId) -> Vec<(&'a NodeId, &'a NodeId)> {
    let peers = stats.iter().flat_map(|node| &node.peers).map(|peer| &peer.id);
    // Of several runs of a node, the latest one stays.
    let known: BTreeSet<_> = stats.iter().map(|node| &node.id).chain(peers).collect();
    let mut known: BTreeMap<_, _> = known.into_iter().map(|id| (id.name(), id)).collect();
    known.remove(me.name());

    let mut broken = Vec::new();
    for node in stats {
        let others = known.values().filter(|other| other.name() != node.id.name());
        broken.extend(others.filter(|to| !is_connected(node, to)).map(|to| (&node.id, *to)));
    }
    broken
}

/// The subscribers for which a node has had messages. Subscribers know each other, too, and send nothing.
fn served(topic: &TopicStats) -> impl Iterator<Item = &SubscriberStats> {
    topic.subscribers.iter().filter(|to| to.sent > 0 || to.waiting > 0)
}

/// How many messages a subscriber has not handled, sent or not.
fn behind(to: &SubscriberStats) -> u64 {
    to.waiting.saturating_add(to.sent.saturating_sub(to.handled))
}

fn node_json(node: &NodeStats) -> Value {
    let topics = node.topics.iter().map(|topic| {
        let subscribers = served(topic)
            .map(|to| json!({"node": to.node.name(), "sent": to.sent, "behind": behind(to)}));
        let pools = Value::from_iter(topic.pools.iter().map(pool_json));
        json!({"topic": topic.name, "subscribers": Value::from_iter(subscribers), "pools": pools})
    });
    json!({
        "node": node.id.name(),
        "address": node.address,
        "topics": Value::from_iter(topics),
        "version": node.version,
    })
}

fn pool_json(pool: &PoolStats) -> Value {
    let workers = pool.workers.iter();
    let workers = workers.map(|it| json!({"node": it.node.name(), "id": it.id, "held": it.held}));
    json!({
        "pool": pool.name,
        "waiting": pool.waiting,
        "oldest_seconds": pool.oldest.as_secs_f64(),
        "workers": Value::from_iter(workers),
    })
}

/// Each node with the topic knows its pools. The table has those of the nodes that have had jobs.
fn pool_table(stats: &[NodeStats]) -> Table {
    let mut table = Table::new(&["topic", "from", "pool", "waiting", "oldest", "workers"], 3..5);
    for (node, topic) in stats.iter().flat_map(|it| it.topics.iter().map(move |topic| (it, topic)))
    {
        let has_sent = served(topic).next().is_some();
        for pool in topic.pools.iter().filter(|pool| has_sent || pool.waiting > 0) {
            let workers = pool.workers.iter().map(|worker| {
                format!(
                    "{} ({})",
                    worker.id.as_deref().unwrap_or_else(|| worker.node.name()),
                    worker.held
                )
            });
            let workers = Vec::from_iter(workers).join(", ");
            let waiting = HumanCount(pool.waiting).to_string();
            let oldest = format!("{:.1} s", pool.oldest.as_secs_f64());
            table.add_row([&topic.name, node.id.name(), &pool.name, &waiting, &oldest, &workers]);
        }
    }
    table
}

/// How many messages each subscriber had been sent, by node, topic and subscriber.
type Sent = HashMap<(String, String, String), u64>;

fn tables(stats: &[NodeStats], me: &NodeId, sent: &mut Sent, passed: Duration) -> String {
    let broken = broken_links(stats, me);
    // Scripts find the first three columns from the left, and `no link` at the end of a line.
    let header = ["node", "address", "topics", "version", "no link"];
    let columns = header.len() - usize::from(broken.is_empty());
    let mut nodes = Table::new(&header[..columns], 0..0);
    let mut links = Table::new(&["topic", "from", "to", "sent", "a second", "behind"], 3..6);
    let is_first = sent.is_empty();
    for node in stats {
        let topics: Vec<_> = node.topics.iter().map(|topic| topic.name.as_str()).collect();
        let cut_off = broken.iter().filter(|(from, _)| **from == node.id);
        let cut_off: Vec<_> = cut_off.map(|(_, to)| to.name()).collect();
        let cells = [
            node.id.name(),
            &node.address.to_string(),
            &topics.join(", "),
            &node.version,
            &cut_off.join(", "),
        ];
        nodes.add_row(&cells[..columns]);
        for topic in &node.topics {
            for to in served(topic) {
                let names = [node.id.name(), &topic.name, to.node.name()].map(str::to_owned);
                let before = sent.insert(names.clone().into(), to.sent).unwrap_or(to.sent);
                let rate = to.sent.saturating_sub(before) as f64 / passed.as_secs_f64();
                let rate =
                    if is_first { "-".to_owned() } else { HumanCount(rate as u64).to_string() };
                let [from, topic, to_name] = names;
                let [sent, behind] = [to.sent, behind(to)].map(|it| HumanCount(it).to_string());
                links.add_row([topic, from, to_name, sent, rate, behind]);
            }
        }
    }
    let tables = [nodes, links, pool_table(stats)].into_iter().filter(|table| !table.is_empty());
    Vec::from_iter(tables.map(|table| format!("{table}\n"))).join("\n")
}
