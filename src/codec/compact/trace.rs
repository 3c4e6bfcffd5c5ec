//! Finds a type's shape by running its `Deserialize` on sample values.
//!
//! Each run follows a route to a part that is still unknown, and builds the smallest values beside the route. A part
//! that no run reaches stays unknown. That costs speed only: a message that has this part does not fit the shape.
//!
//! Further runs *probe* each name of a field or variant. Two names that select the same one reveal an alias.

use std::any::{TypeId, type_name};
use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, Visitor};

use super::shape::{Container, Kind, Names, Part, Shape};
use crate::codec::error::{Error, Result, catching};

/// How many parts all runs together may visit.
const STEPS_MAX: usize = 200_000;
/// How deep a run may go.
const LEVELS_MAX: usize = 48;

pub(crate) fn trace<T: DeserializeOwned + 'static>() -> Shape {
    // The user's code may panic at a sample, which must not end the process.
    let is_plain = [TypeId::of::<String>(), TypeId::of::<Vec<u8>>()].contains(&TypeId::of::<T>());
    if cfg!(panic = "abort") && !is_plain {
        return Shape::default();
    }

    shape_of(|tracer| drop(T::deserialize(tracer)))
}

/// Runs the type's `Deserialize` once.
pub(super) type Run = fn(&mut Tracer);

fn shape_of(run: Run) -> Shape {
    let mut tracer = Tracer::default();
    tracer.routes.push_back(Vec::new());
    // What was found before a panic holds.
    ignore_panic(|| tracer.explore(run));

    // What the probes find on their way is left out: the fingerprint is on the wire, so they must not change it.
    let mut shape = tracer.shape.clone();
    for (index, container) in shape.containers.iter_mut().enumerate() {
        if let Some(first) = tracer.find_alias(index, container.names, run) {
            container.parts[first..].fill(Part::Shifted);
        }
    }
    shape
}

pub(super) fn ignore_panic(work: impl FnOnce()) {
    let result = catching::<(), Error>(|| {
        work();
        Ok(())
    });
    result.ok();
}

/// A run that ends at a struct or an enum, and gives it one name.
pub(super) struct Probe {
    container: usize,
    name: &'static str,
    is_reached: bool,
    /// Stands for the field or variant that the name has selected.
    pub(super) selected: Option<u64>,
}

impl Probe {
    fn give_name<'de, S: DeserializeSeed<'de>, T>(&mut self, seed: S) -> Result<T> {
        let identifier: Result<_> = seed.deserialize(self.name.into_deserializer());
        // A derived identifier is a small enum. A text or a number has no discriminant.
        let identifier = identifier.ok().filter(|it| size_of_val(it) <= size_of::<u16>());
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        self.selected = identifier.map(|it| hasher.hash_one(std::mem::discriminant(&it)));
        Err(Error::new("the probe has ended"))
    }
}

impl<'de> de::MapAccess<'de> for Probe {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.give_name(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, _: S) -> Result<S::Value> {
        Err(Error::new("the probe has ended"))
    }
}

/// Where a part stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Place {
    pub(super) container: usize,
    pub(super) index: usize,
}

/// The type of a container's visitor, its kind, its names and its count of parts.
pub(super) type ContainerKey = (TypeId, Kind, Names, usize);

pub(super) fn is_derived<V>() -> bool {
    type_name::<V>().contains("::deserialize::__Visitor")
}

/// Whether a visitor asks for the same types in each message. A handwritten one may choose by what it has read.
pub(super) fn asks_alike<V>(kind: Kind) -> bool {
    matches!(kind, Kind::Option | Kind::Newtype | Kind::Enum)
        || is_derived::<V>()
        || type_name::<V>().starts_with("serde_core::")
}

/// The variant that an enum takes beside the route. It changes until a variant has given a value.
#[derive(Default)]
struct Choice {
    variant: usize,
    is_proven: bool,
}

#[derive(Default)]
pub(super) struct Tracer {
    pub(super) shape: Shape,
    /// The containers by the type of their visitor, which closes the circles of a recursive type.
    pub(super) known: HashMap<ContainerKey, usize>,
    /// A visitor may ask for other types in a real message.
    pub(super) may_vary: bool,
    choices: HashMap<usize, Choice>,
    pub(super) routes: VecDeque<Vec<Place>>,
    /// Where this run is to go.
    pub(super) route: Vec<Place>,
    /// Where this run is.
    pub(super) path: Vec<Place>,
    /// The second run on a route gives structs one field by name, to get past fields that refuse their sample.
    pub(super) is_retry: bool,
    pub(super) steps: usize,
    /// For each container: the path to it, and whether a retry has found it.
    pub(super) ways: Vec<(Vec<Place>, bool)>,
    probe: Option<Probe>,
    /// For each container, its names grouped by place. Only the trace for a layout fills this.
    pub(super) places: Vec<Option<Vec<Vec<&'static str>>>>,
    /// The parts that ask for any value or for a name. Postcard gives neither.
    pub(super) asks_any: HashSet<Option<Place>>,
    /// The containers with a part that asks for a name, as the map of a struct with `flatten` does.
    pub(super) asks_name: HashSet<usize>,
}

