//! Texts, bytes, settings and buffers of the caller. Only C makes the pointer types here, so their methods are safe.

use std::ffi::{CStr, c_char, c_void};
use std::mem::MaybeUninit;
use std::str::FromStr;
use std::time::Duration;
use std::{ptr, slice};

use super::status::mainspring_status::*;
use super::status::{Failure, Outcome, call, mainspring_status};

/// A text in UTF-8 that ends with a zero.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub(super) struct mainspring_text(*const c_char);

/// Texts, of which the last one is NULL. The list itself may be NULL, and is empty then.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub(super) struct mainspring_texts(*const *const c_char);

/// Bytes and their length. `data` may be NULL if `len` is 0.
#[repr(C)]
pub(super) struct mainspring_bytes {
    pub(super) data: *const c_void,
    pub(super) len: usize,
}

#[inline]
pub(super) fn required<T>(pointer: Option<T>) -> Outcome<T> {
    pointer.ok_or_else(|| MAINSPRING_NULL_POINTER.into())
}

pub(super) fn invalid(cause: impl std::fmt::Display) -> Failure {
    MAINSPRING_INVALID_ARGUMENT.because(cause)
}

/// Runs the body of a function that returns a new handle.
pub(super) fn create<T>(
    out: Option<&mut MaybeUninit<*mut T>>,
    make: impl FnOnce() -> Outcome<T>,
) -> mainspring_status {
    call(|| {
        let out = required(out)?.write(ptr::null_mut());
        *out = Box::into_raw(Box::new(make()?));
        Ok(())
    })
}

impl mainspring_text {
    pub(super) fn is_null(self) -> bool {
        self.0.is_null()
    }

    pub(super) fn get(&self) -> Outcome<&str> {
        required((!self.is_null()).then_some(()))?;
        // SAFETY: the caller promises a text with a zero at its end, for the time of the call that has `self`.
        let text = unsafe { CStr::from_ptr(self.0) };
        text.to_str().map_err(|error| MAINSPRING_INVALID_UTF8.because(error))
    }
}

impl mainspring_texts {
    pub(super) fn get(self) -> Outcome<Vec<String>> {
        let mut texts = Vec::new();
        let mut next = self.0;
        // SAFETY: the caller promises a null pointer at the end of the list, and the loop stops there.
        while let Some(&text) = unsafe { next.as_ref() }.filter(|text| !text.is_null()) {
            texts.push(mainspring_text(text).get()?.to_owned());
            next = next.wrapping_add(1);
        }
        Ok(texts)
    }

    /// Passes each `key=value` to `apply`, which returns none for an unknown key. No error repeats a value.
    pub(super) fn apply<B>(
        self,
        builder: B,
        mut apply: impl FnMut(B, &Setting<'_>) -> Outcome<Option<B>>,
    ) -> Outcome<B> {
        self.get()?.iter().zip(1..).try_fold(builder, |builder, (text, number)| {
            let form =
                || invalid(format_args!("setting {number} does not have the form key=value"));
            let is_key = |key: &str| {
                key.bytes().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(&byte))
            };
            let (key, value) =
                text.split_once('=').filter(|(key, _)| is_key(key)).ok_or_else(form)?;
            apply(builder, &Setting { key, value })?
                .ok_or_else(|| invalid(format_args!("there is no setting {key}")))
        })
    }
}

pub(super) struct Setting<'a> {
    pub(super) key: &'a str,
    pub(super) value: &'a str,
}

impl Setting<'_> {
    pub(super) fn parse<T: FromStr<Err: std::fmt::Display>>(&self) -> Outcome<T> {
        self.value.parse().map_err(|error| invalid(format_args!("{}: {error}", self.key)))
    }

    pub(super) fn millis(&self) -> Outcome<Duration> {
        self.parse().map(Duration::from_millis)
    }
}

impl mainspring_bytes {
    /// Returns the bytes, if there are `LEN` of them.
    #[inline]
    pub(super) fn array<const LEN: usize>(&self) -> Option<&[u8; LEN]> {
        if self.len != LEN {
            return None;
        }
        // SAFETY: the caller promises `len` bytes unless `data` is null, for the time of the call that has `self`.
        unsafe { self.data.cast::<[u8; LEN]>().as_ref() }
    }

    #[inline]
    pub(super) fn get(&self) -> Outcome<&[u8]> {
        // SAFETY: the caller promises `len` bytes, for the time of the call that has `self`.
        unsafe { items(self.data.cast(), self.len) }
    }
}

/// # Safety
///
/// Unless `first` is null, it points to `count` items that stay as they are for `'a`.
#[inline]
pub(super) unsafe fn items<'a, T>(first: *const T, count: usize) -> Outcome<&'a [T]> {
    if count == 0 {
        return Ok(&[]);
    }
    required((!first.is_null()).then_some(()))?;
    if count > isize::MAX as usize / size_of::<T>() {
        return Err(invalid("no memory has this length"));
    }
    // SAFETY: the pointer is not null, the size is valid, and the caller promises the rest.
    Ok(unsafe { slice::from_raw_parts(first, count) })
}

/// A buffer of the caller, for a text. `len` gets the length of the text without its zero, and may be NULL.
pub(super) struct Buffer<'a> {
    pub(super) start: *mut c_char,
    pub(super) capacity: usize,
    pub(super) len: Option<&'a mut MaybeUninit<usize>>,
}

impl Buffer<'_> {
    pub(super) fn write(self, text: &str) -> Outcome {
        self.len.map(|len| len.write(text.len()));
        if self.capacity <= text.len() {
            return Err(MAINSPRING_SHORT_BUFFER
                .because(format_args!("the buffer needs {} bytes", text.len() + 1)));
        }
        required((!self.start.is_null()).then_some(()))?;
        let text = [text.as_bytes(), &[0]].concat();
        // SAFETY: the caller promises `capacity` bytes at `start`, and `text` is a new allocation that fits there.
        unsafe { ptr::copy_nonoverlapping(text.as_ptr(), self.start.cast(), text.len()) };
        Ok(())
    }
}
