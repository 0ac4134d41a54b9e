//! Development tasks: the tiers of tests, checks of the source tree, the documentation site, and
//! the generator of Kafka messages.
//!
//! [`tidy`] contains the rules that the compiler does not check, one file per rule. `tests/tidy.rs`
//! applies all of them, so that a violation fails the test suite.

pub mod kafka_messages;
pub mod site;
pub mod suite;
pub mod tidy;
pub mod workspace;
