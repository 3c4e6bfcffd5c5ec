//! Snapshots need no code, and lose nothing.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use mainspring::journal::durable::{Context, Error, StateMachine, snapshot_to_json};
use serde::{Deserialize, Serialize};

use crate::bank::{
    Input, LONG, Note, Rules, add_all, assert_fails, balance, crash, let_pass, on, open, snapshots,
};
use crate::disk::{Fault, Simulated};

#[test]
fn calls_and_reads_go_on_while_a_large_state_is_saved() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).snapshot_every(3).open().unwrap();
    let (entries, permit) = rules.hold_saves();
    bank.call(Input::Note(Note("x".repeat(300_000)))).unwrap();
    add_all(&bank, [2, 3]);
    entries.recv().unwrap();
    add_all(&bank, [4, 5]);
    assert_eq!((balance(&bank), snapshots(&disk)), (14, vec![0]));

    drop(permit);
    assert_eq!((bank.save().unwrap().get(), snapshots(&disk)), (5, vec![0, 3, 5]));
    let stats = bank.stats();
    assert_eq!((stats.snapshots, stats.reloads, stats.differences), (2, 0, 0));
}

#[test]
fn a_small_state_that_is_slow_to_save_is_not_reloaded() {
    let (disk, rules) = (Simulated::default(), Rules::new());
    let bank = rules.on(&disk).open().unwrap();
    add_all(&bank, [1]);
    // The sleep is the slow saving. A round trip serializes at least twice, and so reaches the limit of 100 ms.
    rules.set(|it| it.on_save = Some(Arc::new(|| std::thread::sleep(Duration::from_millis(50)))));
    bank.save().unwrap();
    assert_eq!((bank.stats().snapshots, bank.stats().reloads), (1, 0));
}

#[test]
fn a_snapshot_begins_after_a_day_and_after_many_bytes() {
    let large = Input::Note(Note("x".repeat(5000)));
    for (seconds, input) in [(86_400, Input::Add(1)), (0, large)] {
        let (disk, rules) = (Simulated::default(), Rules::new());
        let bank = rules.on(&disk).history(Duration::MAX, 80_000).open().unwrap();
        let (entries, _) = rules.hold_saves();
        add_all(&bank, [1]);
        let_pass(&disk, seconds);
        bank.call(input).unwrap();
        entries.recv_timeout(LONG).unwrap();
        assert_eq!((bank.save().unwrap().get(), snapshots(&disk)), (2, vec![0, 2]));
    }
}

#[test]
fn a_failed_save_prunes_no_record_that_a_start_needs_and_can_be_repeated() {
    let disk = Simulated::default();
    let bank = on(&disk).history(Duration::ZERO, 0).open().unwrap();
    add_all(&bank, [1]);
    disk.state().fault_at = Some(("create", Fault::Full));
    assert_fails!(bank.save(), Error::Journal(_));
    assert_eq!(bank.save().unwrap().get(), 1);

    bank.call(Input::Note(Note("spoil".into()))).unwrap();
    assert_fails!(bank.save(), Error::Snapshot { .. });
    assert_fails!(bank.close(), Error::Snapshot { .. });
    assert_eq!((bank.stats().failed_snapshots, snapshots(&disk)), (3, vec![0, 1]));
    assert_eq!(open(&disk).read(|bank| bank.count).unwrap(), 2);
}

#[test]
fn a_damaged_snapshot_is_noticed_and_replaced_while_the_service_runs() {
    let disk = Simulated::default();
    let bank = open(&disk);
    add_all(&bank, [5]);
    disk.edit(&disk.names(".snapshot")[0], |bytes| bytes[30] ^= 1);
    bank.save().unwrap();
    assert_eq!(balance(&open(&crash(bank, &disk))), 5);
}

/// A machine around any state, whose output is that state.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct Holder<T>(T);

impl<T: mainspring::journal::Message> StateMachine for Holder<T> {
    const SCHEMA: &str = "holder/1";
    type Input = ();
    type Output = T;
    type Event = ();

