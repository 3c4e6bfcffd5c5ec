//! The limit on open files. A run raises it, or ends before it has opened anything.

use super::error::Error;
use crate::command::file_limit::raise_file_limit;

/// The standard streams, and the sockets of `stop.rs`.
const ALWAYS_OPEN: usize = 11;
/// For descriptors that the process has inherited, and for starting a command.
const SPARE: usize = 256;
/// A file that is compressed and UTF-16 has two decoders, each with a pipe.
const PER_INPUT_MAX: usize = 5;

/// Makes sure that so many inputs, and so many descriptors of outputs, can be open at once.
pub(super) fn raise(inputs: usize, outputs: usize) -> Result<(), Error> {
    let needed = (ALWAYS_OPEN + inputs + outputs) as u64;
    let wanted = (SPARE + PER_INPUT_MAX * inputs + outputs) as u64;
    let limit = raise_file_limit(wanted);
    if needed <= limit { Ok(()) } else { Err(Error::FileLimit { needed, limit }) }
}
