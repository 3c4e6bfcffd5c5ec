//! JSON objects, one a line: whole ones, and parts that are written piece by piece.
//!
//! Numbers have a formatter of their own, because each of millions of lines has two.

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

/// Writes four digits at a time. Each piece has a constant length, so copying it is a store and no call.
#[inline]
pub(crate) fn write_number(number: u64, put: &mut impl FnMut(&[u8])) {
    let digits = &FOUR_DIGITS[(number % 10_000) as usize];
    match number {
        0..10 => put(&digits[3..]),
        10..100 => put(&digits[2..]),
        100..1000 => put(&digits[1..]),
        1000..10_000 => put(digits),
        _ => {
            write_number(number / 10_000, put);
            put(digits);
        }
    }
}

/// `0000` to `9999`.
static FOUR_DIGITS: [[u8; 4]; 10_000] = {
    const fn digit(n: usize) -> u8 {
        b'0' + (n % 10) as u8
    }
    let mut table = [[0; 4]; 10_000];
    let mut n = 0;
    while n < table.len() {
        table[n] = [digit(n / 1000), digit(n / 100), digit(n / 10), digit(n)];
        n += 1;
    }
    table
};

#[cfg(test)]
mod tests {
    use super::write_number;

    #[test]
    fn numbers_of_every_length_are_written_in_decimal() {
        let powers = (0..20).map(|exponent| 10_u64.pow(exponent));
        for number in powers.flat_map(|power| [power - 1, power, u64::MAX / power]) {
            let mut text = Vec::new();
            write_number(number, &mut |piece| text.extend_from_slice(piece));
            assert_eq!(text, number.to_string().as_bytes());
        }
    }
}
