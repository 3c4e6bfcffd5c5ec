//! An input that is being read: its text, how far that is split, and the warnings about its content.

use indicatif::ProgressBar;
use memchr::memchr;

use super::error::Error;
use super::files::Input;
use super::split::Position;
use super::stream::{Decoding, HEAD, Piece, TextStream};
use super::warning::{Warning, Warnings};

const HAS_NUL: &str = "it has NUL bytes. For UTF-16 without a byte order mark, give --encoding utf-16le or \
                       utf-16be; --encoding utf-8 passes each byte";

pub(crate) struct OpenInput {
    pub(crate) stream: TextStream,
    pub(crate) position: Position,
    /// How many bytes of the text are free of NUL bytes. None if these are allowed, or one was reported.
    checked: Option<usize>,
}

impl OpenInput {
    pub(crate) fn new(input: Input, decoding: Decoding, counter: Option<ProgressBar>) -> Self {
        Self {
            stream: TextStream::new(input.file, input.may_block, decoding, counter),
            position: Position::new(input.source),
            checked: (!decoding.passes_each_byte()).then_some(0),
        }
    }

    /// Reads once. Returns how many bytes have come, perhaps none.
    pub(crate) fn read(&mut self, buffer: &mut [u8], warnings: &Warnings) -> Result<usize, Error> {
        let name = || self.position.source.name.clone();
        let piece = self.stream.read(buffer).map_err(|source| Error::Read { name: name(), source });
        let read = match piece? {
            Piece::Text(read) => read,
            Piece::NotText(why) => return Err(Error::NotText { name: name(), why }),
            Piece::End => {
                self.position.is_at_end = true;
                return Ok(0);
            }
        };

        if let Some(checked) = self.checked.take() {
            match memchr(0, &buffer[..read]) {
                None => self.checked = Some(checked.saturating_add(read)),
                Some(at) if checked.saturating_add(at) < HEAD => {
                    return Err(Error::NotText { name: name(), why: HAS_NUL });
                }
                Some(_) => warnings.print(&Warning::LateNul { name: name() }),
            }
        }
        // Many binary formats begin with NUL bytes, too. So these are a hole only when text has followed.
        if read > 0 && self.stream.hole > 0 {
            let bytes = std::mem::take(&mut self.stream.hole);
            warnings.print(&Warning::Hole { name: name(), bytes });
        }
        Ok(read)
    }
}
