//! Which changes of a type are conflicts, and which types postcard cannot hold.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::CString;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{Description, Findings, Layout, compare};

/// Returns why one type would misread the records of another.
fn layout_conflict(stored: &str, reading: &str) -> Option<String> {
    let [stored, reading] = [stored, reading].map(|it| Layout::parse(it.as_bytes()).unwrap());
    compare(&stored, &reading).err()
}

fn text_of(layout: &Layout) -> String {
    String::from_utf8(layout.to_text()).unwrap()
}

/// Returns what these messages show of their type, without any sample.
fn learn<T: crate::codec::message::Message>(messages: &[T]) -> Description {
    let mut description = Description::unknown();
    for message in messages {
        let (bytes, mut findings) = (postcard::to_vec(message).unwrap(), Findings::default());
        let copy: T = description.read(&bytes, &mut findings).unwrap();
        assert_eq!((postcard::to_vec(&copy).unwrap(), findings.has_varied), (bytes, false));
    }
    description
}

/// Declares types, and returns the layout of the one named `T`.
macro_rules! of {
    (= $type:ty) => { text_of(Description::of::<$type>().layout()) };
    ($($item:item)*) => {{
        $(#[derive(Serialize, Deserialize)] $item)*
        of!(= T)
    }};
}

/// Each row has a stored type, a reading type, and their conflict if there is one.
macro_rules! rows {
    ($($stored:tt $reading:tt $($conflict:literal)?;)*) => {$(
        let found = layout_conflict(&of! $stored, &of! $reading).unwrap_or_default();
        assert_eq!(found.replace('"', "'"), concat!($($conflict)?), "{}", stringify!($stored $reading));
    )*};
}

/// Refuses each sample, so that the trace reaches later fields only by name.
#[derive(Serialize)]
struct Picky;

impl<'de> Deserialize<'de> for Picky {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Err(serde::de::Error::custom(u8::deserialize(from)?))
    }
}

