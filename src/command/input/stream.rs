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
//! A log begins with a *hole* of NUL bytes if it was truncated while its writer kept its offset, as by logrotate's
//! `copytruncate`. A hole can have gigabytes, so its bytes are only counted. If no text follows them, the input is
//! binary, and the stream yields them after all.
//!
//! Dropping a stream closes the pipe, which ends the decoder at its next write.

use std::fs::File;
use std::io::{self, Chain, Cursor, Read, Repeat, Take};
use std::mem;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::FileTypeExt;
use std::thread::{self, JoinHandle};

use indicatif::ProgressBar;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::content::Content;
use super::decode::{Codec, leading_zeros};

/// So many bytes at most decide what an input is. No buffer of the pool is smaller.
const HEAD: usize = 4 << 10;

/// So many NUL bytes of a hole stay in the head, or one more. Fewer could begin UTF-16 or UTF-32.
const ZEROS_KEPT: usize = 4;

/// An archive can contain itself.
const DECODERS_MAX: usize = 4;

#[derive(Debug)]
pub(crate) struct TextStream {
    bytes: Bytes,
    /// It is a pipe or a terminal: a read may block forever.
    may_block: bool,
    /// The first bytes, until they are recognized.
    head: Option<Vec<u8>>,
    /// How many NUL bytes came before `head`.
    zeros: u64,
    /// What was read to recognize the input, until it is passed on.
    replay: Option<Replay>,
    decoders: usize,
}

/// NUL bytes, and then a head.
type Replay = Chain<Take<Repeat>, Cursor<Vec<u8>>>;

/// The result of one read.
#[derive(Debug)]
pub(super) enum Piece {
    /// So many bytes, perhaps none.
    Text(usize),
    /// A hole of so many bytes was skipped.
    Hole(u64),
    /// The input is not text, for this reason. Its bytes follow.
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

impl TextStream {
    pub(super) fn new(file: File, may_block: bool, counter: Option<ProgressBar>) -> Self {
        let bytes = Bytes { file, decoder: None, counter, is_at_end: false };
        Self { bytes, may_block, head: Some(Vec::new()), zeros: 0, replay: None, decoders: 0 }
    }

    /// Whether the next read has to wait until the descriptor is ready.
    pub(crate) fn may_block(&self) -> bool {
        self.may_block && self.replay.is_none()
    }

    /// Takes the bytes as they are.
    pub(super) fn decode_nothing(&mut self) {
        self.head = None;
    }

    /// Reads once. Until the first text has come, `buffer` must have at least [`HEAD`] bytes.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Piece> {
        if let Some(head) = self.head.take() {
            return self.recognize(head, buffer);
        }
        if let Some(replay) = &mut self.replay {
            let read = replay.read(buffer)?;
            self.replay.take_if(|_| read == 0);
            return Ok(Piece::Text(read));
        }
        let read = self.bytes.read(buffer)?;
        Ok(if read == 0 { Piece::End } else { Piece::Text(read) })
    }

    /// Adds one read to the first bytes, and decides what the input is if they are enough.
    fn recognize(&mut self, mut head: Vec<u8>, buffer: &mut [u8]) -> io::Result<Piece> {
        let read = self.bytes.read(&mut buffer[head.len()..HEAD])?;
        head.extend_from_slice(&buffer[head.len()..][..read]);
        self.may_block &= read > 0;
        self.count_zeros(&mut head);

        // A hole can end just before the end of a read. The few bytes behind it decide only if no more have come.
        let is_complete = read == 0 || head.len() == HEAD;
        let has_more = !is_complete && self.zeros > 0 && self.bytes.is_ready();
        let Some(content) = Content::of(&head, is_complete).filter(|_| !has_more) else {
            self.head = Some(head);
            return Ok(Piece::Text(0));
        };

        let (hole, content) = Content::behind_hole(&head).unwrap_or((0, content));
        let zeros = mem::take(&mut self.zeros) + hole as u64;
        let mut head = head.split_off(hole);
        match content {
            Content::Text { mark } if zeros == 0 => {
                return (&head[mark..]).read(buffer).map(Piece::Text);
            }
            Content::Text { mark } => self.start_replay(0, head.split_off(mark)),
            Content::NotText(why) => {
                self.start_replay(zeros, head);
                return Ok(Piece::NotText(why));
            }
            Content::Encoded(codec) => {
                self.start_decoder(codec, head)?;
                self.head = Some(Vec::new());
            }
        }
        Ok(if zeros == 0 { Piece::Text(0) } else { Piece::Hole(zeros) })
    }

    /// Moves NUL bytes from the start of `head` to the count. It moves pairs, so that UTF-16 stays aligned.
    fn count_zeros(&mut self, head: &mut Vec<u8>) {
        let zeros = leading_zeros(head);
        let moved = zeros.saturating_sub(ZEROS_KEPT) / 2 * 2;
        // The NUL bytes of `/dev/zero` never end.
        if moved == 0 || (self.zeros == 0 && self.bytes.is_character_device()) {
            return;
        }
        let is_inside_hole = zeros == head.len();
        head.drain(..moved);
        self.zeros += moved as u64;

        if is_inside_hole && !self.may_block {
            self.zeros += self.bytes.seek_to_data().unwrap_or(0);
        }
    }

    fn start_replay(&mut self, zeros: u64, head: Vec<u8>) {
        self.replay = Some(io::repeat(0).take(zeros).chain(Cursor::new(head)));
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
