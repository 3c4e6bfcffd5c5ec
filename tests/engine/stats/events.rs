//! The feature `tracing`: which events a subscriber gets, in which order, and that it may use the engine.

mod every_send;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::mpsc::{Receiver as Told, Sender as Tell, channel};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

use crate::support::to_the_end;
use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine, Follower, Receiver, Sender, Stats, parts};
use parking_lot::Mutex;
use tracing::dispatcher::with_default;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

/// An event as the subscriber got it.
#[derive(Clone, Debug, Default)]
struct Seen {
    level: Option<Level>,
    fields: BTreeMap<&'static str, String>,
}

impl Seen {
    fn get(&self, field: &str) -> &str {
        self.fields.get(field).map_or("-", String::as_str)
    }

    /// Whether it is this event, of this receiver.
    fn is(&self, message: &str, of: u64) -> bool {
        self.get("message") == message && self.get("id") == of.to_string()
    }
}

impl Visit for Seen {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.fields.insert(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.fields.insert(field.name(), value.to_owned());
    }
}

/// A subscriber that writes down the events of the engine, up to a level, and then calls a hook.
struct Watch {
    most: Level,
    tell: Mutex<Tell<Seen>>,
    act: Box<dyn Fn() + Send + Sync>,
}

impl Subscriber for Watch {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == "mainspring" && *metadata.level() <= self.most
    }

    fn event(&self, event: &Event<'_>) {
        let mut seen = Seen { level: Some(*event.metadata().level()), ..Seen::default() };
        event.record(&mut seen);
        self.tell.lock().send(seen).ok();
        (self.act)();
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        unreachable!("the engine has no spans")
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

fn watch(most: Level, act: impl Fn() + Send + Sync + 'static) -> (Dispatch, Told<Seen>) {
    static ANOTHER: OnceLock<Dispatch> = OnceLock::new();
    let (tell, told) = channel();
    // With a single subscriber, `tracing` asks that of the first thread that reaches an event whether it is wanted, and
    // that thread may have none. With two subscribers it asks all.
    ANOTHER.get_or_init(|| {
        let (most, tell) = (Level::ERROR, Mutex::new(channel().0));
        Dispatch::new(Watch { most, tell, act: Box::new(|| ()) })
    });
    (Dispatch::new(Watch { most, tell: Mutex::new(tell), act: Box::new(act) }), told)
}

/// The next event with this message.
fn next(told: &Told<Seen>, message: &str) -> Seen {
    loop {
        let seen = told.recv().expect("a further event comes");
        if seen.get("message") == message {
            return seen;
        }
    }
}

fn small() -> Engine {
    Engine::builder().capacity(1).inbox(1).build().unwrap()
}

/// Goal: joins and leaves are reported in the order in which they happen, with the names of the ends. Method: one end
/// of each kind, on one thread.
#[test]
fn joins_and_leaves_are_reported_in_order() {
    let (dispatch, told) = watch(Level::TRACE, || ());
    with_default(&dispatch, || {
        let engine = Engine::builder().drive(Drive::manual(|| {})).build().unwrap();
        let (tx, rx) = engine.options::<u8>().name("orders").channel().unwrap();
        let nameless = engine.receiver::<u8>();
        let another = tx.new_lane();
        let outbox = engine.named_outbox("router");
        let group = engine.options::<u8>().name("quotes").group().unwrap();
        let member = group.subscribe();
        group.join(&rx.address()).unwrap();
        group.join(&rx.address()).unwrap();
        let broadcaster = another.into_broadcaster(&group).unwrap();
        group.remove(&member.address());
        group.leave(&member.address());
        let ids = [&rx, &nameless, &member].map(|rx| rx.address().id().to_string());
        let [of_orders, of_nameless, of_member] = ids.each_ref().map(String::as_str);
        let of_router = outbox.id().to_string();
        drop((broadcaster, outbox, tx, nameless, rx));
        let orphan = engine.sender(&member.address()).unwrap();
        drop(member);
        // Its receiver is gone, so the clone never joins, and does not leave.
        drop(orphan.new_lane());
        let seen: Vec<_> = told.try_iter().collect();
        assert!(seen.iter().all(|seen| seen.level == Some(Level::DEBUG)));
        let fields = ["message", "kind", "receiver", "id", "group", "outbox"];
        let seen: Vec<_> = seen.iter().map(|seen| fields.map(|field| seen.get(field))).collect();
        let orders = |what, kind| [what, kind, "orders", of_orders, "-", "-"];
        let quotes = |what, kind| [what, kind, "quotes", of_member, "-", "-"];
        let feed = |what| [what, "broadcaster", "-", "-", "quotes", "-"];
        let router = |what| [what, "outbox", "-", &of_router, "-", "router"];
        assert_eq!(
            seen,
            [
                orders("joined", "receiver"),
                orders("joined", "sender"),
                ["joined", "receiver", "-", of_nameless, "-", "-"],
                orders("joined", "sender"),
                router("joined"),
                quotes("joined", "receiver"),
                ["joined", "member", "quotes", of_member, "quotes", "-"],
                ["joined", "member", "orders", of_orders, "quotes", "-"],
                feed("joined"),
                orders("left", "sender"),
                ["left", "member", "quotes", of_member, "quotes", "-"],
                feed("left"),
                router("left"),
                orders("left", "sender"),
                ["left", "receiver", "-", of_nameless, "-", "-"],
                orders("left", "receiver"),
                quotes("joined", "sender"),
                quotes("left", "receiver"),
            ]
        );
        drop(orphan);
        assert!(told.try_iter().next().unwrap().fields["kind"] == "sender");
    });
}

/// Goal: forwarders are reported, too. Method: one to a receiver, one to a group.
#[test]
fn forwarders_are_reported() {
    let (dispatch, told) = watch(Level::DEBUG, || ());
    with_default(&dispatch, || {
        let follower = Follower::new();
        let (forwarder, rx) = follower.options::<u8>().name("orders").channel().unwrap();
        let group = follower.options::<u8>().name("quotes").group().unwrap();
        drop((group.forwarder(), forwarder, rx));
    });
    drop(dispatch);
    let seen: Vec<_> = told.iter().collect();
    let fields = ["message", "kind", "receiver", "group"];
    let seen: Vec<_> = seen.iter().map(|seen| fields.map(|field| seen.get(field))).collect();
    assert_eq!(
        seen,
        [
            ["joined", "receiver", "orders", "-"],
            ["joined", "forwarder", "orders", "-"],
            ["joined", "forwarder", "-", "quotes"],
            ["left", "forwarder", "-", "quotes"],
            ["left", "forwarder", "orders", "-"],
            ["left", "receiver", "orders", "-"],
        ]
    );
}

/// Sends by `send` until the subscriber reports that this waits, and that it waits for long. Then receives what is
/// there, until the subscriber reports that the sender has gone on.
fn stalls(
    of: u64,
    send: impl FnOnce() + Send + 'static,
    receive: impl FnOnce() + Send + 'static,
) -> [Seen; 3] {
    let (dispatch, told) = watch(Level::DEBUG, || ());
    let sends = thread::spawn(move || with_default(&dispatch, send));
    let waits = next(&told, "waits for a slot");
    let slow = next(&told, "slow receiver");
    receive();
    let goes_on = next(&told, "has a slot");
    sends.join().unwrap();
    for seen in [&waits, &slow, &goes_on] {
        assert_eq!(seen.get("id"), of.to_string(), "{seen:?}");
    }
    assert_eq!([&waits, &slow, &goes_on].map(|seen| seen.level.unwrap()), {
        [Level::DEBUG, Level::WARN, Level::DEBUG]
    });
    [waits, slow, goes_on]
}

/// Goal: a sender reports that it will park, a slow receiver is reported while it is slow, and then how long it took.
/// Method: a lane of one, whose receiver reads when the warning has come; times only have to fit together.
#[test]
fn a_stall_is_reported_from_beginning_to_end() {
    to_the_end(|| {
        let engine = small();
        let (mut tx, mut rx) = engine.options().name("orders").channel().unwrap();
        let of = rx.address().id();
        let send = move || (0..2).for_each(|n| tx.send(n).unwrap());
        let seen = stalls(of, send, move || assert_eq!(rx.messages().count(), 2));
        assert!(seen.iter().all(|seen| seen.get("receiver") == "orders"), "{seen:?}");
        let [waits, slow, goes_on] = seen.map(|seen| seen.get("waited_ns").parse::<u64>().ok());
        assert!(waits.is_none() && slow.is_some() && goes_on >= slow);
    });
}

/// Goal: no receiver is reported as slow before a sender has been parked for 100 ms. Method: a hook keeps the sender
/// busy before it parks.
#[test]
fn no_receiver_is_slow_before_its_time() {
    to_the_end(|| {
        // The sleep is the hook's work, not a wait for an event: it delays the sender on its way to parking.
        let drive = Drive::manual(|| thread::sleep(Duration::from_millis(2)));
        let engine = Engine::builder().capacity(1).drive(drive).build().unwrap();
        let (mut tx, rx) = engine.channel();
        let (dispatch, told) = watch(Level::WARN, || ());
        let sends = thread::spawn(move || {
            with_default(&dispatch, || {
                tx.send(0).unwrap();
                tx.send(1).unwrap_err();
            });
        });
        let waited_ns: u64 = next(&told, "slow receiver").get("waited_ns").parse().unwrap();
        drop(rx);
        sends.join().unwrap();
        assert!(waited_ns >= 100_000_000, "{waited_ns}");
    });
}

/// Goal: a blocked broadcaster reports the slowest member. Method: a broadcaster whose lane is full, and two members,
/// one of which has read.
#[test]
fn a_blocked_broadcaster_names_the_slowest_member() {
    to_the_end(|| {
        let group = small().group();
        let (mut fast, mut slow) = (group.subscribe(), group.subscribe());
        let mut all = group.broadcaster();
        all.send_stamped(0).unwrap();
        fast.recv().unwrap();
        let of = slow.address().id();
        stalls(of, move || all.send(1).unwrap(), move || assert_eq!(slow.messages().count(), 2));
    });
}

/// Goal: a blocked outbox reports the receiver that it waits for. Method: lanes of one message; one of two receivers
/// has an unread message of another sender, and the outbox sends it three more.
#[test]
fn a_blocked_outbox_names_the_receiver_of_its_full_lane() {
    to_the_end(|| {
        let engine = small();
        let (mut held, _other) = (engine.receiver(), engine.receiver::<u8>());
        let mut out = engine.outbox();
        let target = out.add(&held.address()).unwrap();
        let mut tx = engine.sender(&held.address()).unwrap();
        tx.send_stamped(0).unwrap();
        let of = held.address().id();
        let send = move || (1..4).for_each(|n| out.send(target, n).unwrap());
        let receive = move || {
            drop(tx);
            assert_eq!(held.messages().count(), 4);
        };
        stalls(of, send, receive);
    });
}

/// Goal: a blocked message by key reports the member that it is for. Method: a group of two, of which one does not
/// read.
#[test]
fn a_blocked_message_by_key_names_its_member() {
    to_the_end(|| {
        let engine = small();
        let group = engine.group();
        let mut members = [group.subscribe(), group.subscribe()];
        let mut out = engine.outbox();
        let shares = out.add_group(&group).unwrap();
        out.send_keyed(shares, "key", 0).unwrap();
        out.stamped().unwrap();
        let chosen = members.iter().position(|rx| !rx.is_empty()).unwrap();
        let of = members[chosen].address().id();
        let send = move || out.send_keyed(shares, "key", 1).unwrap();
        stalls(of, send, move || assert_eq!(members[chosen].messages().count(), 2));
    });
}

/// Goal: a wait that ends without a free slot is reported. Method: one that times out, and one whose receiver goes.
#[test]
fn a_wait_without_a_free_slot_is_reported() {
    to_the_end(|| {
        let engine = small();
        let (mut tx, rx) = engine.channel();
        let of = rx.address().id();
        let (dispatch, told) = watch(Level::DEBUG, || ());
        let sends = thread::spawn(move || {
            with_default(&dispatch, || {
                tx.send(0).unwrap();
                assert!(tx.send_timeout(1, Duration::from_millis(1)).unwrap_err().is_timeout());
                assert!(tx.send(2).is_err());
            });
        });
        let in_order = |message| assert!(told.recv().unwrap().is(message, of));
        in_order("waits for a slot");
        in_order("waits no longer");
        in_order("waits for a slot");
        drop(rx);
        in_order("waits no longer");
        sends.join().unwrap();
        assert!(told.iter().next().is_none());
    });
}

/// Goal: a subscriber gets only the levels that it asked for. Method: a subscriber for errors alone, and a stall.
#[test]
fn a_subscriber_gets_only_the_levels_that_it_asked_for() {
    to_the_end(|| {
        let engine = small();
        let (mut tx, mut rx) = engine.channel();
        let (dispatch, told) = watch(Level::ERROR, || ());
        let sends = thread::spawn(move || {
            with_default(&dispatch, || (0..9).for_each(|n| tx.send(n).unwrap()));
        });
        assert_eq!(rx.messages().count(), 9);
        sends.join().unwrap();
        assert_eq!(told.iter().count(), 0);
    });
}

/// Goal: an engine that closes because a pass has panicked reports that once, and the subscriber may query the engine
/// then. Method: a simulated panic, while a sender is parked.
#[test]
fn the_end_of_an_engine_is_reported() {
    to_the_end(|| {
        let engine = small();
        let asked: Arc<OnceLock<Stats>> = Arc::default();
        let (asks, answer) = (engine.clone(), asked.clone());
        let (dispatch, told) = watch(Level::ERROR, move || {
            answer.set(asks.stats()).expect("it is told once");
        });
        with_default(&dispatch, || parts::poison(&engine));
        parts::poison(&engine);
        drop(dispatch);
        let seen: Vec<_> = told.iter().collect();
        assert_eq!(seen.len(), 1, "{seen:?}");
        assert_eq!(seen[0].get("message"), "closed: a pass has panicked");
        assert_eq!(seen[0].level, Some(Level::ERROR));
        assert!(asked.get().is_some());
    });
}

/// Goal: a subscriber may use the engine in any way: it is never called where that would deadlock. Method: with each
/// event it sends and waits for the number, joins and leaves, asks for a report and passes; beside senders that stall,
/// and members and receivers that come and go.
#[test]
fn a_subscriber_may_use_the_engine() {
    to_the_end(|| {
        let engine = small();
        let (log, mut logged) = engine.channel::<u64>();
        let log: Mutex<Sender<u64>> = Mutex::new(log);
        let reader = thread::spawn(move || {
            let (mut count, mut last) = (0, 0);
            for (_, n) in logged.messages() {
                count += 1;
                last = n;
            }
            (count, last)
        });
        let used = engine.clone();
        let (dispatch, told) = watch(Level::TRACE, move || {
            {
                let mut log = log.lock();
                log.send_stamped(used.clock().now().get()).unwrap();
            }
            let (mut tx, mut rx) = used.channel::<u8>();
            tx.send(1).unwrap();
            rx.recv().unwrap();
            let group = used.group::<u8>();
            group.join(&rx.address()).unwrap();
            assert!(!used.stats().receivers.is_empty());
            used.pass();
        });
        let work = {
            let (engine, dispatch) = (engine.clone(), dispatch.clone());
            move || {
                let (mut tx, mut rx): (Sender<u32>, Receiver<u32>) = engine.channel();
                // This sender keeps the receiver open until it has other sources.
                let open = tx.new_lane();
                let group = engine.group();
                group.join(&rx.address()).unwrap();
                let inner = dispatch.clone();
                let sends = thread::spawn(move || {
                    with_default(&inner, move || (0..50).for_each(|n| tx.send(n).unwrap()));
                });
                let (address, inner) = (rx.address(), dispatch.clone());
                let reads = thread::spawn(move || {
                    with_default(&inner, move || rx.messages().for_each(drop));
                });
                let mut feed = group.broadcaster();
                let mut out = engine.outbox();
                let target = out.add(&address).unwrap();
                drop(open);
                for n in 0..10 {
                    let mut member = group.subscribe();
                    feed.send_stamped(n).unwrap();
                    out.send(target, n).unwrap();
                    member.recv().unwrap();
                    group.remove(&member.address());
                }
                drop((feed, out));
                sends.join().unwrap();
                reads.join().unwrap();
            }
        };
        let workers = [work.clone(), work].map(|work| {
            let dispatch = dispatch.clone();
            thread::spawn(move || with_default(&dispatch, work))
        });
        workers.into_iter().for_each(|worker| worker.join().unwrap());
        drop(dispatch);
        let seen = told.iter().count();
        let (count, last) = reader.join().unwrap();
        assert_eq!(count, seen, "one message for each event");
        assert!(seen >= 2 * 49, "{seen} events");
        assert!(last < engine.clock().now().get());
    });
}

/// Goal: a subscriber that panics at the end of a receiver leaves the engine intact. Method: it panics while a receiver
/// is dropped. The unread messages are dropped all the same, and the sender learns that the receiver has gone.
#[test]
fn a_panic_of_a_subscriber_leaves_the_engine_whole() {
    struct Panics;
    impl Subscriber for Panics {
        fn enabled(&self, metadata: &Metadata<'_>) -> bool {
            metadata.target() == "mainspring"
        }
        fn event(&self, _: &Event<'_>) {
            panic!("the subscriber's");
        }
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            unreachable!("the engine has no spans")
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }
    let engine = Engine::new();
    let (mut tx, rx) = engine.channel();
    let value = Arc::new(());
    tx.send(value.clone()).unwrap();
    let leaves = thread::spawn(move || with_default(&Dispatch::new(Panics), move || drop(rx)));
    assert!(leaves.join().is_err());
    assert_eq!(Arc::strong_count(&value), 1);
    assert!(tx.send(value).is_err());
    let (mut tx, mut rx) = engine.channel();
    tx.send(1).unwrap();
    assert_eq!(rx.recv().unwrap().1, 1);
}
