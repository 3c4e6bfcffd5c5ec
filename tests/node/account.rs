//! Each accepted message is handled or undelivered, exactly, and the subscriber is told of each gap at its place.

use std::sync::mpsc;
use std::time::Duration;

use bytes::Bytes;
use mainspring::node::{Ended, Gap, ReachedError, Topic, Undeliverable};
use mainspring::supervise::{Child, Kept, Supervisor};
use mainspring::{Engine, Event, Receiver};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use super::support::{LONG, Nodes, connect, done, messages_of, pair, read_to_end, until};

/// The next message or gap.
fn next<T: Send + 'static>(receiver: &mut Receiver<T>) -> Result<T, Gap> {
    loop {
        match receiver.recv_event_timeout(LONG).unwrap() {
            Event::Message(_, message) => return Ok(message),
            Event::Notice(_, notice) => return Err(notice.get::<Gap>().unwrap().clone()),
            _ => {}
        }
    }
}

/// 1 and 2 cannot be serialized, 3 and 4 cannot be deserialized. The even ones panic.
#[derive(Clone, Debug, PartialEq)]
struct Fragile(u32);

impl Serialize for Fragile {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        assert_ne!(self.0, 2);
        if self.0 == 1 { Err(ser::Error::custom("not 1")) } else { out.serialize_u32(self.0) }
    }
}

impl<'de> Deserialize<'de> for Fragile {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let number = u32::deserialize(input)?;
        assert_ne!(number, 4);
        if number == 3 { Err(de::Error::custom("not 3")) } else { Ok(Self(number)) }
    }
}

#[test]
fn a_bad_message_comes_back_alone_and_leaves_a_gap() {
    let (here, there) = pair();
    let (topic, mut receiver) = connect::<Fragile>(&here, &there);
    let (mut undelivered, mut sender) = (topic.undelivered(), topic.broadcaster());
    let seqs: Vec<_> = (0..6).map(|it| sender.send_stamped(Fragile(it)).unwrap()).collect();

    assert_eq!(next(&mut receiver), Ok(Fragile(0)));
    for number in 1..5 {
        let gap = next(&mut receiver).unwrap_err();
        assert_eq!((&gap.node, gap.count), (here.id(), Some(1)));
        assert_eq!(matches!(gap.reason, Undeliverable::NotDecodable(_)), number > 2);
        let back = undelivered.recv_timeout(LONG).unwrap().1;
        assert_eq!((back.message, back.reason), (Fragile(number), gap.reason));
        assert_eq!(back.seq, Some(seqs[number as usize]));
    }
    assert_eq!(next(&mut receiver), Ok(Fragile(5)));
    assert_eq!((receiver.missed(), receiver.try_recv().ok()), (4, None));

    let remote = there.topic::<Fragile>("messages").unwrap();
    let reached = |seq| done(remote.reached(&receiver, here.id(), seq));
    assert!(reached(seqs[0]).is_ok() && reached(seqs[5]).is_ok());
    assert_eq!(reached(seqs[3]), Err(ReachedError::Interrupted));
    assert!(!done(here.leave(LONG)));
    assert_eq!(topic.stats().undelivered, 4);
}

#[test]
fn each_way_to_receive_messages_passes_over_gaps() {
    type Read = fn(Receiver<Bytes>) -> usize;
    let ways: [Read; 6] = [
        |mut rx| rx.messages().count(),
        |mut rx| std::iter::from_fn(|| rx.handle_batch(9, |_, _| ()).ok()).sum(),
        |mut rx| std::iter::from_fn(|| rx.recv_ref().ok().map(drop)).count(),
        |mut rx| std::iter::from_fn(|| smol::block_on(rx.recv_async()).ok()).count(),
        |rx| rx.map(drop).messages().count(),
        |mut rx| {
            let mut count = 0;
            rx.catch_up(mainspring::Seq::new(1 << 40), |_, _| count += 1).unwrap_err();
            count
        },
    ];
    let (here, there) = pair();
    let remote = there.topic_options().message_max(1).open::<Bytes>("messages").unwrap();
    for (way, read) in ways.into_iter().enumerate() {
        let (topic, receiver) = connect::<Bytes>(&here, &there);
        // More gaps than a link places at once, also at both ends.
        let lines = ["long", "a", "long"].repeat(1000).into_iter().map(Bytes::from);
        topic.broadcaster().send_batch(lines).unwrap();
        let drained = remote.drain(&receiver);
        assert_eq!(read(receiver), 1000, "way {way}");
        done(drained);
    }
}

#[test]
fn handled_jobs_stay_handled_whatever_else_the_engine_carries() {
    let (here, there) = pair();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    let remote = there.topic::<u32>("messages").unwrap();
    let (mut undelivered, mut sender) = (topic.undelivered(), topic.broadcaster());
    receiver.stage();
    for first in (0..300).step_by(4) {
        sender.send_batch(first..first + 4).unwrap();
        done(remote.reached(&receiver, here.id(), sender.stamped().unwrap())).unwrap();
        there.engine().marker().mark().unwrap();
    }
    let (seq, _) = receiver.messages().nth(149).unwrap();
    receiver.handled(seq);
    drop(receiver);
    done(topic.flush()).unwrap_err();
    assert_eq!(messages_of(&mut undelivered), Vec::from_iter(150..300));
}

