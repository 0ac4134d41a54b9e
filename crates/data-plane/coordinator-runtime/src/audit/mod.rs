//! The audit log: the topic `__audit` with one partition.
//!
//! ```text
//!  logins, refused requests of all processes ── AuditLog::append ──┐
//!                                                                  ├── AuditWriter ──> __audit-0
//!  history of the metadata on the metadata nodes ── changes ───────┘
//! ```
//!
//! The leader of the partition is the only writer. The key of each record is the metadata version
//! up to which all changes are in the log. A new leader reads the last record to find out where to
//! resume.
//!
//! - [`log`]: [`AuditLog`] passes entries to the writer.
//! - [`writer`]: the task that appends them.
//! - [`changes`]: reads changes from the metadata nodes. [`position`] finds the first missing one.
//! - [`topic`]: creates the topic.

mod changes;
mod log;
mod position;
mod topic;
mod writer;

pub use self::{log::AuditLog, writer::AuditWriter};
