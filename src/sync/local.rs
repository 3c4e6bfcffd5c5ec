//! A field's working copy for a loop that calls foreign code.

/// The compiler keeps `value` in a register. The field gets it back at the end, also if the loop panics.
pub(crate) struct Local<'a, T: Copy> {
    pub(crate) value: T,
    field: &'a mut T,
}

impl<'a, T: Copy> Local<'a, T> {
    #[inline(always)]
    pub(crate) fn of(field: &'a mut T) -> Self {
        Self { value: *field, field }
    }
}

impl<T: Copy> Drop for Local<'_, T> {
    #[inline(always)]
    fn drop(&mut self) {
        *self.field = self.value;
    }
}
