//! The output formats: a line as it was, or as `seq, file, line number, text`.
//!
//! *TSV* writes the text last and unchanged, with any bytes, tabs too. Only the file name is escaped (`\t`, `\n`, `\r`,
//! `\\`), so the first three tabs always separate the columns.
//!
//! *JSON* writes one object a line. A JSON string holds only UTF-8. So a line that is not UTF-8 has `base64` instead of
//! `text`, and such a file name has `file_base64` instead of `file`. The CR of a CRLF is left out.
//!
//! The file's column is the same for all lines of a file and is made once.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use mainspring::Seq;

use super::line::Line;
use crate::command::json::{escape, write_number, write_text};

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
    /// What stands between the sequence number and the line number of each line of `file`.
    pub(super) fn file_column(self, file: &OsStr) -> Vec<u8> {
        let mut column = Vec::new();
        match self {
            Self::Tsv => {
                column.push(b'\t');
                for &byte in file.as_bytes() {
                    match byte {
                        b'\t' => column.extend(b"\\t"),
                        b'\n' => column.extend(b"\\n"),
                        b'\r' => column.extend(b"\\r"),
                        b'\\' => column.extend(b"\\\\"),
                        byte => column.push(byte),
                    }
                }
                column.push(b'\t');
            }
            Self::Json => {
                if let Some(name) = file.to_str() {
                    column.extend(b",\"file\":\"");
                    escape(name, &mut |bytes| column.extend(bytes));
                } else {
                    column.extend(b",\"file_base64\":\"");
                    column.extend(BASE64_STANDARD.encode(file.as_bytes()).bytes());
                }
                column.extend(b"\",\"line\":");
            }
            Self::Plain => {}
        }
        column
    }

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
    write_number(seq.get(), put);
    put(&line.source.column);
    write_number(line.number, put);
    put(b"\t");
    put(line.text);
    put(b"\n");
}

fn write_json(seq: Seq, line: &Line<'_>, put: &mut impl FnMut(&[u8])) {
    put(b"{\"seq\":");
    write_number(seq.get(), put);
    put(&line.source.column);
    write_number(line.number, put);
    put(b",");
    write_text(line.text.strip_suffix(b"\r").unwrap_or(line.text), put);
    put(b"}\n");
}
