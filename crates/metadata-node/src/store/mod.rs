//! The storage of a metadata node: Raft's log, votes and snapshots, and the SQL projection of the
//! metadata. It uses SQLite or Postgres; other modules do not know which. `OVERVIEW.md` in this
//! directory explains why no acknowledged write is lost.
//!
//! - `handle`: [`Store`], the interface for the rest of the node; `snapshot`: its snapshots.
//! - `writer`: the only task that writes. It merges waiting operations into one transaction
//!   (`batch`).
//! - `session`: commits them, and decides whether the node works, waits or is refused.
//! - `tail`: the end of the log in memory, readable before it is durable.
//! - `projection`: converts metadata events into rows.
//! - `database`: the trait that `sqlite`, `postgres` and `memory` (for tests and simulations)
//!   implement, and its rows; `common_sql`: shared SQL.
//! - `records`: log entries, votes, snapshots and history as plain types, without types of
//!   openraft; `raft_id`: the identity of a database in Raft.

mod batch;
mod common_sql;
mod config;
mod database;
mod error;
mod handle;
pub(crate) mod memory;
mod metrics;
mod postgres;
mod projection;
mod raft_id;
mod records;
mod session;
mod snapshot;
mod sqlite;
mod tail;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use batch::{Completion, WriteOp};
pub(crate) use session::{LOST_COMMITS_REMEDY, STALL, SessionState};
pub(crate) use tail::Tail;

pub use config::{Backend, StoreConfig, check_encryption};
pub use error::{OpenError, StoreError};
pub use handle::{OpenedDatabase, Store, StoreWriter};
pub use metrics::{StoreGauges, StoreObserver};
pub use postgres::{PostgresServer, PostgresServerError};
pub use projection::ProjectionImage;
pub use raft_id::RaftId;
pub use records::{
    AppliedEntry, EntryKind, HistoryEntry, HistoryQuery, LogPosition, LogRow, SnapshotRecord,
    TermRenumbering, VoteRecord,
};
