//! Signs that an input is not read as the user means it. The run goes on.

use indicatif::ProgressBar;

use super::error::{Error, Excerpt};
use crate::command::terminal::say;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Warning {
    /// An input whose lines end in CR alone, in a format that takes any bytes.
    #[error("{0}")]
    NotText(Error),
    /// A field of the key that is missing or empty in every line.
    #[error(
        "no line has a value in field {field} of the key: check --key and --delimiter. The first line is \
         {first}"
    )]
    NoKey { field: String, first: Excerpt },
    /// The first line of the run is a single field, and the key is a later one.
    #[error(
        "the first line has no {delimiter:?}, so it has no second field and no key: check --delimiter. The \
         line is {first}"
    )]
    NoDelimiter { delimiter: String, first: Excerpt },
    /// The first line that is no JSON object, although the key is a field of one.
    #[error("{name}: line {line} is no JSON object, so its key is empty: {text}")]
    NotJson { name: String, line: u64, text: Excerpt },
    /// Some keys are UTF-8 beyond ASCII, and others are not UTF-8.
    #[error(
        "some keys are UTF-8 and others are not, so equal words may go to different receivers: convert the \
         inputs to one encoding"
    )]
    MixedEncodings,
    /// The first record has several possible separators, or none, or only another than the run.
    #[error("{name}: the separator of {first} is not certain, and {:?} is taken: give --csv with --delimiter, or \
         --skip if this line is a title", char::from(*.chosen))]
    Separator { name: String, chosen: u8, first: Excerpt },
    /// A header in which at least half of the columns have no name.
    #[error(
        "{name}: the header {header} looks like a title: --skip N leaves out N lines above the header"
    )]
    Title { name: String, header: Excerpt },
    /// The first key of a table that begins or ends with white space.
    #[error(
        "{name}: line {line}: the spaces around {key} count, so this key differs from the one without them"
    )]
    Padded { name: String, line: u64, key: Excerpt },
    /// The first record of a TSV with tabs and line breaks inside quotes.
    #[error(
        "{name}: line {line}: quotes join several rows into one record. If quotes are ordinary text here, give \
         --no-quotes"
    )]
    JoinedRows { name: String, line: u64 },
    /// An input that begins with NUL bytes, and has text behind them.
    #[error(
        "{name}: begins with a hole of {bytes} NUL byte(s), which is skipped: logrotate's copytruncate leaves \
         one if the writer does not append"
    )]
    Hole { name: String, bytes: u64 },
    /// An input that begins as text and has NUL bytes later.
    #[error(
        "{name}: begins as text, but has NUL bytes: a part may be UTF-16, compressed or damaged, and is read \
         as it is"
    )]
    LateNul { name: String },
    /// A byte order mark inside an input has become part of a key.
    #[error(
        "a key begins with a byte order mark, and differs from the one without it: give files as arguments \
         instead of joining them"
    )]
    MarkInKey,
    /// The first record that equals the header.
    #[error(
        "{name}: line {line} repeats the header, and is routed as a record: give files as arguments instead of \
         joining them"
    )]
    HeaderAgain { name: String, line: u64 },
    /// A `.csv` file, and a key without `--csv` or `--delimiter`.
    #[error("--key counts words, also in a .csv file: give --csv for its columns")]
    CsvAsWords,
    /// The first record that has another number of fields than the table.
    #[error(
        "{name}: line {line} has {fields} field(s), but the first record has {expected}: check the quotes, \
         --delimiter and --skip"
    )]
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
