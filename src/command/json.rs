//! JSON objects, one a line: whole ones, and parts that are written piece by piece.

use std::io::{self, Write};

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;
use serde_json::Value;

use super::terminal::Escapes;

/// Prints a value as one line of standard output.
pub(crate) fn print_line(value: &Value) -> io::Result<()> {
    io::stdout().write_all(&Escapes::of_stdout(true).apply(format!("{value}\n").as_bytes()))
}

/// Writes a line as the field `text`. A JSON string holds only UTF-8: another line is the field `base64`.
pub(crate) fn write_text(line: &[u8], put: &mut impl FnMut(&[u8])) {
    match str::from_utf8(line) {
        Ok(text) => write_field(b"\"text\":", text, put),
        Err(_) => write_base64(b"\"base64\":", line, put),
    }
}

pub(crate) fn write_base64(key: &[u8], bytes: &[u8], put: &mut impl FnMut(&[u8])) {
    write_field(key, format_args!("{}", Base64Display::new(bytes, &BASE64_STANDARD)), put);
}

/// Writes a key, which has its punctuation, and a value.
pub(crate) fn write_field(key: &[u8], value: impl Serialize, put: &mut impl FnMut(&[u8])) {
    put(key);
    serde_json::to_writer(Pieces(put), &value).expect("each piece is taken");
}

/// Passes on each piece that is written, so that a long line needs no second copy of itself.
struct Pieces<F>(F);

impl<F: FnMut(&[u8])> Write for Pieces<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
