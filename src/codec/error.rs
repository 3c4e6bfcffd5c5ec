//! Why a message cannot be encoded or decoded.

use std::any::Any;
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The bytes of a reason. serde quotes the value that it refuses, which can be as large as the message.
const REASON_MAX: usize = 500;

pub(crate) type Result<T = (), E = Error> = std::result::Result<T, E>;

/// The error of a [`Codec`](super::named::Codec).
pub(crate) type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// An encoder has stopped at its limit. The value has at least so many bytes.
#[derive(Debug, thiserror::Error)]
#[error("the value has at least {0} bytes")]
#[cfg(all(feature = "journal", unix))]
pub(crate) struct Oversize(pub(crate) usize);

/// The error of all serializers and deserializers here. It is a text, because serde's errors are.
///
/// It is one pointer, so that a result with a number fits into two registers.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Error(Box<Box<str>>);

impl Error {
    #[cold]
    pub(crate) fn new(reason: impl Display) -> Self {
        let reason = reason.to_string();
        Self(Box::new(reason[..reason.floor_char_boundary(REASON_MAX)].into()))
    }

    pub(crate) fn left_over(bytes: usize) -> Self {
        Self::new(format_args!("{bytes} bytes of the message are left over"))
    }
}

impl serde::ser::Error for Error {
    fn custom<T: Display>(reason: T) -> Self {
        Self::new(reason)
    }
}

impl serde::de::Error for Error {
    fn custom<T: Display>(reason: T) -> Self {
        Self::new(reason)
    }
}

/// Runs the user's code, and returns its panic as an error.
#[inline]
pub(crate) fn catching<T, E: From<Error>>(run: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    match catch_unwind(AssertUnwindSafe(run)) {
        Ok(result) => result,
        Err(panic) => Err(error_of_panic(&*panic).into()),
    }
}

#[cold]
fn error_of_panic(panic: &(dyn Any + Send)) -> Error {
    Error::new(format_args!("panicked: {}", panic_message(panic)))
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message")
}
