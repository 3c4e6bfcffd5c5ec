//! Groups by hand, against the model of `tests/engine/send/groups/model.rs`.

#![no_main]

#[path = "../../../engine/send/groups/model.rs"]
mod model;
#[path = "../../../engine/send/groups/parcel.rs"]
mod parcel;

use mainspring::parts::WithInbox;
use mainspring::{Drive, Engine};

fn by_hand_with(capacity: usize, inbox: usize) -> Engine {
    let builder = Engine::builder().capacity(capacity).inbox(inbox);
    builder.drive(Drive::manual(|| {})).build().expect("a small engine")
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let mut bytes = Vec::from(bytes).into_iter().map(usize::from);
    // One or two bytes for each choice.
    model::replay(&mut parcel::Choices::by(move |limit| {
        let chosen = if limit > 256 { bytes.next()? << 8 | bytes.next()? } else { bytes.next()? };
        Some(chosen % limit)
    }));
});
