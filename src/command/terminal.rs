//! What reaches a terminal. Names and texts come from files and from other nodes, and must not steer it.
//!
//! A message or a table always has its control characters escaped. Data on standard output has them escaped only in a
//! terminal: a pipe or a file gets the bytes as they are.

use std::borrow::Cow;
use std::fmt;
use std::io::{self, IsTerminal};
use std::ops::Range;

use comfy_table::{CellAlignment, presets};

use super::stderr;

/// Writes a message to standard error, with its control characters escaped.
pub(crate) fn say(message: fmt::Arguments<'_>) {
    stderr::write_message(printable(&message.to_string()) + "\n");
}

/// Escapes the control characters in a name or a message, also tabs and line ends.
pub(crate) fn printable(text: &str) -> String {
    let show = |c: char| if is_control(c) { c.escape_default().collect() } else { c.to_string() };
    text.chars().map(show).collect()
}

/// Whether a character steers a terminal, or reverses the direction of the text behind it.
fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Columns without borders, with the control characters of each cell escaped.
pub(crate) struct Table(comfy_table::Table);

impl Table {
    /// The columns with the indices `figures` are aligned at their right ends.
    pub(crate) fn new(header: &[&str], figures: Range<usize>) -> Self {
        let mut table = comfy_table::Table::new();
        table.load_style(presets::NOTHING);
        table.set_header(header);
        for column in table.column_iter_mut().take(figures.end).skip(figures.start) {
            column.set_cell_alignment(CellAlignment::Right);
        }
        Self(table)
    }

    pub(crate) fn add_row(&mut self, cells: impl IntoIterator<Item: AsRef<str>>) {
        self.0.add_row(cells.into_iter().map(|cell| printable(cell.as_ref())));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// How control characters in data are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Escapes {
    /// As they are.
    None,
    /// As `\u{1b}`. A byte that is not UTF-8 is `\x9b`.
    Text,
    /// As `\u009b`, which leaves the value of a JSON text the same.
    Json,
}

impl Escapes {
    pub(crate) fn of_stdout(is_json: bool) -> Self {
        match (io::stdout().is_terminal(), is_json) {
            (false, _) => Self::None,
            (true, false) => Self::Text,
            (true, true) => Self::Json,
        }
    }

    /// Escapes whole lines. Tabs and line ends stay, also CRLF.
    pub(crate) fn apply(self, lines: &[u8]) -> Cow<'_, [u8]> {
        if self == Self::None {
            return lines.into();
        }
        let mut shown = String::with_capacity(lines.len());
        for chunk in lines.utf8_chunks() {
            let text = chunk.valid();
            for (at, c) in text.char_indices() {
                if !is_control(c) || matches!(c, '\t' | '\n') || text[at..].starts_with("\r\n") {
                    shown.push(c);
                } else if self == Self::Json {
                    shown += &format!("\\u{:04x}", u32::from(c));
                } else {
                    shown.extend(c.escape_default());
                }
            }
            shown.extend(chunk.invalid().escape_ascii().map(char::from));
        }
        shown.into_bytes().into()
    }
}

#[cfg(test)]
mod tests {
    use super::{Escapes, printable};

    #[test]
    fn a_message_has_one_line_and_no_control_character() {
        assert_eq!(printable("é\t\n\x1b[2J\u{9b}\u{202e}'"), r"é\t\n\u{1b}[2J\u{9b}\u{202e}'");
    }

    #[test]
    fn data_keeps_its_tabs_and_line_ends() {
        let data = b"a\tb\r\n\x1b[2J\rc\xc2\x9b\x9b\xc3\xa9\n";
        assert_eq!(*Escapes::None.apply(data), *data);
        assert_eq!(*Escapes::Text.apply(data), *"a\tb\r\n\\u{1b}[2J\\rc\\u{9b}\\x9bé\n".as_bytes());
    }

    #[test]
    fn json_keeps_its_value() {
        let text = "\x1b\x7f\u{9b}\\\u{202e}é";
        let json = serde_json::to_vec(text).unwrap();
        let shown = Escapes::Json.apply(&json);
        assert_eq!(*shown, *r#""\u001b\u007f\u009b\\\u202eé""#.as_bytes());
        assert_eq!(serde_json::from_slice::<String>(&shown).unwrap(), text);
    }
}
