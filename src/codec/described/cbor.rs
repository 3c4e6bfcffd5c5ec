//! Tokens as items of CBOR, and back.

use ciborium_ll::{Decoder, Encoder, Header, simple, tag};
use serde::Serialize;

use crate::codec::error::{Error, Result};
use crate::codec::tokens::{Number, Token, tokenize};

/// The tag of a `Some` around null. Any other value stands for its own `Some`.
const SOME: u64 = 6;
/// The tag of a name: a text where it first occurs, and from then on its index among those texts.
const NAME: u64 = 7;
/// How many names of a message have an index. Further names are plain texts.
const NAMES_MAX: usize = 1024;
/// A longer name is a plain text, so that an index cannot make the reader copy much.
const NAME_BYTES_MAX: usize = 128;

/// Appends a message to `out`.
pub(crate) fn write<T: Serialize>(message: &T, out: &mut Vec<u8>) -> Result {
    let mut output = Output { out, names: Vec::new(), somes: 0 };
    tokenize(message, |token| output.put(token))
}

/// Appends a message to `out`, until `check` fails. That gets each token first, with the length that `out` then has at
/// least.
#[cfg(all(feature = "journal", unix))]
pub(crate) fn write_checking<T: Serialize>(
    message: &T,
    out: &mut Vec<u8>,
    mut check: impl FnMut(Token<'_>, usize) -> Result,
) -> Result {
    let mut output = Output { out, names: Vec::new(), somes: 0 };
    crate::codec::tokens::try_tokenize(message, &mut |token| {
        let added = match token {
            Token::Text(text) => text.len(),
            Token::Bytes(bytes) => bytes.len(),
            _ => 0,
        };
        check(token, output.out.len() + added).map(|()| output.put(token))
    })
}

struct Output<'a> {
    out: &'a mut Vec<u8>,
    names: Vec<&'static str>,
    /// How many `Some`s enclose the next value.
    somes: usize,
}

impl Output<'_> {
    fn put(&mut self, token: Token<'_>) {
        let somes = std::mem::take(&mut self.somes);
        match token {
            Token::Type(_)
            | Token::Sequence(_)
            | Token::Entries(_)
            | Token::Separator
            | Token::Last(_)
            | Token::Variant(_) => {
                self.somes = somes;
            }
            Token::Some => self.somes = somes + 1,
            Token::Null => {
                (0..somes).for_each(|_| self.header(Header::Tag(SOME)));
                self.header(Header::Simple(simple::NULL));
            }
            Token::Bool(false) => self.header(Header::Simple(simple::FALSE)),
            Token::Bool(true) => self.header(Header::Simple(simple::TRUE)),
            Token::Number(Number::Unsigned(value)) => {
                self.integer(value, Header::Positive, tag::BIGPOS);
            }
            Token::Number(Number::Negative(value)) => {
                self.integer(!value as u128, Header::Negative, tag::BIGNEG);
            }
            Token::Number(Number::Float(bits)) => self.header(Header::Float(f64::from_bits(bits))),
            Token::Text(text) => self.string(Header::Text, text.as_bytes()),
            Token::Bytes(bytes) => self.string(Header::Bytes, bytes),
            Token::Name(name) => self.name(name),
            Token::Skipped => self.header(Header::Simple(simple::UNDEFINED)),
            Token::Array => self.header(Header::Array(None)),
            Token::Map => self.header(Header::Map(None)),
            Token::End => self.header(Header::Break),
        }
    }

    fn header(&mut self, header: Header) {
        Encoder::from(&mut *self.out).push(header).expect("a vector takes all bytes");
    }

    fn string(&mut self, header: fn(Option<usize>) -> Header, bytes: &[u8]) {
        self.header(header(Some(bytes.len())));
        self.out.extend_from_slice(bytes);
    }

    fn integer(&mut self, value: u128, small: fn(u64) -> Header, big: u64) {
        if let Ok(value) = u64::try_from(value) {
            return self.header(small(value));
        }
        self.header(Header::Tag(big));
        self.string(Header::Bytes, &value.to_be_bytes());
    }

    fn name(&mut self, name: &'static str) {
        if let Some(index) = self.names.iter().position(|known| *known == name) {
            self.header(Header::Tag(NAME));
            return self.header(Header::Positive(index as u64));
        }
        if gets_index(&self.names, name) {
            self.names.push(name);
            self.header(Header::Tag(NAME));
        }
        self.string(Header::Text, name.as_bytes());
    }
}

fn gets_index(names: &[&str], name: &str) -> bool {
    names.len() < NAMES_MAX && name.len() <= NAME_BYTES_MAX
}

