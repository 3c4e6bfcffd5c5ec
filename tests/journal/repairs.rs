//! A repair takes away nothing that a recovery could use, and a check tells the truth about both.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use mainspring::journal::{self, Error, Journal, Raw, Repair};

use crate::disk::{Fault, Simulated};
use crate::support::{
    BLOCK, HEADER, Running, SCHEMA, assert_fails, check, closed_journal, recover_service, saved,
    segment, snapshot,
};

const LAST: u64 = 12;

/// Returns a journal of four segments with two snapshots.
fn service([older, newest]: [u64; 2], is_pruned: bool) -> Simulated {
    let disk = closed_journal(LAST as usize);
    let journal = Running::on(&disk).journal;
    [older, newest].iter().for_each(|&seq| journal.save(seq.into(), b"state").unwrap());
    journal.prune(if is_pruned { older } else { 0 }.into()).unwrap();
    disk
}

/// Calls `each` for journals in which one block, header, snapshot or segment is spoilt. It also gets the state that is
/// left, and the name of the case.
fn for_each_damage(mut each: impl FnMut(&Simulated, u64, &str)) {
    for (newest, is_pruned) in (5..=LAST).flat_map(|it| [(it, false), (it, true)]) {
        let intact = service([4, newest], is_pruned);
        let mut spoil = |name: &str, left: u64, how: &str, edit: &dyn Fn(&mut Vec<u8>)| {
            let disk = intact.fork(0);
            disk.edit(name, edit);
            each(&disk, left, &format!("{how} of {name}; snapshot {newest}, pruned: {is_pruned}"));
        };

        for after in (if is_pruned { 3 } else { 0 }..LAST).step_by(3) {
            let name = segment(after);
            for (seq, start) in (after + 1..=after + 3).zip((HEADER..).step_by(BLOCK)) {
                let left = if seq <= newest { LAST } else { seq - 1 };
                spoil(&name, left, &format!("header {seq}"), &|it| it[start + 5] ^= 1);
                spoil(&name, left, &format!("body {seq}"), &|it| it[start + 40] ^= 1);
                spoil(&name, left, &format!("block {seq}"), &|it| it[start..][..BLOCK].fill(0));
            }
            spoil(&name, LAST, "the id", &|it| it[14] ^= 1);
            let left = if after + 3 <= newest { LAST } else { newest.max(after) };
            spoil(&name, left, "all", &Vec::clear);
        }
        for seq in [4, newest] {
            spoil(&snapshot(seq), LAST, "the state", &|it| it[22] ^= 1);
        }
    }
}

#[test]
fn after_any_single_damage_a_cut_keeps_all_that_a_recovery_can_use() {
    let mut recoverable = 0;
    for_each_damage(|disk, left, case| {
        let (report, before) = (check(disk), recover_service(&disk.fork(0).folder()));
        assert_eq!(report.can_start(), before.is_ok(), "{case}: {before:?}, {report:?}");
        let repair = if left == LAST { Repair::Lossless } else { Repair::Lossy };
        assert_eq!((report.repair, report.last().get()), (Some(repair), left), "{case}");
        if let Ok(state) = before {
            assert_eq!((state, left), (LAST, LAST), "{case}");
            recoverable += 1;
        }

        disk.folder().cut(&mut |_, _| {}).expect(case);
        let disk = disk.after_power_loss(0);
        assert!(check(&disk).damage.is_empty() && check(&disk).can_start(), "{case}");
        Running::on(&disk).store_all([left as usize + 1]);
        assert_eq!(recover_service(&disk.folder()).expect(case), left + 1, "{case}");
    });
    assert!(recoverable > 300, "{recoverable}");
}

