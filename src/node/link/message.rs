//! The program's messages, in code that passes them on: `clone` and `drop` may panic, and the type may be unknown.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use smallbox::{SmallBox, smallbox, space::S4};

use super::record::Packer;
use crate::Seq;
use crate::node::Message;
use crate::node::codec::{Agreed, EncodeError, size_of_message};
use crate::sync::drop_catching;

/// Is lent messages. The rare paths share this type, so a program has the engine's loop for them only once.
pub(crate) type Visit<'a, T> = &'a mut (dyn FnMut(Seq, &T) + Send);

/// Clones a value of the program's type. None if its `clone` panics.
#[inline]
pub(crate) fn try_clone<T: Clone>(value: &T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(|| value.clone())).ok()
}

/// Gives short `Bytes` memory of their own, for a store with a limit in bytes. They may hold a block of a [`Packer`].
#[inline]
pub(crate) fn unpacked<T: 'static>(mut value: T) -> T {
    if let Some(bytes) = (&mut value as &mut dyn Any).downcast_mut::<Bytes>()
        && bytes.len() <= Packer::PACKED_MAX
    {
        *bytes = Bytes::copy_from_slice(bytes);
    }
    value
}

/// Drops a value of the program's type. A panic of its destructor ends no task.
#[inline]
pub(crate) fn discard<T>(value: T) {
    drop_catching(value, &mut None);
}

/// A message of any type. Code that only passes such messages on is compiled once.
///
/// A message of up to four words, such as `Bytes` or a `String`, needs no allocation.
pub(crate) struct AnyMessage(SmallBox<dyn Content, S4>);

/// The methods are those of [`AnyMessage`].
trait Content: Any + Send + Sync {
    fn encode(&self, agreed: &Agreed, out: &mut Vec<u8>) -> Result<(), Box<EncodeError>>;

    fn size(&self) -> usize;

    fn try_clone(&self) -> Option<AnyMessage>;
}

/// None only while the message is moved out.
impl<T: Message> Content for Option<T> {
    fn encode(&self, agreed: &Agreed, out: &mut Vec<u8>) -> Result<(), Box<EncodeError>> {
        let message = self.as_ref().expect("the message is in place");
        agreed.format().encode(message, agreed.message_max, out)
    }

    fn size(&self) -> usize {
        self.as_ref().map_or(0, size_of_message)
    }

    fn try_clone(&self) -> Option<AnyMessage> {
        try_clone(self.as_ref()?).map(AnyMessage::new)
    }
}

impl AnyMessage {
    #[inline]
    pub(crate) fn new<T: Message>(message: T) -> Self {
        Self(smallbox!(Some(message)))
    }

    /// Appends the message to `out`. After an error, the caller removes what was appended.
    pub(crate) fn encode(
        &self,
        agreed: &Agreed,
        out: &mut Vec<u8>,
    ) -> Result<(), Box<EncodeError>> {
        self.0.encode(agreed, out)
    }

    /// Returns the size that counts for a limit in bytes.
    pub(crate) fn size(&self) -> usize {
        self.0.size()
    }

    /// None if the message's `clone` panics.
    pub(crate) fn try_clone(&self) -> Option<Self> {
        self.0.try_clone()
    }

    pub(crate) fn into_typed<T: Message>(mut self) -> T {
        let content: &mut dyn Any = &mut *self.0;
        content
            .downcast_mut()
            .and_then(Option::<T>::take)
            .expect("a topic has one type of messages")
    }
}