#[test]
fn a_pool_acknowledges_exactly_the_finished_jobs() {
    for is_stage in [false, true] {
        let (here, there) = pair();
        let (topic, mut receiver) = connect::<u32>(&here, &there);
        if is_stage {
            receiver.stage();
        }
        let (inbox, (ended, ends)) = (Kept::new(receiver).redeliver(0), mpsc::channel());
        let worker = Child::thread("worker", move |cx| {
            let mut unfinished = Vec::new();
            while let Ok(job) = inbox.lend(&cx) {
                match *job {
                    2 | 7 => unfinished.push(job),
                    5 => drop(job),
                    _ => _ = job.done(),
                }
                ended.send(()).unwrap();
            }
            Ok::<(), String>(())
        });
        let _pool = Supervisor::pool("pool", 3, worker).start_blocking().unwrap();
        let (mut undelivered, mut sender) = (topic.undelivered(), topic.broadcaster());
        sender.send_batch(0..2).unwrap();
        done(topic.flush()).unwrap();
        sender.send_batch(2..10).unwrap();
        (0..10).for_each(|_| ends.recv_timeout(LONG).unwrap());

        let back = undelivered.recv_timeout(LONG).unwrap().1;
        assert_eq!((back.message, back.reason), (5, Undeliverable::SetAside));
        let mut flushed = topic.flush();
        assert!(flushed.wait_timeout(Duration::from_millis(50)).is_none());
        drop(there);
        done(flushed).unwrap_err();
        assert_eq!(messages_of(&mut undelivered), [2, 7]);
    }
}

#[test]
fn a_cancelled_link_reports_what_is_open() {
    let nodes = Nodes::new();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let there = nodes.start("there", &[]);
    let here = nodes.builder("here", &[there.address()]).runtime(runtime.handle().clone());
    let here = here.start(&Engine::new()).unwrap();
    let (topic, _receiver) = connect::<u32>(&here, &there);
    let mut undelivered = topic.undelivered();
    topic.broadcaster().send_batch(0..20_000).unwrap();
    drop(runtime);
    assert!(messages_of(&mut undelivered).into_iter().eq(0..20_000));
    assert!(!done(here.leave(LONG)));
}

#[test]
fn a_stuck_subscriber_hides_no_message_from_the_account_of_another() {
    let (here, there) = pair();
    let (topic, receiver) = connect::<u32>(&here, &there);
    let _stuck = topic.subscribe().unwrap();
    let mut undelivered = topic.undelivered();
    // So many runs that the inbox of the stuck one overflows.
    let mut senders = [(); 3].map(|()| topic.broadcaster());
    for number in 0..3000 {
        senders[number as usize % 3].send_stamped(number).unwrap();
    }
    drop(receiver);
    done(topic.flush()).unwrap_err();
    assert_eq!(messages_of(&mut undelivered), Vec::from_iter(0..3000));
}

#[test]
fn a_removed_subscriber_learns_how_much_it_lacks() {
    let removals: [fn(&Topic<u32>) -> bool; 2] = [
        |topic| topic.remove(&topic.subscribers()[0].address),
        |topic| topic.group().remove(&topic.subscribers()[0].address),
    ];
    for remove in removals {
        let nodes = Nodes::new();
        let there = nodes.start("there", &[]);
        let here = nodes.builder("here", &[there.address()]).unhandled_max(1);
        let here = here.start(&Engine::new()).unwrap();
        let (topic, mut receiver) = connect::<u32>(&here, &there);
        let (mut undelivered, mut sender) = (topic.undelivered(), topic.broadcaster());
        sender.send(0).unwrap();
        assert_eq!(next(&mut receiver), Ok(0));
        sender.send_batch(1..500).unwrap();
        assert!(remove(&topic));
        done(topic.flush()).unwrap_err();
        assert_eq!(messages_of(&mut undelivered), Vec::from_iter(0..500));

        let gap = next(&mut receiver).unwrap_err();
        assert_eq!((gap.count, gap.reason), (Some(499), Undeliverable::Ended(Ended::Removed)));
        assert!(read_to_end(&mut receiver).is_empty());
    }
}

#[test]
fn a_dropped_publisher_tells_the_size_of_the_gap() {
    let (here, there) = pair();
    let (topic, mut receiver) = connect::<u32>(&here, &there);
    topic.broadcaster().send_batch(0..5000).unwrap();
    drop(here);
    drop(there);
    let got = read_to_end(&mut receiver).len() as u64;
    assert!(got < 5000);
    assert_eq!((got + receiver.missed(), topic.stats().undelivered), (5000, 5000));
}

#[test]
fn a_flush_fails_once_for_each_handle_that_has_not_heard_of_a_loss() {
    let (here, there) = pair();
    let (topic, inbox) = connect::<u32>(&here, &there);
    let earlier = topic.clone();
    topic.publisher().send(7).unwrap();
    drop(inbox);
    until(|| topic.stats().undelivered == 1);

    let flush = |topic: &Topic<u32>| done(topic.flush()).map_err(|it| it.undelivered);
    assert_eq!(flush(&here.topic("messages").unwrap()), Err(1), "no flush has told it yet");
    assert_eq!([&earlier, &earlier, &topic.clone()].map(flush), [Err(1), Ok(()), Ok(())]);
}
