//! For random pairs of types, the second is refused, or reads each value of the first as it was written.
//!
//! A type is a table of forms. Each index has a Rust type of its own, whose `Deserialize` follows the current table.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use mainspring::journal::{Error, Postcard};
use mainspring::{Engine, Seq};
use parking_lot::{Mutex, RwLock};
use serde::de::{
    self, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess,
};
use serde::ser::{SerializeStruct, SerializeTuple};
use serde::{Deserialize, Serialize, Serializer};

use crate::disk::Simulated;
use crate::support::{SCHEMA, drain, messages_of};

const FORMS: usize = 6;

/// The names of the members, and the indices of their forms.
#[derive(Clone, Debug)]
struct Members(&'static [&'static str], Vec<usize>);

/// A form refers only to later ones.
#[derive(Clone, Debug)]
enum Form {
    Unsigned,
    Signed,
    /// A checked text, which has to begin like this.
    Text(&'static str),
    Sequence(usize),
    Map(usize, usize),
    Tuple(Vec<usize>),
    Struct(Members),
    Enum(Members),
}

static TABLE: RwLock<Vec<Form>> = RwLock::new(Vec::new());
/// The tests share the table.
static TURN: Mutex<()> = Mutex::new(());
static NAMES: LazyLock<Vec<&str>> =
    LazyLock::new(|| (0..1001).map(|it| &*format!("n{it}").leak()).collect());

#[derive(Clone, Debug, PartialEq)]
enum Value {
    Unsigned(u64),
    Signed(i64),
    Text(String),
    Sequence(Vec<Self>),
    Map(Vec<(Self, Self)>),
    Tuple(Vec<Self>),
    Struct(Vec<(&'static str, Self)>),
    Variant(u32, &'static str, Box<Self>),
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Unsigned(it) => it.serialize(to),
            Self::Signed(it) => it.serialize(to),
            Self::Text(it) => it.serialize(to),
            Self::Sequence(it) => it.serialize(to),
            Self::Map(entries) => to.collect_map(entries.iter().map(|(key, value)| (key, value))),
            Self::Tuple(elements) => {
                let mut to = to.serialize_tuple(elements.len())?;
                elements.iter().try_for_each(|it| to.serialize_element(it)).and_then(|()| to.end())
            }
            Self::Struct(fields) => {
                let mut to = to.serialize_struct("", fields.len())?;
                fields
                    .iter()
                    .try_for_each(|(name, it)| to.serialize_field(name, it))
                    .and_then(|()| to.end())
            }
            Self::Variant(index, name, it) => to.serialize_newtype_variant("", *index, name, it),
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        At::<0>.deserialize(from)
    }
}

/// The seed and the visitor of the form with this index.
struct At<const INDEX: usize>;

/// Evaluates a call with the seed of a form.
macro_rules! with_seed {
    ($index:expr, |$seed:ident| $call:expr) => { with_seed!($index, $seed, $call, 1 2 3 4 5) };
    ($index:expr, $seed:ident, $call:expr, $($each:literal)*) => {
        match $index {
            $($each => { let $seed = At::<$each>; $call })*
            _ => unreachable!(),
        }
    };
}

fn form(index: usize) -> Form {
    TABLE.read()[index].clone()
}

impl<'de, const INDEX: usize> DeserializeSeed<'de> for At<INDEX> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        match form(INDEX) {
            Form::Unsigned => u64::deserialize(from).map(Value::Unsigned),
            Form::Signed => i64::deserialize(from).map(Value::Signed),
            Form::Text(start) => match String::deserialize(from)? {
                text if text.starts_with(start) => Ok(Value::Text(text)),
                _ => Err(de::Error::custom("another text")),
            },
            Form::Sequence(_) => from.deserialize_seq(self),
            Form::Map(..) => from.deserialize_map(self),
            Form::Tuple(elements) => from.deserialize_tuple(elements.len(), self),
            Form::Struct(Members(names, _)) => from.deserialize_struct("", names, self),
            Form::Enum(Members(names, _)) => from.deserialize_enum("", names, self),
        }
    }
}

impl<'de, const INDEX: usize> de::Visitor<'de> for At<INDEX> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "form {INDEX}")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut take = |forms: &mut dyn Iterator<Item = usize>| {
            let next = |index| with_seed!(index, |seed| from.next_element_seed(seed)).transpose();
            forms.map_while(next).collect::<Result<Vec<_>, _>>()
        };
        Ok(match form(INDEX) {
            Form::Sequence(index) => Value::Sequence(take(&mut std::iter::repeat(index))?),
            Form::Tuple(forms) => Value::Tuple(take(&mut forms.into_iter())?),
            Form::Struct(Members(names, forms)) => {
                Value::Struct(names.iter().copied().zip(take(&mut forms.into_iter())?).collect())
            }
            _ => unreachable!(),
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let Form::Map(keys, values) = form(INDEX) else { return Err(de::Error::custom("no map")) };
        let mut entries = Vec::new();
        while let Some(key) = with_seed!(keys, |seed| from.next_key_seed(seed))? {
            entries.push((key, with_seed!(values, |seed| from.next_value_seed(seed))?));
        }
        Ok(Value::Map(entries))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, from: A) -> Result<Value, A::Error> {
        let (Form::Enum(Members(names, forms)), (index, data)) =
            (form(INDEX), from.variant::<u32>()?)
        else {
            unreachable!()
        };
        let name = names.get(index as usize).ok_or_else(|| de::Error::custom("no variant"))?;
        let content = with_seed!(forms[index as usize], |seed| data.newtype_variant_seed(seed))?;
        Ok(Value::Variant(index, name, content.into()))
    }
}

