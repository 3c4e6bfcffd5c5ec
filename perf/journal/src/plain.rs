//! One run of the plain journal, as a process. This file and `logs.rs` are also built with an earlier source.

use std::marker::PhantomData;

use crate::Result;
use crate::logs::{Log, Ours};

const RECORDS: usize = 1 << 19;
const SINGLE_RECORDS: usize = 1000;

/// The arguments are `--plain`, `stream` or `single`, and a folder. Prints records a second, or microseconds.
pub(crate) fn main() -> Result {
    let log = Ours::<[u8; 64]>(PhantomData);
    let [_, _, kind, folder] = &Vec::from_iter(std::env::args())[..] else {
        return Err("wrong arguments".into());
    };
    if kind == "stream" {
        println!("{}", RECORDS as f64 / log.stream(folder.as_ref(), 64, RECORDS)?.as_secs_f64());
    } else {
        let mut times = log.one_by_one(folder.as_ref(), 64, SINGLE_RECORDS)?;
        times.sort();
        println!("{}", times[SINGLE_RECORDS / 2].as_secs_f64() * 1e6);
    }
    Ok(())
}
