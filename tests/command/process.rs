//! What all tests of the command do with its process.

use std::sync::{Arc, Once};

use signal_hook::consts::{SIGHUP, SIGINT};

/// Under `nohup` or `&` the command would inherit ignored signals. It does not inherit a handler.
pub(crate) fn heed_signals() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        for signal in [SIGINT, SIGHUP] {
            signal_hook::flag::register_conditional_default(signal, Arc::new(true.into())).unwrap();
        }
    });
}
