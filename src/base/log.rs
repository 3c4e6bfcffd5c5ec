//! `log!`: an event for the crate `tracing`, from a network layer. Its target is the module that emits it.
//!
//! | level | for |
//! |---|---|
//! | `ERROR` | the layer cannot go on |
//! | `WARN` | a failure or a loss |
//! | `INFO` | a peer comes or goes; a setting changes |
//! | `DEBUG` | each further attempt, and each step of a protocol |
//!
//! No event concerns a single message.

/// Emits an event: `log!(WARN, peer = address, cause = error; "the dial has failed")`.
///
/// Each field is shown by `Display`. Without the feature `tracing`, no argument is evaluated.
#[allow(unused_macros, reason = "which layers there are depends on the features")]
macro_rules! log {
    ($level:ident $(, $field:ident = $value:expr)*; $($message:tt)+) => {{
        #[cfg(feature = "tracing")]
        tracing::event!(tracing::Level::$level, $($field = %$value,)* $($message)+);
        #[cfg(not(feature = "tracing"))]
        if false {
            $(let _: &dyn std::fmt::Display = &$value;)*
            let _: std::fmt::Arguments<'_> = format_args!($($message)+);
        }
    }};
}

#[allow(unused_imports, reason = "which layers there are depends on the features")]
pub(crate) use log;
