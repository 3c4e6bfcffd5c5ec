//! The errors of the engine: one type for each operation.
//!
//! An error returns the value that could not be sent, published or forwarded. The errors of `try_x` and `x_timeout`
//! have the cases of the error of `x`, and also `Full`, `Empty` or `Timeout`.
//!
//! Each of these types can also be imported from the crate's root. The other layers have their errors in their modules.

pub use crate::engine::{
    AddressError, AdvanceError, AnswerError, AnswerTimeoutError, BehindError, BuildError,
    ClaimError, CutError, ForwardError, ForwardReason, ForwardTimeoutError, MergeError,
    NotifyError, PublicationError, PublishError, PublishReason, Reason, RecvError,
    RecvTimeoutError, SendBatchError, SendError, SendTimeoutError, StampedError, TryAnswerError,
    TryForwardError, TryRecvError, TrySendError, WaitError, WaitTimeoutError,
};
