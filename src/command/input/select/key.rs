//! The fields of a key, and its hash.
//!
//! The hash is the same on every machine and in every version: FNV-1a over the key's bytes, mixed once more, and scaled
//! to the number of receivers. So equal keys always go to the same output, as long as the number of receivers stays the
//! same.

use std::fmt;
use std::hash::Hasher;

use fnv::FnvHasher;
use memchr::{memchr, memmem};

/// Stands between two fields of a key, which tells `ab, c` from `a, bc`.
pub(super) const UNIT_SEPARATOR: u8 = 0x1f;

/// One entry of `--key`.
#[derive(Clone, Debug)]
pub(crate) enum Column {
    /// Counted from 1.
    Number(usize),
    Name(String),
}

/// The field of a line that is its key.
#[derive(Clone, Debug)]
pub(crate) struct KeyField {
    /// Counted from 1.
    pub(crate) field: usize,
    /// Separates the fields. `None` stands for runs of spaces and tabs.
    pub(crate) delimiter: Option<String>,
}

/// The hash of the fields that were added so far.
pub(super) struct KeyHash(FnvHasher);

impl Column {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text.trim().parse::<i128>() {
            Ok(number @ 1..=1_000_000) => Ok(Self::Number(number as usize)),
            Err(_) if !text.is_empty() => Ok(Self::Name(text.to_owned())),
            _ => Err("give a number from 1 to 1000000, or the name of a column".to_owned()),
        }
    }

    pub(crate) fn number(&self) -> Option<usize> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Name(_) => None,
        }
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => write!(f, "{number}"),
            Self::Name(name) => write!(f, "`{name}`"),
        }
    }
}

impl KeyField {
    /// Returns the bytes of the field, none if the line has too few fields. The CR of a CRLF belongs to the line end.
    #[inline]
    pub(crate) fn find<'a>(&self, text: &'a [u8]) -> &'a [u8] {
        let text = text.trim_suffix(b"\r");
        match self.delimiter.as_deref().map(str::as_bytes) {
            None => text
                .split(|byte| matches!(byte, b' ' | b'\t'))
                .filter(|field| !field.is_empty())
                .nth(self.field - 1)
                .unwrap_or_default(),
            Some(delimiter) => delimited(text, delimiter, self.field - 1),
        }
    }
}

fn delimited<'a>(mut text: &'a [u8], delimiter: &[u8], skip: usize) -> &'a [u8] {
    let find = |text: &[u8]| match *delimiter {
        [byte] => memchr(byte, text),
        _ => memmem::find(text, delimiter),
    };
    for _ in 0..skip {
        match find(text) {
            Some(at) => text = &text[at + delimiter.len()..],
            None => return &[],
        }
    }
    &text[..find(text).unwrap_or(text.len())]
}

impl KeyHash {
    pub(super) fn new() -> Self {
        Self(FnvHasher::default())
    }

    /// Adds the key's field with this index.
    #[inline]
    pub(super) fn add(&mut self, index: usize, field: &[u8]) {
        if index > 0 {
            self.0.write(&[UNIT_SEPARATOR]);
        }
        self.0.write(field);
    }

    /// Maps all hashes evenly to `0..receivers`.
    pub(super) fn receiver(self, receivers: u32) -> u32 {
        let hash = self.0.finish();
        // FNV-1a hardly changes the high bits for short keys, and the scaling uses these.
        let mixed = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        ((u128::from(mixed ^ (mixed >> 33)) * u128::from(receivers)) >> 64) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::KeyHash;

    fn receiver(fields: &[&str]) -> u32 {
        let mut hash = KeyHash::new();
        for (index, field) in fields.iter().enumerate() {
            hash.add(index, field.as_bytes());
        }
        hash.receiver(u32::MAX)
    }

    #[test]
    fn keys_keep_their_receivers() {
        assert_eq!(receiver(&[""]), 3_971_628_529);
        assert_eq!(receiver(&["alice"]), 3_444_402_686);
        assert_eq!(receiver(&["ab", "c"]), 3_926_057_103);
        assert_eq!(receiver(&["a", "bc"]), 3_154_686_968);
    }
}
