//! A state whose arrival is required counts as delivered only if an observer's node has it, whichever node is the home.

use mainspring::object::*;

use super::sites::Sites;
use super::support::*;

/// The places of the exposer and of the observer. Node 0 is the home.
const PLACES: [(usize, usize); 3] = [(0, 1), (1, 0), (1, 2)];

/// What the observer does about the time of the last state.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Observer {
    Stays,
    GoesWithTheState,
    /// The home knows, and lets the exposer linger.
    HasGone,
    /// The home hears of it after the last state.
    IsGoing,
    /// Its node is still a member when the last state comes.
    IsDead,
}

fn is_delivered(
    mut sites: Sites,
    (from, to): (usize, usize),
    last: &ObjectState,
    fate: Observer,
) -> bool {
    let mut observer = Some(observe(&sites.nodes[to]));
    let (exposer, sink) = sites.expose(from, OBJECT);
    let exchange = sites.nodes[from].clone();
    let publish = |state: ObjectState| {
        exchange.require_arrival(&state);
        sink.publish(state).unwrap();
    };
    publish(state(1));
    sites.settle();

    match fate {
        Observer::HasGone | Observer::IsGoing => observer = None,
        Observer::IsDead => sites.stopped.extend([to]),
        Observer::Stays | Observer::GoesWithTheState => {}
    }
    if fate == Observer::HasGone {
        sites.settle();
    }
    publish(last.clone());
    sites.carry(from, 0);
    sites.carry(0, to);
    sites.settle();
    observer.take_if(|_| fate == Observer::GoesWithTheState);

    drop(exposer);
    sites.sites[from].leave();
    sites.run(1000);
    if fate == Observer::IsDead {
        sites.split(&[to]);
        sites.run(1000);
    }
    sites.sites[from].has_delivered()
}

#[test]
fn a_last_state_has_arrived_only_if_an_observer_has_it() {
    use Observer::*;
    for last in [state(2), ObjectState::new(vec![7; 100 << 10].into())] {
        for places in PLACES {
            for fate in [Stays, GoesWithTheState, HasGone, IsGoing, IsDead] {
                let found = is_delivered(Sites::new(3), places, &last, fate);
                let len = last.data.len();
                assert_eq!(
                    found,
                    matches!(fate, Stays | GoesWithTheState),
                    "{places:?}, {fate:?}, {len} bytes"
                );
            }
        }
    }
}

#[test]
fn a_state_that_meets_the_goodbye_of_its_home_has_not_arrived() {
    let mut sites = Sites::new(2);
    let _observer = observe(&sites.nodes[0]);
    let (_exposer, sink) = sites.expose(1, OBJECT);
    let last = state(1);
    sites.nodes[1].require_arrival(&last);
    sink.publish(last).unwrap();
    sites.sites[0].leave();
    sites.settle();
    assert!(sites.nodes[1].snapshot().is_home);
    sites.sites[1].leave();
    assert!(!sites.sites[1].has_delivered());
}
