//! Recognizes an input by its signature. Its name does not count: a pipe has none.

use encoding_rs::{Encoding, UTF_8};

use super::decode::Codec;

#[derive(Clone, Copy, Debug)]
pub(super) enum Content {
    /// Text that needs no conversion, after a byte order mark of this length.
    Text {
        mark: usize,
    },
    Encoded(Codec),
    /// With the reason, for the user.
    NotText(&'static str),
}

const UTF_32: Content = Content::NotText("it is UTF-32: convert it with iconv");

static SIGNATURES: [(&[u8], Content); 10] = [
    (b"\x1f\x8b\x08", Content::Encoded(Codec::Gzip)),
    (b"\x28\xb5\x2f\xfd", Content::Encoded(Codec::Zstd)),
    (b"\x50\x2a\x4d\x18", Content::Encoded(Codec::Zstd)),
    (b"\xff\xfe\0\0", UTF_32),
    (b"\0\0\xfe\xff", UTF_32),
    (b"PK\x03\x04", Content::NotText("it is a zip archive or a workbook: unpack or export it")),
    (b"\xd0\xcf\x11\xe0", Content::NotText("it is an Office document: export it as CSV")),
    (b"\xfd7zXZ", Content::NotText("it is xz: pipe it through xzcat")),
    (b"BZh91AY", Content::NotText("it is bzip2: pipe it through bzcat")),
    (b"%PDF-", Content::NotText("it is a PDF document")),
];

impl Content {
    /// The length of the longest signature.
    pub(super) const SIGNATURE_MAX: usize = 7;

    /// Returns none if the bytes begin with neither a signature nor a byte order mark.
    pub(super) fn of(head: &[u8]) -> Option<Self> {
        if head.get(257..262) == Some(b"ustar") && head[..257].contains(&0) {
            return Some(Self::NotText("it is a tar archive: unpack it"));
        }
        let known = SIGNATURES.iter().find(|(signature, _)| head.starts_with(signature));
        let marked = Encoding::for_bom(head).map(|(encoding, mark)| Self::text(encoding, mark));
        known.map(|(_, content)| *content).or(marked)
    }

    pub(super) fn text(encoding: &'static Encoding, mark: usize) -> Self {
        if encoding == UTF_8 { Self::Text { mark } } else { Self::Encoded(Codec::Text(encoding)) }
    }
}

/// Says why an input that begins so is no plain text, and what helps. Returns none if it has no such signature.
pub(crate) fn why_not_plain(head: &[u8]) -> Option<&'static str> {
    match Content::of(head)? {
        Content::Text { .. } => None,
        Content::Encoded(Codec::Gzip) => Some("it is gzip: pipe it through zcat"),
        Content::Encoded(Codec::Zstd) => Some("it is zstd: pipe it through zstdcat"),
        Content::Encoded(Codec::Text(_)) => Some("it is UTF-16: convert it with iconv"),
        Content::NotText(why) => Some(why),
    }
}