fn random_form(rng: &mut fastrand::Rng, index: usize) -> Form {
    let kind =
        if index + 1 == FORMS { rng.u8(..4) } else { rng.u8(if index < 2 { 4 } else { 0 }..10) };
    let len = if kind == 9 { 200 } else { rng.usize(2..4) };
    let mut later = std::iter::repeat_with(|| rng.usize(index + 1..FORMS));
    let mut forms = || Vec::from_iter(later.by_ref().take(len));
    match kind {
        0 => Form::Unsigned,
        1 => Form::Signed,
        2 => Form::Text("2027-01-0"),
        3 => Form::Text("ACME"),
        4 => Form::Sequence(forms()[0]),
        5 => Form::Map(forms()[0], forms()[0]),
        6 => Form::Tuple(forms()),
        7 => Form::Struct(Members(&NAMES[..len], forms())),
        _ => Form::Enum(Members(&NAMES[..len], forms())),
    }
}

fn random_value(rng: &mut fastrand::Rng, index: usize) -> Value {
    let len = rng.usize(..3);
    match form(index) {
        Form::Unsigned => Value::Unsigned(rng.u64(..9)),
        Form::Signed => Value::Signed(rng.i64(-4..5)),
        Form::Text(start) => Value::Text(format!("{start}{}", rng.u8(1..9))),
        Form::Sequence(it) => Value::Sequence((0..len).map(|_| random_value(rng, it)).collect()),
        Form::Map(key, value) => Value::Map(
            (0..len).map(|_| (random_value(rng, key), random_value(rng, value))).collect(),
        ),
        Form::Tuple(forms) => Value::Tuple(forms.iter().map(|it| random_value(rng, *it)).collect()),
        Form::Struct(Members(names, forms)) => Value::Struct(
            names.iter().zip(forms).map(|(name, it)| (*name, random_value(rng, it))).collect(),
        ),
        Form::Enum(Members(names, forms)) => {
            let index = rng.usize(..names.len());
            Value::Variant(index as u32, names[index], random_value(rng, forms[index]).into())
        }
    }
}

