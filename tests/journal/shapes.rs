//! Within one schema, no type reads the stored records as other values. `src/codec` tests which changes count.

use mainspring::Seq;
use mainspring::journal::{Error, Message, Postcard, Repair};
use serde::{Deserialize, Serialize};

use crate::disk::Simulated;
use crate::support::{SCHEMA, assert_fails, check, drain, engine_after, messages_of};

macro_rules! versions {
    ($($name:ident $variants:tt)*) => {$(
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        enum $name $variants
    )*};
}

versions! {
    First { Deposit { amount: u64 }, Withdraw(u64) }
    Grown { Deposit { cents: u64 }, Withdraw(u64), Charge(u64) }
    GrownOtherwise { Deposit { amount: u64 }, Withdraw(u64), Charge(i64) }
    Sorted { Charge(u64), Deposit { amount: u64 }, Withdraw(u64) }
}

/// One run of a program.
fn run<T: Message>(disk: &Simulated, schema: &str, messages: &[T]) -> Result<Seq, Error> {
    let builder = disk.folder().open(schema, Postcard)?;
    let engine = engine_after(builder.last());
    let (mut sender, input) = engine.channel();
    sender.send_batch(messages.to_vec()).unwrap();
    builder.input(input, |it| it).start(&engine)?.close()
}

fn read<T: Message>(disk: &Simulated) -> Result<Vec<T>, Error> {
    let (entries, end) = drain(&mut disk.folder().reader(SCHEMA, Postcard, Seq::ZERO)?);
    end.map(|()| messages_of(&entries))
}

#[test]
fn a_moved_variant_is_refused_by_writers_and_readers_also_in_a_copy() {
    let (disk, backup) = (Simulated::default(), Simulated::default());
    run(&disk, SCHEMA, &[First::Withdraw(70)]).unwrap();
    disk.folder().copy_to(&backup.folder(), &mut |_, _| {}).unwrap();
    for disk in [disk, backup] {
        let (disk, before) = (disk.after_power_loss(0), disk.files());
        assert_fails!(run::<Sorted>(&disk, SCHEMA, &[]), Error::OtherType { change, .. } if change.contains("Deposit"));
        assert_fails!(read::<Sorted>(&disk), Error::OtherType { .. });
        assert_eq!(disk.files(), before);
        run(&disk, "test/2", &[Sorted::Charge(1)]).unwrap();
    }
}

#[test]
fn a_type_can_grow_and_each_version_with_records_binds_the_later_ones() {
    let disk = Simulated::default();
    run::<Sorted>(&disk, SCHEMA, &[]).unwrap();
    run(&disk, SCHEMA, &[First::Deposit { amount: 1 }]).unwrap();
    run::<GrownOtherwise>(&disk, SCHEMA, &[]).unwrap();
    let mut follower = disk.folder().reader::<GrownOtherwise>(SCHEMA, Postcard, 1.into()).unwrap();

    run(&disk, SCHEMA, &[Grown::Charge(2)]).unwrap();
    assert_fails!(follower.try_recv(), Error::OtherType { .. });
    [3, 4].iter().for_each(|it| _ = run(&disk, SCHEMA, &[First::Withdraw(*it)]).unwrap());
    assert_fails!(run::<GrownOtherwise>(&disk, SCHEMA, &[]), Error::OtherType { .. });
    assert_eq!(read::<Grown>(&disk).unwrap()[..2], [Grown::Deposit { cents: 1 }, Grown::Charge(2)]);
    assert_eq!((disk.names(".shape").len(), disk.names(".log").len()), (3, 3));
}

#[test]
fn a_damaged_shape_is_named_and_cut_alone() {
    let disk = Simulated::default();
    run(&disk, SCHEMA, &[7_u8]).unwrap();
    disk.edit(&disk.names(".shape")[0], |bytes| bytes[30] ^= 1);
    assert_fails!(run(&disk, SCHEMA, &[8_u8]), Error::DamagedShape { .. });
    assert_eq!((check(&disk).can_start(), check(&disk).repair), (false, Some(Repair::Lossless)));
    disk.folder().cut(&mut |_, _| {}).unwrap();
    run(&disk, SCHEMA, &[8_u8]).unwrap();
    assert_eq!(read::<u8>(&disk).unwrap(), [7, 8]);
}

#[test]
fn a_shape_is_stored_as_the_manual_says() {
    let disk = Simulated::default();
    run(&disk, "s", &[7_u8]).unwrap();
    let files = disk.files();
    let id = &files["00000000000000000000.log"][12..20];
    let text = br#"{"root":0,"types":[{"scalar":"u8"}]}"#;
    let bytes = [&b"MSPR-SHP\x01\0\0\0"[..], &[0; 8], b"\x01s", text].concat();
    let sum = crc32fast::hash(&[id, &bytes].concat()).to_le_bytes();
    assert_eq!(files["00000000000000000000.shape"], [&bytes[..], &sum].concat());
}

#[test]
fn a_type_that_postcard_cannot_hold_is_refused_before_a_file_is_made() {
    let disk = Simulated::default();
    assert_fails!(run::<serde_json::Value>(&disk, SCHEMA, &[]), Error::NeedsNames);
    assert!(disk.files().is_empty());
}
