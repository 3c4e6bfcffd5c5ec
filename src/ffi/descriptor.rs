//! The names of objects.

use std::ffi::c_char;
use std::mem::MaybeUninit;

use super::arguments::{Buffer, create, mainspring_text, mainspring_texts, required};
use super::status::mainspring_status::MAINSPRING_INVALID_JSON;
use super::status::{Failure, call, free, mainspring_status};
use crate::object::{DescriptorError, ObjectDescriptor};

/// Names an object: a JSON value, and a set of tags. Any threads.
pub(super) struct mainspring_descriptor(pub(super) ObjectDescriptor);

impl From<DescriptorError> for Failure {
    fn from(error: DescriptorError) -> Self {
        let hint = if matches!(error, DescriptorError::NotJson(_)) {
            "; a string as a name or a tag needs its quotes"
        } else {
            ""
        };
        MAINSPRING_INVALID_JSON.because(format_args!("{error}{hint}"))
    }
}

/// Makes a descriptor. The name and each tag are JSON, so a string has its quotes. The caller owns it. Never blocks.
/// Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_descriptor_new(
    name: mainspring_text,
    tags: mainspring_texts,
    out: Option<&mut MaybeUninit<*mut mainspring_descriptor>>,
) -> mainspring_status {
    create(out, || {
        Ok(mainspring_descriptor(ObjectDescriptor::from_json_strings(tags.get()?, name.get()?)?))
    })
}

/// Writes the name as canonical JSON into the caller's buffer. `len` gets its length without the zero, and may be NULL.
/// Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_descriptor_name(
    descriptor: Option<&mainspring_descriptor>,
    buffer: *mut c_char,
    capacity: usize,
    len: Option<&mut MaybeUninit<usize>>,
) -> mainspring_status {
    call(|| {
        Buffer { start: buffer, capacity, len }.write(&required(descriptor)?.0.json_to_string())
    })
}

/// Writes the tags as a JSON array into the caller's buffer. `len` gets its length without the zero, and may be NULL.
/// Never blocks. Any threads.
#[unsafe(no_mangle)]
extern "C" fn mainspring_descriptor_tags(
    descriptor: Option<&mainspring_descriptor>,
    buffer: *mut c_char,
    capacity: usize,
    len: Option<&mut MaybeUninit<usize>>,
) -> mainspring_status {
    call(|| {
        let tags = required(descriptor)?.0.tags_to_strings().join(",");
        Buffer { start: buffer, capacity, len }.write(&format!("[{tags}]"))
    })
}

/// Frees a descriptor, or NULL. Never blocks. One thread.
#[unsafe(no_mangle)]
extern "C" fn mainspring_descriptor_free(
    descriptor: Option<Box<mainspring_descriptor>>,
) -> mainspring_status {
    free(descriptor)
}
