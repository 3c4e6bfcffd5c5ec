//! The text of one input, however it is saved.
//!
//! ```text
//!  text:     file ─────────────────────────────────────▶ the reader
//!  encoded:  file ──▶ a decoder's thread ──▶ pipe ─────▶ the reader
//! ```
//!
//! A decoder blocks until it has enough bytes, and the reader must not block. So the decoder has a thread, and its pipe
//! takes the place of the file. Unpacked bytes are recognized anew: a gzip file may hold UTF-16.
//!
//! A log begins with a *hole* of NUL bytes if it was truncated while its writer kept its offset, as by logrotate's
//! `copytruncate`. A hole can have gigabytes, so its bytes are only counted.
//!
//! Dropping a stream closes the pipe, which ends the decoder at its next write.

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::mem;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::FileTypeExt;
use std::thread::{self, JoinHandle};

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use indicatif::ProgressBar;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::content::Content;
use super::decode::{Codec, leading_zeros};

/// So many bytes at most decide what an input is. No buffer of the pool is smaller.
pub(super) const HEAD: usize = 4 << 10;

/// An archive can contain itself.
const DECODERS_MAX: usize = 4;

/// How the bytes of an input become text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decoding {
    /// They stay as they are.
    Raw,
    /// They are unpacked, and a byte order mark decides. Without one, this encoding does, or the bytes are the text.
    Text(Option<&'static Encoding>),
}

#[derive(Debug)]
pub(crate) struct TextStream {
    bytes: Bytes,
    /// It is a pipe or a terminal: a read may block forever.
    may_block: bool,
    decoding: Decoding,
    /// The first bytes, until they are recognized.
    head: Option<Vec<u8>>,
    /// How many NUL bytes were skipped before `head`.
    zeros: u64,
    /// The bytes of all holes that have ended.
    pub(super) hole: u64,
    decoders: usize,
}

/// The result of one read.
#[derive(Debug)]
pub(super) enum Piece {
    /// So many bytes, perhaps none.
    Text(usize),
    /// The input is not text, for this reason.
    NotText(&'static str),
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

impl Decoding {
    /// Whether the user has said that any byte can be part of a line.
    pub(super) fn passes_each_byte(self) -> bool {
        self == Self::Raw || self == Self::Text(Some(UTF_8))
    }
}

impl TextStream {
    pub(super) fn new(
        file: File,
        may_block: bool,
        decoding: Decoding,
        counter: Option<ProgressBar>,
    ) -> Self {
        let bytes = Bytes { file, decoder: None, counter, is_at_end: false };
        let head = (decoding != Decoding::Raw).then(Vec::new);
        Self { bytes, may_block, decoding, head, zeros: 0, hole: 0, decoders: 0 }
    }

    /// Whether the next read has to wait until the descriptor is ready.
    pub(crate) fn may_block(&self) -> bool {
        self.may_block
    }

    /// Reads once. Until the first text has come, `buffer` must have at least [`HEAD`] bytes.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Piece> {
        if let Some(head) = self.head.take() {
            return self.recognize(head, buffer);
        }
        let read = self.bytes.read(buffer)?;
        Ok(if read == 0 { Piece::End } else { Piece::Text(read) })
    }

    /// Adds one read to the first bytes, and decides what the input is if they are enough.
    fn recognize(&mut self, mut head: Vec<u8>, buffer: &mut [u8]) -> io::Result<Piece> {
        let read = self.bytes.read(&mut buffer[head.len()..HEAD])?;
        head.extend_from_slice(&buffer[head.len()..][..read]);
        self.may_block &= read > 0;
        if !self.decoding.passes_each_byte() && Content::of(&head).is_none() {
            self.skip_hole(&mut head);
        }

        // No line waits here, since no signature has a line feed. A hole can end just before the end of a read, so the
        // few bytes behind it decide only if no more have come.
        let is_short = head.len() < Content::SIGNATURE_MAX && !head.contains(&b'\n');
        let has_more = self.zeros > 0 && head.len() < HEAD && self.bytes.is_ready();
        if read > 0 && (is_short || has_more) {
            self.head = Some(head);
            return Ok(Piece::Text(0));
        }
        if head.is_empty() && self.zeros > 0 {
            return Ok(Piece::NotText("it has only NUL bytes; --encoding utf-8 passes them"));
        }

        let content = self.content_of(&mut head);
        self.hole += mem::take(&mut self.zeros);
        match content {
            Content::Text { mark } => (&head[mark..]).read(buffer).map(Piece::Text),
            Content::NotText(why) => Ok(Piece::NotText(why)),
            Content::Encoded(codec) => {
                self.start_decoder(codec, head)?;
                self.head = (!matches!(codec, Codec::Text(_))).then(Vec::new);
                Ok(Piece::Text(0))
            }
        }
    }

    /// A signature decides first, and then the user's encoding.
    fn content_of(&mut self, head: &mut Vec<u8>) -> Content {
        match (Content::of(head), self.decoding) {
            (Some(Content::NotText(_)), it) if it.passes_each_byte() => Content::Text { mark: 0 },
            (Some(content), _) => content,
            (None, Decoding::Text(Some(encoding))) => {
                // UTF-16 begins at an even offset, so the last NUL byte was half of its first character.
                if [UTF_16BE, UTF_16LE].contains(&encoding) && self.zeros % 2 == 1 {
                    head.insert(0, 0);
                    self.zeros -= 1;
                }
                Content::text(encoding, 0)
            }
            (None, _) => Content::Text { mark: 0 },
        }
    }

    /// Moves the NUL bytes at the start of `head` to the count.
    fn skip_hole(&mut self, head: &mut Vec<u8>) {
        let zeros = leading_zeros(head);
        // The NUL bytes of `/dev/zero` never end.
        if zeros == 0 || (self.zeros == 0 && self.bytes.is_character_device()) {
            return;
        }
        head.drain(..zeros);
        self.zeros += zeros as u64;
        if head.is_empty() && !self.may_block {
            self.zeros += self.bytes.seek_to_data().unwrap_or(0);
        }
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

impl Bytes {
    /// Whether a read would return at once.
    fn is_ready(&self) -> bool {
        let mut file = [PollFd::new(&self.file, PollFlags::IN)];
        poll(&mut file, Some(&Timespec { tv_sec: 0, tv_nsec: 0 })).is_ok_and(|ready| ready > 0)
    }

    fn is_character_device(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.file_type().is_char_device())
    }

    /// Skips the NUL bytes that a sparse file does not store, and returns how many. After `None`, they have to be read.
    #[cfg(target_os = "linux")]
    fn seek_to_data(&self) -> Option<u64> {
        use rustix::fs::{SeekFrom, seek, tell};
        let position = tell(&self.file).ok()?;
        let skipped = seek(&self.file, SeekFrom::Data(position)).ok()?.checked_sub(position)?;
        if let Some(counter) = &self.counter {
            counter.inc(skipped);
        }
        Some(skipped)
    }

    #[cfg(not(target_os = "linux"))]
    fn seek_to_data(&self) -> Option<u64> {
        None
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