pub(super) fn malformed() -> Error {
    Error::new("the message is malformed")
}

/// The tokens of a message. A name comes as a text.
pub(super) struct Input<'de> {
    rest: &'de [u8],
    names: Vec<&'de str>,
    peeked: Option<Token<'de>>,
}

impl<'de> Input<'de> {
    pub(super) fn new(bytes: &'de [u8]) -> Self {
        Self { rest: bytes, names: Vec::new(), peeked: None }
    }

    pub(super) fn peek(&mut self) -> Result<Token<'de>> {
        let token = self.next()?;
        self.peeked = Some(token);
        Ok(token)
    }

    /// Takes the next token if it is this one.
    pub(super) fn accept(&mut self, token: Token<'_>) -> Result<bool> {
        self.peek()?;
        Ok(self.peeked.take_if(|next| *next == token).is_some())
    }

    /// Takes the name that was peeked, and its value, if the field was skipped.
    pub(super) fn accept_skipped(&mut self) -> Result<bool> {
        let before = self.rest;
        let is_skipped = self.header()? == Header::Simple(simple::UNDEFINED);
        if is_skipped {
            self.peeked = None;
        } else {
            self.rest = before;
        }
        Ok(is_skipped)
    }

    /// Whether this text follows the token that was peeked.
    pub(super) fn is_followed_by(&self, text: &str) -> bool {
        let mut rest = self.rest;
        matches!(Decoder::from(&mut rest).pull(), Ok(Header::Text(Some(len))) if len == text.len())
            && rest.starts_with(text.as_bytes())
    }

    pub(super) fn next(&mut self) -> Result<Token<'de>> {
        if let Some(token) = self.peeked.take() {
            return Ok(token);
        }
        Ok(match self.header()? {
            Header::Tag(SOME) => Token::Some,
            Header::Simple(simple::NULL) => Token::Null,
            Header::Simple(simple::FALSE) => Token::Bool(false),
            Header::Simple(simple::TRUE) => Token::Bool(true),
            Header::Positive(value) => Token::Number(Number::Unsigned(value.into())),
            Header::Negative(value) => Token::Number(Number::Negative(!i128::from(value))),
            Header::Tag(tag::BIGPOS) => Token::Number(Number::Unsigned(self.big()?)),
            Header::Tag(tag::BIGNEG) => {
                let value = i128::try_from(self.big()?).map_err(Error::new)?;
                Token::Number(Number::Negative(!value))
            }
            Header::Float(value) => Token::Number(value.into()),
            Header::Text(Some(len)) => Token::Text(self.text(len)?),
            Header::Bytes(Some(len)) => Token::Bytes(self.bytes(len)?),
            Header::Tag(NAME) => Token::Text(self.name()?),
            Header::Simple(simple::UNDEFINED) => Token::Skipped,
            Header::Array(None) => Token::Array,
            Header::Map(None) => Token::Map,
            Header::Break => Token::End,
            _ => return Err(malformed()),
        })
    }

    /// Returns a number that is the same until a token is read from the bytes.
    pub(super) fn position(&self) -> usize {
        self.rest.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty() && self.peeked.is_none()
    }

    pub(super) fn finish(&self) -> Result {
        match self.rest.len() + usize::from(self.peeked.is_some()) {
            0 => Ok(()),
            len => Err(Error::left_over(len)),
        }
    }

    fn header(&mut self) -> Result<Header> {
        Decoder::from(&mut self.rest).pull().map_err(|_| malformed())
    }

    fn bytes(&mut self, len: usize) -> Result<&'de [u8]> {
        self.rest.split_off(..len).ok_or_else(malformed)
    }

    fn text(&mut self, len: usize) -> Result<&'de str> {
        str::from_utf8(self.bytes(len)?).map_err(Error::new)
    }

    fn big(&mut self) -> Result<u128> {
        let Header::Bytes(Some(len)) = self.header()? else { return Err(malformed()) };
        self.bytes(len)?.try_into().map(u128::from_be_bytes).map_err(|_| malformed())
    }

    fn name(&mut self) -> Result<&'de str> {
        match self.header()? {
            Header::Positive(index) => {
                let name = usize::try_from(index).ok().and_then(|index| self.names.get(index));
                name.copied().ok_or_else(malformed)
            }
            Header::Text(Some(len)) => {
                let name = self.text(len)?;
                if !gets_index(&self.names, name) {
                    return Err(malformed());
                }
                self.names.push(name);
                Ok(name)
            }
            _ => Err(malformed()),
        }
    }
}