    fn apply(&mut self, (): (), _: &mut Context<Self>) -> T {
        self.0.clone()
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Awkward {
    pairs: BTreeMap<(u8, u8), f64>,
    set: HashSet<u32>,
    nested: Option<Option<u8>>,
    #[serde(flatten)]
    flat: Flat,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Flat {
    id: u8,
}

#[test]
fn the_first_state_imports_what_json_would_change_and_a_set_may_change_its_order() {
    let disk = Simulated::default();
    let pairs = BTreeMap::from([((1, 2), f64::INFINITY), ((3, 4), -f64::NAN)]);
    let first = Awkward { pairs, set: (0..50).collect(), nested: Some(None), flat: Flat { id: 7 } };
    let holder = disk.folder().durable(|| Holder(first)).open().unwrap();
    let [output, _] = [(); 2].map(|()| holder.call(()).unwrap());
    assert!(output.pairs[&(1, 2)].is_infinite() && output.nested == Some(None));

    let disk = crash(holder, &disk);
    let holder = disk.folder().durable::<Holder<Awkward>>(|| unreachable!()).open().unwrap();
    holder.close().unwrap();
    let (seq, bytes) = disk.folder().latest_snapshot().unwrap().unwrap();
    let json: serde_json::Value =
        serde_json::from_str(&snapshot_to_json(seq, &bytes).unwrap()).unwrap();
    assert_eq!(json["state"]["pairs"], serde_json::json!({"[1,2]": "inf", "[3,4]": "NaN"}));
    assert_eq!(
        (&json["seq"], &json["schema"], &json["state"]["id"]),
        (&2.into(), &"holder/1".into(), &7.into())
    );
}

#[test]
fn a_type_that_would_drop_a_field_of_the_snapshot_is_refused() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Account {
        #[serde(alias = "old_name")]
        id: u8,
        #[serde(default)]
        added: u8,
    }
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Only {
            id: u8,
            #[serde(default)]
            moved: u8,
        },
    }
    #[derive(Clone, Serialize, Deserialize)]
    struct State {
        account: Account,
        tagged: Tagged,
        #[serde(flatten)]
        flat: Flat,
    }

    let dropped = |stored: &str| {
        let (disk, stored) =
            (Simulated::default(), serde_json::from_str::<serde_json::Value>(stored).unwrap());
        drop(disk.folder().durable(|| Holder(stored)).open().unwrap());
        let error = disk.folder().replay::<Holder<State>>(0.into()).err()?.to_string();
        Some(error.split('`').nth(1).expect(&error).to_owned())
    };
    assert_eq!(
        dropped(r#"{"account":{"old_name":1},"tagged":{"kind":"Only","id":1},"id":1}"#),
        None
    );
    assert_eq!(
        dropped(
            r#"{"account":{"id":1,"added":1,"kind":2},"tagged":{"kind":"Only","id":1},"id":1}"#
        )
        .unwrap(),
        "kind"
    );
    assert_eq!(
        dropped(r#"{"account":{"id":1},"tagged":{"kind":"Only","id":1,"fee":2},"id":1}"#).unwrap(),
        "fee"
    );
    assert_eq!(
        dropped(r#"{"account":{"id":1},"tagged":{"kind":"Only","id":1},"id":1,"debt":2}"#).unwrap(),
        "debt"
    );
    let moved = r#"{"account":{"id":1,"moved":2},"tagged":{"kind":"Only","id":1},"id":1}"#;
    assert_eq!(dropped(moved).unwrap(), "moved");
}

#[test]
fn a_state_that_would_come_back_changed_is_never_saved() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Forgetful {
        #[serde(deserialize_with = "forget")]
        debt: u8,
    }
    fn forget<'de, D: serde::Deserializer<'de>>(from: D) -> Result<u8, D::Error> {
        u8::deserialize(from).map(|_| 0)
    }
    let disk = Simulated::default();
    let opened = disk.folder().durable(|| Holder(Forgetful { debt: 1 })).open();
    assert_fails!(opened, Error::Snapshot { cause, .. } if cause.contains("another value"));
    assert_eq!(snapshots(&disk), [0; 0]);
}
