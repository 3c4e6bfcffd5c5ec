//! Within one schema, no type reads the stored records as other values. `src/codec` tests which changes count.

use std::collections::BTreeMap;

use mainspring::journal::{Error, Json, Message, Postcard, Reader, Record, Repair};
use mainspring::{Engine, Seq};
use serde::de::{self, Deserializer, SeqAccess};
use serde::{Deserialize, Serialize};

use crate::disk::Simulated;
use crate::support::{SCHEMA, assert_fails, check, drain, messages_of};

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
    let engine = Engine::builder().start_after(builder.last()).build().unwrap();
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
        let mut upgraded = disk.folder().open::<Sorted>("test/2", Postcard).unwrap();
        upgraded.save(upgraded.last(), b"").unwrap();
        upgraded.start(&Engine::new()).unwrap();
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
    disk.folder().open::<Grown>(SCHEMA, Postcard).unwrap().save(2.into(), b"").unwrap();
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
    let text = br#"{"root":0,"types":[{"scalar":"u8"}],"covers":true}"#;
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

/// A checked text, which refuses each sample.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Symbol(String);

impl TryFrom<String> for Symbol {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        if text.starts_with("AC") { Ok(Self(text)) } else { Err("no symbol") }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Hidden<A, B> {
    Fill(Symbol, A),
    Positions(BTreeMap<Symbol, B>),
}

pub(crate) fn fill<A, B>(amount: A) -> Hidden<A, B> {
    Hidden::Fill(Symbol("ACME".into()), amount)
}

pub(crate) fn positions<A, B>(amount: B) -> Hidden<A, B> {
    Hidden::Positions([(Symbol("ACME".into()), amount)].into())
}

#[test]
fn a_part_behind_a_checked_text_is_learned_once_and_then_binds_writers_and_readers() {
    let disk = Simulated::default();
    let messages = [fill(7_u64), fill(8), positions(7_u64), fill(9)];
    run(&disk, SCHEMA, &messages).unwrap();
    run(&disk, SCHEMA, &messages).unwrap();
    assert_eq!((disk.names(".shape").len(), disk.names(".log").len()), (2, 2));
    assert_eq!(read::<Hidden<u64, u64>>(&disk).unwrap(), [messages.clone(), messages].concat());

    let change = r#"the variant "Positions" was u64, and is i64"#;
    assert_fails!(run::<Hidden<u64, i64>>(&disk, SCHEMA, &[]), Error::OtherType { change: it, .. } if it == change);
    let mut reader = disk.folder().reader::<Hidden<u64, i64>>(SCHEMA, Postcard, Seq::ZERO).unwrap();
    assert_eq!(drain(&mut reader).0.len(), 2);
    assert_fails!(reader.try_recv(), Error::OtherType { .. });
}

#[test]
fn a_shape_keeps_what_pruned_records_have_shown_and_goes_with_its_last_segment() {
    let disk = Simulated::default();
    let builder = disk.folder().open(SCHEMA, Postcard).unwrap().segment_bytes(1);
    let engine = Engine::new();
    let (mut sender, input) = engine.channel::<Hidden<u64, u64>>();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    for message in [fill(1), positions(2), fill(3), fill(4), positions(5)] {
        journal.wait_for(sender.send_stamped(message).unwrap()).unwrap();
    }
    journal.save(3.into(), b"").unwrap();
    journal.prune(3.into()).unwrap();
    drop(journal);
    assert_eq!(disk.names(".shape"), ["00000000000000000001.shape"]);

    // No first record is left, so the start reads on until it has met each part.
    assert_fails!(run::<Hidden<u64, i64>>(&disk, SCHEMA, &[]), Error::OtherType { .. });
    disk.folder().open::<Hidden<u64, u64>>(SCHEMA, Postcard).unwrap().save(5.into(), b"").unwrap();
    run::<Hidden<u64, u64>>(&disk, SCHEMA, &[positions(6), fill(7)]).unwrap();
    assert_eq!(disk.names(".shape").len(), 1);
    assert_fails!(run::<Hidden<i64, u64>>(&disk, SCHEMA, &[fill(8)]), Error::OtherType { .. });
}

#[test]
fn a_crash_at_any_call_leaves_no_record_that_its_shape_does_not_cover() {
    let messages = [fill(7_u64), positions(7_u64)];
    let whole = Simulated::default();
    run(&whole, SCHEMA, &messages).unwrap();
    let calls = whole.state().calls.len();
    for call in 0..calls {
        let disk = Simulated::default();
        disk.state().fault = Some((call, crate::disk::Fault::Kill));
        run(&disk, SCHEMA, &messages).ok();
        let disk = disk.after_power_loss(call as u64);
        run::<Hidden<u64, u64>>(&disk, SCHEMA, &[]).unwrap();
        let stored = read::<Hidden<u64, u64>>(&disk).unwrap().len();
        assert_eq!(read::<Hidden<i64, u64>>(&disk).is_err(), stored >= 1, "{call}");
        assert_eq!(read::<Hidden<u64, i64>>(&disk).is_err(), stored >= 2, "{call}");
    }
}

#[test]
fn a_learned_part_is_shown_as_json() {
    let (folder, engine) = (tempfile::tempdir().unwrap(), Engine::new());
    let (mut sender, input) = engine.channel::<Hidden<u8, i8>>();
    let journal = mainspring::journal::Journal::open(&folder, SCHEMA, Postcard).unwrap();
    let journal = journal.input(input, |it| it).start(&engine).unwrap();
    sender.send_batch([fill(7), positions(-7)]).unwrap();
    journal.close().unwrap();

    let mut reader = Reader::open_raw(&folder, Seq::ZERO).unwrap();
    for expected in [r#"{"Fill":["ACME",7]}"#, r#"{"Positions":{"ACME":-7}}"#] {
        let Record::Message(bytes) = reader.try_recv().unwrap().unwrap().record else { panic!() };
        assert_eq!(reader.shape().unwrap().unwrap().to_json(&bytes).unwrap(), expected);
    }
}

/// Its second element has a sign if the first one is 0.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Tagged(pub(crate) u8, pub(crate) i64);

impl Serialize for Tagged {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if self.0 == 0 {
            (self.0, self.1).serialize(to)
        } else {
            (self.0, self.1 as u64).serialize(to)
        }
    }
}

