//! The options that say what a line of the input is, and what its key is.

use std::path::PathBuf;

use clap::{ArgAction, ArgGroup};
use encoding_rs::Encoding;

use super::json_key::JsonKey;
use super::splitter::Syntax;
use super::table::{Table, TableOptions};
use crate::command::input::error::Error;
use crate::command::input::select::{Column, KeyField};
use crate::command::input::stream::Decoding;
use crate::command::input::warning::Warnings;
use crate::command::values::number;

#[derive(Debug, clap::Args)]
#[command(group(ArgGroup::new("fields").args(["key", "csv", "tsv"]).multiple(true)))]
pub(crate) struct FieldArgs {
    /// The fields whose hash selects the receiver: numbers from 1, or names, as 2,5
    ///
    /// Lines with equal keys go to the same receiver. If a line lacks a field, the field is empty.
    #[arg(short, long, value_name = "FIELD", action = ArgAction::Set, value_delimiter = ',',
          allow_negative_numbers = true, value_parser = Column::parse)]
    key: Vec<Column>,

    /// The character between fields (`\t` is a tab) [default: any number of spaces and tabs]
    #[arg(short, long, value_name = "C", requires = "fields", conflicts_with_all = ["tsv", "jsonl"],
          value_parser = parse_delimiter)]
    delimiter: Option<String>,

    /// Read a JSON object a line; --key names its fields, or paths such as customer.id
    ///
    /// The key is the text of a string, or any other value as it is written; null is empty. A path may begin with a
    /// dot, as in jq, and does not lead into arrays. Names may have dots, too. If a line has several matches, the
    /// whole path as one name comes first, and then the inner objects, from the shortest name to the longest.
    #[arg(long, conflicts_with = "table")]
    pub(crate) jsonl: bool,

    #[command(flatten)]
    pub(crate) table: TableArgs,

    #[command(flatten)]
    encoding: EncodingArgs,
}

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct EncodingArgs {
    /// Convert each input without a byte order mark from this encoding to UTF-8: utf-16le, windows-1252, shift_jis, ...
    ///
    /// Bytes that are no character are an error. Without this option the bytes stay as they are, and an input with a
    /// NUL byte in its first 4 KiB is refused. With utf-8, each byte of the text passes. An input is still
    /// unpacked, and a byte order mark still decides.
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    encoding: Option<&'static Encoding>,
}

#[derive(Clone, Debug, clap::Args)]
#[command(group(ArgGroup::new("table").args(["csv", "tsv"])))]
pub(crate) struct TableArgs {
    /// Read CSV with quoted fields; comma, semicolon, tab and | are recognized
    ///
    /// The first record, or Excel's line `sep=;` above it, decides the separator of all inputs. Empty rows and rows
    /// of totals are records like any other. A quoted field that is not closed is an error.
    #[arg(long)]
    pub(crate) csv: bool,

    /// Read tab-separated records with quoted fields
    #[arg(long)]
    pub(crate) tsv: bool,

    /// Read the quotes in a table as ordinary text
    #[arg(long, requires = "table")]
    no_quotes: bool,

    /// Read the first record as a header [default if a key names a column]
    ///
    /// Equal headers of other files are dropped, and a different one is an error. So is a column of the key that the
    /// header lacks or has twice. If no column has exactly the given name, case and surrounding spaces do not count.
    /// If a name is a number or has a comma, give the column's position.
    #[arg(long, requires = "table")]
    header: bool,

    /// Leave out the first N lines of each table, such as a title above the header
    ///
    /// Empty rows above a header need no option.
    #[arg(long, value_name = "N", requires = "table", value_parser = number(0_u64..))]
    skip: Option<u64>,
}

impl FieldArgs {
    pub(crate) fn without_key(table: TableArgs, encoding: EncodingArgs) -> Self {
        Self { key: Vec::new(), delimiter: None, jsonl: false, table, encoding }
    }

    pub(crate) fn key(&self) -> Option<Vec<Column>> {
        (!self.key.is_empty()).then(|| self.key.clone())
    }

    pub(crate) fn decoding(&self) -> Decoding {
        Decoding::Text(self.encoding.encoding)
    }

    pub(crate) fn is_table(&self) -> bool {
        self.table.csv || self.table.tsv
    }

    pub(crate) fn skipped(&self) -> u64 {
        self.table.skip.unwrap_or(0)
    }

    pub(crate) fn needs_text(&self) -> bool {
        self.is_table() || self.jsonl
    }

    pub(crate) fn has_header(&self) -> bool {
        let has_name = self.key.iter().any(|column| column.number().is_none());
        self.table.header || (self.is_table() && has_name)
    }

    /// Whether the key is a word, although an input is named as a CSV file.
    pub(crate) fn reads_csv_as_words(&self, files: &[PathBuf]) -> bool {
        let has_fields = self.needs_text() || self.delimiter.is_some();
        let mut extensions = files.iter().filter_map(|path| path.extension());
        !has_fields && !self.key.is_empty() && extensions.any(|it| it.eq_ignore_ascii_case("csv"))
    }

    pub(crate) fn syntax(&self, warnings: &Warnings) -> Result<Syntax, Error> {
        if self.is_table() {
            return Ok(Syntax::Table(Table::new(self.table_options()?, warnings.clone())));
        }
        if self.jsonl && !self.key.is_empty() {
            return Ok(Syntax::Json(JsonKey::new(&self.key, warnings.clone())));
        }
        let field = |column: &Column| match column.number() {
            Some(field) => Ok(KeyField { field, delimiter: self.delimiter.clone() }),
            None => Err(Error::NameWithoutTable { column: column.to_string() }),
        };
        self.key.iter().map(field).collect::<Result<_, _>>().map(Syntax::Lines)
    }

    pub(crate) fn table_options(&self) -> Result<TableOptions, Error> {
        let separator = match self.delimiter.as_deref().map(str::as_bytes) {
            None => self.table.tsv.then_some(b'\t'),
            Some(&[byte]) if !matches!(byte, b'"' | b'\r') => Some(byte),
            Some(_) => return Err(Error::TableDelimiter),
        };
        Ok(TableOptions {
            separator,
            has_quotes: !self.table.no_quotes,
            has_header: self.has_header(),
            skip: self.skipped(),
            key: self.key.clone(),
        })
    }
}

fn parse_encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("give an encoding such as utf-8, utf-16le, utf-16be, windows-1252, shift_jis or gbk")
}

fn parse_delimiter(text: &str) -> Result<String, String> {
    let text = if text == "\\t" { "\t" } else { text };
    match text {
        "\n" => Err("a line end cannot part the fields of a line".to_owned()),
        _ if text.chars().count() == 1 => Ok(text.to_owned()),
        _ => Err("give one character".to_owned()),
    }
}
