//! Unpacks gzip and zstd, and converts text to UTF-8. Data that is damaged or cut off is an error.
//!
//! Tapes and `dd conv=sync` fill the last block of a file with zeros. That padding is skipped behind a checksum, which
//! proves that the zeros replace no data.

use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};

use encoding_rs::{DecoderResult, Encoding};
use flate2::bufread::GzDecoder;
use ruzstd::decoding::StreamingDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};

/// Bytes of one read or write: what a pipe holds.
const PIECE: usize = 64 << 10;

#[derive(Clone, Copy, Debug)]
pub(super) enum Codec {
    Gzip,
    Zstd,
    Text(&'static Encoding),
}

impl Codec {
    /// Decodes all of `from`.
    pub(super) fn decode(self, from: impl Read, mut to: impl Write) -> io::Result<()> {
        let from = BufReader::with_capacity(PIECE, from);
        let decoded = match self {
            Self::Gzip => gzip(from, &mut to),
            Self::Zstd => zstd(from, &mut to),
            Self::Text(encoding) => convert(encoding, from, &mut to),
        };
        decoded.map_err(|error| io::Error::other(format!("cannot be read as {self}: {error}")))
    }
}

impl fmt::Display for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Gzip => "gzip",
            Self::Zstd => "zstd",
            Self::Text(encoding) => encoding.name(),
        })
    }
}

fn copy(from: impl Read, to: &mut impl Write) -> io::Result<()> {
    io::copy(&mut BufReader::with_capacity(PIECE, from), to).map(drop)
}

/// A file has any number of members. Padded files may have been joined, so a member can follow the padding.
fn gzip(mut from: impl BufRead, to: &mut impl Write) -> io::Result<()> {
    while !from.fill_buf()?.is_empty() {
        copy(GzDecoder::new(&mut from), to)?;
        skip_padding(&mut from)?;
    }
    Ok(())
}

fn skip_padding(from: &mut impl BufRead) -> io::Result<()> {
    loop {
        match leading_zeros(from.fill_buf()?) {
            0 => return Ok(()),
            zeros => from.consume(zeros),
        }
    }
}

/// Compares whole blocks first, because a hole can have gigabytes.
pub(super) fn leading_zeros(bytes: &[u8]) -> usize {
    const BLOCK: [u8; 256] = [0; 256];
    let blocks = bytes.as_chunks().0.iter().take_while(|&block| *block == BLOCK).count();
    let start = blocks * BLOCK.len();
    start + bytes[start..].iter().take_while(|&&byte| byte == 0).count()
}

/// A file has any number of frames. Parallel compressors put frames without text between them.
fn zstd(mut from: impl BufRead, to: &mut impl Write) -> io::Result<()> {
    use ReadFrameHeaderError::SkipFrame;
    while !from.fill_buf()?.is_empty() {
        match StreamingDecoder::new(&mut from) {
            Ok(mut frame) => {
                copy(&mut frame, to)?;
                let Some(stored) = frame.decoder.get_checksum_from_data() else { continue };
                if Some(stored) != frame.decoder.get_calculated_checksum() {
                    return Err(io::Error::other("the checksum is wrong"));
                }
                skip_padding(&mut from)?;
            }
            Err(FrameDecoderError::ReadFrameHeaderError(SkipFrame { length, .. })) => {
                let length = u64::from(length);
                if io::copy(&mut from.by_ref().take(length), &mut io::sink())? < length {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
            Err(error) => return Err(io::Error::other(error)),
        }
    }
    Ok(())
}

/// The library's readers would replace what is no character, so this calls its decoder.
fn convert(
    encoding: &'static Encoding,
    mut from: impl BufRead,
    to: &mut impl Write,
) -> io::Result<()> {
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let (mut text, mut position) = (vec![0; PIECE], 0);
    // Any even number of bytes is nearly always valid UTF-16. So only the line feeds show a wrong `--encoding`.
    let is_marked = Encoding::for_bom(from.fill_buf()?).is_some();
    let (mut had_line_feed, mut has_line_feed) = (false, false);
    loop {
        let bytes = from.fill_buf()?;
        let is_last = bytes.is_empty();
        let (result, read, written) =
            decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
        had_line_feed |= bytes[..read].contains(&b'\n');
        has_line_feed |= text[..written].contains(&b'\n');
        from.consume(read);
        position += read as u64;
        to.write_all(&text[..written])?;
        if let DecoderResult::Malformed(..) = result {
            return Err(io::Error::other(format!(
                "the bytes before offset {position} are no character; check its encoding"
            )));
        }
        if is_last && had_line_feed && !has_line_feed && !is_marked {
            return Err(io::Error::other("it would have no line feed; check --encoding"));
        }
        if is_last {
            return Ok(());
        }
    }
}
