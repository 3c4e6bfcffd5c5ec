//! One lane for several threads: `SharedSender` and `SharedBroadcaster`, and the queue in front of their lane.
//!
//! ```text
//!   calls ──▶ queue: values and requests for slots, in the order of the calls ──flush──▶ lane
//! ```
//!
//! A call writes its value into the lane if no other value waits and the lane has a free slot. Otherwise the value goes
//! into the queue, and the call waits for the outcome. A task's plain send can be cancelled, so it keeps its value: it
//! queues for a slot, as a permit does. A thread does not, since the slot would stay empty until the thread runs again.
//!
//! **Flushing.** While values are queued, the lane's parker has a waker that flushes the queue. So the thread that
//! frees a slot, or that assigns the awaited sequence number, flushes at once. It does not matter when the thread of
//! the call runs again, or whether its future is ever polled again.
//!
//! **A waker never waits for the queue**, since that thread can be the receiver. If it finds the queue locked, it
//! leaves the flush to the holder.
//!
//! **Outcomes.** Each queued call has a place in the queue, which counts these calls. At any moment, under the queue's
//! lock, a value is in the queue, or in the lane, or its call has the outcome. [`state`] has all of that.
//!
//! **User code** runs after the lock was released: wakers, destructors, and passes, which wake others. It can call the
//! queue again. Then the flush that is running repeats, so flushes never nest. A destructor's panic ends there: the
//! value belongs to another call, and this one still has to learn what has become of its own.
//!
//! **Sequence numbers.** A lane tells the sequence number of its last message only. So if a call waits for the number
//! of its value, the values behind it stay in the queue until the number is assigned.
//!
//! **Permits** count as taken slots, and have no position in the lane. So a permit that is held blocks no other call
//! while there are further slots.
//!
//! In reading order:
//!
//! - [`state`], [`queue`]: the lane, the calls that wait, their lock, the flush, and how a thread waits.
//! - [`future`]: how a task waits in the queue.
//! - [`slots`], [`handle`]: reserving, batches, and all that the two handles share.
//! - [`sender`], [`broadcaster`]: the public types.

mod broadcaster;
mod future;
mod handle;
mod queue;
mod sender;
mod slots;
mod state;

pub use broadcaster::SharedBroadcaster;
pub use future::{SharedSending, SharedStamping};
pub use sender::{OwnedPermit, PermitIterator, SharedPermit, SharedSender, WeakSender};
