//! UDP packets go from a socket to three readers, without a copy.
//!
//! ```text
//!                                                  ┌─▶ strategy   spins, and gets each packet
//!  exchange ──UDP──▶ gateway ──one frame each──▶ group ─▶ recorder   parks, and gets each packet
//!                                                  └─▶ display    is slow, and skips
//! ```
//!
//! The gateway lets the kernel write each packet into its arena, and broadcasts the frame. The display draws far fewer
//! packets than come, and delays nothing. `cargo run --release --example packets`

use std::error::Error;
use std::io::{self, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::thread;
use std::time::Duration;

use mainspring::{Arena, Broadcaster, Engine, Event, Frame, Receiver, Skipped};

type Failure = Box<dyn Error + Send + Sync>;

/// The longest packet.
const MTU: usize = 1500;

/// The exchange waits for a receipt after so many packets. UDP drops what does not fit into the socket's buffer.
const WINDOW: u32 = 32;

/// A packet that is lost all the same ends the program with an error after this time.
const PATIENCE: Duration = Duration::from_secs(30);

/// What a reader has seen.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) packets: u64,
    pub(crate) bytes: u64,
    pub(crate) skipped: u64,
    /// The number in the last packet.
    pub(crate) last: Option<u32>,
}

impl Seen {
    fn add(&mut self, packet: &[u8]) {
        self.packets += 1;
        self.bytes += packet.len() as u64;
        self.last = packet.first_chunk().map(|number| u32::from_le_bytes(*number));
    }
}

fn main() -> Result<(), Failure> {
    run(200_000, &mut io::stdout()).map(drop)
}

/// Returns what the strategy, the recorder and the display have seen.
pub(crate) fn run(count: u32, out: &mut impl Write) -> Result<[Seen; 3], Failure> {
    let engine = Engine::new();
    let packets = engine.options::<Frame>().name("packets").spin().group()?;
    // A subscriber has the options of its group, and spins. The other two must not take a core each.
    let strategy = packets.subscribe();
    let recorder = engine.options().name("recorder").receiver()?;
    let display = engine.group().subscribe_skipping();
    packets.join(&recorder.address())?;
    packets.join(&display.address())?;

    let (feed, (exchange, gateway)) = (packets.broadcaster(), connected_sockets()?);
    let readers = [
        thread::spawn(|| read_each(strategy)),
        thread::spawn(|| read_each(recorder)),
        thread::spawn(|| draw(display)),
    ];
    let exchange = thread::spawn(move || send_packets(&exchange, count));
    forward(&gateway, feed, count)?;
    exchange.join().expect("the exchange does not panic")?;

    let seen = readers.map(|reader| reader.join().expect("a reader does not panic"));
    writeln!(out, "{:10}{:>10}{:>12}{:>10}", "reader", "packets", "bytes", "skipped")?;
    for (name, it) in ["strategy", "recorder", "display"].iter().zip(&seen) {
        writeln!(out, "{name:10}{:>10}{:>12}{:>10}", it.packets, it.bytes, it.skipped)?;
    }
    Ok(seen)
}

fn connected_sockets() -> io::Result<(UdpSocket, UdpSocket)> {
    let bind = || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0));
    let (one, other) = (bind()?, bind()?);
    for (from, to) in [(&one, &other), (&other, &one)] {
        from.connect(to.local_addr()?)?;
        from.set_read_timeout(Some(PATIENCE))?;
    }
    Ok((one, other))
}

/// The exchange: sends numbered packets of many lengths.
fn send_packets(socket: &UdpSocket, count: u32) -> io::Result<()> {
    let mut packet = [0; MTU];
    for number in 1..=count {
        packet[..4].copy_from_slice(&number.to_le_bytes());
        socket.send(&packet[..20 + number as usize * 37 % (MTU - 20)])?;
        if number % WINDOW == 0 {
            socket.recv(&mut [0])?;
        }
    }
    Ok(())
}

/// The gateway: receives each packet in place. Its end closes the readers.
fn forward(socket: &UdpSocket, mut feed: Broadcaster<Frame>, count: u32) -> Result<(), Failure> {
    // Twice what the lane can hold.
    let mut arena = Arena::with_capacity(2 * feed.capacity() * MTU);
    for number in 1..=count {
        let mut claim = arena.claim(MTU);
        let len = socket.recv(&mut claim)?;
        feed.send(claim.commit(len))?;
        if number % WINDOW == 0 {
            socket.send(&[0])?;
        }
    }
    Ok(())
}

/// The strategy and the recorder: borrow each frame in its slot, which spares them its clone.
fn read_each(mut packets: Receiver<Frame>) -> Seen {
    let mut seen = Seen::default();
    while let Ok(packet) = packets.recv_ref() {
        seen.add(&packet);
    }
    seen
}

/// The display: takes a clone of each frame, so that it keeps no slot while it draws.
fn draw(mut packets: Receiver<Frame>) -> Seen {
    let mut seen = Seen::default();
    while let Ok(event) = packets.recv_event() {
        match event {
            Event::Message(_, packet) => {
                seen.add(&packet);
                // Stands for the work of drawing.
                thread::sleep(Duration::from_micros(500));
            }
            Event::Notice(_, notice) => {
                seen.skipped += notice.get::<Skipped>().map_or(0, |it| it.count);
            }
            _ => {}
        }
    }
    seen
}
