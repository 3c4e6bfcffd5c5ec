//! zenoh: two peers, connected over TCP. Its runtime has threads of its own.

use std::net::TcpListener;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

use zenoh::qos::CongestionControl;
use zenoh::{Config, Session, Wait};

use crate::node::{BATCH, Ends, Figures, SIZE, median_time, round_trips};

fn open(endpoints: &str, address: &str) -> Session {
    let mut config = Config::default();
    for (key, value) in [
        ("mode", "\"peer\"".to_owned()),
        ("scouting/multicast/enabled", "false".to_owned()),
        ("listen/endpoints", "[]".to_owned()),
        (endpoints, format!("[\"tcp/{address}\"]")),
    ] {
        config.insert_json5(key, &value).expect("a valid setting");
    }
    zenoh::open(config).wait().expect("the address is free, or the other session listens")
}

pub(crate) fn measure(_: &Ends, time: Duration) -> Figures {
    let free = TcpListener::bind("127.0.0.1:0").and_then(|it| it.local_addr()).expect("a port");
    let far = open("listen/endpoints", &free.to_string());
    let near = open("connect/endpoints", &free.to_string());
    let publish = |session: &Session, name: &'static str| {
        let publisher =
            session.declare_publisher(name).congestion_control(CongestionControl::Block);
        publisher.wait().expect("the session is open")
    };
    let messages = far.declare_subscriber("messages").wait().expect("the session is open");
    let answers = near.declare_subscriber("answers").wait().expect("the session is open");
    let (to_far, to_near) = (publish(&near, "messages"), publish(&far, "answers"));
    std::thread::spawn(move || {
        while let Ok(sample) = messages.recv() {
            let message = sample.payload().to_bytes();
            if message[0] == 0xff && to_near.put(message.into_owned()).wait().is_err() {
                break;
            }
        }
    });
    // The subscriptions take a moment to be known.
    let ask = || {
        to_far.put(vec![0xff; SIZE]).wait().expect("the session is open");
        answers.recv_timeout(Duration::from_millis(100)).is_ok_and(|answer| answer.is_some())
    };
    while !ask() {}
    while answers.recv_timeout(Duration::from_millis(100)).is_ok_and(|late| late.is_some()) {}

    let (done, figures) = channel();
    let (began, mut sent) = (Instant::now(), 0);
    while began.elapsed() < time {
        for number in 0..BATCH {
            to_far.put(vec![number as u8 & 0x7f; SIZE]).wait().expect("the session is open");
        }
        sent += BATCH;
    }
    while !ask() {}
    let rate = sent as f64 / began.elapsed().as_secs_f64();
    let mut times = Vec::with_capacity(round_trips(time));
    for _ in 0..round_trips(time) {
        let began = Instant::now();
        ask();
        times.push(began.elapsed());
    }
    done.send(Figures { rate, round_trip: median_time(times) }).ok();
    figures.recv().expect("it was sent")
}
