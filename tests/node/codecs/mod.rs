//! A message arrives with an equal value, or it is undelivered with a reason.
//!
//! | File | Subject |
//! |---|---|
//! | `support` | what becomes of one message, between two nodes or in a dry run |
//! | `same_type`, `other_type` | the automatic format, with one type and with two |
//! | `attributes` | versions of a type with serde's attributes, in all pairs |
//! | `tuples` | tuples that omit fields |
//! | `limits` | depth, size, and user code that fails |
//! | `named` | postcard, JSON, a user's codec, and plain bytes |
//! | `random` | random values, and random bytes |

mod attributes;
mod limits;
mod named;
mod other_type;
mod random;
mod same_type;
mod support;
mod tuples;
