//! Programs with services, pools and feeds. Each build has its own copy of them.

use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{AskError, Gap, Node};
use mainspring::{Engine, Event};

use crate::process::{LONG, Outcome, expect};
use crate::typed::{Order, order};

const ANSWERED: u64 = 1000;

pub(crate) fn run(program: &str) -> Outcome {
    match program {
        "request" => request(),
        "serve" => serve(),
        "hold" => hold(1),
        "hold-many" => hold(64),
        "limit" => limit(),
        "pause" => pause(),
        _ => Err(format!("there is no program {program}").into()),
    }
}

/// The answer is the next order, or the error of an application.
type Answer = Result<Order, String>;

fn answer_to(number: u64) -> Answer {
    if number.is_multiple_of(7) { Err(format!("no {number}")) } else { Ok(order(number + 1)) }
}

fn read_line() -> Outcome<String> {
    Ok(std::io::stdin().lines().next().ok_or("no input")??)
}

/// Checks the answers to many requests. The server drops the next one, and holds the last one until it is abandoned.
fn request() -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let service = node.service::<Order, Answer>("orders")?;
    service.wait_for_servers(1).wait()?;
    let asks: Vec<_> = (0..ANSWERED).map(|number| service.ask(order(number))).collect();
    for (number, ask) in (0..).zip(asks) {
        expect(ask.wait()?, answer_to(number))?;
    }

    expect(matches!(service.ask(order(0)).wait(), Err(AskError::Unanswered { .. })), true)?;
    let abandoned = service.ask(order(0));
    read_line()?;
    drop(abandoned);
    // The server answers this one when it has seen the abandoned one close.
    expect(service.ask(order(1)).wait()?, answer_to(1))?;
    expect(node.leave(LONG).wait(), true)
}

/// The other side of [`request`].
fn serve() -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let mut inbox = node.service::<Order, Answer>("orders")?.serve()?;
    for number in 0..ANSWERED {
        let (_, (request, reply)) = inbox.recv_timeout(LONG)?;
        expect(request, order(number))?;
        expect(reply.send(answer_to(number)).is_ok(), true)?;
    }

    drop(inbox.recv_timeout(LONG)?);
    let (_, (_, held)) = inbox.recv_timeout(LONG)?;
    println!("holds a request");
    let (_, (_, last)) = inbox.recv_timeout(LONG)?;
    while !held.is_closed() {
        std::thread::yield_now();
    }
    drop(held);
    expect(last.send(answer_to(1)).is_ok(), true)?;

    std::io::stdin().lines().for_each(drop);
    expect(node.leave(LONG).wait(), true)
}

/// A worker that prints one job. After a line of input, it drops its receiver, and has not finished the job.
fn hold(prefetch: usize) -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let topic = node.topic::<Bytes>("t")?;
    let mut worker =
        topic.subscribe_options().pool("workers").prefetch(prefetch).open_deliveries()?;
    println!("{}", String::from_utf8_lossy(&worker.recv_timeout(LONG)?.1.message));
    read_line()?;
    drop(worker);
    std::io::stdin().lines().for_each(drop);
    Ok(())
}

/// Publishes two jobs with a time limit, and leaves at the end of its input.
fn limit() -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let topic = node.topic_options().job_timeout(Duration::from_secs(2)).open::<Bytes>("t")?;
    let mut publisher = topic.publisher();
    ["long", "second"].into_iter().try_for_each(|job| publisher.send(job.into()))?;
    std::io::stdin().lines().for_each(drop);
    expect(node.leave(LONG).wait(), true)
}

/// A subscriber that begins to read when its input says how many lines were sent. Prints how many it has missed.
fn pause() -> Outcome {
    let node = Node::builder().start(&Engine::new())?;
    let mut subscriber = node.topic::<Bytes>("t")?.subscribe()?;
    let sent: u64 = read_line()?.parse()?;

    let mut received = 0;
    let mut missed = 0;
    while received + missed < sent {
        match subscriber.recv_event_timeout(LONG)? {
            Event::Message(..) => received += 1,
            Event::Notice(_, notice) => {
                missed += notice.get::<Gap>().and_then(|gap| gap.count).ok_or("no count")?;
            }
            _ => {}
        }
    }
    expect(received + missed, sent)?;
    expect(subscriber.try_recv().is_err(), true)?; // so the last message is handled, too
    println!("{missed}");
    std::io::stdin().lines().for_each(drop);
    expect(node.leave(LONG).wait(), true)
}
