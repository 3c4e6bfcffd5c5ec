//! Traces a type for its layout.
//!
//! The trace for a shape gives up at the first alias. This one groups the names of a container by place before any
//! route enters it, so that a field which is given by name is recorded at its place.

use serde::de::DeserializeOwned;

use super::layout::{Layout, Member, Type};
use super::shape::{Kind, Part};
use super::trace::{Place, Run, Tracer, ignore_panic};

/// Returns the layout of `T` as JSON, unless a panic of the user's code at a sample would end the process.
pub(crate) fn layout<T: DeserializeOwned>() -> Option<String> {
    if cfg!(panic = "abort") { None } else { describe(|tracer| drop(T::deserialize(tracer))) }
}

fn describe(run: Run) -> Option<String> {
    let mut describer = Describer::default();
    describer.explore(run);

    let root = describer.index_at(None);
    let containers = 0..describer.tracer.places.len();
    let mut types: Vec<_> = containers.map(|it| describer.container(it)).collect();
    types.append(&mut describer.leaves);
    serde_json::to_string(&Layout { root, types }).ok()
}

#[derive(Default)]
struct Describer {
    tracer: Tracer,
    /// The enums that take an unknown variant.
    open_enums: Vec<usize>,
    /// The types that are no containers of the trace. In the layout, they stand behind the containers.
    leaves: Vec<Type>,
}

impl Describer {
    fn explore(&mut self, run: Run) {
        self.tracer.routes.push_back(Vec::new());
        while let Some(route) = self.tracer.routes.pop_front() {
            for is_retry in [false, true] {
                if *self.tracer.part(route.last().copied()) == Part::Unknown {
                    self.tracer.route.clone_from(&route);
                    self.tracer.is_retry = is_retry;
                    self.tracer.path.clear();
                    ignore_panic(|| run(&mut self.tracer));
                }
            }

            // The probes of each container have a limit of their own.
            while self.tracer.places.len() < self.tracer.shape.containers.len() {
                let steps = std::mem::take(&mut self.tracer.steps);
                let places = self.group_names(self.tracer.places.len(), run);
                self.tracer.places.push(places);
                self.tracer.steps = steps;
            }
        }
    }

    /// Returns the names of each field or variant, unless a probe fails to reach the container.
    fn group_names(&mut self, container: usize, run: Run) -> Option<Vec<Vec<&'static str>>> {
        let tracer = &mut self.tracer;
        (tracer.route, tracer.is_retry) = tracer.ways[container].clone();
        if tracer.shape.containers[container].kind == Kind::Enum
            && tracer.run_probe(container, "\0no variant", run)?.selected.is_some()
        {
            self.open_enums.push(container);
        }

        let mut places: Vec<Vec<_>> = Vec::new();
        let mut previous = None;
        for &name in tracer.shape.containers[container].names {
            let selected = tracer.run_probe(container, name, run)?.selected;
            let is_alias = selected.is_some() && selected == previous;
            match places.last_mut() {
                Some(names) if is_alias && !names.contains(&name) => names.push(name),
                _ => places.push(vec![name]),
            }
            previous = selected;
        }
        Some(places)
    }

    fn container(&mut self, container: usize) -> Type {
        let Some(mut places) = self.tracer.places[container].take() else { return Type::Unknown };
        let traced = &self.tracer.shape.containers[container];
        let kind = traced.kind;
        if places.is_empty() {
            places.resize(traced.parts.len(), Vec::new());
        }

        let members = places.into_iter().enumerate().map(|(index, names)| Member {
            names: names.into_iter().map(String::from).collect(),
            content: self.index_at(Some(Place { container, index })),
        });
        let members: Vec<_> = members.collect();
        match kind {
            Kind::Option => Type::Option(members[0].content),
            Kind::Sequence => Type::Sequence(members[0].content),
            Kind::Map if self.tracer.asks_name.contains(&container) => Type::Any,
            Kind::Map => Type::Map(members[0].content, members[1].content),
            Kind::Newtype | Kind::Tuple | Kind::Struct => Type::Struct(members),
            Kind::Enum if self.open_enums.contains(&container) => Type::OpenEnum(members),
            Kind::Enum => Type::Enum(members),
        }
    }

    /// Returns the index in the layout of the type at a place, or at the root.
    fn index_at(&mut self, place: Option<Place>) -> usize {
        let scalar = |name: &str| Type::Scalar(name.into());
        let part = *self.tracer.part(place);
        let leaf = match part {
            Part::Container(index) => return index as usize,
            Part::Varying if self.tracer.asks_any.contains(&place) => Type::Any,
            Part::Unknown | Part::Varying | Part::Shifted => Type::Unknown,
            Part::Unit => Type::Struct(Vec::new()),
            Part::Bytes => Type::Sequence(self.index_of(scalar("u8"))),
            Part::Bool => scalar("bool"),
            Part::U8 => scalar("u8"),
            Part::U16 => scalar("u16"),
            Part::U32 => scalar("u32"),
            Part::U64 => scalar("u64"),
            Part::U128 => scalar("u128"),
            Part::I8 => scalar("i8"),
            Part::I16 => scalar("i16"),
            Part::I32 => scalar("i32"),
            Part::I64 => scalar("i64"),
            Part::I128 => scalar("i128"),
            Part::F32 => scalar("f32"),
            Part::F64 => scalar("f64"),
            Part::Char => scalar("char"),
            Part::Text => scalar("text"),
        };
        self.index_of(leaf)
    }

    fn index_of(&mut self, leaf: Type) -> usize {
        let index = self.leaves.iter().position(|it| *it == leaf).unwrap_or(self.leaves.len());
        if index == self.leaves.len() {
            self.leaves.push(leaf);
        }
        self.tracer.shape.containers.len() + index
    }
}
