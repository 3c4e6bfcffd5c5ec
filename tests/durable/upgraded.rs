//! The history of a machine that was upgraded and killed, and what a start has to find in it.
//!
//! Commit 2d60ea02, the release 0.2.0, has written it twice: to `version_1_upgraded/` here, and to a stream, which is
//! in `tests/standby/version_1_upgraded/`. Both processes ended by SIGKILL. Never write these files again.
//!
//! | record | machine | key | teller | input | afterwards |
//! |---|---|---|---|---|---|
//! | 1 | `Bank` | a | | `Add(5)` | |
//! | 2 | | b | | `Lend(100, 3600)` | a snapshot |
//! | 3 | | | | `Add(7)` | |
//! | 4 | | c | | `Note(TEXT)` | a kill; `Branch` starts, and saves a snapshot of `Bank` |
//! | 5 | `Branch` | d | 2 | `Add(-20)` | |
//! | 6 | | e | 3 | `Lend(30, 7200)` | a snapshot |
//! | 7 | | f | 4 | `Lend(1000, 1)` | |
//! | 8 | | | | a tick, which repays that loan | |
//! | 9 | | g | 5 | `Lend(400, 10800)` | |
//! | 10 | | | 6 | `Add(1)` | a kill |

use std::fs;
use std::path::Path;

use mainspring::journal::durable::{CallError, Durable};

use crate::bank::{Branch, Event, Input, Note, Order, Slip, assert_fails, drain, let_pass};
use crate::disk::Simulated;

const TEXT: &str = "a text of more than eight bytes";

/// A time after the last records of both copies, and less than ten minutes after their first ones.
const RESTART_SECONDS: u64 = 1_799_529_400;

/// Returns an empty disk whose clock stands shortly after the kill.
pub(crate) fn empty_disk() -> Simulated {
    let disk = Simulated::default();
    let_pass(&disk, RESTART_SECONDS);
    disk
}

/// Returns a disk with the files of a directory of the repository, and with its clock shortly after the kill.
pub(crate) fn disk_with(directory: &str) -> Simulated {
    let disk = empty_disk();
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory);
    for file in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        disk.put(file.file_name().to_str().unwrap(), Some(fs::read(file.path()).unwrap()));
    }
    disk
}

/// Returns the events of the history, with their numbers.
pub(crate) fn events() -> Vec<(u64, Event)> {
    let before_tick = [5, 100, 7, 0, -20, 30, 1000].map(Event::Added);
    let from_tick = [Event::Repaid(7), Event::Added(400), Event::Added(1)];
    (1..).zip(before_tick.into_iter().chain(from_tick)).collect()
}

/// Asserts that a writer has the state, the keys and the events of the history. It records nothing.
pub(crate) fn assert_recovered(branch: &Durable<Branch>) {
    // A key of `Bank` is not compared with its input, and its receipt has no teller.
    let keyed_calls = [
        ("a", 1, Input::Add(5), Slip { teller: 0, balance: 5, count: 1 }),
        ("a", 1, Input::Add(6), Slip { teller: 0, balance: 5, count: 1 }),
        ("b", 1, Input::Lend(100, 3600), Slip { teller: 0, balance: 105, count: 2 }),
        ("c", 1, Input::Note(Note(TEXT.into())), Slip { teller: 0, balance: 112, count: 4 }),
        ("d", 2, Input::Add(-20), Slip { teller: 2, balance: 92, count: 5 }),
        ("e", 3, Input::Lend(30, 7200), Slip { teller: 3, balance: 122, count: 6 }),
        ("f", 4, Input::Lend(1000, 1), Slip { teller: 4, balance: 1122, count: 7 }),
        ("g", 5, Input::Lend(400, 10_800), Slip { teller: 5, balance: 522, count: 8 }),
    ];
    for (key, teller, input, slip) in keyed_calls {
        assert_eq!(branch.call_once(key, Order { teller, input }).unwrap(), slip, "{key}");
    }

    // The key `d` is in the newest snapshot, and `g` is in a record after it.
    let other_amount = Order { teller: 2, input: Input::Add(-21) };
    assert_fails!(branch.call_once("d", other_amount), CallError::KeyReused);
    let other_teller = Order { teller: 6, input: Input::Lend(400, 10_800) };
    assert_fails!(branch.call_once("g", other_teller), CallError::KeyReused);

    let (since, bank) = branch.read(|branch| (branch.since, branch.bank.clone())).unwrap();
    assert_eq!((since, bank.count, bank.balance, bank.loans.len()), (4, 9, 523, 3));
    assert_eq!(bank.notes, [Note(TEXT.into())]);
    assert_eq!(drain(&mut branch.events_after(0)), events());
    assert_eq!(branch.stats().keys, 7);
}

/// Asserts that each open loan is repaid in the last ten minutes of its hour, before the next input.
pub(crate) fn assert_timers_fire(branch: &Durable<Branch>, disk: &Simulated) {
    let mut events = branch.events_after(10);
    let mut events_after_pause = |seconds| {
        let_pass(disk, seconds);
        let balance = branch.call(Input::Add(0).into()).unwrap().balance;
        (balance, drain(&mut events))
    };

    // The loans are from before the upgrade, from before the newest snapshot, and from after it.
    let (mut number, mut before) = (10, 523);
    for (loan, after) in [(2, 423), (6, 393), (8, -7)] {
        assert_eq!(events_after_pause(3000), (before, vec![(number + 1, Event::Added(0))]));
        let fired = vec![(number + 2, Event::Repaid(loan)), (number + 3, Event::Added(0))];
        assert_eq!(events_after_pause(600), (after, fired));
        (number, before) = (number + 3, after);
    }
}
