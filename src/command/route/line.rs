//! The message of a run: one line of a file, or one record of a table.
//!
//! The message is a [`Span`] in a [`Chunk`], so the text is copied only when it is written. Every writer thread sees
//! every span, in order, and knows its chunk by counting. So no line holds a reference.

use std::sync::Arc;

use super::buffers::Buffer;

/// The file that a line comes from.
#[derive(Debug)]
pub(super) struct SourceFile {
    /// For messages to the user.
    pub(super) name: String,
    /// The file's column as it stands in each line of an output, with the punctuation around it.
    pub(super) column: Vec<u8>,
}

/// Adjacent lines of one file.
#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) buffer: Buffer,
    pub(super) source: Arc<SourceFile>,
    /// The number of its spans.
    pub(super) lines: usize,
}

/// Where a line is in its chunk, and where it goes. `--max-line` keeps chunks far below 4 GiB.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) start: u32,
    pub(super) end: u32,
    /// The line number in the file.
    pub(super) number: u64,
    /// The index of the receiver. `None` stands for all receivers.
    pub(super) receiver: Option<u32>,
}

/// A line as an output needs it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Line<'a> {
    pub(super) source: &'a SourceFile,
    /// Counted from 1.
    pub(super) number: u64,
    /// Without the line feed, but with the CR of a CRLF.
    pub(super) text: &'a [u8],
    /// The last line of a file may have no line end.
    pub(super) has_line_end: bool,
}

impl Chunk {
    #[inline]
    pub(super) fn line(&self, span: Span) -> Line<'_> {
        let (bytes, end) = (self.buffer.filled(), span.end as usize);
        let text = &bytes[span.start as usize..end];
        Line { source: &self.source, number: span.number, text, has_line_end: end < bytes.len() }
    }
}
