//! Old heads, archives and restored backups: no reader ends early with success, or mixes two histories.

use std::time::Duration;

use mainspring::Seq;
use mainspring::journal::{Disk, Error, Raw};

use crate::disk::{Fault, Simulated};
use crate::support::{
    BLOCK, HEADER, LONG, Running, SCHEMA, assert_fails, check, closed_journal, drain, message,
    messages, messages_of, read_after, recover, recover_service, segment,
};

#[test]
fn at_an_old_head_a_follower_waits_and_a_replay_gets_everything() {
    for last in 3..=8 {
        let disk = closed_journal(2);
        let old = disk.files().remove("head");
        Running::on(&disk).store_all(3..=last);
        disk.put("head", old);
        let before = disk.files();

        let mut follower = disk.folder().reader(SCHEMA, Raw, 2.into()).unwrap();
        assert_fails!(follower.recv_timeout(Duration::from_millis(1)), Error::Timeout);
        for after in [0, 3] {
            assert_eq!(
                messages_of(&read_after(&disk, after as u64).unwrap()),
                messages(after + 1..=last)
            );
        }
        assert_eq!(disk.files(), before);
        drop(Running::on(&disk));
        assert_eq!(follower.recv_timeout(LONG).unwrap().unwrap().seq.get(), 3);
    }
}

#[test]
fn what_a_replay_gets_behind_the_head_survives_a_loss_of_power() {
    let mut unconfirmed = 0;
    for (seed, fault) in (0..20).zip([Fault::Once, Fault::Kill].into_iter().cycle()) {
        let disk = closed_journal(1).fork(seed);
        let mut running = Running::on(&disk);
        disk.state().fault_at = Some(("sync", fault));
        running.store(message(2)).unwrap_err();
        let disk = disk.fork(seed);
        let read = read_after(&disk, 0).unwrap();
        assert_eq!(recover(&disk.after_power_loss(seed)).unwrap(), read);
        unconfirmed += read.len() - 1;
    }
    assert!((10..20).contains(&unconfirmed), "{unconfirmed}");
}

#[test]
fn an_archive_is_read_whole_also_as_it_grows_and_its_damage_is_an_error() {
    let (files, archive) = (closed_journal(12).files(), Simulated::default());
    let add = |after| archive.put(&segment(after), Some(files[&segment(after)].clone()));
    add(3);
    let mut reader = archive.folder().reader(SCHEMA, Raw, 3.into()).unwrap();
    assert_eq!(messages_of(&drain(&mut reader).0), messages(4..=6));
    add(6);
    assert_eq!(messages_of(&drain(&mut reader).0), messages(7..=9));
    assert!(check(&archive).damage.is_empty() && !archive.state().calls.contains(&"lock"));

    for len in [HEADER + BLOCK + 9, 9] {
        archive.edit(&segment(6), |bytes| bytes.truncate(len));
        assert_fails!(read_after(&archive, 3), Error::Damaged { .. });
    }
    archive.put(&segment(6), None);
    add(9);
    assert_fails!(read_after(&archive, 3), Error::Missing { .. });
}

#[test]
fn a_paused_follower_gets_one_history_or_an_error_after_any_restore() {
    let mut errors = 0;
    for (kept, read, ways) in (1..8)
        .flat_map(|kept| (0..=8).flat_map(move |read| (0..4).map(move |ways| (kept, read, ways))))
    {
        let (is_in_place, begins_there) = (ways & 1 > 0, ways & 2 > 0);
        let disk = closed_journal(kept);
        let backup = disk.files();
        Running::on(&disk).store_all(kept + 1..=8);
        let old = read_after(&disk, 0).unwrap();
        let start = if begins_there { read } else { 0 };
        let mut follower = disk.folder().reader(SCHEMA, Raw, Seq::new(start as u64)).unwrap();
        (start..read).for_each(|_| _ = follower.recv().unwrap());

        for name in disk.files().keys().filter(|name| !is_in_place || !backup.contains_key(*name)) {
            disk.put(name, None);
        }
        backup.into_iter().for_each(|(name, bytes)| disk.put(&name, Some(bytes)));
        Running::on(&disk).store_all(100..112);

        let (rest, end) = drain(&mut follower);
        let (followed, case) = ([&old[..read], &rest].concat(), format!("{kept}, {read}, {ways}"));
        if end.is_ok() {
            assert_eq!(followed, read_after(&disk, 0).unwrap(), "{case}");
        } else {
            assert!(old.starts_with(&followed) && followed.len() > kept, "{case}: {end:?}");
            assert_fails!(follower.try_recv(), Error::Diverged { .. });
            errors += 1;
        }
    }
    assert!((100..200).contains(&errors), "{errors}");
}

#[test]
fn a_follower_of_a_deleted_folder_fails() {
    let disk = closed_journal(1);
    let mut follower = disk.folder().reader(SCHEMA, Raw, 1.into()).unwrap();
    disk.files().keys().for_each(|name| disk.put(name, None));
    assert_fails!(follower.recv_timeout(LONG), Error::NoJournal { .. });
}

#[test]
fn a_writer_does_not_open_behind_a_hole() {
    // The end of a segment is found in one way for few blocks, and in another for many.
    for blocks in [3, 100] {
        let disk = Simulated::default();
        let open = |disk: &Simulated| disk.folder().open(SCHEMA, Raw);
        let builder = open(&disk).unwrap().segment_bytes((blocks * BLOCK) as u32);
        let mut running = Running::start(builder).unwrap();
        running.store_all([1]);
        let backup = disk.files();
        running.store_all(2..=3 * blocks);
        drop(running);

        let [whole, restored, deleted, truncated] = [0; 4].map(|seed| disk.fork(seed));
        open(&whole).map(drop).unwrap();
        assert!(whole.state().bytes_read < blocks * BLOCK + 2000);
        backup.into_iter().for_each(|(name, bytes)| restored.put(&name, Some(bytes)));
        deleted.put(&disk.names(".log")[1], None);
        truncated.edit(&segment(0), |bytes| _ = bytes.pop());
        for disk in [restored, deleted, truncated] {
            let before = disk.files();
            assert_fails!(open(&disk), Error::Missing { .. } | Error::Damaged { .. });
            assert_eq!(disk.files(), before);
        }
    }
}

#[test]
fn a_writer_makes_a_restored_folder_durable_before_it_confirms() {
    let (backup, disk) = (closed_journal(8), Simulated::default());
    Running::on(&backup).journal.save(2.into(), b"state").unwrap();
    disk.make_folder().unwrap();
    for (name, bytes) in backup.files() {
        disk.create(&name).and_then(|file| file.write(0, &bytes)).unwrap();
    }
    Running::on(&disk).store_all([9]);
    for seed in 0..10 {
        assert_eq!(recover_service(&disk.after_power_loss(seed).folder()).unwrap(), 9);
    }
}
