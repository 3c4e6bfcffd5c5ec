//! Nothing: the package is there for its tests.
//!
//! The standard library is not instrumented. So the thread sanitizer does not see the wait at the end of
//! `thread::scope`, nor how a `OnceLock` publishes its value. A test has to join each scoped thread whose data it uses
//! afterwards.
