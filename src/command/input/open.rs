//! An input that is being read: its text, how far that is split, and the warnings about its content.

use indicatif::ProgressBar;
use memchr::memchr;

use super::error::Error;
use super::files::Input;
use super::split::{Position, Splitter};
use super::stream::{Piece, TextStream};
use super::warning::Warning;

pub(crate) struct OpenInput {
    pub(crate) stream: TextStream,
    pub(crate) position: Position,
    /// No sign of binary data was reported so far.
    is_text: bool,
}

impl OpenInput {
    pub(crate) fn new(
        Input { source, file, may_block }: Input,
        counter: Option<ProgressBar>,
    ) -> Self {
        let stream = TextStream::new(file, may_block, counter);
        Self { stream, position: Position::new(source), is_text: true }
    }

    pub(crate) fn raw_if(mut self, is_raw: bool) -> Self {
        if is_raw {
            self.stream.decode_nothing();
            self.is_text = false;
        }
        self
    }

    /// Reads once. Returns how many bytes have come, perhaps none.
    pub(crate) fn read(&mut self, buffer: &mut [u8], splitter: &Splitter) -> Result<usize, Error> {
        let at = &mut self.position;
        let failed = |source| Error::Read { name: at.source.name.clone(), source };
        match self.stream.read(buffer).map_err(failed)? {
            Piece::Text(read) => {
                if self.is_text && memchr(0, &buffer[..read]).is_some() {
                    self.is_text = false;
                    splitter.warnings.print(&Warning::LateNul { name: at.source.name.clone() });
                }
                Ok(read)
            }
            Piece::Hole(bytes) => {
                splitter.warnings.print(&Warning::Hole { name: at.source.name.clone(), bytes });
                Ok(0)
            }
            Piece::NotText(why) => {
                self.is_text = false;
                splitter.not_text(&at.source, why).map(|()| 0)
            }
            Piece::End => {
                at.is_at_end = true;
                Ok(0)
            }
        }
    }
}
