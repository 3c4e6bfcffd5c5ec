//! Each call of the disk fails in turn, and then the power. No record is lost that a caller was told of.

use std::time::SystemTime;

use mainspring::Seq;
use mainspring::journal::{Error, Raw, Reader, Record};

use crate::disk::{Fault, Simulated};
use crate::support::{
    Running, SCHEMA, SMALL, assert_fails, check, closed_journal, drain, message, messages,
    messages_of, recover, segment,
};

const FAULTS: [Fault; 3] = [Fault::Once, Fault::Full, Fault::Kill];

/// The state of the program, and its snapshot: all entries that it has applied.
type Applied = Vec<(Seq, SystemTime, Vec<u8>)>;

fn apply(reader: &mut Reader<Vec<u8>>, applied: &mut Applied) -> Result<(), Error> {
    let (entries, end) = drain(reader);
    for entry in entries {
        let Record::Message(message) = entry.record else { panic!("{entry:?}") };
        applied.push((entry.seq, entry.time, message));
    }
    end
}

fn load(disk: &Simulated) -> Result<(Seq, Applied), Error> {
    let snapshot = disk.folder().latest_snapshot()?;
    Ok(snapshot
        .map(|(seq, state)| (seq, postcard::from_bytes(&state).unwrap()))
        .unwrap_or_default())
}

/// One life of a program that stores messages, saves and prunes. `seen` gets all entries that it has read.
///
/// It goes on after a failure of `save` or `prune`, and returns the first error.
fn live(disk: &Simulated, count: usize, seen: &mut Applied) -> Result<(), Error> {
    let mut running = Running::start(disk.folder().open(SCHEMA, Raw)?.segment_bytes(SMALL))?;
    let (saved, mut applied) = load(disk)?;
    let mut reader = running.journal.read_after(saved)?;
    let mut first_error = Ok(());
    for step in 0..=count {
        let read = apply(&mut reader, &mut applied);
        if applied.len() >= seen.len() {
            assert_eq!(applied[..seen.len()], seen[..]);
            seen.clone_from(&applied);
        }
        if read.is_err() {
            return first_error.and(read);
        }

        if step % 4 == 3 {
            let state = postcard::to_vec(&applied).unwrap();
            let saved = running.journal.save(reader.position(), &state);
            let pruned = running.journal.prune(reader.position()).map(drop);
            first_error = first_error.and(saved).and(pruned);
        }
        if step < count && running.store(message(applied.len())).is_err() {
            break;
        }
    }
    let closed = running.journal.close().map(drop);
    first_error.and(closed)
}

/// Recovers on a disk that works. The result has all that was seen, and each message once.
#[track_caller]
fn assert_recovers(disk: &Simulated, seen: &Applied, case: &str) -> Applied {
    let recover = || {
        drop(disk.folder().open(SCHEMA, Raw)?);
        let (saved, mut applied) = load(disk)?;
        apply(&mut disk.folder().reader(SCHEMA, Raw, saved)?, &mut applied).map(|()| applied)
    };
    let applied = recover().unwrap_or_else(|error| panic!("{case}: {error}"));
    assert_eq!(applied.get(..seen.len()), Some(&seen[..]), "{case}");
    assert!(applied.iter().enumerate().all(|(index, it)| it.2 == message(index)), "{case}");
    assert!(applied.is_sorted_by(|one, next| one.0 < next.0 && one.1 <= next.1), "{case}");
    assert!(disk.names(".tmp").is_empty(), "{case}");
    applied
}

/// Runs a life in which one call fails, for each call and each fault. `then` gets the disk, what the program has seen,
/// and the name of the case.
fn for_each_failing_call(faults: &[Fault], mut then: impl FnMut(&Simulated, &Applied, &str)) {
    let calls = {
        let disk = Simulated::default();
        live(&disk, 8, &mut Applied::new()).unwrap();
        assert!(!disk.files().contains_key(&segment(0)), "nothing was pruned");
        disk.state().calls.clone()
    };
    for (index, &fault) in
        (0..calls.len()).flat_map(|index| faults.iter().map(move |it| (index, it)))
    {
        let (disk, mut seen) = (Simulated::default().fork(index as u64), Applied::new());
        disk.state().fault = Some((index, fault));
        let case = format!("{fault:?} at call {index}, {}", calls[index]);
        match (live(&disk, 8, &mut seen), fault) {
            (Err(Error::Full { .. }), Fault::Full)
            | (Err(Error::Io { .. }), Fault::Once | Fault::Kill) => {}
            // The zeros ahead are not needed.
            (Ok(()), Fault::Full) if calls[index - 1..][..3] == ["write", "write", "sync"] => {
                assert_eq!(seen.len(), 8, "{case}");
            }
            (result, _) => panic!("{case}: {result:?}"),
        }
        then(&disk, &seen, &case);
    }
}

