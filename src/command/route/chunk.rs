//! The message of a run is a [`Span`] in a [`Chunk`], so the text is copied only when it is written.
//!
//! Every writer thread sees every span, in order, and knows its chunk by counting. So no line holds a reference.

use std::sync::Arc;

use super::buffers::Buffer;
use crate::command::input::{Line, SourceFile, Span};

/// Adjacent lines of one file.
#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) buffer: Buffer,
    pub(super) source: Arc<SourceFile>,
    /// The number of its spans.
    pub(super) lines: usize,
}

impl Chunk {
    #[inline]
    pub(super) fn line(&self, span: Span) -> Line<'_> {
        let (bytes, end) = (self.buffer.filled(), span.end as usize);
        let text = &bytes[span.start as usize..end];
        Line { source: &self.source, number: span.number, text, has_line_end: end < bytes.len() }
    }
}
