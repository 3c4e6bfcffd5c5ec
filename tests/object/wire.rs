//! The bytes of the object layer stay as they are.

use std::fmt::Debug;
use std::task::Waker;
use std::time::Instant;

use mainspring::object::{Denial, Exchange, HomeOffer, StaleReason};
use serde::Serialize;
use serde::de::DeserializeOwned;

#[track_caller]
fn assert_numbered<T: Serialize + DeserializeOwned + PartialEq + Debug>(variants: &[T]) {
    for (number, variant) in (0..).zip(variants) {
        assert_eq!(postcard::to_vec(variant).unwrap(), [number], "{variant:?}");
        assert_eq!(postcard::from_bytes::<T>(&[number]).unwrap(), *variant);
    }
}

#[test]
fn the_public_enums_keep_their_numbers() {
    use Denial::{Forbidden, OutOfMemory, Quorum, TooManyContracts};
    assert_numbered(&[HomeOffer::Never, HomeOffer::IfAlone, HomeOffer::Always]);
    assert_numbered(&[StaleReason::ExposerLost, StaleReason::HomeLost, StaleReason::NoQuorum]);
    assert_numbered(&[Forbidden, TooManyContracts, Quorum, OutOfMemory]);
}

#[test]
fn a_status_keeps_its_bytes() {
    let builder = Exchange::builder().state_max(100).contracts_max(9).home(HomeOffer::Never);
    let (_exchange, mut site) = builder.simulated(1, "a", Instant::now());
    site.connect(2, 2, "b", Waker::noop());

    // The length and the kind; the limits; the offer; the term and its home; no home; no quorum.
    assert_eq!(site.transmit(2).unwrap().stream, [8, 0, 0, 100, 9, 0, 0, 0, 0, 0]);
}
