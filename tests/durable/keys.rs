//! A call with a key is applied once, and keys leave only by the stated rules.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use mainspring::journal::durable::{CallError, Context, Durable, Error, Refusal, StateMachine};
use serde::{Deserialize, Serialize};

use crate::bank::{Bank, Input, assert_fails, balance, crash, let_pass, on, open};
use crate::disk::Simulated;

fn count(bank: &Durable<Bank>, key: &str) -> u64 {
    bank.call_once(key, Input::Add(1)).unwrap().count
}

#[test]
fn a_repeat_gets_the_first_output_without_a_record() {
    let disk = Simulated::default();
    let bank = open(&disk);
    assert_eq!(["a", "b", "a"].map(|key| count(&bank, key)), [1, 2, 1]);
    assert_fails!(bank.call_once("a", Input::Add(2)), CallError::KeyReused);
    let stats = bank.stats();
    assert_eq!((stats.journal.records, stats.repeats, stats.refused, stats.keys), (2, 1, 1, 2));

    let disk = crash(bank, &disk);
    for _ in ["from the records", "from the snapshot"] {
        let bank = open(&disk);
        assert_eq!(["b", "a"].map(|key| count(&bank, key)), [2, 1]);
        assert_fails!(bank.call_once("b", Input::Add(2)), CallError::KeyReused);
    }
}

#[test]
fn a_repeat_within_one_block_waits_for_its_first_call() {
    let disk = Simulated::default();
    let bank = open(&disk);
    disk.stall(true);
    let _before = bank.submit(Input::Add(0)).unwrap();
    disk.wait_for_stalled_sync();
    let [first, repeat, other] =
        [5, 5, 6].map(|amount| bank.submit_once("a", Input::Add(amount)).unwrap());
    drop(first);
    disk.stall(false);

    assert_eq!(repeat.wait().unwrap().count, 2);
    assert_fails!(other.wait(), CallError::KeyReused);
    assert_eq!(balance(&bank), 5);
}

#[test]
fn a_key_has_1_to_255_bytes() {
    let bank = open(&Simulated::default());
    for key in [String::new(), "ä".repeat(128)] {
        assert_fails!(bank.call_once(key, Input::Add(1)), CallError::Refused(Refusal::BadKey));
    }
    assert_eq!(count(&bank, &"k".repeat(255)), 1);
}

#[test]
fn a_full_table_refuses_new_keys_until_the_oldest_has_had_its_minute() {
    let disk = Simulated::default();
    for builder in [on(&disk).keys_max(2), on(&disk.fork(0)).key_bytes_max(150)] {
        let bank = builder.open().unwrap();
        assert_eq!(["a", "b", "a"].map(|key| count(&bank, key)), [1, 2, 1]);
        let error = bank.call_once("c", Input::Add(1)).unwrap_err();
        assert!(matches!(error, CallError::Refused(Refusal::TooManyKeys)));
        assert!(error.to_string().contains("`keys_max`"));
    }

    let bank = on(&disk).keys_max(2).open().unwrap();
    let_pass(&disk, 60);
    assert_fails!(bank.call_once("c", Input::Add(1)), CallError::Refused(Refusal::TooManyKeys));
    let_pass(&disk, 1);
    assert_eq!(["c", "b", "a", "c", "a"].map(|key| count(&bank, key)), [3, 2, 4, 3, 4]);

    // A replay with more room meets `a` twice.
    let disk = crash(bank, &disk);
    let bank = on(&disk).keys_max(4).open().unwrap();
    let_pass(&disk, 61);
    assert_eq!(["d", "a"].map(|key| count(&bank, key)), [5, 4]);
}

#[test]
fn a_key_expires_after_its_time_and_does_not_age_while_the_service_is_down() {
    let disk = Simulated::default();
    let start = |disk: &Simulated| on(disk).keep_keys(Duration::from_secs(100)).open().unwrap();
    let bank = start(&disk);
    count(&bank, "a");
    let_pass(&disk, 50);
    count(&bank, "b");

    let disk = crash(bank, &disk);
    let_pass(&disk, 10 * 86_400);
    let bank = start(&disk);
    let_pass(&disk, 50);
    assert_eq!(["c", "a"].map(|key| count(&bank, key)), [3, 1]);
    let_pass(&disk, 1);
    assert_eq!(["d", "b", "a"].map(|key| count(&bank, key)), [4, 2, 5]);
}

#[test]
fn a_full_table_of_old_keys_takes_new_ones_right_after_a_restart() {
    let disk = Simulated::default();
    let bank = on(&disk).keys_max(2).open().unwrap();
    count(&bank, "a");
    let_pass(&disk, 70);
    count(&bank, "b");
    let bank = on(&crash(bank, &disk)).keys_max(2).open().unwrap();
    assert_eq!(count(&bank, "c"), 3);
}

#[test]
fn ten_times_the_kept_keys_leave_a_table_and_a_folder_of_bounded_size() {
    const KEPT: usize = 200;
    let disk = Simulated::default();
    let builder = on(&disk).keys_max(KEPT).event_bytes_max(2000).history(Duration::MAX, 1);
    let bank = builder.open().unwrap();
    let sizes = Vec::from_iter((0..20).map(|round| {
        let submit =
            |index| bank.submit_once(format!("{round:02}-{index:03}"), Input::Add(1)).unwrap();
        Vec::from_iter((0..KEPT).map(submit)).into_iter().for_each(|it| _ = it.wait().unwrap());
        bank.save().unwrap();
        let_pass(&disk, 61);
        assert_eq!(bank.stats().keys, KEPT);
        disk.files().values().map(Vec::len).sum::<usize>()
    }));
    assert!(sizes.iter().all(|size| *size < 60_000), "{sizes:?}");
}

/// Its variants overlap, so the second is read as the first.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Verdict {
    Accepted { id: u8 },
    Rejected { id: u8, reason: u8 },
}

#[derive(Serialize, Deserialize)]
struct Judge;

impl StateMachine for Judge {
    const SCHEMA: &str = "judge/1";
    type Input = (Vec<u8>, Box<[u8]>, VecDeque<u8>, Vec<HashSet<u8>>);
    type Output = Verdict;
    type Event = Verdict;

    fn apply(&mut self, _: Self::Input, cx: &mut Context<Self>) -> Verdict {
        cx.emit(Verdict::Rejected { id: 1, reason: 2 });
        Verdict::Rejected { id: 1, reason: 2 }
    }
}

#[test]
fn the_order_of_a_list_makes_another_input_and_no_repeat_gets_a_changed_output() {
    let judge = Simulated::default().folder().durable(|| Judge).open().unwrap();
    let call = |[list, slice, queue]: [[u8; 2]; 3]| {
        judge.call_once("a", (list.into(), slice.into(), queue.into(), vec![(0..50).collect()]))
    };
    assert_eq!(call([[1, 2]; 3]).unwrap(), Verdict::Rejected { id: 1, reason: 2 });
    for index in 0..3 {
        let mut lists = [[1, 2]; 3];
        lists[index].reverse();
        assert_fails!(call(lists), CallError::KeyReused);
    }
    assert_fails!(call([[1, 2]; 3]), CallError::Unreadable { cause } if cause.contains("`reason`"));
    assert_fails!(judge.events_after(0).recv(), Error::Unreadable { number: 1, .. });
}
