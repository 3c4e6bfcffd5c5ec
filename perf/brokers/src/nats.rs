//! NATS: one server, and a client at each end. Messages that it loses do not count.

use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use futures_util::StreamExt;

use crate::nats_server::{Server, connect};
use crate::node::{BATCH, Ends, Figures, SIZE, median_time, round_trips};

pub(crate) fn measure(ends: &Ends, time: Duration) -> Figures {
    let server = Server::start().expect("`nats-server` is in the path");
    let address = server.address;
    let (listens, ready) = channel();
    ends.far.spawn(async move {
        let client = connect(address).await;
        let mut messages = client.subscribe("messages").await.expect("the server runs");
        client.flush().await.expect("the server runs");
        listens.send(()).ok();
        let mut received = 0_u64;
        while let Some(message) = messages.next().await {
            received += 1;
            if message.payload[0] == 0xff {
                let answer = received.to_le_bytes().to_vec();
                client.publish("answers", answer.into()).await.expect("the server runs");
                client.flush().await.expect("the server runs");
            }
        }
    });
    ready.recv().expect("the far end listens");
    let (done, figures) = channel();
    ends.near.spawn(async move {
        let client = connect(address).await;
        let mut answers = client.subscribe("answers").await.expect("the server runs");
        client.flush().await.expect("the server runs");
        let began = Instant::now();
        while began.elapsed() < time {
            for number in 0..BATCH {
                let message = vec![number as u8 & 0x7f; SIZE];
                client.publish("messages", message.into()).await.expect("the server runs");
            }
        }
        let mut ask = async || {
            client.publish("messages", vec![0xff; SIZE].into()).await.expect("the server runs");
            client.flush().await.expect("the server runs");
            let answer = answers.next().await.expect("the far end answers").payload;
            u64::from_le_bytes(answer[..].try_into().expect("a number"))
        };
        let rate = ask().await as f64 / began.elapsed().as_secs_f64();
        let mut times = Vec::with_capacity(round_trips(time));
        for _ in 0..round_trips(time) {
            let began = Instant::now();
            ask().await;
            times.push(began.elapsed());
        }
        done.send(Figures { rate, round_trip: median_time(times) }).ok();
    });
    figures.recv().expect("the near end has not failed")
}
