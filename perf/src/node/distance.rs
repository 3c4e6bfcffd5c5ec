//! One subscription beside a bare stream of quinn, through a relay that delays each datagram.

use std::io::{self, Write};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::channel;
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use bytes::Bytes;
use gauge::Tally;
use mainspring::Engine;
use mainspring::node::{Node, Secret};

use super::Ends;
use super::connection::{NAME, bind};

const ROUND_TRIP: Duration = Duration::from_millis(50);
const MESSAGE: usize = 1000;
/// Congestion control has found its rate after this time.
const WARM_UP: Duration = Duration::from_secs(1);
/// How long a run is measured.
const TIME: Duration = Duration::from_secs(1);
const ROUNDS: usize = 3;
const UNHANDLED_MIB: [usize; 3] = [1, 4, 8];

pub(super) fn run(out: &mut impl Write) -> io::Result<()> {
    let method = format!(
        "Messages of {MESSAGE} bytes pass a relay with a round trip of {ROUND_TRIP:?}, in the datagrams of Ethernet. \
         The bare stream of quinn has the settings of a node."
    );
    let mut tally = Tally::new("distance", method)?;
    let ends = Ends::start()?;

    let mut rates = UNHANDLED_MIB.map(|mib| (mib, Vec::new(), Vec::new()));
    while tally.next_round(ROUNDS).is_some() {
        for (mib, ours, bare) in &mut rates {
            ours.push(subscription(&ends, *mib << 20, TIME) / 1e6);
            bare.push(stream(&ends, *mib << 20, TIME) / 1e6);
        }
    }

    for (mib, ours, bare) in rates {
        let what = format!("MB/s with an `unhandled_max` of {mib} MiB");
        tally.add_range(&what, "one subscription", &ours);
        tally.add_range(&what, "a bare stream", &bare);
    }
    tally.finish(out)
}

/// Counts the bytes that arrive after the warm-up.
struct Meter {
    from: Instant,
    time: Duration,
    bytes: usize,
}

impl Meter {
    fn new(time: Duration) -> Self {
        Self { from: Instant::now() + WARM_UP, time, bytes: 0 }
    }

    /// Returns the bytes a second when the time is up.
    fn add(&mut self, bytes: usize) -> Option<f64> {
        let elapsed = Instant::now().checked_duration_since(self.from)?;
        self.bytes += bytes;
        (elapsed >= self.time).then(|| self.bytes as f64 / elapsed.as_secs_f64())
    }
}

/// Returns the bytes a second of one subscription.
fn subscription(ends: &Ends, unhandled_max: usize, time: Duration) -> f64 {
    let relay = bind();
    let address = relay.local_addr().expect("it is bound").to_string();
    let listen = bind().local_addr().expect("it is bound");
    let builder = Node::builder().secret(Secret::generate()).unhandled_max(unhandled_max);
    let far = builder.clone().listen(listen.to_string()).advertise(&address);
    let far = far.runtime(ends.far.clone()).start(&Engine::new()).expect("a socket");
    let near = builder.join([address]).runtime(ends.near.clone());
    let near = near.start(&Engine::new()).expect("a socket");

    let open = |node: &Node| node.topic::<Bytes>("messages").expect("a valid name");
    let mut received = open(&far).subscribe().expect("the node runs");
    let mut sender = open(&near).publisher();
    let message = Bytes::from_static(&[1; MESSAGE]);
    ends.near.spawn(async move { while sender.send_async(message.clone()).await.is_ok() {} });
    let receiving = ends.far.spawn(async move {
        received.recv_async().await.expect("the near end sends");
        let mut meter = Meter::new(time);
        loop {
            let batch = received.handle_batch_async(usize::MAX, |_, _| {}).await;
            if let Some(rate) = meter.add(MESSAGE * batch.expect("the near end sends")) {
                return rate;
            }
        }
    });
    relaying(&relay, listen, || ends.far.block_on(receiving).expect("the far end has not failed"))
}

/// Returns the bytes a second of a bare stream with the same settings.
fn stream(ends: &Ends, unhandled_max: usize, time: Duration) -> f64 {
    let relay = bind();
    let address = relay.local_addr().expect("it is bound");
    let (near, far) = super::quinn::endpoints(ends, unhandled_max);
    let listen = far.local_addr().expect("it is bound");

    let sending = ends.near.spawn(async move {
        let connection = near.connect(address, NAME).expect("the address is valid");
        let connection = connection.await.expect("the far end accepts");
        let mut messages = connection.open_uni().await.expect("it may");
        while messages.write_chunk(Bytes::from_static(&[1; 32 << 10])).await.is_ok() {}
    });
    let receiving = ends.far.spawn(async move {
        let connection = far.accept().await.expect("the near end dials").await.expect("it may");
        let mut messages = connection.accept_uni().await.expect("it opens a stream");
        let mut meter = Meter::new(time);
        loop {
            let chunk = messages.read_chunk(usize::MAX, true).await.ok().flatten();
            if let Some(rate) = meter.add(chunk.expect("the near end sends").bytes.len()) {
                return rate;
            }
        }
    });
    let rate = relaying(&relay, listen, || ends.far.block_on(receiving));
    sending.abort();
    rate.expect("the far end has not failed")
}

/// Passes datagrams between `far` and the other end while `work` runs. Like Ethernet, it drops the larger ones.
fn relaying<R>(socket: &UdpSocket, far: SocketAddr, work: impl FnOnce() -> R) -> R {
    const DATAGRAM_MAX: usize = 1472;
    socket.set_read_timeout(Some(ROUND_TRIP)).expect("the time is not zero");
    let (delayed, due) = channel();
    // Relaxed, below: the flag publishes nothing.
    let is_over = &AtomicBool::new(false);
    scope(|scope| {
        scope.spawn(move || {
            let (mut near, mut buffer) = (far, [0; DATAGRAM_MAX + 1]);
            while !is_over.load(Relaxed) {
                let Ok((len @ ..=DATAGRAM_MAX, from)) = socket.recv_from(&mut buffer) else {
                    continue;
                };
                if from != far {
                    near = from;
                }
                let to = if from == far { near } else { far };
                delayed.send((Instant::now() + ROUND_TRIP / 2, to, buffer[..len].to_vec())).ok();
            }
        });
        scope.spawn(move || {
            for (time, to, datagram) in due {
                sleep(time.saturating_duration_since(Instant::now()));
                socket.send_to(&datagram, to).ok();
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_over.store(true, Relaxed);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
