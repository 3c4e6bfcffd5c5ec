//! The settings of QUIC for the connections that carry links: streams, windows, datagrams and keep-alives.
//!
//! The busy subscriptions of one connection take turns, packet by packet. So they share the line evenly, and a request
//! waits for about one packet of each.

use std::sync::Arc;
use std::time::Duration;

use quinn::{EndpointConfig, IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt};

use super::congestion::CountingCubic;

/// The window of a stream is how many bytes of a subscription may be on their way. A stuck subscriber holds as many in
/// the memory of its node. So the default of `unhandled_max` has this small window, and each further byte widens it.
const WINDOW_MIN: usize = 256 << 10;
/// How many bytes of a stream a node takes from behind a lost packet, unless two windows are more.
const READ_AHEAD_MIN: usize = 10 << 20;
/// How many bytes of the membership's datagrams may be unread.
const UNREAD_DATAGRAMS_MAX: usize = 256 << 10;
/// How many streams another node may have here beside its subscriptions: questions, and subscriptions that are refused.
const OTHER_STREAMS: u32 = 64;
/// The search for the largest datagram ends with a step of this size. On Ethernet it finds 1,446 bytes.
const DATAGRAM_STEP: u16 = 64;

/// How a connection finds its largest datagram.
#[derive(Clone, Copy)]
pub(super) enum Probing {
    /// It halves the range of sizes. Up to the default limit, the seven probes of each side cost more than the
    /// cryptography of the handshake.
    Search,
    /// It probes the lower limit of the two nodes at once. It finds no size in the lower half of this node's range.
    Confirm,
}

/// The limits of a node.
#[derive(Clone, Copy, Debug)]
pub(in crate::node) struct Limits {
    /// How many subscriptions another node may have here.
    pub(in crate::node) subscriptions: usize,
    /// How many bytes are kept for a subscriber until it has handled them.
    pub(in crate::node) unhandled_bytes: usize,
    /// The largest datagram that the node sends or accepts.
    pub(in crate::node) datagram_bytes: u16,
}

impl Limits {
    pub(in crate::node) const DEFAULT: Self =
        Self { subscriptions: 128, unhandled_bytes: 1 << 20, datagram_bytes: Self::DATAGRAM_MAX };
    /// What QUIC requires of each network.
    pub(in crate::node) const DATAGRAM_MIN: u16 = 1200;
    /// quinn passes ten datagrams to the system at once, and the system takes less than 64 KiB.
    pub(in crate::node) const DATAGRAM_MAX: u16 = 6500;

    /// How many bidirectional streams a node may open here while so many of its subscriptions wait for their topics.
    pub(in crate::node) fn streams(self, waiting: usize) -> VarInt {
        // quinn withholds up to an eighth of the limit. The waiting ones count twice, so that their number can double
        // with each round trip.
        let needed = (self.subscriptions + 2 * waiting) as u32 + OTHER_STREAMS;
        (needed + needed.div_ceil(7)).into()
    }

    /// How many bytes of a stream a node buffers, counted from the first one that has not arrived.
    pub(in crate::node) fn read_ahead(self) -> usize {
        READ_AHEAD_MIN.max((self.window().into_inner() as usize).saturating_mul(2))
    }

    fn window(self) -> VarInt {
        let window =
            WINDOW_MIN + self.unhandled_bytes.saturating_sub(Self::DEFAULT.unhandled_bytes);
        u32::try_from(window).unwrap_or(u32::MAX).into()
    }
}

/// Returns the settings of a node with this `unhandled_max`, for a bare connection that is compared with it.
pub fn quic_settings(unhandled_max: usize) -> (EndpointConfig, TransportConfig) {
    let limits = Limits { unhandled_bytes: unhandled_max, ..Limits::DEFAULT };
    (endpoint_config(limits), transport_config(limits, Duration::from_secs(15), Probing::Search))
}

/// Returns the settings of the socket of a node.
pub(in crate::node) fn endpoint_config(limits: Limits) -> EndpointConfig {
    let mut endpoint = EndpointConfig::default();
    endpoint.max_udp_payload_size(limits.datagram_bytes).expect("the builder has clamped the size");
    endpoint
}

/// Returns the settings of each connection of a node.
pub(super) fn transport_config(
    limits: Limits,
    idle_timeout: Duration,
    probing: Probing,
) -> TransportConfig {
    let step = match probing {
        Probing::Search => DATAGRAM_STEP,
        // quinn probes the upper bound when half of the range is less than a step.
        Probing::Confirm => {
            DATAGRAM_STEP.max((limits.datagram_bytes - Limits::DATAGRAM_MIN) / 2 + 1)
        }
    };
    // A connection begins with the smallest datagrams. It uses a larger size only after a probe of it has arrived.
    let mut discovery = MtuDiscoveryConfig::default();
    discovery.upper_bound(limits.datagram_bytes).minimum_change(step);

    let mut transport = TransportConfig::default();
    transport
        .max_concurrent_bidi_streams(limits.streams(0))
        .max_concurrent_uni_streams(OTHER_STREAMS.into())
        .stream_receive_window(limits.window())
        // quinn sends the buffered streams in turn, but gives a full send window to whichever writer it wakes first.
        // So only the window of each stream limits what is buffered.
        .send_window(u64::MAX)
        // Stuck subscriptions must not use up the window of the connection, which the others need. So only that of
        // each stream limits what arrives.
        .receive_window(VarInt::MAX)
        .congestion_controller_factory(Arc::new(CountingCubic))
        .mtu_discovery_config(Some(discovery))
        .datagram_receive_buffer_size(Some(UNREAD_DATAGRAMS_MAX))
        .keep_alive_interval(Some(idle_timeout / 3))
        .max_idle_timeout(IdleTimeout::try_from(idle_timeout).ok());
    transport
}
