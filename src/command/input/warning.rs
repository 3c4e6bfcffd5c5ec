//! Signs that an input is not read as the user means it. The run goes on.

use std::fmt;

use indicatif::ProgressBar;

use super::error::{Error, Excerpt};
use crate::command::terminal::say;

#[derive(Debug)]
pub(crate) enum Warning {
    /// An input whose lines end in CR alone, in a format that takes any bytes.
    NotText(Error),
    /// A field of the key that is missing or empty in every line.
    NoKey { field: String, first: Excerpt },
    /// The first line of the run is a single field, and the key is a later one.
    NoDelimiter { delimiter: String, first: Excerpt },
    /// The first line that is no JSON object, although the key is a field of one.
    NotJson { name: String, line: u64, text: Excerpt },
    /// Some keys are UTF-8 beyond ASCII, and others are not UTF-8.
    MixedEncodings,
    /// The first record has several possible separators, or none, or only another than the run.
    Separator { name: String, chosen: u8, first: Excerpt },
    /// A header in which at least half of the columns have no name.
    Title { name: String, header: Excerpt },
    /// The first key of a table that begins or ends with white space.
    Padded { name: String, line: u64, key: Excerpt },
    /// The first record of a TSV with tabs and line breaks inside quotes.
    JoinedRows { name: String, line: u64 },
    /// An input that begins with NUL bytes, and has text behind them.
    Hole { name: String, bytes: u64 },
    /// An input that begins as text and has NUL bytes later.
    LateNul { name: String },
    /// A byte order mark inside an input has become part of a key.
    MarkInKey,
    /// The first record that equals the header.
    HeaderAgain { name: String, line: u64 },
    /// A `.csv` file, and a key without `--csv` or `--delimiter`.
    CsvAsWords,
    /// The first record that has another number of fields than the table.
    Width { name: String, line: u64, fields: usize, expected: usize },
}

/// Prints warnings above the progress bar. The default prints nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Warnings(pub(crate) Option<ProgressBar>);

impl Warnings {
    pub(crate) fn print(&self, warning: &Warning) {
        if let Some(bar) = &self.0 {
            bar.suspend(|| say(format_args!("warning: {warning}")));
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotText(error) => error.fmt(f),
            Self::NoKey { field, first } => write!(
                f,
                "no line has a value in field {field} of the key: check --key and --delimiter. \
                 The first line is {first}"
            ),
            Self::NoDelimiter { delimiter, first } => write!(
                f,
                "the first line has no {delimiter:?}, so it has no second field and no key: check \
                 --delimiter. The line is {first}"
            ),
            Self::NotJson { name, line, text } => {
                write!(f, "{name}: line {line} is no JSON object, so its key is empty: {text}")
            }
            Self::MixedEncodings => write!(
                f,
                "some keys are UTF-8 and others are not, so equal words may go to different \
                 receivers: convert the inputs to one encoding"
            ),
            Self::Separator { name, chosen, first } => write!(
                f,
                "{name}: the separator of {first} is not certain, and {:?} is taken: give \
                 --csv with --delimiter, or --skip if this line is a title",
                char::from(*chosen)
            ),
            Self::Title { name, header } => write!(
                f,
                "{name}: the header {header} looks like a title: --skip N leaves out N lines above \
                 the header"
            ),
            Self::Padded { name, line, key } => write!(
                f,
                "{name}: line {line}: the spaces around {key} count, so this key differs from \
                 the one without them"
            ),
            Self::JoinedRows { name, line } => write!(
                f,
                "{name}: line {line}: quotes join several rows into one record. If quotes are \
                 ordinary text here, give --no-quotes"
            ),
            Self::Hole { name, bytes } => write!(
                f,
                "{name}: begins with a hole of {bytes} NUL byte(s), which is skipped: logrotate's \
                 copytruncate leaves one if the writer does not append"
            ),
            Self::LateNul { name } => write!(
                f,
                "{name}: begins as text, but has NUL bytes: a part may be UTF-16, compressed or \
                 damaged, and is read as it is"
            ),
            Self::MarkInKey => write!(
                f,
                "a key begins with a byte order mark, and differs from the one without it: give \
                 files as arguments instead of joining them"
            ),
            Self::HeaderAgain { name, line } => write!(
                f,
                "{name}: line {line} repeats the header, and is routed as a record: give files as \
                 arguments instead of joining them"
            ),
            Self::CsvAsWords => {
                write!(f, "--key counts words, also in a .csv file: give --csv for its columns")
            }
            Self::Width { name, line, fields, expected } => write!(
                f,
                "{name}: line {line} has {fields} field(s), but the first record has {expected}: \
                 check the quotes, --delimiter and --skip"
            ),
        }
    }
}
