//! Access to objects in a directory, S3, Google Cloud Storage or Azure.
//!
//! | type | purpose |
//! |---|---|
//! | [`ObjectStorage`] | reads, writes, lists and deletes objects, and retries temporary errors |
//! | [`ObjectWriter`] | writes a large object in parts |
//! | [`SimulatedStorage`] | a storage in memory that fails like real ones, for tests |
//!
//! Objects are immutable: each name is written once, with the same content in each attempt. If the
//! outcome of a write is unknown, the write can therefore be retried safely. `OVERVIEW.md` explains
//! the rules.

mod address;
mod check;
mod checksum;
mod connector;
mod error;
mod remote;
mod simulated;
mod storage;
mod writer;

pub use address::StorageAddress;
pub use error::StorageError;
pub use simulated::{Fault, MemoryObjects, SimulatedStorage, StoredObjects};
pub use storage::{ObjectInfo, ObjectStorage};
pub use writer::{ObjectWriter, PART_BYTES};
