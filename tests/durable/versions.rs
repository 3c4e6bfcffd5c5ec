//! A later version starts on the folder of an earlier one, whose records keep their rules.

use mainspring::journal::durable::{
    CallError, Context, Durable, Error, Previous, StateMachine, TestMachine,
};
use serde::{Deserialize, Serialize};

use crate::bank::{
    Branch, Event, Input, Slip, add_all, assert_fails, balance, crash, drain, on, open, snapshots,
};
use crate::disk::Simulated;

fn second(disk: &Simulated) -> Durable<Branch> {
    disk.folder().durable(Branch::default).open().unwrap()
}

/// Version 3 has only a balance, and other types of all kinds.
#[derive(Default, Serialize, Deserialize)]
struct Third(i64);

impl StateMachine for Third {
    const SCHEMA: &str = "bank/3";
    type Input = i64;
    type Output = String;
    type Event = u8;

    fn apply(&mut self, factor: i64, _: &mut Context<Self>) -> String {
        self.0 *= factor;
        self.0.to_string()
    }

    fn previous() -> Option<Previous<Self>> {
        Some(
            Previous::new(|branch: Branch| Self(branch.bank.balance))
                .outputs_by_name()
                .events_by_name(),
        )
    }
}

/// Returns the disk of version 1 after a crash.
fn first_life() -> Simulated {
    let disk = Simulated::default();
    let bank = open(&disk);
    bank.call_once("a", Input::Add(5)).unwrap();
    add_all(&bank, [2]);
    crash(bank, &disk)
}

#[test]
fn version_2_starts_after_a_crash_and_has_the_keys_and_events() {
    let disk = first_life();
    let branch = second(&disk);
    assert_eq!(
        branch.call_once("a", Input::Add(99).into()).unwrap(),
        Slip { teller: 0, balance: 5, count: 1 }
    );
    assert_eq!(
        branch.call_once("b", Input::Add(1).into()).unwrap(),
        Slip { teller: 1, balance: 8, count: 3 }
    );
    assert_fails!(branch.call_once("b", Input::Add(2).into()), CallError::KeyReused);
    assert_eq!(drain(&mut branch.events_after(1)), [(2, Event::Added(2)), (3, Event::Added(1))]);

    let disk = crash(branch, &disk);
    let old = on(&disk).open();
    assert_fails!(old, Error::OtherMachine { expected, found } if [expected, found] == ["bank/1", "bank/2"]);
    let branch = second(&disk);
    branch.save().unwrap();
    assert_eq!(branch.read(|it| (it.since, it.bank.balance)).unwrap(), (2, 8));
    assert_eq!((branch.stats().differences, snapshots(&disk).len()), (0, 2));
    drop(branch);
    assert_fails!(on(&disk).open(), Error::OtherMachine { .. });
}

#[test]
fn version_1_can_start_until_version_2_has_recorded() {
    let disk = first_life();
    let branch = second(&disk);
    branch.call_once("a", Input::Add(5).into()).unwrap();
    branch.save().unwrap();
    branch.close().unwrap();

    let bank = open(&disk);
    add_all(&bank, [1]);
    assert_eq!(balance(&bank), 8);
    assert_eq!(second(&crash(bank, &disk)).read(|it| it.since).unwrap(), 3);
}

#[test]
fn version_3_starts_behind_both_and_says_what_it_cannot_read() {
    for has_second in [false, true] {
        let mut disk = first_life();
        if has_second {
            let branch = second(&disk);
            branch.call(Input::Add(3).into()).unwrap();
            disk = crash(branch, &disk);
        }
        let third = disk.folder().durable(Third::default).open().unwrap();
        assert_eq!(third.call(2).unwrap(), if has_second { "20" } else { "14" });
        assert_fails!(third.call_once("a", 5), CallError::Unreadable { .. });
        assert_fails!(third.events_after(0).recv(), Error::Unreadable { number: 1, .. });
        third.save().unwrap();
        assert_eq!(third.stats().differences, 0);
    }
}

#[test]
fn a_later_version_mends_a_state_that_cannot_be_saved() {
    let disk = Simulated::default();
    let bank = open(&disk);
    add_all(&bank, [4]);
    bank.call(Input::Note(crate::bank::Note("spoil".into()))).unwrap();
    assert_fails!(bank.close(), Error::Snapshot { .. });

    let third = disk.folder().durable(Third::default).open().unwrap();
    assert_eq!((third.call(2).unwrap(), snapshots(&disk)), ("8".into(), vec![0]));
    third.close().unwrap();
    assert_eq!(snapshots(&disk), [0, 3]);
}

/// Version 1 counts euros, and the later ones cents. Version 3 forgets to change its schema.
#[derive(Default, Serialize, Deserialize)]
struct Till<const VERSION: usize>(u64);

