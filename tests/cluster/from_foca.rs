//! A runtime that was written for foca 2.0, with changed imports. It uses what foca's users have: the three functions,
//! all notifications, and timers in a heap.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::{Duration, Instant};

use mainspring::cluster::{
    Config, Event, Membership, Notification, OwnedNotification, Runtime, Timer,
};

#[derive(Default)]
struct Accumulated {
    notifications: Vec<OwnedNotification<String>>,
    to_send: Vec<(String, Vec<u8>)>,
    to_schedule: BinaryHeap<Reverse<(Duration, Timer<String>)>>,
}

impl Runtime<String> for Accumulated {
    fn notify(&mut self, notification: Notification<'_, String>) {
        self.notifications.push(notification.to_owned());
    }

    fn send_to(&mut self, to: String, data: &[u8]) {
        self.to_send.push((to, data.into()));
    }

    fn submit_after(&mut self, event: Timer<String>, after: Duration) {
        self.to_schedule.push(Reverse((after, event)));
    }
}

fn describe(notification: &OwnedNotification<String>) -> String {
    match notification {
        OwnedNotification::MemberUp(id) => format!("{id} is up"),
        OwnedNotification::MemberDown(id) => format!("{id} is down"),
        OwnedNotification::Rename(old, new) => format!("{old} is {new} now"),
        OwnedNotification::Active => "active".into(),
        OwnedNotification::Idle => "idle".into(),
        OwnedNotification::Defunct => "defunct".into(),
        OwnedNotification::Rejoin(id) => format!("back as {id}"),
    }
}

/// Goal: such a runtime compiles and works. Method: two members join, and one leaves.
#[test]
fn a_runtime_for_foca_works() {
    let mut runtime = Accumulated::default();
    let [mut ada, mut bob] =
        ["ada", "bob"].map(|id| Membership::new(id.to_owned(), Config::lan(), 1).with_life(1));
    let deliver = |runtime: &mut Accumulated, ada: &mut Membership<_>, bob: &mut Membership<_>| {
        while let Some((to, data)) = runtime.to_send.pop() {
            let member = if to == "ada" { &mut *ada } else { &mut *bob };
            member.handle_data(&data, runtime).unwrap();
        }
    };
    ada.announce("bob".into(), &mut runtime);
    deliver(&mut runtime, &mut ada, &mut bob);
    let Reverse((_, timer)) = runtime.to_schedule.pop().unwrap();
    ada.handle_timer(timer, &mut runtime);
    bob.leave(&mut runtime);
    deliver(&mut runtime, &mut ada, &mut bob);
    let told: Vec<_> = runtime.notifications.iter().map(describe).collect();
    assert_eq!(
        told,
        ["ada is up", "active", "bob is up", "active", "bob is down", "idle", "defunct"]
    );
}

/// Goal: a reference and a trait object are runtimes. Method: a runtime with all six functions counts their calls.
#[test]
fn a_reference_and_a_trait_object_pass_every_call_on() {
    struct Calls(Vec<&'static str>, Instant);

    impl Runtime<u32> for Calls {
        fn notify(&mut self, _: Notification<'_, u32>) {
            self.0.push("notify");
        }
        fn send_to(&mut self, _: u32, _: &[u8]) {
            self.0.push("send_to");
        }
        fn submit_after(&mut self, _: Timer<u32>, _: Duration) {
            self.0.push("submit_after");
        }
        fn now(&self) -> Instant {
            self.1
        }
        fn send_stream(&mut self, _: u32, _: &[u8]) {
            self.0.push("send_stream");
        }
        fn notify_more(&mut self, _: Event<'_, u32>) {
            self.0.push("notify_more");
        }
    }

    fn by_value(mut runtime: impl Runtime<u32>) -> Instant {
        runtime.notify(Notification::Idle);
        runtime.send_to(2, &[]);
        runtime.notify_more(Event::Left { confirmed: 0 });
        runtime.now()
    }

    let time = Instant::now() + Duration::from_secs(3600);
    let mut calls = Calls(Vec::new(), time);
    assert_eq!(by_value(&mut calls), time);
    let object: &mut dyn Runtime<u32> = &mut calls;
    Membership::new(1, Config::lan(), 1).announce(2, object);
    assert_eq!(calls.0, ["notify", "send_to", "notify_more", "send_stream", "submit_after"]);
}

/// Goal: timers and notifications can wait in a queue of bytes. Method: they go through JSON and postcard.
#[cfg(feature = "serde")]
#[test]
fn timers_and_notifications_are_serialized() {
    let mut runtime = Accumulated::default();
    Membership::new("ada".to_owned(), Config::lan(), 1).announce("bob".into(), &mut runtime);
    let Reverse((_, timer)) = runtime.to_schedule.pop().unwrap();
    assert_eq!(postcard::from_bytes(&postcard::to_vec(&timer).unwrap()), Ok(timer));

    let notification = Notification::Rename(&1, &2);
    let json = serde_json::to_string(&notification).unwrap();
    assert_eq!(json, serde_json::to_string(&notification.to_owned()).unwrap());
    assert_eq!(notification.to_owned(), serde_json::from_str(&json).unwrap());
}
