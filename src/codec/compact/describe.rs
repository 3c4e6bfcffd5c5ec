//! Traces a type for its description.
//!
//! The trace for a shape gives up at the first alias. This one groups the names of a container by place before any
//! route enters it, so that a field which is given by name is recorded at its place.

use serde::de::DeserializeOwned;

use super::description::{Description, NO_VARIANT, Request, group_names};
use super::layout::{Member, Type};
use super::shape::{Kind, Part};
use super::trace::{Place, Run, Tracer, ignore_panic};

impl Description {
    /// Describes `T` as far as samples show it. It tries none if a panic of the user's code would end the process.
    pub(crate) fn of<T: DeserializeOwned>() -> Self {
        if cfg!(panic = "abort") {
            Self::unknown()
        } else {
            describe(|it| drop(T::deserialize(it)))
        }
    }

    pub(super) fn unknown() -> Self {
        describe(|_| {})
    }
}

fn describe(run: Run) -> Description {
    let mut describer = Describer::default();
    describer.explore(run);

    // The containers keep their indices of the trace.
    let containers = 0..describer.tracer.places.len();
    containers.clone().for_each(|_| _ = describer.description.add_unknown());
    describer.description.layout.root = describer.index_at(None);
    containers.for_each(|container| describer.describe_container(container));

    let Describer { tracer, mut description, .. } = describer;
    description.containers = tracer.known;
    description.containers.retain(|_, index| description.requests[*index] != Request::Unknown);
    description.may_vary = tracer.may_vary;
    description.note_growth();
    description
}

#[derive(Default)]
struct Describer {
    tracer: Tracer,
    /// The enums that take an unknown variant.
    open_enums: Vec<usize>,
    description: Description,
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
                let places = self.probe_names(self.tracer.places.len(), run);
                self.tracer.places.push(places);
                self.tracer.steps = steps;
            }
        }
    }

    /// Returns the names of each field or variant, unless a probe fails to reach the container.
    fn probe_names(&mut self, container: usize, run: Run) -> Option<Vec<Vec<&'static str>>> {
        let tracer = &mut self.tracer;
        (tracer.route, tracer.is_retry) = tracer.ways[container].clone();
        if tracer.shape.containers[container].kind == Kind::Enum
            && tracer.run_probe(container, NO_VARIANT, run)?.selected.is_some()
        {
            self.open_enums.push(container);
        }
        let names = tracer.shape.containers[container].names;
        group_names(names, |name| Some(tracer.run_probe(container, name, run)?.selected))
    }

    fn describe_container(&mut self, container: usize) {
        let Some(mut places) = self.tracer.places[container].take() else { return };
        let traced = &self.tracer.shape.containers[container];
        let (kind, len) = (traced.kind, traced.parts.len());
        if places.is_empty() {
            places.resize(len, Vec::new());
        }

        let members = places.iter().enumerate();
        let members = members.map(|(index, names)| {
            Member::new(names, self.index_at(Some(Place { container, index })))
        });
        let members: Vec<_> = members.collect();
        let Description { layout, requests, .. } = &mut self.description;
        layout.types[container] = match kind {
            Kind::Map if self.tracer.asks_name.contains(&container) => Type::Any,
            Kind::Enum if self.open_enums.contains(&container) => Type::OpenEnum(members),
            _ => Type::of_container(kind, members),
        };
        requests[container] = Request::Container(kind, len);
    }

    /// Returns the index in the layout of the type at a place, or at the root.
    fn index_at(&mut self, place: Option<Place>) -> usize {
        let part = *self.tracer.part(place);
        match part {
            Part::Container(index) => index as usize,
            Part::Varying if self.tracer.asks_any.contains(&place) => {
                self.description.add(Request::Unknown, Type::Any)
            }
            Part::Unknown | Part::Varying | Part::Shifted => self.description.add_unknown(),
            part => self.description.leaf(part),
        }
    }
}
