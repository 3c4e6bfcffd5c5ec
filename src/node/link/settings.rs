//! The settings of QUIC for the connections that carry links: streams, windows and keep-alives.

use std::time::Duration;

use quinn::{IdleTimeout, TransportConfig, VarInt};

use crate::node::core::Limits;

/// How many bytes of one subscription may be on their way: what a stuck subscriber can hold in the memory of its node.
const STREAM_WINDOW: u32 = 256 << 10;
/// How many streams another node may have here beside its subscriptions: questions, and subscriptions that are refused.
const OTHER_STREAMS: u32 = 64;

/// Returns the settings of each connection of a node.
pub(in crate::node) fn transport_config(limits: Limits, idle_timeout: Duration) -> TransportConfig {
    let streams = limits.subscriptions as u32 + OTHER_STREAMS;
    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(streams.into())
        .max_concurrent_uni_streams(OTHER_STREAMS.into())
        .stream_receive_window(STREAM_WINDOW.into())
        // Stuck subscriptions must not use up the window of the connection, which the others need. So only that of
        // each stream limits what arrives.
        .receive_window(VarInt::MAX)
        .datagram_receive_buffer_size(Some(STREAM_WINDOW as usize))
        .keep_alive_interval(Some(idle_timeout / 3))
        .max_idle_timeout(IdleTimeout::try_from(idle_timeout).ok());
    transport
}
