//! What a user would write without nodes: structs in postcard on a stream of quinn, which a task hands to the program
//! through tokio's channel.

use std::time::{Duration, Instant};

use quinn::{RecvStream, SendStream};
use tokio::sync::mpsc;

use super::mainspring::{Order, Payload};
use super::{BATCH, Ends, Figures, median_time, round_trips};

/// That of a topic.
const CAPACITY: usize = 1024;

pub(super) fn measure(ends: &Ends, time: Duration) -> Figures {
    super::quinn::over_stream(ends, move |to, from| send(to, from, time), answer)
}

struct Writer {
    stream: SendStream,
    buffer: Vec<u8>,
}

impl Writer {
    /// Writes the orders at once, each behind its length.
    async fn write(&mut self, orders: impl IntoIterator<Item = Order>) {
        self.buffer.clear();
        for order in orders {
            let start = self.buffer.len();
            self.buffer.extend_from_slice(&[0; 2]);
            postcard::to_extend(&order, &mut self.buffer).expect("an order can be encoded");
            let len = u16::try_from(self.buffer.len() - start - 2).expect("an order is small");
            self.buffer[start..start + 2].copy_from_slice(&len.to_le_bytes());
        }
        self.stream.write_all(&self.buffer).await.expect("the other end reads");
    }
}

/// Starts the task that decodes the orders of a stream.
fn orders_of(mut stream: RecvStream) -> mpsc::Receiver<Order> {
    let (sender, orders) = mpsc::channel(CAPACITY);
    tokio::spawn(async move {
        let (mut buffer, mut len) = (vec![0; 256 << 10], 0);
        while let Ok(Some(read)) = stream.read(&mut buffer[len..]).await {
            let end = len + read;
            let mut rest = &buffer[..end];
            while let Some((frame, behind)) = split_frame(rest) {
                let order = postcard::from_bytes(frame).expect("it is an order");
                sender.send(order).await.expect("the program reads all that it is sent");
                rest = behind;
            }
            len = rest.len();
            buffer.copy_within(end - len..end, 0);
        }
    });
    orders
}

fn split_frame(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u16::from_le_bytes(*len).into())
}

/// The near end: a stream for this time, and then the round trips.
async fn send(stream: SendStream, from: RecvStream, time: Duration) -> Figures {
    let (mut writer, mut answers) = (Writer { stream, buffer: Vec::new() }, orders_of(from));
    let (began, mut sent) = (Instant::now(), 0);
    while began.elapsed() < time {
        writer.write((0..BATCH).map(|number| Order::with_mark(number as u8 & 0x7f))).await;
        sent += BATCH;
    }
    round_trip(&mut writer, &mut answers).await;
    let rate = sent as f64 / began.elapsed().as_secs_f64();

    let mut times = Vec::with_capacity(round_trips(time));
    for _ in 0..round_trips(time) {
        times.push(round_trip(&mut writer, &mut answers).await);
    }
    Figures { rate, round_trip: median_time(times) }
}

async fn round_trip(writer: &mut Writer, answers: &mut mpsc::Receiver<Order>) -> Duration {
    let began = Instant::now();
    writer.write([Order::with_mark(0xff)]).await;
    answers.recv().await.expect("the far end answers");
    began.elapsed()
}

/// The far end: answers the orders with the mark 0xff.
async fn answer(from: RecvStream, stream: SendStream) {
    let (mut writer, mut orders) = (Writer { stream, buffer: Vec::new() }, orders_of(from));
    let mut batch = Vec::new();
    while orders.recv_many(&mut batch, CAPACITY).await > 0 {
        for order in batch.drain(..) {
            if order.mark() == 0xff {
                writer.write([order]).await;
            }
        }
    }
}
