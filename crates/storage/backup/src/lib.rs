//! Backups of a cluster: records, settings, users and group offsets at one point in time.
//!
//! | module | contents |
//! |---|---|
//! | [`manifest`] | the description of a backup, which is written last |
//! | `names` | the names of all objects, which tell them from the files of other programs |
//! | `ages` | keeps a wrong clock from expiring backups |
//! | [`cut`] | finds the end of the backup in each partition without stopping writes |
//! | `compaction_pause` | keeps compaction from removing records below the cut |
//! | [`copy`] | copies the new records of a partition |
//! | [`defaults`] | keeps the defaults of another cluster from deleting copied records |
//! | `keys` | copies and restores the key-value store |
//! | [`import`] | sends record batches to a topic, where they keep their offsets |
//! | [`feature`] | the trait through which features export, check and import their state |
//! | [`create`], [`verify`], [`expire`], [`restore`] | the operations of `dmq backup` |
//!
//! The source can be any cluster that implements the Kafka protocol. `OVERVIEW.md` describes the
//! rules and the failures that they prevent. `docs/operate/backup.md` is the guide for operators.

mod ages;
mod compaction_pause;
mod controllers;
pub mod copy;
pub mod create;
pub mod cut;
pub mod defaults;
mod encryption;
mod error;
pub mod expire;
pub mod feature;
pub mod gaps;
#[cfg(test)]
mod golden;
pub mod group_offsets;
pub mod import;
mod keys;
pub mod manifest;
mod names;
pub mod replicas;
pub mod restore;
mod state_topics;
pub mod verify;

use futures_util::future::LocalBoxFuture;

pub use controllers::Controllers;
pub use encryption::MetadataKey;
pub use error::BackupError;
pub use keys::is_internal_key;
pub use state_topics::{StateTopic, TopicRole, is_internal_topic};

/// A boxed backup operation. Boxing compiles the future in this crate rather than in the binary.
pub type BackupTask<'a, T> = LocalBoxFuture<'a, Result<T, BackupError>>;
