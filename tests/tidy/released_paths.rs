//! The errors and the manual's pages were released at the crate's root. This file compiles only while they are there.

#![expect(unused_imports, reason = "the imports are the test")]

#[cfg(feature = "websocket")]
use mainspring::trees;
use mainspring::{
    AddressError, AdvanceError, AnswerError, AnswerTimeoutError, BehindError, BuildError,
    ClaimError, CutError, ForwardError, ForwardReason, ForwardTimeoutError, MergeError,
    NotifyError, PublicationError, PublishError, PublishReason, Reason, RecvError,
    RecvTimeoutError, SendBatchError, SendError, SendTimeoutError, StampedError, TryAnswerError,
    TryForwardError, TryRecvError, TrySendError, WaitError, WaitTimeoutError,
};
use mainspring::{
    c, choosing, commands, contributing, embedding, from_clocked_dispatch, from_crossbeam, groups,
    hot_threads, how_it_works, journal_first, operations, own_events, performance, progress, route,
    states, verification, wire,
};
#[cfg(feature = "net")]
use mainspring::{codecs, services};
