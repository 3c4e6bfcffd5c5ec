//! Recognizes an input by its first bytes. Its name does not count: a pipe has none.

use encoding_rs::{UTF_16BE, UTF_16LE};

use super::decode::{Codec, leading_zeros};

#[derive(Clone, Copy, Debug)]
pub(super) enum Content {
    /// Text after a byte order mark of this length.
    Text {
        mark: usize,
    },
    Encoded(Codec),
    /// With the reason, for the user.
    NotText(&'static str),
}

const UTF_32: Content = Content::NotText("it is UTF-32: convert it with iconv");

/// The first match counts.
static SIGNATURES: [(&[u8], Content); 13] = [
    (b"\xef\xbb\xbf", Content::Text { mark: 3 }),
    (b"\xff\xfe\0\0", UTF_32),
    (b"\0\0\xfe\xff", UTF_32),
    (b"\xff\xfe", Content::Encoded(Codec::Utf16(UTF_16LE))),
    (b"\xfe\xff", Content::Encoded(Codec::Utf16(UTF_16BE))),
    (b"\x1f\x8b\x08", Content::Encoded(Codec::Gzip)),
    (b"\x28\xb5\x2f\xfd", Content::Encoded(Codec::Zstd)),
    (b"\x50\x2a\x4d\x18", Content::Encoded(Codec::Zstd)),
    (b"PK\x03\x04", Content::NotText("it is a zip archive or a workbook: unpack or export it")),
    (b"\xd0\xcf\x11\xe0", Content::NotText("it is an Office document: export it as CSV")),
    (b"\xfd7zXZ", Content::NotText("it is xz: pipe it through xzcat")),
    (b"BZh91AY", Content::NotText("it is bzip2: pipe it through bzcat")),
    (b"%PDF-", Content::NotText("it is a PDF document")),
];

impl Content {
    /// Returns `None` if more bytes have to decide. That delays no line: `head` then has no line end.
    pub(super) fn of(head: &[u8], is_complete: bool) -> Option<Self> {
        let has_line = head.contains(&b'\n') || head.contains(&b'\r');
        match Self::by_signature(head) {
            // Four bytes tell UTF-16 from UTF-32.
            Some(content) if is_complete || head.len() >= 4 => Some(content),
            _ if is_complete || has_line => Some(Self::without_signature(head)),
            _ => None,
        }
    }

    /// Returns the length of the hole with which `head` begins, and what follows it.
    ///
    /// Many binary formats begin with NUL bytes, too. So these are a hole only if text follows, or packed data.
    pub(super) fn behind_hole(head: &[u8]) -> Option<(usize, Self)> {
        let zeros = leading_zeros(head);
        if zeros == 0 || Self::by_signature(head).is_some() {
            return None;
        }
        if let Some(content) = Self::by_signature(&head[zeros..]) {
            return (!matches!(content, Self::NotText(_))).then_some((zeros, content));
        }

        // UTF-16 begins at an even offset, and the last NUL byte may be half of its first character.
        let even = zeros - zeros % 2;
        if let utf16 @ Self::Encoded(_) = Self::without_signature(&head[even..]) {
            return (even > 0).then_some((even, utf16));
        }
        is_plain_text(&head[zeros..]).then_some((zeros, Self::Text { mark: 0 }))
    }

    fn by_signature(head: &[u8]) -> Option<Self> {
        let known = SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature));
        known.map(|(_, content)| *content)
    }

    fn without_signature(head: &[u8]) -> Self {
        let controls = head.iter().filter(|&&byte| is_control(byte.into())).count();
        if is_utf16(head, u16::from_le_bytes) {
            Self::Encoded(Codec::Utf16(UTF_16LE))
        } else if is_utf16(head, u16::from_be_bytes) {
            Self::Encoded(Codec::Utf16(UTF_16BE))
        } else if head.contains(&0) {
            Self::NotText("it has NUL bytes")
        } else if controls * 20 > head.len() && str::from_utf8(head).is_err() {
            Self::NotText("it has many control characters")
        } else {
            Self::Text { mark: 0 }
        }
    }
}

/// Whether the bytes are lines with few control characters, or the start of one line in printable UTF-8.
fn is_plain_text(bytes: &[u8]) -> bool {
    let unusual = if bytes.contains(&b'\n') {
        bytes.iter().filter(|&&byte| is_control(byte.into())).count()
    } else {
        let is_unusual =
            |c: &char| *c == char::REPLACEMENT_CHARACTER || (c.is_control() && !c.is_whitespace());
        String::from_utf8_lossy(bytes).chars().filter(is_unusual).count()
    };
    !bytes.is_empty() && !bytes.contains(&0) && unusual * 20 <= bytes.len()
}

/// Whether the bytes, read in pairs, are lines with a good part of ASCII and without control characters.
fn is_utf16(head: &[u8], unit: fn([u8; 2]) -> u16) -> bool {
    let units = || head.as_chunks().0.iter().map(|&pair| unit(pair));
    units().any(|unit| unit == u16::from(b'\n'))
        && !units().any(is_control)
        && units().filter(|&unit| unit < 0x80).count() > (units().len() / 4).max(1)
}

/// Whether text has no use for the character. It uses white space, colours and separators such as Ctrl-A.
fn is_control(unit: u16) -> bool {
    matches!(unit, 0 | 0x02..=0x06 | 0x0e..=0x1a)
}
