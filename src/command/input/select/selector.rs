//! Chooses the receiver of a line, and notices keys that cannot be what the user means.
//!
//! `Outbox::send_keyed` and `Outbox::send_next` do not fit here. `send_keyed` promises that equal keys reach the same
//! member, but not which one. `send_next` skips a member that has no free slot. Here the turns are strict and continue
//! from one input to the next, so that the line counts of two outputs differ by at most one.

use super::key::{KeyHash, UNIT_SEPARATOR};
use super::rule::Rule;
use crate::command::input::error::Excerpt;
use crate::command::input::warning::{Warning, Warnings};

#[derive(Debug)]
pub(crate) struct Selector {
    rule: Rule,
    receivers: u32,
    /// The receiver whose turn it is.
    turn: u32,
    first_line: Option<Vec<u8>>,
    /// For each field of the key: whether any line had a value there.
    has_value: Vec<bool>,
    /// Whether any key beyond ASCII was UTF-8, and whether any was not.
    has_utf8: bool,
    has_other_encoding: bool,
    /// Whether any key began with a byte order mark.
    has_mark: bool,
    /// The keys of the last lines, for a caller that selects by itself.
    keys: Option<Vec<Vec<u8>>>,
}

impl Selector {
    pub(crate) fn new(rule: Rule, receivers: usize) -> Self {
        let fields = if let Rule::Hash(key) = &rule { key.len() } else { 0 };
        Self {
            rule,
            receivers: receivers as u32,
            turn: 0,
            first_line: None,
            has_value: vec![false; fields],
            has_utf8: false,
            has_other_encoding: false,
            has_mark: false,
            keys: None,
        }
    }

    pub(crate) fn keeping_keys(rule: Rule) -> Self {
        Self { keys: Some(Vec::new()), ..Self::new(rule, 1) }
    }

    /// Returns the keys of the lines since the last call.
    pub(crate) fn take_keys(&mut self) -> Vec<Vec<u8>> {
        self.keys.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Returns the index of the receiver of the line `text`, or `None` if all receivers get it.
    #[inline]
    pub(crate) fn select<'a>(
        &mut self,
        text: &'a [u8],
        key: impl Iterator<Item = &'a [u8]>,
    ) -> Option<u32> {
        match self.rule {
            Rule::Broadcast => None,
            Rule::RoundRobin => {
                let now = self.turn;
                self.turn = if now + 1 == self.receivers { 0 } else { now + 1 };
                Some(now)
            }
            Rule::Hash(_) => {
                self.first_line.get_or_insert_with(|| text.to_vec());
                let mut hash = KeyHash::new();
                for (nth, field) in key.enumerate() {
                    self.observe(nth, field);
                    hash.add(nth, field);
                }
                Some(hash.receiver(self.receivers))
            }
        }
    }

    #[inline]
    fn observe(&mut self, nth: usize, field: &[u8]) {
        if let Some(keys) = &mut self.keys {
            match keys.last_mut().filter(|_| nth > 0) {
                Some(key) => key.extend([UNIT_SEPARATOR].iter().chain(field)),
                None => keys.push(field.to_vec()),
            }
        }
        self.has_value[nth] |= !field.is_empty();
        if !field.is_ascii() {
            let is_utf8 = str::from_utf8(field).is_ok();
            self.has_utf8 |= is_utf8;
            self.has_other_encoding |= !is_utf8;
            self.has_mark |= field.starts_with("\u{feff}".as_bytes());
        }
    }

    /// Prints what was wrong with the keys of the whole run. `delimiter` is one that a line needs to have a key.
    pub(crate) fn finish(&self, delimiter: Option<&str>, warnings: &Warnings) {
        let (Rule::Hash(key), Some(line)) = (&self.rule, &self.first_line) else { return };
        let first = Excerpt::of(line);
        if let Some(nth) = self.has_value.iter().position(|has_value| !has_value) {
            warnings.print(&Warning::NoKey { field: key[nth].to_string(), first });
        } else if let Some(delimiter) = delimiter
            && !line.trim_ascii().is_empty()
            && !String::from_utf8_lossy(line).contains(delimiter)
        {
            // Other lines may have it by chance: `1;anna;3,50` has a comma.
            warnings.print(&Warning::NoDelimiter { delimiter: delimiter.to_owned(), first });
        }
        if self.has_mark {
            warnings.print(&Warning::MarkInKey);
        }
        if self.has_utf8 && self.has_other_encoding {
            warnings.print(&Warning::MixedEncodings);
        }
    }
}