impl<const VERSION: usize> StateMachine for Till<VERSION> {
    const SCHEMA: &str = ["", "till/1", "till/2", "till/1"][VERSION];
    type Input = u64;
    type Output = u64;
    type Event = u64;

    fn apply(&mut self, paid: u64, cx: &mut Context<Self>) -> u64 {
        self.0 += paid;
        cx.emit(paid);
        self.0
    }

    fn previous() -> Option<Previous<Self>> {
        let to_cents = |euros: u64| euros.checked_mul(100).expect("too many euros");
        let previous = Previous::new(|old: Till<1>| Self(old.0.saturating_mul(100)));
        (VERSION > 1).then(|| previous.outputs(to_cents).events(to_cents))
    }
}

#[test]
fn an_upgrade_converts_each_kept_output_and_event_once() {
    let mut disk = Simulated::default();
    let euros = disk.folder().durable(Till::<1>::default).open().unwrap();
    euros.call_once("in the snapshot", 5).unwrap();
    euros.save().unwrap();
    euros.call_once("in a record", 2).unwrap();
    euros.call_once("too large", u64::MAX / 2).unwrap();
    disk = crash(euros, &disk);

    for saves in [false, true, true] {
        let cents = disk.folder().durable(Till::<2>::default).open().unwrap();
        let repeats =
            ["in the snapshot", "in a record", "new"].map(|key| cents.call_once(key, 0).unwrap());
        assert_eq!(repeats, [500, 700, u64::MAX]);
        assert_fails!(cents.call_once("too large", 0), CallError::Unreadable { cause } if cause.contains("too many"));
        let mut events = cents.events_after(0);
        assert_eq!(
            [(); 4].map(|()| events.recv().ok().flatten()),
            [Some((1, 500)), Some((2, 200)), None, Some((4, 0))]
        );
        if saves {
            assert_eq!(cents.save().unwrap().get(), 6);
        }
        disk = crash(cents, &disk);
    }
}

#[test]
#[should_panic(expected = "two versions have the schema \"till/1\"")]
fn a_version_with_the_schema_of_an_earlier_one_is_refused() {
    assert_fails!(Simulated::default().folder().replay::<Till<3>>(0.into()), Error::Program(_));
    TestMachine::new(Till::<3>(0));
}

/// Answers each call with its order, and emits that.
#[derive(Default, Serialize, Deserialize)]
struct Desk<T>(Option<T>);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Order {
    id: u32,
    limit: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Renamed {
    id: u32,
    price: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Aliased {
    id: u32,
    #[serde(alias = "limit")]
    price: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Retired {
    id: u32,
    #[serde(default, skip_serializing)]
    limit: Option<u32>,
}

macro_rules! desk {
    ($order:ty, $schema:literal, $previous:expr) => {
        impl StateMachine for Desk<$order> {
            const SCHEMA: &str = $schema;
            type Input = u32;
            type Output = $order;
            type Event = $order;

            fn apply(&mut self, _: u32, cx: &mut Context<Self>) -> $order {
                let order = self.0.clone().unwrap_or_default();
                cx.emit(order.clone());
                order
            }

            fn previous() -> Option<Previous<Self>> {
                $previous
            }
        }
    };
}

desk!(Order, "desk/1", None);
desk!(
    Renamed,
    "desk/2",
    Some(Previous::new(|_: Desk<Order>| Self(None)).outputs_by_name().events_by_name())
);
desk!(
    Aliased,
    "desk/2",
    Some(Previous::new(|_: Desk<Order>| Self(None)).outputs_by_name().events_by_name())
);
desk!(
    Retired,
    "desk/2",
    Some(Previous::new(|_: Desk<Order>| Self(None)).outputs_by_name().events_by_name())
);

#[test]
fn a_later_version_drops_no_field_of_a_kept_output_or_event() {
    let disk = Simulated::default();
    let first =
        disk.folder().durable(|| Desk(Some(Order { id: 7, limit: Some(100) }))).open().unwrap();
    first.call_once("a", 0).unwrap();
    first.close().unwrap();

    let renamed = disk.folder().durable(Desk::<Renamed>::default).open().unwrap();
    assert_fails!(renamed.call_once("a", 0), CallError::Unreadable { cause } if cause.contains("`limit`"));
    assert_fails!(renamed.events_after(0).recv(), Error::Unreadable { number: 1, .. });
    renamed.close().unwrap();

    let aliased = disk.folder().durable(Desk::<Aliased>::default).open().unwrap();
    let order = Aliased { id: 7, price: Some(100) };
    assert_eq!(aliased.call_once("a", 0).unwrap(), order);
    assert_eq!(aliased.events_after(0).recv().unwrap(), Some((1, order)));
    aliased.close().unwrap();

    let retired = disk.folder().durable(Desk::<Retired>::default).open().unwrap();
    assert_eq!(retired.call_once("a", 0).unwrap().id, 7);
    assert_eq!(retired.events_after(0).recv().unwrap().unwrap().1.id, 7);
}