impl Tracer {
    fn explore(&mut self, run: Run) {
        while let Some(route) = self.routes.pop_front() {
            let goal = route.last().copied();
            self.route = route;
            for is_retry in [false, true] {
                if *self.part(goal) == Part::Unknown {
                    self.is_retry = is_retry;
                    run(self);
                }
            }
        }
    }

    /// Returns the first name that selects the same as the one before, or that no probe reaches.
    fn find_alias(&mut self, container: usize, names: Names, run: Run) -> Option<usize> {
        (self.route, self.is_retry) = self.ways[container].clone();
        self.steps = 0;
        let mut previous = None;
        names.iter().position(|name| {
            self.run_probe(container, name, run).is_none_or(|Probe { selected, .. }| {
                std::mem::replace(&mut previous, selected) == selected && selected.is_some()
            })
        })
    }

    /// Runs a probe on the current route, and returns it if it has reached the container.
    pub(super) fn run_probe(
        &mut self,
        container: usize,
        name: &'static str,
        run: Run,
    ) -> Option<Probe> {
        self.path.clear();
        self.probe = Some(Probe { container, name, is_reached: false, selected: None });
        ignore_panic(|| run(self));
        self.probe.take().filter(|probe| probe.is_reached)
    }

    /// Returns the probe, if this run has one for the container.
    fn reach_probe(&mut self, container: usize) -> Option<&mut Probe> {
        let probe = self.probe.as_mut().filter(|probe| probe.container == container)?;
        probe.is_reached = true;
        Some(probe)
    }

    pub(super) fn part(&mut self, place: Option<Place>) -> &mut Part {
        match place {
            Some(place) => &mut self.shape.containers[place.container].parts[place.index],
            None => &mut self.shape.root,
        }
    }

    fn record(&mut self, found: Part) {
        let part = self.part(self.path.last().copied());
        *part = if [Part::Unknown, found].contains(part) { found } else { Part::Varying };
    }

    fn record_varying<T>(&mut self) -> Result<T> {
        self.record(Part::Varying);
        Err(Error::new("the shape depends on the message"))
    }

    /// Records a container, and returns its index. A new one gets a route to each of its parts.
    fn record_container<V>(&mut self, kind: Kind, names: Names, len: usize) -> Result<usize> {
        if self.routes.len().saturating_add(len) > STEPS_MAX {
            return self.record_varying();
        }

        let next = self.shape.containers.len();
        let container = *self.known.entry((typeid::of::<V>(), kind, names, len)).or_insert(next);
        if container == next {
            self.shape.containers.push(Container { kind, names, parts: vec![Part::Unknown; len] });
            self.may_vary |= !asks_alike::<V>(kind);
            self.ways.push((self.path.clone(), self.is_retry));
            for index in 0..len {
                self.routes.push_back([&self.path[..], &[Place { container, index }]].concat());
            }
        }
        self.record(Part::Container(container as u32));
        Ok(container)
    }

    /// Returns the part of this container that the route goes through.
    fn routed(&self, container: usize) -> Option<usize> {
        let next = self.route.strip_prefix(&self.path[..])?.first()?;
        (next.container == container).then_some(next.index)
    }

    fn descend<T>(&mut self, to: Place, visit: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.steps += 1;
        if self.steps > STEPS_MAX || self.path.len() == LEVELS_MAX {
            return Err(Error::new("the type is too large"));
        }
        self.path.push(to);
        let value = visit(self);
        self.path.pop();
        value
    }

    fn follow<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        // A seed with a state reads what an earlier value has chosen, as in an adjacently tagged enum.
        if size_of::<S>() > 0 { self.record_varying() } else { seed.deserialize(self) }
    }

    fn parts(&mut self, container: usize, indices: std::ops::Range<usize>) -> Parts<'_> {
        Parts { tracer: self, container, indices }
    }
}

