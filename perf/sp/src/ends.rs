//! What the two processes of a measurement do. The one that binds prints the figure.

use std::time::{Duration, Instant};
use std::{process, thread};

use crate::libraries::{End, Result, Role};

/// An end gives up this long after its measurement should have ended.
const PATIENCE: Duration = Duration::from_secs(20);

pub(crate) fn run(mut end: Box<dyn End>, role: Role, size: usize, time: Duration) -> Result<()> {
    println!("ready");
    let watchdog = thread::spawn(move || {
        thread::sleep(2 * time + PATIENCE);
        process::exit(1)
    });
    let body = vec![7; size];
    let measure = match role {
        Role::Pull => rate,
        Role::Req => round_trip,
        Role::Push => loop {
            end.send(&body)?;
        },
        Role::Rep => loop {
            end.recv()?;
            end.send(&body)?;
        },
    };
    measure(&mut *end, &body, time / 4)?; // connects, and warms up
    println!("{}", measure(&mut *end, &body, time)?);
    // The socket stays open until the parent has ended the client.
    watchdog.join().map_err(|_| "the watchdog panicked".into())
}

/// Returns thousands of messages a second.
fn rate(end: &mut dyn End, body: &[u8], time: Duration) -> Result<f64> {
    end.recv()?;
    let (began, mut count) = (Instant::now(), 0_u32);
    while count % 64 != 0 || began.elapsed() < time {
        assert_eq!(end.recv()?, body.len());
        count += 1;
    }
    Ok(f64::from(count) / began.elapsed().as_secs_f64() / 1e3)
}

/// Returns the median in microseconds.
fn round_trip(end: &mut dyn End, body: &[u8], time: Duration) -> Result<f64> {
    let (began, mut trips) = (Instant::now(), Vec::new());
    while trips.is_empty() || began.elapsed() < time {
        let sent = Instant::now();
        end.send(body)?;
        assert_eq!(end.recv()?, body.len());
        trips.push(sent.elapsed().as_secs_f64() * 1e6);
    }
    Ok(gauge::median(trips))
}
