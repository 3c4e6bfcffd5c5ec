//! The compiler's error for `clone` on a handle that owns a lane.
//!
//! Without a method of that name, rustc would suggest nothing, and `clone` through a reference would copy the
//! reference. So each such handle has a hidden `clone`, with a bound that no type meets.

/// No type has this trait.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not `Clone`, since it owns a lane",
    label = "choose `into_shared` or `new_lane`",
    note = "call `into_shared()` once, and clone the result: the clones have one order and one capacity",
    note = "or call `new_lane()` for a handle that is kept, and not for each request: it has a queue of its own"
)]
#[expect(unnameable_types, reason = "no program may implement it")]
pub trait OwnsNoLane {}

/// Defines that method.
macro_rules! refuse_clone {
    () => {
        #[doc(hidden)]
        #[expect(clippy::should_implement_trait, reason = "no call of it compiles")]
        pub fn clone(&self) -> Self
        where
            Self: $crate::engine::OwnsNoLane,
        {
            self.new_lane()
        }
    };
}
pub(crate) use refuse_clone;