#[test]
fn the_text_of_a_layout_is_fixed() {
    let text = of! {
        enum T { A { #[serde(alias = "y")] x: Option<Box<Self>>, z: BTreeMap<String, CString> }, B(E, Value, u8) }
        enum E { #[serde(other)] C }
    };
    let expected = concat!(
        r#"{"root":0,"types":[{"enum":[{"names":["A"],"type":1},{"names":["B"],"type":4}]},"#,
        r#"{"struct":[{"names":["x","y"],"type":2},{"names":["z"],"type":3}]},{"option":0},{"map":[6,8]},"#,
        r#"{"struct":[{"type":5},{"type":9},{"type":10}]},{"open_enum":[{"names":["C"],"type":11}]},"#,
        r#"{"scalar":"text"},{"scalar":"u8"},{"sequence":7},"any","unknown",{"struct":[]}],"covers":false}"#,
    );
    assert_eq!(text, expected);

    let text = of!(= (bool, u16, u32, u64, u128, i8, i16, i32, i64, i128, f32, f64, char));
    let names = "bool u16 u32 u64 u128 i8 i16 i32 i64 i128 f32 f64 char".split(' ');
    let scalars: Vec<_> = names.map(|name| format!(r#"{{"scalar":"{name}"}}"#)).collect();
    assert!(text.contains(&scalars.join(",")));
}

#[test]
fn changes_that_keep_the_values_are_no_conflict() {
    rows! {
        { struct T { a: u8, b: i8 } } { struct T { c: u8, #[serde(rename = "d")] b: i8 } };
        { struct T { a: u8, b: i8 } } { struct T { #[serde(alias = "a")] c: u8, b: i8 } };
        { struct T { a: Picky, b: i8, c: u8 } } { struct T { #[serde(alias = "a")] z: Picky, b: i8, c: u8 } };
        { struct T { a: u8, b: i8 } } { struct T(u8, Box<N>); struct N(i8); };
        { struct T { a: u8, b: i8 } } { struct T { all: (u8, i8) } };
        { struct T(u8); } { struct T { a: u8 } };
        { struct T { a: u8 } } { struct T(N); struct N { a: u8 } };
        { enum T { A, B(u8) } } { enum T { #[serde(alias = "A")] Z, B { b: u8 }, C } };
        { enum T { A, B } } { enum T { A } };
        { enum T { A, B } } { enum T { A, B, #[serde(other)] C } };
        { enum T { A, #[serde(other)] B } } { enum T { A, #[serde(other)] C } };
        { enum T { A(Box<Self>), B } } { enum T { A(N), B, C } struct N(Box<T>); };
        { = Vec<u8> } { = CString };
        { = Vec<u32> } { = VecDeque<u32> };
        { = (Picky, u8) } { = (Picky, i8) };
        { = Option<Value> } { = Option<String> };
    }
}

#[test]
fn a_conflict_names_its_place() {
    rows! {
        { enum T { A, B } } { enum T { B, A } } "the variant 'A' has moved from place 0 to place 1";
        { enum T { A, B } } { enum T { B } } "the variant 'B' has moved from place 1 to place 0";
        { enum T { A } } { enum T { B, #[serde(alias = "A")] C } } "the variant 'A' has moved from place 0 to place 1";
        { enum T { A } } { enum T { A(u8) } } "the variant 'A' was empty, and is u8";
        { enum T { A, B } } { enum T { A, #[serde(other)] C } }
            "the variant 'B' would be read as the one with `#[serde(other)]`";
        { enum T { A, B } } { enum T { #[serde(other)] A } }
            "the variant 'B' would be read as the one with `#[serde(other)]`";
        { struct T { a: u8, b: u8 } } { struct T { b: u8, a: u8 } } "the field 'a' has moved from place 0 to place 1";
        { struct T { a: u8 } } { struct T { a: u8, b: u8 } } "the field 'b' was added";
        { struct T { a: u8, b: u8 } } { struct T { a: u8 } } "the field 'b' was removed";
        { struct T { a: N } struct N { b: u32 } } { struct T { a: N } struct N { b: i32 } }
            "the field 'a.b' was u32, and is i32";
        { struct T { a: Picky, b: u8 } } { struct T { #[serde(alias = "a")] z: Picky, b: i8 } }
            "the field 'b' was u8, and is i8";
        { struct T(Vec<Self>, u8); } { struct T(Vec<Self>, i8); } "the field '1' was u8, and is i8";
        { = u32 } { = u64 } "the message was u32, and is u64";
        { = BTreeMap<u8, u8> } { = BTreeMap<u8, Option<u8>> } "the message was u8, and is an option";
        { = Option<u8> } { = Option<Value> } "the message was u8, and is a type that postcard cannot hold";
    }
}

#[test]
fn a_type_needs_names_only_if_no_value_works() {
    for (layout, expected) in [
        (of! { = Value }, true),
        (of! { #[serde(untagged)] enum T { A(u8) } }, true),
        (of! { #[serde(tag = "t")] enum T { A } }, true),
        (of! { struct T { #[serde(flatten)] a: N } struct N { b: u8 } }, true),
        (of! { struct T { a: Picky, b: (u8, Value) } }, true),
        (of! { enum T { #[serde(alias = "B")] A(Value) } }, true),
        (of! { enum T { A(Value), B } }, false),
        (of! { = (Option<Value>, Vec<Value>, std::collections::HashMap<Value, Value>) }, false),
        (of! { struct T { #[serde(skip)] _a: Value, b: Picky } }, false),
    ] {
        assert_eq!(Layout::parse(layout.as_bytes()).unwrap().needs_names(), expected, "{layout}");
        assert_eq!(layout_conflict(&layout, &layout), None);
    }
}

#[test]
fn any_text_gets_an_answer() {
    let circle = |len: usize| {
        let types: Vec<_> =
            (1..=len).map(|next| format!(r#"{{"option":{}}}"#, next % len)).collect();
        format!(r#"{{"root":0,"types":[{}]}}"#, types.join(","))
    };
    let long = circle(100_000);
    assert_eq!(layout_conflict(&long, &circle(1)), None);
    assert_eq!(layout_conflict(&long, &circle(999)).unwrap(), "the types are too large to compare");

    let wild = r#"{"root":0,"types":[{"struct":[{"type":9}]}]}"#;
    for text in ["", "{}", r#"{"root":1,"types":[]}"#, wild, &"[".repeat(100_000)] {
        assert!(Layout::parse(text.as_bytes()).is_none());
    }
}

#[derive(Clone, Serialize, Deserialize)]
enum Tree {
    #[serde(alias = "Bud", alias = "Tip")]
    Leaf,
    Fork {
        #[serde(alias = "a", alias = "z")]
        left: Box<Self>,
        #[serde(skip)]
        _cache: u8,
        rest: BTreeMap<String, (Option<Self>, CString)>,
    },
    #[serde(other)]
    Other,
}

#[test]
fn real_messages_show_what_a_trace_does() {
    let rest = [("b".into(), (Some(Tree::Other), c"c".into()))].into();
    let learned = learn(&[Tree::Fork { left: Tree::Leaf.into(), _cache: 0, rest }]);
    let traced = Description::of::<Tree>();
    assert!(learned.is_complete() && traced.is_complete() && !learn(&[Tree::Leaf]).is_complete());
    for (stored, reading) in [(&learned, &traced), (&traced, &learned)] {
        let comparison = compare(stored.layout(), reading.layout()).unwrap();
        assert!(!comparison.adds && !comparison.is_in_doubt());
    }
}

#[test]
fn a_merge_keeps_what_each_side_knows_and_does_not_swell() {
    let fork = Tree::Fork { left: Tree::Other.into(), _cache: 0, rest: BTreeMap::new() };
    let (forks, leaves) = (learn(&[fork]), learn(&[Tree::Leaf]));
    let (mut stored, mut sizes) = (forks.layout().clone(), Vec::new());
    for own in [&leaves, &forks].repeat(5) {
        stored = compare(&stored, own.layout()).unwrap().merge(&stored, own.layout());
        assert!([&leaves, &forks].iter().all(|it| !compare(&stored, it.layout()).unwrap().adds));
        sizes.push(text_of(&stored).len());
    }
    assert_eq!(sizes[2..4], sizes[8..]);
}
