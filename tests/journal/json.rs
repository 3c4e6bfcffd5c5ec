//! A stored shape turns postcard into the JSON that `serde_json` writes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use fastrand::Rng;
use mainspring::Seq;
use mainspring::journal::{
    Codec, DEPTH_MAX, Error, Journal, Json, Message, Postcard, Reader, Record, Shape, ShapeError,
};
use serde::ser::{SerializeStruct, SerializeStructVariant, SerializeTuple, SerializeTupleVariant};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

use crate::any_shape::SCALARS;
use crate::support::{assert_fails, engine_after, saved};

const NAMES: [&str; 4] = ["id", "a \"b\"\n", "é", "z"];

/// A type that a test has made up.
enum Type {
    Scalar(&'static str),
    Option(Box<Self>),
    Newtype(Box<Self>),
    Sequence(Box<Self>),
    Map(Box<Self>, Box<Self>),
    Tuple(Vec<Self>),
    Struct(Vec<Self>),
    /// A variant without data has none.
    Enum(Vec<Option<Self>>),
}

impl Type {
    fn random(rng: &mut Rng, depth: u32) -> Self {
        let scalar = |rng: &mut Rng| Self::Scalar(rng.choice(SCALARS).unwrap());
        let inner = |rng: &mut Rng| Self::random(rng, depth - 1);
        let several =
            |rng: &mut Rng, min| (0..rng.usize(min..=4)).map(|_| inner(rng)).collect::<Vec<_>>();
        match if depth == 0 { 0 } else { rng.u8(..8) } {
            0 => scalar(rng),
            1 => Self::Option(inner(rng).into()),
            2 => Self::Newtype(inner(rng).into()),
            3 => Self::Sequence(inner(rng).into()),
            // serde_json refuses a key that is not finite.
            4 => Self::Map(
                Self::Scalar(rng.choice(["text", "char", "i64", "u128", "bool"]).unwrap()).into(),
                inner(rng).into(),
            ),
            5 => Self::Tuple(several(rng, 2)),
            6 => Self::Struct(several(rng, 1)),
            _ => Self::Enum(
                several(rng, 1).into_iter().map(|it| (rng.u8(..4) > 0).then_some(it)).collect(),
            ),
        }
    }

    /// Adds the type to a layout, as `docs/internals/wire.md` has it. Returns its index.
    fn describe(&self, types: &mut Vec<serde_json::Value>) -> usize {
        let mut members = |all: &mut dyn Iterator<Item = &Self>, has_names: bool| {
            let member = |(it, name): (&Self, _)| {
                let names = Vec::from_iter(has_names.then_some(name));
                json!({"names": names, "type": it.describe(types)})
            };
            Vec::from_iter(all.zip(NAMES).map(member))
        };
        let unit = Self::Tuple(Vec::new());
        let described = match self {
            Self::Scalar(name) => json!({"scalar": name}),
            Self::Option(inner) => json!({"option": inner.describe(types)}),
            Self::Sequence(inner) => json!({"sequence": inner.describe(types)}),
            Self::Map(key, value) => json!({"map": [key.describe(types), value.describe(types)]}),
            Self::Newtype(inner) => json!({"struct": members(&mut [&**inner].into_iter(), false)}),
            Self::Tuple(all) => json!({"struct": members(&mut all.iter(), false)}),
            Self::Struct(all) => json!({"struct": members(&mut all.iter(), true)}),
            Self::Enum(all) => {
                json!({"enum": members(&mut all.iter().map(|it| it.as_ref().unwrap_or(&unit)), true)})
            }
        };
        types.push(described);
        types.len() - 1
    }
}

/// The value of a type that a seed chooses.
struct Value<'a>(&'a Type, u64);

