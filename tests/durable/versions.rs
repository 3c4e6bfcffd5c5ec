//! A later version starts on the folder of an earlier one, whose records keep their rules.

use mainspring::journal::durable::{CallError, Context, Durable, Error, Previous, StateMachine};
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
        Some(Previous::new(|branch: Branch| Self(branch.bank.balance)))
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
    assert_eq!((branch.stats().differences, snapshots(&disk).len()), (0, 3));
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
        assert_fails!(third.call_once("a", 5), CallError::Applied);
        assert_fails!(third.events_after(0).recv(), Error::Lost { first: 1, last: 1 });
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
    assert_eq!((third.call(2).unwrap(), snapshots(&disk)), ("8".into(), vec![0, 2]));
    third.close().unwrap();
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
desk!(Renamed, "desk/2", Some(Previous::new(|_: Desk<Order>| Self(None))));
desk!(Aliased, "desk/2", Some(Previous::new(|_: Desk<Order>| Self(None))));
desk!(Retired, "desk/2", Some(Previous::new(|_: Desk<Order>| Self(None))));

#[test]
fn a_later_version_drops_no_field_of_a_kept_output_or_event() {
    let disk = Simulated::default();
    let first =
        disk.folder().durable(|| Desk(Some(Order { id: 7, limit: Some(100) }))).open().unwrap();
    first.call_once("a", 0).unwrap();
    first.close().unwrap();

    let renamed = disk.folder().durable(Desk::<Renamed>::default).open().unwrap();
    assert_fails!(renamed.call_once("a", 0), CallError::Applied);
    assert_fails!(renamed.events_after(0).recv(), Error::Lost { first: 1, last: 1 });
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
