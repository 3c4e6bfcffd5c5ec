//! The read of one live state, with a contract that lasts as long as the wait.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use futures_core::Stream;

use super::contract::{ContractBuilder, ObjectObserveContract};
use crate::object::error::ReadError;
use crate::object::state::ObjectState;
use crate::sync::block_on_timeout;

/// Waits for a live state. Meanwhile `stale` has the last other one.
pub(in crate::object) async fn live(
    contract: ContractBuilder<ObjectObserveContract>,
    stale: &mut Option<ObjectState>,
) -> Result<ObjectState, ReadError> {
    let mut contract = contract.try_build().map_err(ReadError::Contract)?;
    let stream = poll_fn(|cx| Pin::new(&mut contract).poll_next(cx)).await;
    let ended = || contract.denial().map_or(ReadError::Closed, ReadError::Denied);
    let mut stream = stream.ok_or_else(ended)?;
    loop {
        let state = poll_fn(|cx| stream.poll_state(cx)).await.ok_or_else(ended)?;
        if state.freshness.is_live() {
            return Ok(state);
        }
        *stale = Some(state);
    }
}

pub(in crate::object) fn live_within(
    contract: ContractBuilder<ObjectObserveContract>,
    timeout: Duration,
) -> Result<ObjectState, ReadError> {
    let mut stale = None;
    let read = block_on_timeout(timeout, live(contract, &mut stale));
    read.unwrap_or(Err(ReadError::Timeout { stale }))
}