impl Serialize for Value<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut rng = Rng::with_seed(self.1);
        let (len, bits) = (rng.usize(..4), rng.u128(..) >> rng.u32(..128));
        let (signed, choice) = (if rng.bool() { bits } else { !bits }, rng.usize(..));
        let text = String::from_iter(
            (0..len).map(|_| if rng.bool() { rng.char(..) } else { rng.char(..'0') }),
        );
        let mut of = |it| Value(it, rng.u64(..));
        match self.0 {
            Type::Scalar("bool") => to.serialize_bool(len < 2),
            Type::Scalar("u8") => to.serialize_u8(bits as _),
            Type::Scalar("u16") => to.serialize_u16(bits as _),
            Type::Scalar("u32") => to.serialize_u32(bits as _),
            Type::Scalar("u64") => to.serialize_u64(bits as _),
            Type::Scalar("u128") => to.serialize_u128(signed),
            Type::Scalar("i8") => to.serialize_i8(signed as _),
            Type::Scalar("i16") => to.serialize_i16(signed as _),
            Type::Scalar("i32") => to.serialize_i32(signed as _),
            Type::Scalar("i64") => to.serialize_i64(signed as _),
            Type::Scalar("i128") => to.serialize_i128(signed as _),
            Type::Scalar("f32") => to.serialize_f32(f32::from_bits(signed as _)),
            Type::Scalar("f64") => to.serialize_f64(f64::from_bits(signed as _)),
            Type::Scalar("char") => to.serialize_char(text.chars().next().unwrap_or('"')),
            Type::Scalar(_) => to.serialize_str(&text),
            Type::Option(inner) => (len > 0).then(|| of(inner)).serialize(to),
            Type::Newtype(inner) => to.serialize_newtype_struct("", &of(inner)),
            Type::Sequence(inner) => to.collect_seq((0..len).map(|_| of(inner))),
            Type::Map(key, value) => to.collect_map((0..len).map(|_| (of(key), of(value)))),
            Type::Tuple(all) => {
                let mut to = to.serialize_tuple(all.len())?;
                all.iter().try_for_each(|it| to.serialize_element(&of(it)))?;
                to.end()
            }
            Type::Struct(all) => {
                let mut to = to.serialize_struct("", all.len())?;
                all.iter()
                    .zip(NAMES)
                    .try_for_each(|(it, name)| to.serialize_field(name, &of(it)))?;
                to.end()
            }
            Type::Enum(all) => {
                let place = choice % all.len();
                let (index, name) = (place as u32, NAMES[place]);
                match &all[place] {
                    None => to.serialize_unit_variant("", index, name),
                    Some(Type::Tuple(all)) => {
                        let mut to = to.serialize_tuple_variant("", index, name, all.len())?;
                        all.iter().try_for_each(|it| to.serialize_field(&of(it)))?;
                        to.end()
                    }
                    Some(Type::Struct(all)) => {
                        let mut to = to.serialize_struct_variant("", index, name, all.len())?;
                        all.iter()
                            .zip(NAMES)
                            .try_for_each(|(it, name)| to.serialize_field(name, &of(it)))?;
                        to.end()
                    }
                    Some(data) => to.serialize_newtype_variant("", index, name, &of(data)),
                }
            }
        }
    }
}

#[test]
fn generated_types_and_values_are_decoded_as_serde_json_writes_them() {
    for seed in 0..1000 {
        let (made_up, mut types) = (Type::random(&mut Rng::with_seed(seed), 4), Vec::new());
        let root = made_up.describe(&mut types);
        let shape =
            Shape::from_stored(json!({"root": root, "types": types}).to_string().as_bytes())
                .unwrap();
        for value in (0..5).map(|index| Value(&made_up, seed << 8 | index)) {
            let mut bytes = postcard::to_vec(&value).unwrap();
            assert_eq!(shape.to_json(&bytes), Ok(serde_json::to_string(&value).unwrap()), "{seed}");
            bytes.push(0);
            assert_eq!(shape.to_json(&bytes), Err(ShapeError::Misfit));
            assert_eq!(shape.to_json(&bytes[..bytes.len() - 2]), Err(ShapeError::Misfit));
        }
    }
}

/// One run of a program, with a segment for each message.
fn record<T: Message>(folder: &Path, schema: &str, codec: impl Codec<T>, messages: &[T]) {
    let builder = saved(Journal::open(folder, schema, codec).unwrap()).segment_bytes(1);
    let engine = engine_after(builder.last());
    let (mut sender, input) = engine.channel();
    let journal = builder.input(input, |it| it).start(&engine).unwrap();
    for message in messages {
        journal.wait_for(sender.send_stamped(message.clone()).unwrap()).unwrap();
    }
}

