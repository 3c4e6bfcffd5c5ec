//! The C interface: a thin shell around the public API. `docs/c.md` is its guide.
//!
//! cbindgen writes `mainspring.h` from these files, so their doc comments are for C. A pointer of the caller is an
//! `Option` of a reference or of a `Box`, and a null pointer is `None`. That the other pointers are valid is the
//! caller's promise. Each exported name begins with `mainspring_`, so it meets no other symbol.
//!
//! | file | content |
//! |---|---|
//! | `status` | what a call returns; the border that no panic crosses |
//! | `arguments` | texts, bytes, settings and buffers of the caller |
//! | `waiter` | waits: their limits, their ends, and event loops |
//! | `pending` | a result that takes time |
//! | `payload`, `sender`, `receiver` | a message; the two handles of channels and topics |
//! | `engine`, `node` | channels and the clock; topics and pools |
//! | `service` | asks, servers and requests |
//! | `descriptor`, `state` | the values of objects |
//! | `contract`, `exchange` | contracts, streams and sinks; where they come from |
//! | `websocket` | connectors and listeners |
//! | `install` | builds the libraries, and installs them |

#![expect(unsafe_code, reason = "C passes pointers, and calls functions by their names")]
#![expect(non_camel_case_types, reason = "the types have the names that they have in C")]
#![expect(unreachable_pub, reason = "cbindgen writes only public constants")]

mod arguments;
mod contract;
mod descriptor;
mod engine;
mod exchange;
mod node;
mod payload;
mod pending;
mod receiver;
mod sender;
mod service;
mod state;
mod status;
mod waiter;
mod websocket;
