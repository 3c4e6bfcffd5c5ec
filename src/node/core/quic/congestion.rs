//! quinn's congestion control, with a count of the acknowledgements that have brought news.
//!
//! quinn's statistics count each ACK frame. A node that hears nothing any more repeats its last one with other frames,
//! so that count grows also while the way is cut.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use quinn::Connection;
use quinn::congestion::{Controller, ControllerFactory, ControllerMetrics, CubicConfig};
use quinn_proto::RttEstimator;

/// Makes the controller of each connection.
pub(super) struct CountingCubic;

struct Counting {
    cubic: Box<dyn Controller>,
    acknowledgements: u64,
}

/// How many ACK frames have acknowledged a packet for the first time. The count begins anew with each path.
pub(super) fn acknowledgements(connection: &Connection) -> u64 {
    let controller = connection.congestion_state().into_any().downcast::<Counting>();
    controller.expect("each connection of a node has this controller").acknowledgements
}

impl ControllerFactory for CountingCubic {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, mtu);
        Box::new(Counting { cubic, acknowledgements: 0 })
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
        self.cubic.on_ack(now, sent, bytes, is_limited, rtt);
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        is_limited: bool,
        largest: Option<u64>,
    ) {
        self.acknowledgements += 1;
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
        Box::new(Self { cubic: self.cubic.clone_box(), acknowledgements: self.acknowledgements })
    }

    fn initial_window(&self) -> u64 {
        self.cubic.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
