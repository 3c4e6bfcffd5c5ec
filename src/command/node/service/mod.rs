//! The commands for services. Requests and answers are plain bytes.
//!
//! | file | has |
//! |---|---|
//! | `requests.rs` | the requests of `ask`, from its argument or its input |
//! | `outcomes.rs` | prints answers and failures, and finds the exit code |
//! | `others.rs` | names the services that exist |
//! | `ask.rs` | sends requests |
//! | `program.rs` | one run of the program of `serve` |
//! | `serve.rs` | answers requests |

pub(super) mod ask;
mod others;
mod outcomes;
mod program;
mod requests;
pub(super) mod serve;
