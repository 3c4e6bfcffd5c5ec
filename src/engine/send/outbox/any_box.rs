//! A box whose type is checked without a call. An outbox finds its lanes and groups in such boxes, for each message.

use std::any::{Any, TypeId};

/// A value of any type.
pub(super) struct AnyBox {
    /// The type of `value`. Neither changes.
    type_id: TypeId,
    value: Box<dyn Any + Send + Sync>,
}

impl AnyBox {
    pub(super) fn new<V: Any + Send + Sync>(value: V) -> Self {
        Self { type_id: TypeId::of::<V>(), value: Box::new(value) }
    }

    /// Returns the value if it has this type.
    #[inline]
    pub(super) fn get_mut<V: Any>(&mut self) -> Option<&mut V> {
        let value = std::ptr::from_mut(&mut *self.value).cast::<V>();
        // SAFETY: `type_id` is the type of the value, which is borrowed mutably for as long as the result.
        (self.type_id == TypeId::of::<V>()).then(|| unsafe { &mut *value })
    }
}

#[cfg(test)]
mod tests {
    use super::AnyBox;

    #[test]
    fn only_the_type_of_the_value_finds_it() {
        let mut boxed = AnyBox::new(7_u32);
        *boxed.get_mut::<u32>().unwrap() += 1;
        assert_eq!(boxed.get_mut::<i32>(), None);
        assert_eq!(boxed.get_mut::<u32>(), Some(&mut 8));
    }
}
