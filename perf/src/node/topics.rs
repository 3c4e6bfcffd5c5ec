//! What many topics cost: the time and the resident memory of each step, for two nodes in this process.

use std::io::{self, Write};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use gauge::Tally;
use mainspring::node::{Node, Secret};
use mainspring::{Engine, Receiver};

use super::Ends;
use super::mainspring::{Block, Payload};

const TOPICS: usize = 10_000;
/// More than the lanes of both nodes hold.
const BURST: usize = 3000;
/// Few bursts have their buffers at once, so that the resident memory shows what stays, and not the peak.
const PAUSE: Duration = Duration::from_millis(4);

struct Steps {
    tally: Tally,
    began: Instant,
    kib: f64,
}

impl Steps {
    fn end(&mut self, step: &str) -> io::Result<()> {
        let (seconds, kib) = (self.began.elapsed().as_secs_f64(), resident_kib()?);
        let each = (kib - self.kib) / TOPICS as f64;
        (self.began, self.kib) = (Instant::now(), kib);
        self.tally.add_range(step, "KiB a topic", &[each]);
        self.tally.add_range(step, "seconds for all", &[seconds]);
        Ok(())
    }
}

/// Needs Linux.
fn resident_kib() -> io::Result<f64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
    kib.ok_or_else(|| io::Error::other("the system does not tell the resident memory"))
}

/// Receives all messages, and tells of the marked ones.
async fn read(mut receiver: Receiver<Block>, done: Sender<()>) {
    while let Ok((_, message)) = receiver.recv_async().await {
        if message.mark() == 1 {
            done.send(()).expect("the sender waits");
        }
    }
}

pub(super) fn run(out: &mut impl Write) -> io::Result<()> {
    let builder = Node::builder().secret(Secret::generate()).subscriptions_max(TOPICS);
    let far = builder.clone().start(&Engine::new()).expect("a socket");
    let near = builder.join([far.address().to_string()]).start(&Engine::new()).expect("a socket");
    let open = |node: &Node| -> Vec<_> {
        (0..TOPICS).map(|it| node.topic::<Block>(&it.to_string()).expect("a name")).collect()
    };
    let method = format!(
        "Two nodes in one process have {TOPICS} topics with messages of {} bytes, and a task reads each. A burst has \
         {BURST} messages, and a pause of {PAUSE:?} behind it. Each step adds resident memory.",
        size_of::<Block>()
    );
    let mut tally = Tally::new("topics", method)?;
    // A second round would use the memory that the first one has freed.
    tally.next_round(1);
    let mut steps = Steps { tally, began: Instant::now(), kib: resident_kib()? };

    let there = open(&far);
    steps.end("one node opens them")?;

    let receivers: Vec<_> = there.iter().map(|it| it.subscribe().expect("it runs")).collect();
    let attached = there[TOPICS - 1].attached(&receivers[TOPICS - 1], Duration::from_secs(60));
    attached.wait().expect("the other node answers");
    steps.end("it subscribes, and waits at the other node")?;

    let here = open(&near);
    here.iter().for_each(|topic| topic.wait_for_subscribers(1).wait().expect("it runs"));
    steps.end("the other node opens them")?;

    let (ends, (done, arrivals)) = (Ends::start()?, channel());
    for receiver in receivers {
        ends.far.spawn(read(receiver, done.clone()));
    }
    for (step, count, pause) in
        [("each carries a message", 1, Duration::ZERO), ("each carries a burst", BURST, PAUSE)]
    {
        for topic in &here {
            let messages = (1..=count).map(|nth| Block::with_mark(u8::from(nth == count)));
            topic.broadcaster().send_batch(messages).expect("it runs");
            arrivals.recv().expect("it runs");
            std::thread::sleep(pause);
        }
        steps.end(step)?;
    }

    assert_eq!(near.stats().topics.len() + far.stats().topics.len(), 2 * TOPICS);
    steps.end("both nodes make their statistics")?;
    steps.tally.finish(out)
}
