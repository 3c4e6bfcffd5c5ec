//! What travels on a stream of the kind `MONITOR`. `docs/internals/wire.md` has the bytes.

use quinn::SendStream;
use serde::{Deserialize, Serialize};

use crate::node::wire::{FrameError, Reader, write_frame};
use crate::supervise::Report;

/// The largest report. An [abridged](Report::abridged) one is smaller.
const REPORT_BYTES_MAX: usize = 256 << 10;

/// The first frame. A frame with the number of each resumed monitor follows.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Opening {
    /// Higher than the numbers of the opener's earlier streams.
    pub(super) stream: u64,
    /// How many monitors were attached over earlier streams, and go on.
    pub(super) resumed: usize,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Attach {
        monitor: u64,
        name: String,
    },
    /// The monitor was dropped, or has its last answer.
    Forget {
        monitor: u64,
    },
}

/// Follows the number of its monitor, in the same frame.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Answer {
    Attached,
    Unknown,
    TooMany,
    /// The report follows the frame, in postcard.
    Ended {
        report_bytes: usize,
    },
    /// The node has given up a monitor that the opener wants to resume.
    Lost,
}

pub(super) async fn write_report(
    stream: &mut SendStream,
    monitor: u64,
    report: &Report,
) -> Result<(), FrameError> {
    let report = postcard::to_vec(&report.abridged()).expect("postcard holds each report");
    write_frame(stream, &(monitor, Answer::Ended { report_bytes: report.len() })).await?;
    Ok(stream.write_all(&report).await?)
}

/// Reads the bytes that follow [`Answer::Ended`].
pub(super) async fn read_report(
    stream: &mut Reader,
    report_bytes: usize,
) -> Result<Vec<u8>, FrameError> {
    if report_bytes > REPORT_BYTES_MAX {
        return Err(FrameError::Malformed);
    }
    let mut report = vec![0; report_bytes];
    stream.read_exact(&mut report).await?;
    Ok(report)
}
