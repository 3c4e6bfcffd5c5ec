//! The limit of nesting, which keeps a recursive type from overflowing the stack.

use super::error::{Error, Result, catching};

/// How many levels a message may nest. A deeper message is undelivered.
///
/// Each struct, tuple, sequence, map, `Some` and variant with data is a level. Levels count twice within types that
/// take any value, such as `serde_json::Value` and tagged enums. [`Json`](super::named::Json) allows 127 arrays and
/// objects.
///
/// A message with more than 16 levels within `Value` or such enums is decoded on a separate thread with a large stack,
/// because the decoder cannot measure the stack that serde uses there. The depth limit does not protect the type's own
/// `Clone` and `Drop` from a stack overflow.
pub const DEPTH_MAX: usize = 512;

/// The stack that the levels may use, of a thread's usual 2 MiB. A very large type reaches it before [`DEPTH_MAX`].
const STACK_BYTES_MAX: usize = 1536 << 10;
/// The level at which the measurement of the stack begins. Most messages stay below it.
const MEASURED_FROM: usize = 4;

/// The stack for a recursion that cannot be measured: 256 KiB for each level. Only the pages in use take memory.
const LARGE_STACK_BYTES: usize = DEPTH_MAX / 2 * (256 << 10);

/// Runs the user's code on a thread with a large stack, and waits for it.
pub(crate) fn on_large_stack<T: Send>(run: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let (mut run, mut value) = (Some(run), None);
    run_on_thread(&mut || {
        value = Some(run.take().expect("the thread calls this once")()?);
        Ok(())
    })?;
    Ok(value.expect("the thread has succeeded"))
}

/// Not generic, since the code that starts a thread is large.
fn run_on_thread(run: &mut (dyn FnMut() -> Result + Send)) -> Result {
    std::thread::scope(|scope| {
        let builder = std::thread::Builder::new().stack_size(LARGE_STACK_BYTES);
        let thread = builder.spawn_scoped(scope, || catching(run)).map_err(|error| {
            Error::new(format_args!("no thread can be started for a deep message: {error}"))
        })?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[derive(Default)]
pub(crate) struct Depth {
    levels: usize,
    /// The position of the stack at level [`MEASURED_FROM`].
    base: usize,
}

impl Depth {
    pub(crate) fn levels(&self) -> usize {
        self.levels
    }

    #[inline]
    pub(crate) fn enter(&mut self) -> Result {
        self.levels += 1;
        if self.levels < MEASURED_FROM { Ok(()) } else { self.check() }
    }

    #[inline]
    pub(crate) fn leave(&mut self) {
        self.levels -= 1;
    }

    #[inline(never)]
    fn check(&mut self) -> Result {
        let local = 0_u8;
        let position = (&raw const local).addr();
        if self.levels == MEASURED_FROM {
            self.base = position;
        }

        if self.levels > DEPTH_MAX {
            Err(Error::new(format_args!("the message is nested deeper than {DEPTH_MAX} levels")))
        } else if self.base.abs_diff(position) > STACK_BYTES_MAX {
            Err(Error::new("the message is nested deeper than the stack allows for its type"))
        } else {
            Ok(())
        }
    }
}
