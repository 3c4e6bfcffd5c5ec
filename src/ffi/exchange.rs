//! The exchange, which hands out contracts.

use std::mem::MaybeUninit;
use std::time::Duration;

use super::arguments::{Setting, create, invalid, mainspring_text, mainspring_texts, required};
use super::contract::{Contract, mainspring_exposer, mainspring_observer};
use super::descriptor::mainspring_descriptor;
use super::engine::mainspring_engine;
use super::node::mainspring_node;
use super::pending::mainspring_pending;
use super::status::mainspring_status::MAINSPRING_LIMIT;
use super::status::{Failure, Outcome, free, mainspring_status};
use crate::object::{ContractError, Exchange, ExchangeBuilder, HomeOffer, TagDescriptor};

/// Hands out contracts, elects an exposer for each observed object, and carries its states to the observers.
/// Any threads.
pub(super) struct mainspring_exchange(pub(super) Exchange);

impl From<ContractError> for Failure {
    fn from(error: ContractError) -> Self {
        match error {
            ContractError::Descriptor(error) => error.into(),
            error => MAINSPRING_LIMIT.because(error),
        }
    }
}

fn apply(builder: ExchangeBuilder, setting: &Setting<'_>) -> Outcome<Option<ExchangeBuilder>> {
    Ok(match setting.key {
        "state_max" => Some(builder.state_max(setting.parse()?)),
        "linger_ms" => Some(builder.linger(setting.millis()?)),
        _ => None,
    })
}

fn builder_for_node(settings: mainspring_texts) -> Outcome<ExchangeBuilder> {
    let (mut voters, mut lease) = (Vec::new(), Duration::from_secs(3));
    let builder = settings.apply(Exchange::builder(), |builder, setting| {
        Ok(Some(match (setting.key, setting.value) {
            ("contracts_max", _) => builder.contracts_max(setting.parse()?),
            ("home", "always") => builder.home(HomeOffer::Always),
            ("home", "if_alone") => builder.home(HomeOffer::IfAlone),
            ("home", "never") => builder.home(HomeOffer::Never),
            ("home", _) => return Err(invalid("home: give always, if_alone or never")),
            ("voter", name) => {
                voters.push(name.to_owned());
                builder
            }
            ("lease_ms", _) => {
                lease = setting.millis()?;
                builder
            }
            _ => return apply(builder, setting),
        }))
    })?;
    Ok(if voters.is_empty() { builder } else { builder.quorum(voters, lease) })
}

/// Makes an exchange for this process. Its states are in one order with the messages of `engine`; with NULL it has an
/// engine of its own. The caller owns it. Never blocks. Any threads.
///
/// The settings have the form "key=value". The keys are state_max and linger_ms.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_new(
    engine: Option<&mainspring_engine>,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_exchange>>,
) -> mainspring_status {
    create(out, || {
        let engine = engine.map(|it| it.engine.clone()).unwrap_or_default();
        Ok(mainspring_exchange(settings.apply(Exchange::builder(), apply)?.on(&engine)))
    })
}

/// Returns the exchange of a node, which spans the cluster and ends with the node. A node has one, with the settings of
/// the first call. The caller owns the handle. Never blocks. Any threads.
///
/// The settings have the form "key=value". The keys are state_max, linger_ms, contracts_max, home (always, if_alone or
/// never), voter (once for each name) and lease_ms (3000 by default). In a later call, a setting that differs from the
/// one in force is an invalid argument.
#[unsafe(no_mangle)]
extern "C" fn mainspring_exchange_of_node(
    node: Option<&mainspring_node>,
    settings: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_exchange>>,
) -> mainspring_status {
    create(out, || {
        let exchange = builder_for_node(settings)?.of(&required(node)?.0);
        Ok(mainspring_exchange(exchange.map_err(invalid)?))
    })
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
