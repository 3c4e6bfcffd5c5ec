//! A message, and the name of the pipe that brought it.

use std::ops::Deref;

use bytes::Bytes;

use crate::Seq;

/// Names a *pipe*, which is one connection of a socket. It has 31 bits, and is unique within a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PipeId(pub u32);

/// A message. It dereferences to its body, and a clone shares the bytes.
///
/// A conversion from `Bytes`, `Vec<u8>` or `String` copies nothing. A conversion from a reference copies.
///
/// A received body shares a buffer of up to 128 KiB with its neighbours. To keep a few small messages for long, copy
/// them with `to_vec`.
///
/// ```
/// use mainspring::sp::Message;
///
/// let message = Message::from("sport/goal");
/// assert!(message.starts_with(b"sport/"));
/// assert_eq!(message.clone().as_ptr(), message.as_ptr());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Message {
    /// The protocol's bytes, which precede the body on the wire. Only raw sockets show and use them.
    pub header: Bytes,
    /// The user's bytes.
    pub body: Bytes,
    /// The pipe on which the message arrived. A bus does not send it back there.
    pub pipe: Option<PipeId>,
    /// The sequence number of the arrival, in the order of the session's engine.
    pub seq: Option<Seq>,
}

impl Message {
    /// Returns the message with another header.
    #[must_use]
    pub fn with_header(self, header: impl Into<Bytes>) -> Self {
        Self { header: header.into(), ..self }
    }

    /// Returns the size of header and body together.
    pub fn size(&self) -> usize {
        self.header.len() + self.body.len()
    }
}

impl Deref for Message {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.body
    }
}

impl From<Bytes> for Message {
    fn from(body: Bytes) -> Self {
        Self { header: Bytes::new(), body, pipe: None, seq: None }
    }
}

impl From<Vec<u8>> for Message {
    fn from(body: Vec<u8>) -> Self {
        Bytes::from(body).into()
    }
}

impl From<String> for Message {
    fn from(body: String) -> Self {
        Bytes::from(body).into()
    }
}

impl<T: AsRef<[u8]> + ?Sized> From<&T> for Message {
    fn from(body: &T) -> Self {
        Bytes::copy_from_slice(body.as_ref()).into()
    }
}
