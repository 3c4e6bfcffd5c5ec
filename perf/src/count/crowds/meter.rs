//! Tells callgrind which instructions belong to a row.
//!
//! Callgrind knows two functions of this file by name. It counts only inside [`counted`], and writes a profile after
//! [`end_row`]. So a row can prepare and undo its call in each round, without paying for that.

use std::any::type_name_of_val;
use std::hint::black_box;
use std::io::{self, Write};

pub(super) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// The options that make callgrind obey the meter.
pub(super) fn callgrind_options() -> [String; 2] {
    [
        format!("--toggle-collect={}", type_name_of_val(&counted)),
        format!("--dump-after={}", type_name_of_val(&end_row)),
    ]
}

/// A call to count. Its count is the mean of the rounds after the warm-up.
#[must_use]
pub(super) struct Row {
    call: &'static str,
    reason: &'static str,
    is_final: bool,
    warm_up: u32,
    rounds: u32,
}

/// A row for a call that changes or inspects the handles.
pub(super) fn row(call: &'static str) -> Row {
    Row { call, reason: "", is_final: false, warm_up: 8, rounds: 64 }
}

/// A row for messages. It spans a whole lane, so it includes work that only some of the messages do.
pub(super) fn stream(call: &'static str) -> Row {
    row(call).rounds(1_024, 1_024)
}

impl Row {
    pub(super) fn rounds(self, warm_up: u32, rounds: u32) -> Self {
        Self { warm_up, rounds, ..self }
    }

    /// Allows the count to grow with the number of handles. The table shows the reason.
    pub(super) fn may_grow(self, reason: &'static str) -> Self {
        Self { reason, ..self }
    }

    /// A row for a call that ends its handle. It runs once, so it may also free what the handles of a peak have left.
    pub(super) fn once(self) -> Self {
        Self { is_final: true, ..self.rounds(0, 1) }
    }

    /// Counts all of each round.
    pub(super) fn count<T>(self, mut round: impl FnMut() -> Outcome<T>) -> Outcome {
        self.count_part(|meter| meter.count(&mut round))
    }

    /// Counts the part of each round that runs in [`Meter::count`]. The drop of a round's result is not counted.
    pub(super) fn count_part<T>(self, mut round: impl FnMut(Meter) -> Outcome<T>) -> Outcome {
        for index in 0..self.warm_up + self.rounds {
            if index == self.warm_up {
                settle_allocator();
            }
            let meter = Meter { is_on: index >= self.warm_up };
            round(meter).map_err(|error| format!("{}: {error}", self.call))?;
        }
        Ok(end_row(&self)?)
    }
}

/// Lets glibc sort the blocks that were freed so far, which it does for 10,000 at a time in a later allocation. That
/// work belongs to the drop of a crowd, and would otherwise count for any row that happens to meet it.
fn settle_allocator() {
    let blocks = Vec::from_iter((0..64).map(|nth| Vec::<u8>::with_capacity(4_096 + 16 * nth)));
    drop(black_box(blocks));
}

/// Counts calls of one round, unless that round is a warm-up.
#[derive(Clone, Copy)]
pub(super) struct Meter {
    is_on: bool,
}

impl Meter {
    pub(super) fn only_if(self, is_counted: bool) -> Self {
        Self { is_on: self.is_on && is_counted }
    }

    pub(super) fn count<T>(self, call: impl FnOnce() -> T) -> T {
        let mut call = Some(call);
        let mut result = None;
        let run: &mut dyn FnMut() = &mut || result = call.take().map(|call| call());
        if self.is_on {
            counted(run);
        } else {
            black_box(run)();
        }
        result.expect("the call has run")
    }
}

#[inline(never)]
fn counted(call: &mut dyn FnMut()) {
    black_box(call)();
    // Prevents a tail call, which would leave this function too early.
    black_box("counted");
}

#[inline(never)]
fn end_row(row: &Row) -> io::Result<()> {
    writeln!(io::stdout(), "{}\t{}\t{}\t{}", row.rounds, row.call, row.reason, row.is_final)
}
