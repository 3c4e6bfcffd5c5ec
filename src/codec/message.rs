//! What a topic can carry, and what the codecs for serde take.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// What a [topic](crate::node) can carry: any type that serde can serialize, and that a group can broadcast.
///
/// `Bytes` are sent as they are. For any other type the two nodes choose a format that keeps the value: see
/// [codecs](crate::manual::codecs). The codecs `Postcard` and `Json` take these types, also for a
/// [journal](crate::journal).
///
/// The sections below list the attributes of serde with which a topic refuses a message, or cannot keep its value.
///
/// # Flattened fields and untagged enums
///
/// Within a flattened `Option`, serde hides errors from each codec. A new variant or a number that does not fit is not
/// refused there: the whole `Option` arrives as `None`. And a flattened `None` can arrive as an empty `Some`, if all
/// fields of the inner type are optional.
///
/// The publisher refuses a message that its own type would read as another value, which can happen with an ambiguous
/// untagged enum. This check can miss nested untagged variants that serialize identically. serde reads no 128-bit
/// integer within `flatten`, or within internally tagged and untagged enums.
///
/// # Aliases and skipped fields
///
/// A field or variant travels by name, in CBOR, if it has an `alias` or is declared after one that has an alias. A
/// field with `skip`, `skip_serializing` or `skip_deserializing` gets the subscriber's default. A field that
/// `skip_serializing_if` omits also gets the default, which may differ from the omitted value. So the publisher refuses
/// such a message, unless `skip_serializing_if` would omit the field's default, too.
///
/// The fields of a tuple struct or variant have no names. They are matched by position, so the publisher and the
/// subscriber have to skip the same fields.
///
/// If a type serializes a field or variant under a name that it cannot deserialize, only postcard can carry it. Such a
/// type needs the same shape on both nodes, and no alias or skipped field. The topic does not check the conversions
/// that a type makes itself, as when a set drops duplicates.
///
/// # Tuples that omit fields
///
/// serde does not say which field of a tuple struct or variant `skip_serializing_if` has omitted. If `Price` has two
/// fields that are omitted when they are `None`, then `Price(Some(9), None)` and `Price(None, Some(9))` both write one
/// element, and the subscriber puts it into the first field. So the publisher sends such a tuple only if it can tell
/// that the omitted fields are the last ones. Each of them needs `#[serde(default)]`, also an `Option`. That holds for
/// the automatic format and for `Json`. Plain postcard cannot omit a field.
///
/// - An *inline* tuple is the message itself, a field, or the content of an `Option`. The publisher recognizes its
///   fields by their addresses, and sends it if the omitted fields are the last ones.
/// - An *indirect* tuple is directly in a collection or behind a pointer, as in `Vec<Price>` and `Box<Price>`, or is a
///   variant of an adjacently tagged enum. serde shows only the types of its fields. So in addition, the last field
///   that is written must have no default, or another type than each omitted field.
///
/// So `vec![Price(Some(9), None)]` is refused, too. A `Vec` of `Point(x, y, z)` arrives if only `z` has a default. A
/// field with `deserialize_with` counts as any type of its size in an indirect tuple, and the omitted field of a
/// variant counts for each tuple variant or struct of the message that writes as many fields.
///
/// serde hides three changes from each codec, so an element can arrive in an earlier field:
///
/// - The tuple is indirect, and also within `flatten` or an internally tagged or untagged enum. Or it is a variant of
///   an enum that is flattened itself.
/// - The tuple has both a field with `skip_serializing_if` and one with `skip_deserializing`.
/// - The tuple is indirect, and omits a field although that field or a later one has no default. The publisher notices
///   that only if the type omits `None`, 0, false, or an empty text or collection, and can also read that value.
///
/// Fields with names have none of these limits.
pub trait Message: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Clone + Send + Sync + 'static> Message for T {}
