//! Mainspring sends messages between the threads and tasks of one program, in one total order, on one clock.
//!
//! Each message gets the next sequence number of its [`Engine`], whichever channel carries it. Every receiver can read
//! the clock, which says: "you have received everything for you up to number t". So each part of a program knows how
//! far the others have come. Supervisors, topics between machines, shared objects and sockets stand on that clock.
//!
//! ```
//! use mainspring::{Engine, Event};
//!
//! let engine = Engine::new();
//! let (mut orders, mut desk) = engine.channel::<&str>();
//! let (mut quotes, mut chart) = engine.channel::<f64>(); // another type, the same clock
//!
//! std::thread::spawn(move || orders.send_stamped("buy")).join().unwrap()?; // waits for its sequence number
//! quotes.send(1.25)?;
//!
//! assert_eq!(desk.recv()?, (1.into(), "buy"));
//! assert_eq!(chart.recv()?, (2.into(), 1.25));
//! assert_eq!(desk.recv_event()?, Event::Clock(2.into())); // the desk has all of its messages up to 2
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | to do this | use |
//! |---|---|
//! | send to one receiver | [`Engine::channel`], [`Sender`], [`Receiver`]; [`SharedSender`] sends by `&self` |
//! | send to several receivers in one order | [`Outbox`] |
//! | send to all members of a group, or to one by key or by turn | [`Group`], [`Broadcaster`], [`Outbox`] |
//! | wait until a message has its number, or is handled | [`Clock`], [`Progress`] |
//! | keep a receiver behind others, or read several as one | [`Receiver::behind`], [`Merge`] |
//! | ask a question and get an answer (a oneshot channel) | [`Engine::reply`], [`Reply`], [`Answer`] |
//! | give an event that is no message a sequence number | [`Marker`], [`Notice`] |
//! | publish or watch the latest value | [`Slot`], [`Publisher`], [`Latest`]; [`Cut`] reads many as of one number |
//! | deliver in an order that is given elsewhere | [`Follower`], [`Forwarder`] |
//! | choose sizes, and the thread that does the work | [`Engine::builder`], [`Drive`] |
//! | see which receiver is slow | [`Engine::stats`] |
//! | end everything in order | [`Engine::close`] |
//!
//! Calls that wait have an `_async` form for tasks, on any runtime.
//!
//! # The manual
//!
//! | page | topic |
//! |---|---|
//! | [Which do I take](choosing) | channel, group, topic, object or socket, and when another product |
//! | [How it works](how_it_works) | the path of a message, the words, what blocks, the promises |
//! | [Groups](groups) | many receivers, one order; choice by key; slow members |
//! | [Progress](mod@progress) | waiting for others, stages, merges, followers |
//! | [Events](own_events) | marks, gates, fences, notices, replies |
//! | [States](states) | latest values, and cuts through many of them |
//! | [Supervision](supervise) | tasks and threads that learn of each other's end, and are restarted |
//! | [Journal first](journal_first) | a service that acts only on what is on the disk |
//! | `node` and `codecs`, with the feature `net` | topics that span processes and machines, and their types |
//! | [Commands](commands) | lines and files to topics and objects |
//! | [Operations](operations) | nodes on several machines: deployment, keys, logs and metrics |
//! | [Wire and state folder](wire) | what nodes send and store |
//! | `object`, with the feature `object` | shared variables with one elected writer |
//! | `trees`, with the feature `websocket` | objects for clients, routers and browsers |
//! | `sp`, with the feature `sp` | sockets that talk to nanomsg and nng |
//! | [Route](route) | the command that splits lines by a key |
//! | [Clusters](cluster) | which processes of a cluster are there |
//! | [Embedding](embedding) | threads, tasks, capacities, closing, statistics |
//! | [C](c) | channels, topics and objects for C, C++ and other languages |
//! | [Performance](performance) | figures beside other libraries |
//! | [Verification](verification) | models, sanitizers, mutants, platforms |
//! | [From crossbeam-channel](from_crossbeam) | what replaces each of its items, and what differs |
//! | [From clocked-dispatch](from_clocked_dispatch) | what replaces each of its items |
//! | [Contributing](contributing) | the map of the source, the checks, what is released |
//!
//! # Features
//!
//! None is on by default.
//!
//! | feature | adds |
//! |---|---|
//! | `serde` | serialization of statistics, [`Seq`], [`Event`], and errors that hold no value |
//! | `ablation` | switches for `cargo perf ablation`, which cost time: not for services |
//! | `tracing` | events for subscribers of the crate `tracing`: joins, leaves, slow receivers, connections |
//! | `openmetrics` | statistics as text for Prometheus |
//! | `tokio`, `smol` | [supervisors](supervise::Spawner) run their tasks on that runtime |
//! | `sp` | sockets, without tokio and quinn; needs Unix |
//! | `net` | nodes, which connect programs over QUIC; brings tokio and quinn, and includes `sp` |
//! | `object` | shared objects; with `net` also across nodes |
//! | `websocket` | objects over WebSocket; brings tokio and rustls, and includes `object` |
//! | `ffi` | the functions of the [C interface](c); includes `net` and `websocket` |
//! | `cli` | the `mainspring` command; not for libraries |

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

#[macro_use]
mod sync;

mod base;
#[cfg_attr(
    not(feature = "net"),
    expect(dead_code, unused_imports, reason = "only nodes use some of the engine's hooks")
)]
mod engine;
// The exported functions would make the unit tests compile every layer that they reach. `tests/header.rs` runs the unit
// test of this module.
#[cfg(all(feature = "ffi", not(test)))]
mod ffi;
mod guide;

pub mod cluster;
#[cfg(feature = "net")]
#[cfg_attr(docsrs, doc(cfg(feature = "net")))]
pub mod node;
#[cfg(feature = "object")]
#[cfg_attr(docsrs, doc(cfg(feature = "object")))]
pub mod object;
#[cfg(all(feature = "sp", unix))]
#[cfg_attr(docsrs, doc(cfg(all(feature = "sp", unix))))]
pub mod sp;
pub mod supervise;

#[doc(hidden)]
pub use engine::parts;
pub use engine::{
    Address, AddressError, AdvanceError, Answer, AnswerError, AnswerTimeoutError, Arena,
    BehindError, Broadcaster, BuildError, Builder, Claim, ClaimError, Clock, Closing, Cut,
    CutError, Drive, Driver, Engine, Event, Follower, FollowerBuilder, FollowerGroup,
    FollowerOptions, ForwardError, ForwardReason, ForwardTimeoutError, Forwarder, Frame, Group,
    GroupTarget, HeldUp, Holder, Hook, Idle, LaneStats, Latest, Left, Marker, Merge, MergeError,
    Messages, Notice, NotifyError, Options, Outbox, OutboxStats, Part, Permit, Prepared, Progress,
    Publication, PublicationError, PublishError, PublishReason, Publisher, Reading, Reason,
    Receiver, ReceiverStats, RecvError, RecvTimeoutError, Ref, Reply, SendBatchError, SendError,
    SendTimeoutError, Sender, Sending, SendingBatch, Seq, SharedMessages, SharedReceiver,
    SharedReceiving, SharedSender, SharedSending, SharedStamping, Skipped, Slot, Slowest, Snapshot,
    Source, StageEnded, StampedError, Stamping, Stats, Target, Ticket, TryAnswerError,
    TryForwardError, TryRecvError, TrySendError, WaitError, WaitTimeoutError, publish_all,
};
pub use guide::*;
