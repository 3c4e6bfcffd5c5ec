//! Shows CBOR as JSON, without the type that has written it.

use super::cbor::{Input, malformed};
use crate::codec::depth::Depth;
use crate::codec::error::{Error, Result};
use crate::codec::tokens::{Number, Token};

/// Returns a value as one line of JSON. A key that is no text becomes one, and so does a float that is not finite.
pub(crate) fn to_json(bytes: &[u8]) -> Result<String> {
    let mut printer =
        Printer { input: Input::new(bytes), depth: Depth::default(), out: String::new() };
    printer.value()?;
    printer.input.finish()?;
    Ok(printer.out)
}

struct Printer<'de> {
    input: Input<'de>,
    depth: Depth,
    out: String,
}

impl Printer<'_> {
    fn value(&mut self) -> Result {
        while self.input.accept(Token::Some)? {}
        match self.input.next()? {
            Token::Array => self.container(['[', ']'], Self::value),
            Token::Map => self.container(['{', '}'], Self::entry),
            Token::Null | Token::Skipped => self.put(&()),
            Token::Bool(value) => self.put(&value),
            Token::Number(Number::Unsigned(value)) => self.put(&value),
            Token::Number(Number::Negative(value)) => self.put(&value),
            Token::Number(Number::Float(bits)) => match f64::from_bits(bits) {
                value if value.is_finite() => self.put(&value),
                value => self.put(&value.to_string()),
            },
            Token::Text(text) => self.put(&text),
            Token::Bytes(bytes) => self.put(&bytes),
            _ => Err(malformed()),
        }
    }

    fn container(&mut self, [open, close]: [char; 2], item: fn(&mut Self) -> Result) -> Result {
        self.depth.enter()?;
        self.out.push(open);
        let start = self.out.len();
        while !self.input.accept(Token::End)? {
            if self.out.len() > start {
                self.out.push(',');
            }
            item(self)?;
        }
        self.out.push(close);
        self.depth.leave();
        Ok(())
    }

    fn entry(&mut self) -> Result {
        let start = self.out.len();
        self.value()?;
        if !self.out[start..].starts_with('"') {
            let key = self.out.split_off(start);
            self.put(&key)?;
        }
        self.out.push(':');
        self.value()
    }

    fn put(&mut self, value: &impl serde::Serialize) -> Result {
        self.out += &serde_json::to_string(value).map_err(Error::new)?;
        Ok(())
    }
}
