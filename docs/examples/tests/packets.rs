//! The example with UDP packets: two readers get each one, and the display accounts for each one.

#[expect(dead_code, reason = "`main`")]
#[path = "../plain/packets.rs"]
mod example;

use crate::support::to_the_end;

#[test]
fn each_packet_is_read_or_skipped() {
    let [strategy, recorder, display] =
        to_the_end(|| example::run(3_000, &mut Vec::new()).unwrap());
    assert_eq!((strategy.packets, strategy.skipped, strategy.last), (3_000, 0, Some(3_000)));
    assert_eq!(recorder, strategy);
    assert_eq!((display.packets + display.skipped, display.last), (3_000, Some(3_000)));
}
