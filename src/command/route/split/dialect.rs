//! Recognizes the line end and the separator of a table by its first line.

use memchr::memchr2;

/// In the order of preference.
const SEPARATORS: [u8; 4] = *b",;\t|";

/// Returns the byte that ends the lines: LF, or CR as in a "Macintosh" export. Returns `None` if more text is needed.
pub(super) fn line_end(text: &[u8], is_at_end: bool) -> Option<u8> {
    let Some(at) = memchr2(b'\n', b'\r', text) else { return is_at_end.then_some(b'\n') };
    // A CRLF that was converted twice is CR CR LF.
    match text[at..] {
        [b'\n', ..] | [_, b'\n', ..] | [_, b'\r', b'\n', ..] => Some(b'\n'),
        [_] | [_, b'\r'] if !is_at_end => None,
        _ => Some(b'\r'),
    }
}

/// Returns the separator that a line such as `sep=;` declares for Excel.
pub(super) fn declared_separator(line: &[u8]) -> Option<u8> {
    match line.strip_prefix(b"sep=")? {
        &([separator] | [separator, b'\r']) => Some(separator),
        _ => None,
    }
}

/// Returns the most frequent separator outside of quotes in the first record, and whether it is the only one there.
pub(super) fn guess_separator(text: &[u8], line_end: u8) -> (u8, bool) {
    let mut counts = [0; SEPARATORS.len()];
    let (mut is_quoted, mut may_open) = (false, true);
    for &byte in text {
        if byte == b'"' && (is_quoted || may_open) {
            is_quoted = !is_quoted;
        } else if !is_quoted {
            if byte == line_end {
                break;
            }
            let found = SEPARATORS.iter().position(|&separator| separator == byte);
            may_open = found.is_some();
            if let Some(nth) = found {
                counts[nth] += 1;
            }
        }
    }
    // Of equal maxima `max_by_key` returns the last.
    let best = (0..counts.len()).rev().max_by_key(|&nth| counts[nth]).unwrap_or(0);
    (SEPARATORS[best], counts.iter().filter(|&&count| count > 0).count() == 1)
}