#[test]
fn a_loss_of_power_after_any_failed_call_loses_nothing_that_was_read() {
    for_each_failing_call(&FAULTS, |disk, seen, case| {
        for seed in 0..6 {
            let disk = disk.after_power_loss(seed + 6 * seen.len() as u64);
            assert_recovers(&disk, seen, case);
            let damage = check(&disk).damage;
            assert!(damage.is_empty(), "{case}: {damage:?}");
        }
    });
}

/// After a failed sync or a kill, the last block may be only in the page cache. Recovery finds it there.
#[test]
fn what_a_recovery_has_read_survives_the_next_loss_of_power() {
    let mut unacknowledged = 0;
    for_each_failing_call(&FAULTS, |disk, seen, case| {
        let disk = disk.fork(0);
        let recovered = assert_recovers(&disk, seen, case);
        unacknowledged += recovered.len() - seen.len();
        for seed in 0..4 {
            assert_recovers(&disk.after_power_loss(seed), &recovered, case);
        }
    });
    assert!(unacknowledged > 8);
}

#[test]
fn a_recovery_may_fail_at_each_call_and_lose_its_power() {
    let mut rng = fastrand::Rng::with_seed(1);
    for_each_failing_call(&[Fault::Once], |crashed, seen, case| {
        // A failed read leaves what a kill between two other calls leaves.
        if ["open", "read", "size", "list"].iter().any(|call| case.ends_with(call)) {
            return;
        }
        let crashed =
            if rng.bool() { crashed.after_power_loss(rng.u64(..)) } else { crashed.fork(0) };
        for index in 0.. {
            let (disk, fault) = (crashed.fork(rng.u64(..)), rng.choice(FAULTS).unwrap());
            disk.state().fault = Some((index, fault));
            let case = format!("{case}; then {fault:?} at call {index} of the recovery");
            match (disk.folder().open(SCHEMA, Raw).map(drop), fault) {
                (Ok(()), _) => return assert!(disk.state().fault.is_some(), "{case} is hidden"),
                (Err(Error::Full { .. }), Fault::Full) | (Err(Error::Io { .. }), _) => {}
                (Err(error), _) => panic!("{case}: {error}"),
            }
            let disk = if rng.bool() { disk.after_power_loss(rng.u64(..)) } else { disk.fork(0) };
            let recovered = assert_recovers(&disk, seen, &case);
            assert_recovers(&disk.after_power_loss(rng.u64(..)), &recovered, &case);
        }
    });
}

/// Also shows that no number which a reader has returned is given out again.
#[test]
fn a_program_goes_on_through_many_crashes() {
    for seed in 0..30 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut disk, mut seen) = (Simulated::default(), Applied::new());
        for _ in 0..8 {
            disk.state().fault = Some((rng.usize(..150), rng.choice(FAULTS).unwrap()));
            let result = live(&disk, 8, &mut seen);
            assert!(
                matches!(result, Ok(()) | Err(Error::Io { .. } | Error::Full { .. })),
                "{result:?}"
            );
            disk = if rng.bool() { disk.after_power_loss(rng.u64(..)) } else { disk.fork(seed) };
        }
        assert!(!assert_recovers(&disk, &seen, &format!("seed {seed}")).is_empty());
    }
}

#[test]
fn after_a_failed_sync_nothing_more_is_written_or_acknowledged() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    let mut reader = running.journal.read_after(Seq::ZERO).unwrap();
    running.store_all([1]);
    disk.state().fault_at = Some(("sync", Fault::Once));
    assert_fails!(running.store(message(2)), Error::Io { action: "sync", .. });

    assert!(running.sender.send(message(3)).is_err());
    assert_fails!(running.journal.close(), Error::Io { action: "sync", .. });
    assert_eq!(disk.state().calls.last(), Some(&"sync"));
    assert!(running.journal.stats().has_failed && running.journal.failure().is_some());
    assert_eq!(running.journal.wait_for(1.into()).unwrap(), running.journal.last());
    let (entries, end) = drain(&mut reader);
    assert_eq!(messages_of(&entries), [message(1)]);
    assert_fails!(end, Error::Io { .. });
}

