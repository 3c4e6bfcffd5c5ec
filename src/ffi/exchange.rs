//! The exchange, which hands out contracts.

use std::mem::MaybeUninit;

use super::arguments::{create, mainspring_text, required};
use super::contract::{Contract, mainspring_exposer, mainspring_observer};
use super::descriptor::mainspring_descriptor;
use super::engine::mainspring_engine;
use super::node::mainspring_node;
use super::pending::mainspring_pending;
use super::status::mainspring_status::MAINSPRING_LIMIT;
use super::status::{Failure, free, mainspring_status};
use crate::object::{ContractError, Exchange, TagDescriptor};

/// Hands out contracts, elects an exposer for each observed object, and carries its states to the observers.
pub(super) struct mainspring_exchange(pub(super) Exchange);

impl From<ContractError> for Failure {
    fn from(error: ContractError) -> Self {
        match error {
            ContractError::Descriptor(error) => error.into(),
            error => MAINSPRING_LIMIT.because(error),
        }
    }
}

/// Makes an exchange for this process. Its states are in one order with the messages of `engine`; with NULL it has an
/// engine of its own. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_new(
    engine: Option<&mainspring_engine>,
    out: Option<&mut MaybeUninit<*mut mainspring_exchange>>,
) -> mainspring_status {
    create(out, || {
        Ok(mainspring_exchange(engine.map_or_else(Exchange::new, |it| Exchange::on(&it.engine))))
    })
}

/// Returns the exchange of a node, which spans the cluster and ends with the node. The caller owns the handle. Never
/// blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_of_node(
    node: Option<&mainspring_node>,
    out: Option<&mut MaybeUninit<*mut mainspring_exchange>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_exchange(Exchange::of(&required(node)?.0))))
}

/// Makes a contract that observes one object. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_observe(
    exchange: Option<&mainspring_exchange>,
    object: Option<&mainspring_descriptor>,
    out: Option<&mut MaybeUninit<*mut mainspring_observer>>,
) -> mainspring_status {
    create(out, || {
        let contract = required(exchange)?.0.object_observe_contract(&required(object)?.0);
        Ok(mainspring_observer(Contract::Object(contract.try_build()?).into()))
    })
}

/// Makes a contract that observes all objects with a tag, which is JSON. The caller owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_observe_tag(
    exchange: Option<&mainspring_exchange>,
    tag: mainspring_text,
    out: Option<&mut MaybeUninit<*mut mainspring_observer>>,
) -> mainspring_status {
    create(out, || {
        let contract = required(exchange)?
            .0
            .tag_observe_contract(TagDescriptor::from_json_string(tag.get()?)?);
        Ok(mainspring_observer(Contract::Tag(contract.try_build()?).into()))
    })
}

/// Makes a contract that offers to expose one object. `capacity` is its weight in elections, usually 1. The caller owns
/// it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_expose(
    exchange: Option<&mainspring_exchange>,
    object: Option<&mainspring_descriptor>,
    capacity: u32,
    out: Option<&mut MaybeUninit<*mut mainspring_exposer>>,
) -> mainspring_status {
    create(out, || {
        let contract = required(exchange)?.0.object_expose_contract(&required(object)?.0);
        Ok(mainspring_exposer(
            Contract::Object(contract.with_capacity(capacity).try_build()?).into(),
        ))
    })
}

/// Makes a contract that offers to expose all objects with a tag, which is JSON. `capacity` is its weight in elections,
/// usually 1. It has at most `limit` sinks at once; UINT32_MAX is no limit. The caller owns it. Never blocks. Any
/// threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_expose_tag(
    exchange: Option<&mainspring_exchange>,
    tag: mainspring_text,
    capacity: u32,
    limit: u32,
    out: Option<&mut MaybeUninit<*mut mainspring_exposer>>,
) -> mainspring_status {
    create(out, || {
        let contract =
            required(exchange)?.0.tag_expose_contract(TagDescriptor::from_json_string(tag.get()?)?);
        Ok(mainspring_exposer(
            Contract::Tag(contract.with_capacity(capacity).with_limit(limit).try_build()?).into(),
        ))
    })
}

/// Returns a result that is done when the home or the root has answered the contracts that there are now. The caller
/// owns it. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_settled(
    exchange: Option<&mainspring_exchange>,
    out: Option<&mut MaybeUninit<*mut mainspring_pending>>,
) -> mainspring_status {
    create(out, || Ok(mainspring_pending::of_wait(required(exchange)?.0.settled())))
}

/// Frees an exchange, or NULL. Its contracts, connector and listeners go on. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_free(
    exchange: Option<Box<mainspring_exchange>>,
) -> mainspring_status {
    free(exchange)
}
