//! `Hold`: keeps an object and its state alive on this node, for a home.

use std::sync::Arc;

use crate::object::cell::Cell;
use crate::object::descriptor::ObjectDescriptor;
use crate::object::handle::contract::Contract;
use crate::object::shared::Shared;
use crate::object::table::{LOCAL, Target, Terms};

pub(in crate::object) struct Hold {
    pub(in crate::object) cell: Arc<Cell>,
    _contract: Contract,
}

impl Hold {
    pub(in crate::object) fn new(shared: &Arc<Shared>, object: &ObjectDescriptor) -> Self {
        let _contract = Contract::new(shared, LOCAL, Target::Object(object.clone()), Terms::Hold);
        Self {
            cell: shared.registry.get(object).expect("the contract keeps the object"),
            _contract,
        }
    }

    pub(in crate::object) fn all(shared: &Arc<Shared>) -> Vec<Self> {
        let objects = shared.with(|table| table.descriptors());
        objects.iter().map(|object| Self::new(shared, object)).collect()
    }
}