/// Changes one form, as a next version might.
fn change_table(rng: &mut fastrand::Rng) {
    let (table, index) = (&mut *TABLE.write(), rng.usize(..FORMS));
    match (&mut table[index], rng.u8(..4)) {
        (Form::Struct(Members(names, forms)) | Form::Enum(Members(names, forms)), step @ 0..3) => {
            let mut members = Vec::from_iter(names.iter().copied().zip(forms.drain(..)));
            let place = rng.usize(1..members.len());
            match step {
                0 => members.swap(place - 1, place),
                1 => members.insert(place + rng.usize(..2), ("new", FORMS - 1)),
                _ => _ = members.remove(place),
            }
            let new_names: Vec<_>;
            (new_names, *forms) = members.into_iter().unzip();
            *names = new_names.leak();
        }
        (form @ Form::Unsigned, _) => *form = Form::Signed,
        (form, _) => *form = random_form(rng, index),
    }
}

/// Returns what a value means, whatever the places of its names are.
fn meaning(value: &Value) -> String {
    let all =
        |values: &mut dyn Iterator<Item = &Value>| Vec::from_iter(values.map(meaning)).join(",");
    match value {
        Value::Sequence(elements) => format!("[{}]", all(&mut elements.iter())),
        Value::Map(entries) => {
            format!("{{{}}}", all(&mut entries.iter().flat_map(|(a, b)| [a, b])))
        }
        Value::Tuple(elements) => format!("({})", all(&mut elements.iter())),
        Value::Struct(fields) => {
            let by_name = BTreeMap::from_iter(fields.iter().map(|(name, it)| (name, it)));
            format!("({})", all(&mut by_name.into_values()))
        }
        Value::Variant(_, name, content) => format!("{name}:{}", meaning(content)),
        leaf => format!("{leaf:?}"),
    }
}

fn write(disk: &Simulated, values: &[Value]) -> Result<Seq, Error> {
    let engine = Engine::new();
    let (mut sender, input) = engine.channel();
    let journal = disk.folder().open(SCHEMA, Postcard)?.input(input, |it| it).start(&engine)?;
    sender.send_batch(values.to_vec()).unwrap();
    journal.close()
}

/// Returns the values in front of the first refusal.
fn read(disk: &Simulated) -> Vec<Value> {
    let reader = disk.folder().reader(SCHEMA, Postcard, Seq::ZERO);
    reader.map(|mut reader| messages_of(&drain(&mut reader).0)).unwrap_or_default()
}

#[test]
fn the_second_type_is_refused_or_reads_each_value_as_it_was_written() {
    let (_turn, mut outcomes) = (TURN.lock(), [0; 2]);
    for seed in 0..300 {
        let (rng, disk) = (&mut fastrand::Rng::with_seed(seed), Simulated::default());
        *TABLE.write() = (0..FORMS).map(|index| random_form(rng, index)).collect();
        let values = Vec::from_iter((0..6).map(|_| random_value(rng, 0)));
        values.chunks(3).for_each(|run| _ = write(&disk, run).unwrap());
        assert_eq!(read(&disk), values, "seed {seed}");

        change_table(rng);
        let replayed = read(&disk);
        let meanings = |values: &[Value]| Vec::from_iter(values.iter().map(meaning));
        assert_eq!(meanings(&replayed), meanings(&values[..replayed.len()]), "seed {seed}");
        outcomes[usize::from(replayed.len() == values.len())] += 1;
    }
    assert!(outcomes.iter().all(|count| *count > 60), "{outcomes:?}");
}

#[test]
fn a_journal_that_meets_a_thousand_variants_one_by_one_stays_usable() {
    let (_turn, disk) = (TURN.lock(), Simulated::default());
    // No sample gets past the checked text.
    let variants = Form::Enum(Members(&NAMES[..1000], vec![3; 1000]));
    *TABLE.write() = vec![Form::Tuple(vec![1, 2]), Form::Text("ACME"), variants, Form::Signed];
    let value = |index: usize| {
        let variant = Value::Variant(index as u32, NAMES[index], Value::Signed(-7).into());
        Value::Tuple(vec![Value::Text("ACME".into()), variant])
    };
    let count = crate::effort::repeats(1000) as usize;
    let values = Vec::from_iter((0..count).chain([0]).map(value));
    write(&disk, &values[..count]).unwrap();
    write(&disk, &values[count..]).unwrap();
    assert_eq!((disk.names(".shape").len(), read(&disk)), (count, values));
}
