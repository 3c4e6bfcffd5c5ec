//! The handles that users hold.
//!
//! In reading order: `endpoint` binds and connects, `probe` waits for several sockets, `waiting` has the state of a
//! pending call, `socket` sends and receives, `device` forwards, and `session` creates them all.

mod device;
mod endpoint;
mod probe;
mod session;
mod socket;
mod waiting;

pub use device::Device;
pub use endpoint::Endpoint;
pub use probe::{PollReq, PollRes, Probe};
pub use session::{Session, SessionBuilder};
pub use socket::Socket;
