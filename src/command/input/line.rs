//! One line of a file, or one record of a table.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use crate::command::json::{write_base64, write_field};

/// The file that a line comes from.
#[derive(Debug)]
pub(crate) struct SourceFile {
    /// For messages to the user.
    pub(crate) name: String,
    /// The path between two tabs, with escapes for tabs, line ends and backslashes.
    pub(crate) tsv_column: Vec<u8>,
    /// The path as a field of JSON, behind a comma. Both forms are made once, since each line may need one.
    pub(crate) json_field: Vec<u8>,
}

impl SourceFile {
    pub(super) fn new(name: String, path: &Path) -> Self {
        let mut tsv_column = vec![b'\t'];
        for &byte in path.as_os_str().as_bytes() {
            match byte {
                b'\t' | b'\n' | b'\r' | b'\\' => tsv_column.extend(byte.escape_ascii()),
                _ => tsv_column.push(byte),
            }
        }
        tsv_column.push(b'\t');

        let mut json_field = Vec::new();
        let put = &mut |piece: &[u8]| json_field.extend(piece);
        match path.to_str() {
            Some(text) => write_field(b",\"file\":", text, put),
            None => write_base64(b",\"file_base64\":", path.as_os_str().as_bytes(), put),
        }
        Self { name, tsv_column, json_field }
    }
}

/// Where a line is in its chunk, and where it goes. `--max-line` keeps chunks far below 4 GiB.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) end: u32,
    /// The line number in the file.
    pub(crate) number: u64,
    /// The index of the receiver. `None` stands for all receivers.
    pub(crate) receiver: Option<u32>,
}

/// A line as an output needs it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Line<'a> {
    pub(crate) source: &'a SourceFile,
    /// Counted from 1.
    pub(crate) number: u64,
    /// Without the line feed, but with the CR of a CRLF.
    pub(crate) text: &'a [u8],
    /// The last line of a file may have no line end.
    pub(crate) has_line_end: bool,
}