macro_rules! samples {
    ($($method:ident: $part:ident, $visit:ident($($sample:expr)?);)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            self.record(Part::$part);
            visitor.$visit($($sample)?)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Tracer {
    type Error = Error;

    // The samples suit `NonZero` and UUIDs.
    samples! {
        deserialize_unit: Unit, visit_unit();
        deserialize_bool: Bool, visit_bool(false);
        deserialize_u8: U8, visit_u8(1);
        deserialize_u16: U16, visit_u16(1);
        deserialize_u32: U32, visit_u32(1);
        deserialize_u64: U64, visit_u64(1);
        deserialize_u128: U128, visit_u128(1);
        deserialize_i8: I8, visit_i8(1);
        deserialize_i16: I16, visit_i16(1);
        deserialize_i32: I32, visit_i32(1);
        deserialize_i64: I64, visit_i64(1);
        deserialize_i128: I128, visit_i128(1);
        deserialize_f32: F32, visit_f32(1.0);
        deserialize_f64: F64, visit_f64(1.0);
        deserialize_char: Char, visit_char('1');
        deserialize_bytes: Bytes, visit_borrowed_bytes(&[1; 16]);
        deserialize_byte_buf: Bytes, visit_borrowed_bytes(&[1; 16]);
    }

    serde::forward_to_deserialize_any!(ignored_any);

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value> {
        self.asks_any.insert(self.path.last().copied());
        self.record_varying()
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.asks_name.extend(self.path.last().map(|place| place.container));
        self.deserialize_any(visitor)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.record(Part::Text);
        visitor.visit_borrowed_str(if self.is_retry { "2001-01-01T00:00:00Z" } else { "1" })
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let container = self.record_container::<V>(Kind::Option, &[], 1)?;
        match self.routed(container) {
            Some(index) => self.descend(Place { container, index }, |it| visitor.visit_some(it)),
            None => visitor.visit_none(),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        let container = self.record_container::<V>(Kind::Newtype, &[], 1)?;
        self.descend(Place { container, index: 0 }, |it| visitor.visit_newtype_struct(it))
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let container = self.record_container::<V>(Kind::Sequence, &[], 1)?;
        let len = self.routed(container).map_or(0, |_| 1);
        visitor.visit_seq(self.parts(container, 0..len))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let container = self.record_container::<V>(Kind::Map, &[], 2)?;
        let len = self.routed(container).map_or(0, |_| 2);
        visitor.visit_map(self.parts(container, 0..len))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value> {
        let container = self.record_container::<V>(Kind::Tuple, &[], len)?;
        visitor.visit_seq(self.parts(container, 0..len))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        len: usize,
        visitor: V,
    ) -> Result<V::Value> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value> {
        let container = self.record_container::<V>(Kind::Struct, fields, fields.len())?;
        if let Some(probe) = self.reach_probe(container) {
            return visitor.visit_map(probe);
        }
        match self.routed(container) {
            // The first field is never given by name: it proves that the visitor takes postcard's sequence.
            Some(index @ 1..) if self.is_retry => {
                visitor.visit_map(self.parts(container, index..index + 1))
            }
            _ => visitor.visit_seq(self.parts(container, 0..fields.len())),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value> {
        let container = self.record_container::<V>(Kind::Enum, variants, variants.len())?;
        if let Some(probe) = self.reach_probe(container) {
            return visitor.visit_enum(de::value::MapAccessDeserializer::new(probe));
        }
        if variants.is_empty() {
            return Err(Error::new("the enum has no variant"));
        }
        if let Some(index) = self.routed(container) {
            return self.descend(Place { container, index }, |it| visitor.visit_enum(it));
        }

        let choice = self.choices.entry(container).or_default();
        let index = choice.variant;
        if !choice.is_proven {
            choice.variant = (index + 1) % variants.len();
        }
        let value = self.descend(Place { container, index }, |it| visitor.visit_enum(it))?;

        // The innermost variant ends first, and it does not recurse.
        if !self.choices[&container].is_proven {
            self.choices.insert(container, Choice { variant: index, is_proven: true });
        }
        Ok(value)
    }
}

/// The parts of a container that a run visits.
struct Parts<'a> {
    tracer: &'a mut Tracer,
    container: usize,
    indices: std::ops::Range<usize>,
}

impl<'de> de::SeqAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let Some(index) = self.indices.next() else { return Ok(None) };
        let place = Place { container: self.container, index };
        self.tracer.descend(place, |tracer| tracer.follow(seed)).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let names = match self.tracer.places.get(self.container) {
            Some(Some(places)) => places.get(self.indices.start).map(|aliases| &aliases[..1]),
            _ => self.tracer.shape.containers[self.container].names.get(self.indices.clone()),
        };
        match names {
            Some([field]) => seed.deserialize(field.into_deserializer()).map(Some),
            _ => de::SeqAccess::next_element_seed(self, seed),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        de::SeqAccess::next_element_seed(self, seed)?.ok_or_else(|| Error::new("the map has ended"))
    }
}

impl<'de> de::EnumAccess<'de> for &mut Tracer {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self)> {
        let index = self.path.last().expect("the run is in a variant").index as u32;
        seed.deserialize(index.into_deserializer()).map(|variant| (variant, self))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Tracer {
    type Error = Error;

    fn unit_variant(self) -> Result {
        self.record(Part::Unit);
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        self.follow(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_tuple(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value> {
        self.deserialize_struct("", fields, visitor)
    }
}
