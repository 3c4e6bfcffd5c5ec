//! The output formats: a line as it was, or as `seq, file, line number, text`.
//!
//! *TSV* writes the text last and unchanged, with any bytes, tabs too. Only the file name is escaped (`\t`, `\n`, `\r`,
//! `\\`), so the first three tabs always separate the columns.
//!
//! *JSON* writes one object a line. A JSON string holds only UTF-8. So a line that is not UTF-8 has `base64` instead of
//! `text`, and such a file name has `file_base64` instead of `file`. The CR of a CRLF is left out.

use core::fmt::NumBuffer;
use mainspring::Seq;

use crate::command::input::Line;
use crate::command::json::{write_field, write_text};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Columns separated by tabs; the text is unchanged
    Tsv,
    /// One JSON object per line
    Json,
    /// The lines as they were
    Plain,
}

impl Format {
    /// Passes `line` to `put`, piece by piece.
    #[inline]
    pub(super) fn write(self, seq: Seq, line: &Line<'_>, put: &mut impl FnMut(&[u8])) {
        match self {
            Self::Tsv => write_tsv(seq, line, put),
            Self::Json => write_json(seq, line, put),
            Self::Plain => {
                put(line.text);
                put(b"\n");
            }
        }
    }
}

#[inline]
fn write_tsv(seq: Seq, line: &Line<'_>, put: &mut impl FnMut(&[u8])) {
    put(seq.get().format_into(&mut NumBuffer::new()).as_bytes());
    put(&line.source.tsv_column);
    put(line.number.format_into(&mut NumBuffer::new()).as_bytes());
    put(b"\t");
    put(line.text);
    put(b"\n");
}

fn write_json(seq: Seq, line: &Line<'_>, put: &mut impl FnMut(&[u8])) {
    write_field(b"{\"seq\":", seq, put);
    put(&line.source.json_field);
    write_field(b",\"line\":", line.number, put);
    put(b",");
    write_text(line.text.trim_suffix(b"\r"), put);
    put(b"}\n");
}
