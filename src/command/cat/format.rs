//! How a message is printed: as a line, as JSON, or in the same bytes as nanocat prints.

use std::io::{self, Write};

use crate::command::json::write_text;
use crate::command::terminal::Escapes;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Format {
    No,
    Line,
    Raw,
    Ascii,
    Quoted,
    Msgpack,
    Hex,
    Json,
}

impl Format {
    pub(super) fn print(self, body: &[u8], out: &mut impl Write) -> io::Result<()> {
        match self {
            Self::No => Ok(()),
            Self::Line => out.write_all(&Escapes::of_stdout(false).apply(&[body, b"\n"].concat())),
            Self::Raw => out.write_all(body),
            Self::Ascii => {
                let shown =
                    |&byte| if matches!(byte, b' '..=b'~') { char::from(byte) } else { '.' };
                writeln!(out, "{}", body.iter().map(shown).collect::<String>())
            }
            Self::Quoted | Self::Hex => {
                out.write_all(b"\"")?;
                for &byte in body {
                    match (self, byte) {
                        (Self::Quoted, b'\n' | b'\r' | b'\\' | b'"') => {
                            write!(out, "{}", byte.escape_ascii())?;
                        }
                        (Self::Quoted, b' '..=b'~') => out.write_all(&[byte])?,
                        _ => write!(out, "\\x{byte:02x}")?,
                    }
                }
                out.write_all(b"\"\n")
            }
            Self::Json => {
                let mut line = b"{".to_vec();
                write_text(body, &mut |bytes| line.extend(bytes));
                line.extend(b"}\n");
                out.write_all(&Escapes::of_stdout(true).apply(&line))
            }
            Self::Msgpack => {
                match u32::try_from(body.len()).map_err(io::Error::other)?.to_be_bytes() {
                    [0, 0, 0, d] => out.write_all(&[0xc4, d])?,
                    [0, 0, c, d] => out.write_all(&[0xc5, c, d])?,
                    [a, b, c, d] => out.write_all(&[0xc6, a, b, c, d])?,
                }
                out.write_all(body)
            }
        }
    }
}
