//! A node joins addresses at which no node runs yet.

use std::time::Duration;

use mainspring::Engine;
use mainspring::node::{Node, Secret};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{Network, address};
use crate::step::Run;

const STEP: Duration = Duration::from_millis(10);
/// For so long, Linux charges a datagram for an absent neighbour to its socket.
const CHARGED: Duration = Duration::from_secs(3);
/// The usual limit of a socket has room for so many.
const DATAGRAMS_MAX: usize = 180;

/// Returns the most datagrams that were charged at once after the first dials, and how long it then takes to find a
/// node that starts at the last address.
fn join(addresses: u16, late_by: Duration) -> (usize, Duration) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(async {
        let (network, secret) = (Mutex::new(Network::default()), Secret::generate());
        let builder = |run: Run, port| {
            let builder =
                Node::builder().secret(secret.clone()).runtime(tokio::runtime::Handle::current());
            builder.simulated(network.lock().plug(run, port), run)
        };
        let seeds = (1..=addresses).map(|port| address(100 + port).to_string());
        let early = builder(1, 1).join(seeds).start(&Engine::new()).unwrap();

        // How many datagrams each step has sent.
        let mut sent = Vec::new();
        let mut step = async || {
            sleep(STEP).await;
            let mut network = network.lock();
            network.collect();
            sent.push(network.datagrams.len());
            network.deliver(&[]);
        };
        let start = Instant::now() + late_by;
        while Instant::now() < start {
            step().await;
        }
        let _late = builder(2, 100 + addresses).start(&Engine::new()).unwrap();
        while early.members().is_empty() && start.elapsed() < Duration::from_secs(60) {
            step().await;
        }

        let steps = |time: Duration| time.div_duration_f64(STEP) as usize;
        let windows = sent[steps(Duration::from_secs(10))..steps(late_by)].windows(steps(CHARGED));
        (windows.map(|it| it.iter().sum()).max().unwrap(), start.elapsed())
    })
}

#[test]
fn a_hundred_absent_addresses_leave_room_in_the_socket_and_each_gets_its_turn() {
    let (charged, found_after) = join(100, Duration::from_secs(40));
    assert!(charged < DATAGRAMS_MAX * 3 / 4, "{charged}");
    assert!(found_after < Duration::from_secs(20), "{found_after:?}");
}

#[test]
fn a_late_node_in_a_list_of_ten_is_found_within_two_seconds() {
    for late_ms in (14_000..17_000).step_by(500) {
        let (_, found_after) = join(10, Duration::from_millis(late_ms));
        assert!(found_after < Duration::from_secs(2), "{found_after:?}");
    }
}
