//! Objects that come and go leave no memory behind, and a state needs none but its data.

use futures_util::{FutureExt, StreamExt};
use mainspring::object::{Exchange, ObjectState};

use super::{ASKED, RETURNED, asked_by, kept_by};

#[test]
fn objects_that_come_and_go_leave_nothing_and_their_states_allocate_nothing() {
    let (exchange, state) = (Exchange::new(), ObjectState::new(vec![1].into()));
    let _never_polled = exchange.tag_observe_contract(0).build();
    let cycle = |object: u32| {
        let _observer = exchange.object_observe_contract(([0, object], object)).build();
        let mut exposer = exchange.tag_expose_contract(object).build();
        let sink = exposer.next().now_or_never().flatten().unwrap();
        let publish = || sink.publish(state.clone()).unwrap();
        publish();
        publish();
        assert_eq!(asked_by(publish), (0, 0));
        drop(exposer);
    };
    (0..10_000).for_each(cycle);
    let (asked, returned) = (ASKED.get().1, RETURNED.get());
    (10_000..20_000).for_each(cycle);
    // What waits for an epoch varies.
    let kept = (ASKED.get().1 - asked).saturating_sub(RETURNED.get() - returned);
    assert!(kept < 60_000, "{kept}");
}

/// Without the data and the allocator's own bytes.
#[test]
fn an_object_takes_this_many_bytes() {
    const OBJECTS: u32 = 4096;
    let (exchange, state) = (Exchange::new(), ObjectState::new(vec![1].into()));
    let (mut observers, mut exposers) = (Vec::new(), Vec::new());
    let observed = kept_by(|| {
        for object in 0..OBJECTS {
            let mut contract = exchange.object_observe_contract((object,)).build();
            observers.push((contract.next().now_or_never().flatten().unwrap(), contract));
        }
    });
    let exposed = kept_by(|| {
        for object in 0..OBJECTS {
            let mut contract = exchange.object_expose_contract((object,)).build();
            let sink = contract.next().now_or_never().flatten().unwrap();
            sink.publish(state.clone()).unwrap();
            exposers.push((contract, sink));
        }
    });
    // Old arrays of the registry may wait for their epoch.
    let each = [observed, exposed].map(|bytes| bytes / OBJECTS as isize);
    assert!(each[0] <= 420 && each[1] <= 352, "{each:?}");
}
