//! The text of one input, however it is saved.
//!
//! ```text
//!  text:     file ─────────────────────────────────────▶ the reader
//!  encoded:  file ──▶ a decoder's thread ──▶ pipe ─────▶ the reader
//! ```
//!
//! A decoder blocks until it has enough bytes, and the reader must not block. So the decoder has a thread, and its pipe
//! takes the place of the file. The bytes of the pipe are recognized anew: a gzip file may hold UTF-16.
//!
//! Dropping a stream closes the pipe, which ends the decoder at its next write.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::mem;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::thread::{self, JoinHandle};

use indicatif::ProgressBar;
use rustix::event::{PollFd, PollFlags, poll};

use super::content::Content;
use super::decode::Codec;

/// So many bytes at most decide what an input is. No buffer of the pool is smaller.
const HEAD: usize = 4 << 10;

/// An archive can contain itself.
const DECODERS_MAX: usize = 4;

#[derive(Debug)]
pub(super) struct TextStream {
    bytes: Bytes,
    /// It is a pipe or a terminal: a read may block forever.
    pub(super) may_block: bool,
    /// The first bytes, until they are recognized.
    head: Option<Vec<u8>>,
    decoders: usize,
}

/// The result of one read.
#[derive(Debug)]
pub(super) enum Piece {
    /// So many bytes, perhaps none.
    Text(usize),
    /// The first bytes of an input that is not text, and the reason.
    NotText(usize, &'static str),
    End,
}

/// A file, or the pipe of a decoder.
#[derive(Debug)]
struct Bytes {
    file: File,
    /// Its result tells whether the end of the pipe is the end of the text.
    decoder: Option<JoinHandle<io::Result<()>>>,
    /// Counts the bytes of a file.
    counter: Option<ProgressBar>,
    /// A terminal reports its end only once.
    is_at_end: bool,
}

impl TextStream {
    pub(super) fn new(file: File, may_block: bool, counter: Option<ProgressBar>) -> Self {
        let bytes = Bytes { file, decoder: None, counter, is_at_end: false };
        Self { bytes, may_block, head: Some(Vec::new()), decoders: 0 }
    }

    /// Takes the bytes as they are.
    pub(super) fn decode_nothing(&mut self) {
        self.head = None;
    }

    /// Reads once. Until the first text has come, `buffer` must have at least [`HEAD`] bytes.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Piece> {
        let Some(mut head) = self.head.take() else {
            let read = self.bytes.read(buffer)?;
            return Ok(if read == 0 { Piece::End } else { Piece::Text(read) });
        };
        let read = self.bytes.read(&mut buffer[head.len()..HEAD])?;
        head.extend_from_slice(&buffer[head.len()..][..read]);
        self.may_block &= read > 0;
        match Content::of(&head, read == 0 || head.len() == HEAD) {
            Some(Content::Text { mark }) => return (&head[mark..]).read(buffer).map(Piece::Text),
            Some(Content::NotText(why)) => return Ok(Piece::NotText((&*head).read(buffer)?, why)),
            Some(Content::Encoded(codec)) => self.start_decoder(codec, mem::take(&mut head))?,
            None => {}
        }
        self.head = Some(head);
        Ok(Piece::Text(0))
    }

    fn start_decoder(&mut self, codec: Codec, head: Vec<u8>) -> io::Result<()> {
        if self.decoders == DECODERS_MAX {
            return Err(io::Error::other(format!("is packed more than {DECODERS_MAX} times")));
        }
        let (from_decoder, to_reader) = io::pipe()?;
        let file = File::from(OwnedFd::from(from_decoder));
        let decoded = Bytes { file, decoder: None, counter: None, is_at_end: false };
        let encoded = Cursor::new(head).chain(mem::replace(&mut self.bytes, decoded));
        let thread = thread::Builder::new().name(codec.to_string());
        self.bytes.decoder = Some(thread.spawn(move || codec.decode(encoded, to_reader))?);
        self.decoders += 1;
        self.may_block = true;
        Ok(())
    }
}

impl AsFd for TextStream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.bytes.file.as_fd()
    }
}

impl Read for Bytes {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while !self.is_at_end {
            match self.file.read(buffer) {
                Ok(0) => self.is_at_end = true,
                Ok(read) => {
                    if let Some(counter) = &self.counter {
                        counter.inc(read as u64);
                    }
                    return Ok(read);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // Another process has made standard input non-blocking. The next read reports any error.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    poll(&mut [PollFd::new(&self.file, PollFlags::IN)], None).ok();
                }
                Err(error) => return Err(error),
            }
        }
        if let Some(decoder) = self.decoder.take() {
            decoder.join().map_err(|_| io::Error::other("its decoder has crashed"))??;
        }
        Ok(0)
    }
}
