//! The directories of the replicas that are assigned to this broker. The log engine owns their
//! content.
//!
//! ```text
//! <data dir>/
//!   meta.properties, ...                the files of the crate `data-dirs`
//!   high-watermarks                     stored high watermarks, see `durability`
//!   journal/                            recent small appends of all replicas
//!   orders-0/                           partition 0 of topic `orders`
//!     partition.metadata                the ids of the log and the topic
//!   orders-1.<uuid>-delete/             the topic was deleted; removed after a grace period
//!   orders-2.<uuid>-stray/              displaced by another topic `orders`; an operator decides
//! ```
//!
//! With several data directories, each replica is in one of them. `log_dirs` lists them for Kafka
//! clients, which can move replicas between them (`mover`).
//!
//! # Failed disks
//! A data directory can be missing at startup or fail later (`disk_check`). In both cases, its
//! replicas leave the ISR, and `reconciler` recreates them in another directory as soon as the
//! controllers and leaders no longer rely on them.
//!
//! # When data is removed
//! Data is removed only if the deletion of exactly this topic id was **committed**. A topic's
//! absence from the metadata is not sufficient. A broker learns about a deletion in one of two
//! ways:
//! - The `TOPIC_DELETED` event is among the deltas that it pulls.
//! - After a long absence, it gets a full image without the topic. It then requests the history of
//!   the topic from the controllers, and needs a `TOPIC_DELETED` event with this topic id.
//!   Otherwise the directory stays, counts in `dmq_broker_stray_replicas`, and is checked again
//!   later.
//!
//! Removal is a rename to `-delete`. The data is deleted after `file.delete.delay.ms`, but not
//! while the topic can be restored. If it is restored, the directory is renamed back.
//!
//! # Recovery of the metadata
//! `stored_logs` lists all logs, even without metadata. The controllers then assign each replica to
//! the broker that has its log, so that recovering from metadata that predates a move deletes
//! nothing.
//!
//! # Crashes
//! A directory has no data before its `partition.metadata` is complete. A directory without this
//! file and without records is therefore reused; `replica_dirs/evidence.rs` decides about others.
//! New directories are synced before a log is opened in them. Renames need not be durable: if a
//! crash undoes one, the next start finds a replica whose topic was deleted.

mod disk_check;
mod history;
mod listing;
mod log_copy;
mod log_dirs;
mod mover;
mod names;
mod reconciler;
mod replica_dirs;
mod roots;
mod stored_logs;
#[cfg(test)]
mod tests;
mod unused_logs;

pub use disk_check::DiskCheck;
pub(crate) use history::has_event;
pub use log_dirs::{LogDir, LogDirs, ReplicaMove};
pub use mover::ReplicaMover;
pub use reconciler::{DirectoryMonitor, DirectoryOptions, DirectoryReconciler, DirectoryStatus};
pub(crate) use replica_dirs::FEW_LOGS;
pub use replica_dirs::ReplicaDirs;
pub use stored_logs::{StoredLogs, stored_logs};
pub(crate) use unused_logs::read_log_id;