impl<'de> de::Visitor<'de> for Tagged {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a tag and a number")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self, A::Error> {
        Ok(match elements.next_element()?.unwrap_or(1) {
            0 => Self(0, elements.next_element()?.unwrap_or(0)),
            tag => Self(tag, elements.next_element::<u64>()?.unwrap_or(0) as i64),
        })
    }
}

impl<'de> Deserialize<'de> for Tagged {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_tuple(2, Self(0, 0))
    }
}

#[test]
fn a_type_that_asks_by_the_message_gets_no_message_past_its_shape() {
    let disk = Simulated::default();
    let refused = run(&disk, SCHEMA, &[Tagged(1, 7), Tagged(0, 7), Tagged(2, 7)]).unwrap_err();
    assert!(refused.to_string().contains("asks for different types at one place"), "{refused}");
    assert_eq!(read::<Tagged>(&disk).unwrap(), [Tagged(1, 7), Tagged(2, 7)]);

    run(&disk, SCHEMA, &[(0_u8, 7_u64)]).unwrap();
    assert_fails!(read::<Tagged>(&disk), Error::OtherType { .. });
}

#[test]
fn a_rollback_is_refused_only_for_a_variant_behind_the_newest_snapshot() {
    let disk = Simulated::default();
    run(&disk, SCHEMA, &[Grown::Withdraw(1)]).unwrap();
    run(&disk, SCHEMA, &[First::Withdraw(2)]).unwrap();
    run(&disk, SCHEMA, &[Grown::Withdraw(3), Grown::Charge(4), Grown::Withdraw(5)]).unwrap();

    let (before, change) =
        (disk.files(), r#"the variant "Charge" is missing, and record 4 has it"#);
    assert_fails!(run(&disk, SCHEMA, &[First::Withdraw(6)]), Error::OtherType { change: it, .. } if it == change);
    assert_fails!(read::<First>(&disk), Error::OtherType { change: it, .. } if it == change);
    assert_eq!(disk.files(), before);

    disk.folder().open::<Grown>(SCHEMA, Postcard).unwrap().save(4.into(), b"").unwrap();
    run(&disk, SCHEMA, &[First::Withdraw(6)]).unwrap();
}

#[test]
fn a_rollback_with_json_is_refused_too() {
    let (disk, engine) = (Simulated::default(), Engine::new());
    let (mut sender, input) = engine.channel();
    let journal =
        disk.folder().open(SCHEMA, Json).unwrap().input(input, |it| it).start(&engine).unwrap();
    sender.send_batch([Grown::Withdraw(1), Grown::Charge(2)]).unwrap();
    journal.close().unwrap();

    let refused = disk.folder().open::<First>(SCHEMA, Json).unwrap().start(&engine).unwrap_err();
    assert!(refused.to_string().contains("unknown variant `Charge`"), "{refused}");
}

#[test]
fn a_text_that_the_type_has_come_to_refuse_keeps_it_from_starting() {
    let disk = Simulated::default();
    run(&disk, SCHEMA, &["ACME".to_owned(), "2027-01-06".to_owned()]).unwrap();
    assert_fails!(run::<Symbol>(&disk, SCHEMA, &[]), Error::Codec { seq, .. } if seq.get() == 2);
}

/// Runs a program with a segment for each message, and prunes all but the last. Returns what each wait has said.
fn run_and_prune<T: Message>(disk: &Simulated, messages: &[T]) -> Vec<Result<Seq, Error>> {
    let builder = disk.folder().open(SCHEMA, Postcard).unwrap().segment_bytes(1);
    let engine = Engine::new();
    let (mut sender, input) = engine.channel::<T>();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    let store = |it: &T| journal.wait_for(sender.send_stamped(it.clone()).unwrap());
    let waits = messages.iter().map(store).collect();
    let last = journal.close().unwrap();
    journal.save(last, b"").and_then(|()| journal.prune(last)).unwrap();
    waits
}

#[derive(Clone, Serialize, Deserialize)]
enum Partly<A, B> {
    Plain(A),
    Hidden(Symbol, B),
}

fn hidden<A, B>(value: B) -> Partly<A, B> {
    Partly::Hidden(Symbol("ACME".into()), value)
}

#[test]
fn a_message_that_contradicts_only_pruned_records_fails_alone() {
    let disk = Simulated::default();
    run_and_prune(&disk, &[hidden(7_u64), Partly::Plain(()), Partly::Plain(())]);
    let waits = run_and_prune(&disk, &[hidden(7_i64), hidden(8), Partly::Plain(())]);
    let refused = |wait: &Result<_, _>| matches!(wait, Err(Error::OtherType { .. }));
    assert!(waits[..2].iter().all(refused) && waits[2].is_ok(), "{waits:?}");
    run_and_prune(&disk, &[hidden::<(), _>(9_u64)]).remove(0).unwrap();
}

#[test]
fn an_enum_at_two_places_can_become_two_enums() {
    let (disk, plain) = (Simulated::default(), Partly::Plain(First::Withdraw(1)));
    run_and_prune(&disk, &[hidden(Some(First::Withdraw(1))), plain.clone(), plain]);
    let messages = [Partly::Plain(Grown::Charge(1)), hidden(Some(GrownOtherwise::Charge(-1)))];
    run_and_prune(&disk, &messages).into_iter().for_each(|wait| _ = wait.unwrap());
}

#[test]
fn a_rollback_is_refused_for_a_record_without_a_shape() {
    let disk = Simulated::default();
    run(&disk, SCHEMA, &[Grown::Charge(1)]).unwrap();
    disk.put(&disk.names(".shape")[0], None);
    assert_fails!(run(&disk, SCHEMA, &[First::Withdraw(2)]), Error::Codec { seq, .. } if seq.get() == 1);
    run(&disk, SCHEMA, &[Grown::Withdraw(2)]).unwrap();
}

#[test]
fn a_tuple_without_an_end_fails_alone() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Endless(#[serde(deserialize_with = "endless")] Tagged);

    fn endless<'de, D: Deserializer<'de>>(from: D) -> Result<Tagged, D::Error> {
        from.deserialize_tuple(usize::MAX, Tagged(0, 0))
    }

    let messages = [hidden(Endless(Tagged(0, 1))), Partly::Plain(())];
    let waits = run_and_prune(&Simulated::default(), &messages);
    assert!(matches!(waits[..], [Err(Error::Codec { .. }), Ok(_)]), "{waits:?}");
}