/// Returns the JSON of each message, or why it has none.
fn decoded(folder: &Path, after: u64) -> Vec<String> {
    let mut reader = Reader::open_raw(folder, after.into()).unwrap();
    let lines = std::iter::from_fn(|| {
        let Record::Message(bytes) = reader.try_recv().unwrap()?.record else { panic!() };
        Some(match reader.shape() {
            Ok(Some(shape)) => shape.to_json(&bytes).unwrap_or_else(|cause| format!("{cause:?}")),
            Ok(None) => "none".into(),
            Err(error) => format!("{error:?}").split(' ').next().unwrap().into(),
        })
    });
    lines.collect()
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Input {
    Place { symbol: String, id: u128, price: Option<f32>, legs: Vec<Self> },
    Pair(i64, [char; 2]),
    Limits(BTreeMap<u16, Price>),
    Halt,
}

#[derive(Clone, Serialize, Deserialize)]
struct Price(f64);

#[test]
fn the_shape_that_a_writer_has_stored_decodes_its_messages_up_to_the_deepest() {
    #[derive(Clone, Serialize, Deserialize)]
    enum Chain {
        End,
        Link { next: Box<Self> },
    }

    let folder = tempfile::tempdir().unwrap();
    let legs = vec![Input::Halt, Input::Pair(i64::MIN, ['\0', '𝄞'])];
    let inputs = [
        Input::Place { symbol: "A\"\n".into(), id: u128::MAX, price: Some(0.1), legs },
        Input::Limits([(7, Price(f64::NAN)), (8, Price(1e300))].into()),
    ];
    record(folder.path(), "a", Postcard, &inputs);
    assert_eq!(decoded(folder.path(), 0), inputs.map(|it| serde_json::to_string(&it).unwrap()));

    let chain = (0..DEPTH_MAX).fold(Chain::End, |next, _| Chain::Link { next: next.into() });
    record(folder.path(), "b", Postcard, std::slice::from_ref(&chain));
    assert_eq!(decoded(folder.path(), 2), [serde_json::to_string(&chain).unwrap()]);
}

#[test]
fn what_a_shape_does_not_decide_has_the_documented_form() {
    #[derive(Clone, Serialize, Deserialize)]
    enum Open {
        Empty {},
        Renamed {
            #[serde(alias = "early")]
            late: u8,
        },
    }

    let folder = tempfile::tempdir().unwrap();
    let address: SocketAddr = "127.0.0.1:80".parse().unwrap();
    let map = BTreeMap::from([((1_u8, 2_u8), ())]);
    let message = ([5_u8], [0_u8; 0], Open::Empty {}, Open::Renamed { late: 1 }, map, address);
    record(folder.path(), "a", Postcard, &[message]);
    let expected =
        r#"[5,null,"Empty",{"Renamed":{"early":1}},{"[1,2]":null},{"V4":[[127,0,0,1],80]}]"#;
    assert_eq!(decoded(folder.path(), 0), [expected]);
}

#[test]
fn each_record_gets_the_shape_of_its_own_writer() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Renamed {
        cents: u8,
    }

    /// A codec with postcard's name, and without a shape.
    struct Shapeless;

    impl Codec<u8> for Shapeless {
        fn name(&self) -> &str {
            "postcard"
        }

        fn encode(
            &self,
            it: &u8,
            out: &mut Vec<u8>,
        ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
            out.extend([*it, *it]);
            Ok(())
        }

        fn decode(&self, bytes: &[u8]) -> Result<u8, Box<dyn std::error::Error + Send + Sync>> {
            Ok(bytes[0])
        }
    }

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    record(path, "a", Postcard, &[1_u8, 2, 3]);
    record(path, "a", Postcard, &[Renamed { cents: 4 }]);
    record(path, "a", Shapeless, &[5]);
    record(path, "b", Shapeless, &[6]);
    record(path, "a", Json, &[7]);
    record(path, "c", Postcard, &[(std::net::Ipv4Addr::LOCALHOST, 8_u8)]);
    let expected = ["1", "2", "3", r#"{"cents":4}"#, "Misfit", "none", "none", "[[127,0,0,1],8]"];
    (0..8).for_each(|after| assert_eq!(decoded(path, after), expected[after as usize..]));

    let shape = path.join(format!("{:020}.shape", 0));
    std::fs::write(&shape, b"MSPR-SHP").unwrap();
    assert_eq!(decoded(path, 1)[..3], ["DamagedShape", "DamagedShape", expected[3]]);
    // The file is not read into memory.
    std::fs::File::create(&shape).unwrap().set_len(1 << 40).unwrap();
    let mut reader = Reader::open_raw(path, Seq::ZERO).unwrap();
    reader.recv().unwrap();
    assert_fails!(reader.shape(), Error::DamagedShape { .. });
}
