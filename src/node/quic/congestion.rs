//! quinn's congestion control, with counts of what the peer has acknowledged.
//!
//! quinn's statistics count each ACK frame. A node that hears nothing any more repeats its last one with other frames,
//! so that count grows also while the way is cut.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use quinn::Connection;
use quinn::congestion::{Controller, ControllerFactory, ControllerMetrics, CubicConfig};
use quinn_proto::RttEstimator;

/// quinn fills each packet while the streams have a backlog. A packet of this size counts as full on any path.
const FULL_PACKET_BYTES: u64 = 1100;

/// Makes the controller of each connection.
pub(super) struct CountingCubic;

struct Counting {
    cubic: Box<dyn Controller>,
    acknowledged: Acknowledged,
}

/// What the peer has acknowledged. The counts begin anew with each path.
#[derive(Clone, Copy, Default)]
pub(in crate::node) struct Acknowledged {
    /// How many ACK frames have acknowledged a packet for the first time.
    pub(super) frames: u64,
    /// Grows while a backlog is on its way, and moves.
    pub(in crate::node) full_packets: u64,
}

impl Acknowledged {
    pub(in crate::node) fn of(connection: &Connection) -> Self {
        let controller = connection.congestion_state().into_any().downcast::<Counting>();
        controller.expect("each connection of a node has this controller").acknowledged
    }
}

impl ControllerFactory for CountingCubic {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, mtu);
        Box::new(Counting { cubic, acknowledged: Acknowledged::default() })
    }
}

impl Controller for Counting {
    fn on_sent(&mut self, now: Instant, bytes: u64, packet: u64) {
        self.cubic.on_sent(now, bytes, packet);
    }

    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        is_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.acknowledged.full_packets += u64::from(bytes >= FULL_PACKET_BYTES);
        self.cubic.on_ack(now, sent, bytes, is_limited, rtt);
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        is_limited: bool,
        largest: Option<u64>,
    ) {
        self.acknowledged.frames += 1;
        self.cubic.on_end_acks(now, in_flight, is_limited, largest);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost: u64) {
        self.cubic.on_congestion_event(now, sent, is_persistent, lost);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.cubic.on_mtu_update(mtu);
    }

    fn window(&self) -> u64 {
        self.cubic.window()
    }

    fn metrics(&self) -> ControllerMetrics {
        self.cubic.metrics()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { cubic: self.cubic.clone_box(), acknowledged: self.acknowledged })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
