//! Tiered storage: copies old records of a partition to object storage, reads and deletes them.
//!
//! | type | purpose |
//! |---|---|
//! | [`TierWriter`] | copies and deletes records, on behalf of the leader of a partition |
//! | [`TierReader`] | reads copied records, with a cache of limited size |
//! | [`StoreIdentity`] | recognizes the store to which a cluster has copied its records |
//! | [`purge_topic`] | deletes the objects of a deleted topic |
//! | [`TierManifest`], [`ObjectPart`] | the parsers of stored data, which are public for fuzzing |
//!
//! `OVERVIEW.md` explains the rules that protect the records.

mod cache;
mod error;
mod identity;
mod manifest;
mod names;
mod parts;
mod purge;
mod reader;
mod records;
mod recovery;
mod upload;
mod writer;

pub use error::TierError;
pub use identity::StoreIdentity;
pub use manifest::{TierManifest, TierObject, TierRetention};
pub use names::TierPartition;
pub use parts::{ObjectPart, parse_footer};
pub use purge::{purge_topic, stored_topics};
pub use reader::{TierPosition, TierReader};
pub use records::{CopiedRecords, TierRecords};
pub use writer::{LocalLog, OBJECT_BYTES, PointerStore, PublishError, TierWriter};
