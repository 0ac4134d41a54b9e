//! Mirrors: copies the topics, settings and groups of another cluster, and keeps them up to date.
//!
//! The source can be any cluster that implements the Kafka protocol. Offsets, timestamps and the
//! bytes of all batches stay the same.
//!
//! | module | contents |
//! |---|---|
//! | [`Mirror`] | a mirror with connections to both clusters |
//! | [`definition`], [`store`] | the state of a mirror, in the key-value store of the controllers |
//! | `follower` | follows the topics, settings and groups of the source |
//! | `copier`, `partition_copy` | copy the records |
//! | `buffers` | divides the memory among the mirrors of a process |
//! | `deleted_keys` | finds keys whose tombstones the mirror has missed |
//! | [`feature`] | the trait through which features copy and check their state |
//! | [`check`], `checks` | the conditions of a promotion and of a switch back |
//! | [`runner`] | selects the process that copies |
//! | [`recovery`] | suspends the mirrors in a recovered key-value store |
//! | [`permissions`] | compares and copies ACLs and quotas |
//! | [`plan`], [`status`], [`promote`], [`switch_back`] | the operations of `dmq mirror` |
//!
//! `OVERVIEW.md` describes the rules and the failures that they prevent.
//! `docs/operate/migration.md` is the guide for operators.

mod buffers;
pub mod check;
mod checks;
mod copier;
pub mod definition;
mod deleted_keys;
mod error;
pub mod feature;
mod follower;
mod groups;
mod mirror;
mod missed_markers;
mod offset_map;
pub mod offsets;
mod origin;
mod partition_copy;
pub mod permissions;
pub mod plan;
mod principals;
pub mod promote;
pub mod record_scan;
pub mod recovery;
mod returned_records;
pub mod runner;
pub mod selection;
mod source_writer;
pub mod status;
pub mod store;
pub mod switch_back;
mod topic_settings;

pub use backup::Controllers;
pub use error::MirrorError;
pub use mirror::Mirror;
