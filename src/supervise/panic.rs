//! Catches panics, and keeps their text and place.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::panic::{self, AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, Once};
use std::task::{Context, Poll};

/// The longest text of a panic or an error that a report keeps.
const TEXT_BYTES_MAX: usize = 4096;
const NO_TEXT: &str = "a value that is no text";

thread_local! {
    /// The last panic that the hook has seen on this thread.
    static SEEN: Cell<Option<Panic>> = const { Cell::new(None) };
}

/// A panic that was caught.
///
/// Data that the work shares with other threads is not rolled back, so a panic can leave it half updated.
///
/// If the destructor of a panic's payload panics, the first panic is reported, and the second payload is leaked. If a
/// destructor panics during a panic, Rust aborts the process. With `panic = "abort"`, each panic ends the process
/// without a report, while errors, stops and kills work as usual.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Panic {
    /// The first 4 KiB of the message.
    #[cfg_attr(feature = "serde", serde(with = "crate::base::serde_arc"))]
    pub text: Arc<str>,
    /// File, line and column, if the program has called [`chain_panic_hook`].
    #[cfg_attr(feature = "serde", serde(default, with = "crate::base::serde_arc::optional"))]
    pub place: Option<Arc<str>>,
}

/// Installs a panic hook that records the [place](Panic::place) of each panic, and then calls the previous hook.
///
/// The hook belongs to the whole process, so the library never installs it unasked. Further calls do nothing.
///
/// ```
/// # use mainspring::supervise::*;
/// # smol::block_on(async {
/// chain_panic_hook();
/// let panic = Device::new().watch(async { panic!("no disk") }).await.unwrap_err();
/// assert_eq!(&*panic.text, "no disk");
/// assert!(panic.place.unwrap().starts_with(file!()));
/// # });
/// ```
///
/// # Panics
///
/// If the calling thread is panicking.
pub fn chain_panic_hook() {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let place = info.location().map(|place| place.to_string().into());
            let panic = Panic { text: text_of(info.payload()), place };
            SEEN.try_with(|seen| seen.set(Some(panic))).ok();
            previous(info);
        }));
    });
}

/// Runs user code, and catches its panic.
pub(super) fn catch<T>(code: impl FnOnce() -> T) -> Result<T, Panic> {
    catch_unwind(AssertUnwindSafe(code)).map_err(describe)
}

/// Polls a future of the user, and catches its panic.
///
/// Not inlined: the unwinder reads the tables of the catching function twice, and a small function has small tables.
#[inline(never)]
pub(super) fn poll_catching<F: Future>(
    future: Pin<&mut F>,
    cx: &mut Context<'_>,
) -> Result<Poll<F::Output>, Panic> {
    catch(|| future.poll(cx))
}

/// Cuts a text to the length that a report keeps.
pub(super) fn shorten(text: &str) -> Arc<str> {
    text[..text.floor_char_boundary(TEXT_BYTES_MAX)].into()
}

#[cold]
#[inline(never)]
fn describe(payload: Box<dyn Any + Send>) -> Panic {
    let text = text_of(&*payload);
    // `resume_unwind` calls no hook: the recorded panic may be an earlier one.
    let seen = SEEN.try_with(Cell::take).ok().flatten().filter(|seen| seen.text == text);
    if let Err(next) = catch_unwind(AssertUnwindSafe(|| drop(payload))) {
        // Its destructor could panic as well, and so on without an end.
        std::mem::forget(next);
    }
    seen.unwrap_or(Panic { text, place: None })
}

fn text_of(payload: &(dyn Any + Send)) -> Arc<str> {
    let formatted = || payload.downcast_ref().map(String::as_str);
    shorten(payload.downcast_ref().copied().or_else(formatted).unwrap_or(NO_TEXT))
}

impl fmt::Display for Panic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(f, "panicked at {place}: {}", self.text),
            None => write!(f, "panicked: {}", self.text),
        }
    }
}

impl std::error::Error for Panic {}
