//! Tells the variants of an untagged enum apart, although they can write the same tokens.
//!
//! A `Serializer` gets each field as a type that may have no size, and so cannot ask for its variant. A `Deserializer`
//! returns the same field with a size. So the reader notes how to ask, and the tokenizer looks that up by the type.
//! The reader never sees the type directly within an `Option`, a pointer or a newtype, or within serde's own buffer.

use std::any::{TypeId, type_name};
use std::hash::BuildHasher;
use std::mem::discriminant;

use fnv::{FnvBuildHasher, FnvHashMap};

/// Each function reads a value of the type under which it stands.
#[derive(Default)]
pub(crate) struct Variants(FnvHashMap<TypeId, unsafe fn(*const ()) -> u64>);

#[expect(unsafe_code, reason = "a type that may have no size cannot be downcast")]
impl Variants {
    pub(super) fn add<T>(&mut self) {
        // The two variants of a `Cow` are the same value.
        if !self.0.contains_key(&typeid::of::<T>())
            && !type_name::<T>().starts_with("alloc::borrow::Cow<")
        {
            self.0.insert(typeid::of::<T>(), Self::read::<T>);
            // A collection passes references to its elements.
            self.0.insert(typeid::of::<&T>(), Self::read_behind::<T>);
        }
    }

    /// Returns a number that stands for the variant of a value, if its type was added.
    #[inline]
    pub(super) fn of<T: ?Sized>(&self, value: &T) -> Option<u64> {
        let read = self.0.get(&typeid::of::<T>())?;
        // SAFETY: `add` has put this function under the id of the type that it reads, and `value` has that id. The two
        // types can differ only in lifetimes, which change neither a layout nor a discriminant.
        Some(unsafe { read((&raw const *value).cast()) })
    }

    /// # Safety
    ///
    /// `value` points to a live `T`.
    unsafe fn read<T>(value: *const ()) -> u64 {
        // SAFETY: the caller's promise.
        variant_of(unsafe { &*value.cast::<T>() })
    }

    /// # Safety
    ///
    /// `value` points to a live `&T`.
    unsafe fn read_behind<T>(value: *const ()) -> u64 {
        // SAFETY: the caller's promise.
        variant_of::<T>(unsafe { *value.cast::<&T>() })
    }
}

fn variant_of<T>(value: &T) -> u64 {
    FnvBuildHasher::default().hash_one(discriminant(value))
}
