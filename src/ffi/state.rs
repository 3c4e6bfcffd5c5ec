//! The states of objects.

use std::ffi::{CString, c_char, c_void};
use std::mem::MaybeUninit;

use super::arguments::required;
use super::status::{c_string, call, free, mainspring_status};
use crate::object::{ObjectState, StaleReason};

/// One value of an object. It stays as it is, whatever happens to its stream. Any threads.
pub(super) struct mainspring_state {
    state: ObjectState,
    format: CString,
    is_repeat: bool,
}

impl mainspring_state {
    pub(super) fn new(state: ObjectState, is_repeat: bool) -> Self {
        Self { format: c_string(state.format.join("+")), state, is_repeat }
    }
}

/// Whether the exposer of a state is still there.
#[repr(C)]
pub(super) enum mainspring_freshness {
    /// The exposer is elected, and can be reached.
    MAINSPRING_LIVE = 0,
    /// The exposer has ended, and no other one has sent a state yet.
    MAINSPRING_EXPOSER_LOST = 1,
    /// The home of the cluster, or the root of the tree, cannot be reached.
    MAINSPRING_HOME_LOST = 2,
    /// A majority of the voters cannot be reached.
    MAINSPRING_NO_QUORUM = 3,
}

/// What a state has. The state owns `data` and `format`.
#[repr(C)]
pub(super) struct mainspring_state_view {
    data: *const c_void,
    len: usize,
    /// The encodings of the data, the last applied last, with a plus between them: "JSON+gzip".
    format: *const c_char,
    /// The version. A stream never yields a lower one after a higher one, compared in this order.
    term: u64,
    home: u64,
    number: u64,
    freshness: mainspring_freshness,
    /// 1 if only the freshness or the version differs from the stream's state before, and otherwise 0.
    is_repeat: u8,
}

/// Returns what a state has, which lives as long as the state. Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_state_read(
    state: Option<&mainspring_state>,
    out: Option<&mut MaybeUninit<mainspring_state_view>>,
) -> mainspring_status {
    call(|| {
        let mainspring_state { state, format, is_repeat } = required(state)?;
        required(out)?.write(mainspring_state_view {
            data: state.data.as_ptr().cast(),
            len: state.data.len(),
            format: format.as_ptr(),
            term: state.version.term,
            home: state.version.home,
            number: state.version.number.get(),
            freshness: match state.freshness.reason() {
                None => mainspring_freshness::MAINSPRING_LIVE,
                Some(StaleReason::ExposerLost) => mainspring_freshness::MAINSPRING_EXPOSER_LOST,
                Some(StaleReason::HomeLost) => mainspring_freshness::MAINSPRING_HOME_LOST,
                Some(StaleReason::NoQuorum) => mainspring_freshness::MAINSPRING_NO_QUORUM,
            },
            is_repeat: (*is_repeat).into(),
        });
        Ok(())
    })
}

/// Frees a state, or NULL. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_state_free(state: Option<Box<mainspring_state>>) -> mainspring_status {
    free(state)
}
