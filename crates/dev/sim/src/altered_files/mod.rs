//! The general fault of storage: while one broker is down, any subset of its files is deleted,
//! damaged, or replaced with earlier versions.
//!
//! - `outages`: when the brokers stop, and in which order they return.
//! - `alteration`: which files change, and how.
//! - `replicas`: checks at the end that all replicas have the same records.

mod alteration;
mod outages;
pub(crate) mod replicas;

pub(crate) use alteration::Alteration;