#[test]
fn a_failed_sync_of_the_names_is_not_tried_again() {
    let disk = Simulated::default();
    let mut running = Running::on(&disk);
    running.store_all(1..=6);
    disk.state().fault_at = Some(("sync_names", Fault::Once));
    assert_fails!(running.journal.save(6.into(), b"state"), Error::Io { action: "sync", .. });

    disk.state().calls.clear();
    assert_fails!(running.journal.prune(6.into()), Error::Io { action: "sync", .. });
    assert_fails!(running.store(message(7)), Error::Io { action: "sync", .. });
    assert!(!disk.state().calls.contains(&"sync_names"));
    assert_eq!(messages_of(&recover(&disk.after_power_loss(0)).unwrap()), messages(1..=6));
}

#[test]
fn a_block_that_is_torn_at_any_byte_is_cut_and_the_journal_goes_on() {
    let before = closed_journal(4);
    let disk = before.fork(0);
    Running::on(&disk).store_all([5]);
    let (whole, start) = (disk.files()[&segment(3)].clone(), before.files()[&segment(3)].len());
    for (end, zeros) in (start..whole.len()).flat_map(|end| [(end, 0), (end, 300)]) {
        let torn = before.fork(0);
        torn.put(&segment(3), Some([&whole[..end], &vec![0; zeros]].concat()));
        let report = check(&torn);
        assert!(report.damage.is_empty() && (report.torn_bytes > 0) == (end > start), "{report:?}");

        let mut running = Running::on(&torn);
        assert_eq!(running.store(b"new".to_vec()).unwrap().get(), 5);
        let found = messages_of(&recover(&torn.after_power_loss(end as u64)).unwrap());
        assert_eq!(found, [messages(1..=4), vec![b"new".to_vec()]].concat());
    }
}

#[test]
fn a_read_error_in_recovery_cuts_nothing() {
    let closed = closed_journal(5);
    closed.put("head", None);
    let mut reads = 0;
    for index in 0.. {
        let disk = closed.fork(0);
        disk.state().fault = Some((index, Fault::Once));
        if disk.folder().open(SCHEMA, Raw).is_ok() {
            break;
        }
        if disk.state().calls[index] == "read" {
            reads += 1;
            assert_eq!(disk.files(), closed.files());
        }
    }
    assert!(reads >= 4);
}

#[test]
fn a_follower_skips_nothing_wherever_the_writer_is_killed_in_a_new_segment() {
    for index in 0.. {
        let disk = closed_journal(3);
        let mut follower = disk.folder().reader(SCHEMA, Raw, Seq::ZERO).unwrap();
        let mut running = Running::on(&disk);
        let calls = disk.state().calls.len();
        disk.state().fault = Some((calls + index, Fault::Kill));
        if running.store(message(4)).is_ok() {
            return assert!(index > 8);
        }
        drop(running);
        disk.revive();

        let mut followed = drain(&mut follower).0;
        let mut running = Running::on(&disk);
        running.store_all(5..=9);
        let (rest, end) = drain(&mut follower);
        followed.extend(rest);
        assert_eq!(
            (followed, end.is_ok()),
            (drain(&mut running.journal.read_after(Seq::ZERO).unwrap()).0, true)
        );
    }
}

#[test]
fn zeros_that_fill_the_disk_are_taken_back() {
    let disk = Simulated::default();
    let mut running = Running::start(disk.folder().open(SCHEMA, Raw).unwrap()).unwrap();
    // The block and some pieces of zeros find space.
    let call = disk.state().calls.len() + 10;
    disk.state().fault = Some((call, Fault::Full));
    running.store_all(0..2);

    assert_eq!(disk.state().calls[call..][..2], ["write", "truncate"]);
    assert!(disk.files()[&segment(0)].len() < 1000);
    running.journal.close().unwrap();
    assert_eq!(messages_of(&recover(&disk).unwrap()), messages(0..2));
}
