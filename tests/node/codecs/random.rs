//! Random values arrive equal, and random bytes make no decoder panic.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use bytes::Bytes;
use fastrand::Rng;
use mainspring::node::{Codec, Json, Node, Postcard};
use serde::de::{Deserialize, Deserializer, SeqAccess, Visitor};
use serde_json::{Value, json};

use super::named::with;
use super::support::{DryRun, Ends, Pair, messages};

messages! {
    enum Tree {
        Leaf,
        Numbers(u8, i64, f32, f64),
        Text(String, char),
        Blob(Bytes),
        Address(Ipv4Addr),
        Maybe(Option<Option<Box<Self>>>),
        List(Vec<Self>),
        Map(BTreeMap<(i8, Option<bool>), Self>),
        Sparse {
            #[serde(default, skip_serializing_if = "Option::is_none")]
            first: Option<u8>,
            second: Box<Self>,
        },
        Json(Value),
        Internal(Box<Internal>),
        Adjacent(Box<Adjacent>),
        Untagged(Box<Untagged>),
    }

    #[serde(tag = "kind")]
    enum Internal { Nothing, Flat { id: u64, #[serde(flatten)] rest: BTreeMap<String, Tree> } }

    #[serde(tag = "kind", content = "data")]
    enum Adjacent { Nothing, One(Tree) }

    #[serde(untagged)]
    enum Untagged { Number(i64), Pair(bool, Tree), Named { tree: Tree } }
}

fn number(rng: &mut Rng) -> u64 {
    rng.u64(..) >> rng.u32(..64)
}

fn text(rng: &mut Rng) -> String {
    (0..rng.usize(..30)).map(|_| rng.char(..)).collect()
}

fn several<T, C: FromIterator<T>>(rng: &mut Rng, mut one: impl FnMut(&mut Rng) -> T) -> C {
    (0..rng.usize(..4)).map(|_| one(rng)).collect()
}

fn tree(rng: &mut Rng, levels: usize) -> Tree {
    let inner = |rng: &mut Rng| tree(rng, levels - 1);
    match rng.u8(..if levels == 0 { 6 } else { 19 }) {
        0 => Tree::Leaf,
        1 => Tree::Numbers(rng.u8(..), !number(rng) as i64, rng.f32(), rng.f64() * 1e200),
        2 => Tree::Text(text(rng), rng.char(..)),
        3 => Tree::Blob(several(rng, |rng| rng.u8(..))),
        4 => Tree::Address(rng.u32(..).into()),
        5 => Tree::Maybe(rng.bool().then_some(None)),
        6 => Tree::Maybe(Some(Some(inner(rng).into()))),
        7 | 8 => Tree::List(several(rng, inner)),
        9 => Tree::Map(several(rng, |rng| ((rng.i8(..), rng.bool().then_some(true)), inner(rng)))),
        10 => Tree::Sparse { first: rng.bool().then_some(1), second: inner(rng).into() },
        11 => Tree::Json(json!({text(rng): [number(rng), rng.f64(), null]})),
        12 => Tree::Internal(Internal::Nothing.into()),
        13 => {
            let rest = several(rng, |rng| (text(rng), inner(rng)));
            Tree::Internal(Internal::Flat { id: number(rng), rest }.into())
        }
        14 => Tree::Adjacent(Adjacent::Nothing.into()),
        15 => Tree::Adjacent(Adjacent::One(inner(rng)).into()),
        16 => Tree::Untagged(Untagged::Number(rng.i64(..)).into()),
        17 => Tree::Untagged(Untagged::Pair(rng.bool(), inner(rng)).into()),
        _ => Tree::Untagged(Untagged::Named { tree: inner(rng) }.into()),
    }
}

#[test]
fn random_values_arrive_equal() {
    let pair = Pair::new();
    let mut same = pair.link::<Vec<Tree>, Vec<Tree>>();
    let mut other = DryRun.link::<Vec<Tree>, Option<Vec<Tree>>>();
    for seed in 0..300 {
        let trees: Vec<_> = several(&mut Rng::with_seed(seed), |rng| tree(rng, 6));
        assert_eq!(same.send(trees.clone()), Ok(trees.clone()), "seed {seed}");
        assert_eq!(other.send(trees.clone()), Ok(Some(trees)), "seed {seed}");
    }
}

#[test]
fn numbers_and_texts_have_the_bytes_of_postcard() {
    let rng = &mut Rng::with_seed(0);
    let edges = (0..64).flat_map(|bit| [1 << bit, (1 << bit) - 1, u64::MAX << bit]);
    for bits in edges {
        let unsigned = (bits as u16, bits as u32, bits);
        let signed = (bits as i16, bits as i32, bits as i64);
        let value = (unsigned, signed, Some(text(rng).repeat(9)), None::<u8>);
        let mut bytes = Vec::new();
        Postcard.encode(&value, &mut bytes).unwrap();
        assert_eq!(bytes, postcard::to_vec(&value).unwrap(), "{value:?}");
    }
}

/// The codecs are called directly, where nothing catches a panic.
#[test]
fn damaged_bytes_make_no_named_codec_panic() {
    for codec in [&Postcard as &dyn Codec<Tree>, &Json] {
        let mut outcomes = [0; 2];
        for seed in 0..3000 {
            let rng = &mut Rng::with_seed(seed);
            let (sent, mut bytes) = (tree(rng, 3), Vec::new());
            if codec.encode(&sent, &mut bytes).is_ok() {
                assert_eq!(codec.decode(&bytes).unwrap(), sent, "seed {seed}");
            }
            for _ in 0..rng.usize(1..4) {
                let start = rng.usize(..=bytes.len());
                let end = bytes.len().min(start + rng.usize(..3));
                bytes.splice(start..end, several::<_, Vec<_>>(rng, |rng| rng.u8(..)));
            }
            outcomes[usize::from(codec.decode(&bytes).is_ok())] += 1;
        }
        assert!(outcomes.iter().all(|count| *count > 10), "{}: {outcomes:?}", codec.name());
    }
}

#[test]
fn bytes_that_claim_too_much_are_refused() {
    /// Allocates as much as the message claims.
    #[derive(Clone, Debug, serde::Serialize)]
    struct Trusting;

    impl<'de> Deserialize<'de> for Trusting {
        fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
            input.deserialize_seq(Self)
        }
    }

    impl<'de> Visitor<'de> for Trusting {
        type Value = Self;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a list")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
            assert!(list.size_hint().is_none_or(|len| len < 10), "a hint beyond the bytes");
            while list.next_element::<()>()?.is_some() {}
            Ok(self)
        }
    }

    let claim = |len: u64| Bytes::from(postcard::to_vec(&len).unwrap());
    let pair = Pair::new();
    let mut link = pair.link_with(Node::topic, with::<Trusting>(Postcard));
    link.refuses(claim(u64::from(u32::MAX)), "claims more elements");
    link.send(claim(1000)).unwrap();

    // Each two bytes open a list with one element.
    let mut link = pair.link_with(Node::topic, with::<Tree>(Postcard));
    link.refuses(Bytes::from([6, 1].repeat(100_000)), "deeper");
}
