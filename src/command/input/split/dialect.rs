//! Recognizes the line end and the separator of a table by its first line.

use memchr::memchr2;

/// In the order of preference.
const SEPARATORS: [u8; 4] = *b",;\t|";

/// So many bytes are searched for the end of the first record. Each read repeats that search.
const FIRST_RECORD_MAX: usize = 64 << 10;

/// Follows the quoted fields of a text whose line end, and perhaps separator, is unknown.
pub(crate) struct Quotes {
    separator: Option<u8>,
    is_open: bool,
    may_open: bool,
}

impl Quotes {
    pub(crate) fn new(separator: Option<u8>) -> Self {
        Self { separator, is_open: false, may_open: true }
    }

    /// Takes the next byte, and returns whether it is inside quotes.
    pub(crate) fn hide(&mut self, byte: u8) -> bool {
        if byte == b'"' && self.may_open {
            self.is_open = !self.is_open;
        } else if !self.is_open {
            let separates =
                self.separator.map_or_else(|| SEPARATORS.contains(&byte), |it| it == byte);
            self.may_open = separates || byte == b'\n';
        }
        self.is_open
    }
}

/// Returns the first line end outside of quotes: a cell may have another kind. Returns `None` if more text is needed.
pub(super) fn record_end(text: &[u8], mut quotes: Quotes, is_at_end: bool) -> Option<u8> {
    let mut head = text.iter().take(FIRST_RECORD_MAX);
    match head.position(|&byte| !quotes.hide(byte) && matches!(byte, b'\n' | b'\r')) {
        None if !is_at_end && text.len() < FIRST_RECORD_MAX => None,
        end => line_end(&text[end.unwrap_or(0)..], is_at_end),
    }
}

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
        &([separator] | [separator, b'\r']) if separator != b'\r' => Some(separator),
        _ => None,
    }
}

/// Returns the most frequent separator outside of quotes in the first record, and whether it is the only one there.
pub(super) fn guess_separator(text: &[u8], line_end: u8) -> (u8, bool) {
    let mut counts = [0; SEPARATORS.len()];
    let mut quotes = Quotes::new(None);
    let unquoted = text.iter().filter(|&&byte| !quotes.hide(byte));
    for byte in unquoted.take_while(|&&byte| byte != line_end) {
        if let Some(nth) = SEPARATORS.iter().position(|separator| separator == byte) {
            counts[nth] += 1;
        }
    }
    // Of equal maxima `max_by_key` returns the last.
    let best = (0..counts.len()).rev().max_by_key(|&nth| counts[nth]).unwrap_or(0);
    (SEPARATORS[best], counts.iter().filter(|&&count| count > 0).count() == 1)
}