#[test]
fn a_cut_of_any_damage_may_crash_at_any_change_and_keeps_the_same() {
    let mut rng = fastrand::Rng::with_seed(1);
    for_each_damage(|damaged, left, case| {
        let whole = damaged.fork(0);
        whole.folder().cut(&mut |_, _| {}).unwrap();
        let calls = whole.state().calls.clone();
        let changes =
            (0..calls.len()).filter(|it| !["open", "read", "size", "list"].contains(&calls[*it]));
        for index in rng.choose_multiple(changes, 3) {
            let (disk, case) = (damaged.fork(rng.u64(..)), format!("{case}; call {index}"));
            disk.state().fault = Some((index, Fault::Kill));
            disk.folder().cut(&mut |_, _| {}).expect_err(&case);
            let disk = disk.after_power_loss(rng.u64(..));
            disk.folder().cut(&mut |_, _| {}).expect(&case);
            assert_eq!(recover_service(&disk.folder()).expect(&case), left, "{case}");
        }
    });
}

#[test]
fn a_cut_keeps_what_lies_between_covered_damage_and_later_damage() {
    for (newest, blocks, left) in
        [(7, [1, 9], 8), (7, [7, 9], 8), (8, [2, 7], LAST), (7, [7, 8], 7)]
    {
        let disk = service([4, newest], false);
        for seq in blocks {
            let nth = (seq - 1) % 3;
            disk.edit(&segment(seq - 1 - nth), |it| it[HEADER + nth as usize * BLOCK] ^= 1);
        }
        disk.folder().cut(&mut |_, _| {}).unwrap();
        assert!(check(&disk).damage.is_empty());
        assert_eq!(recover_service(&disk.folder()).unwrap(), left, "{blocks:?}");
    }
}

#[test]
fn a_check_advises_no_cut_that_cannot_help() {
    let disk = service([8, 8], true);
    let without_state = disk.fork(0);
    without_state.edit(&snapshot(8), Vec::clear);
    assert_eq!(check(&without_state).repair, Some(Repair::Useless));
    without_state.put(&snapshot(8), None);
    assert!(matches!(check(&without_state).obstacle, Some(Error::Pruned { .. })));

    // An operator may still have the segments that the snapshot needs.
    for after in [6, 9] {
        disk.put(&segment(after), None);
        let before = disk.files();
        assert_eq!(check(&disk).repair, Some(Repair::Useless));
        assert_fails!(disk.folder().cut(&mut |_, _| {}), Error::Missing { .. });
        assert_fails!(disk.folder().open(SCHEMA, Raw), Error::Missing { .. });
        assert_eq!(disk.files(), before);
    }
}

#[test]
fn no_service_can_start_from_two_schemas() {
    let disk = closed_journal(2);
    Running::start(saved(disk.folder().open("test/2", Raw).unwrap())).unwrap().store_all([3]);
    disk.put(&snapshot(2), None);
    let report = check(&disk);
    assert!(report.damage.is_empty() && matches!(report.obstacle, Some(Error::OtherSchema { .. })));
}

#[test]
fn a_cut_needs_no_space_for_a_copy_of_the_segment() {
    for good in 3..6 {
        let disk = closed_journal(6);
        disk.edit(&segment(3), |bytes| bytes[HEADER + (good - 3) * BLOCK + 40] ^= 1);
        disk.state().fault_at = Some(("create", Fault::Full));
        disk.folder().cut(&mut |_, _| {}).unwrap();
        Running::on(&disk).store_all(good + 1..=9);
        assert!(check(&disk).damage.is_empty());
        assert_eq!(recover_service(&disk.folder()).unwrap(), 9);
    }
}

#[test]
fn a_cut_and_a_copy_keep_private_files_private() {
    let (folder, backup) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    Running::start(Journal::open(&folder, SCHEMA, Raw).unwrap()).unwrap().store_all(1..=2);
    let file = folder.path().join(segment(0));
    fs::write(&file, &fs::read(&file).unwrap()[..HEADER + BLOCK + 9]).unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();

    let aside = journal::cut(&folder, |_, _| {}).unwrap().moved.remove(0);
    journal::copy(&folder, &backup, |_, _| {}).unwrap();
    for copy in [aside, backup.path().join("head"), backup.path().join(segment(0))] {
        assert_eq!(copy.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn a_cut_leaves_a_folder_alone_that_only_has_a_file_named_head() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("head"), "of another program").unwrap();
    assert_fails!(journal::cut(&folder, |_, _| {}), Error::NoJournal { .. });
    assert!(fs::read_dir(&folder).unwrap().all(|file| file.unwrap().file_name() == "head"));
}
