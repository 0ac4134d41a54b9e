//! Errors from opening or using a database.

use common::{ClusterId, NodeId};

use super::Backend;

/// Why the database was not opened. Each message explains how to fix the problem.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The URL does not specify a usable database.
    #[error(
        "database `{url}`: {reason}; write `sqlite:PATH` or `postgres://USER:PASSWORD@HOST:PORT/DATABASE`"
    )]
    BadUrl {
        /// The URL, without its password.
        url: String,
        reason: String,
    },
    /// The connection would leave this machine without encryption or without a verified server.
    #[error(
        "database `{url}` is on another machine, and `security.mode` is `required`: add \
         `?sslmode=verify-full&sslrootcert=/path/ca.crt` to the URL, with the CA of the database server"
    )]
    Unverified {
        /// The URL, without its password.
        url: String,
    },
    /// The database is away, locked, full or read-only. A later attempt can succeed.
    #[error("database `{url}` is unavailable: {reason}")]
    Unavailable {
        /// The URL, without its password.
        url: String,
        reason: String,
    },
    #[error(
        "database `{url}` belongs to cluster `{found}`, but this node belongs to cluster `{expected}`: \
         set this node's `database` to its own database, or `clusterId` to `{found}`"
    )]
    OtherCluster {
        /// The URL, without its password.
        url: String,
        /// The cluster that the database belongs to.
        found: ClusterId,
        /// The cluster of this node.
        expected: ClusterId,
    },
    #[error(
        "database `{url}` belongs to node {found}, but this is node {expected}: each metadata node needs a \
         database of its own"
    )]
    OtherNode {
        /// The URL, without its password.
        url: String,
        /// The node that the database belongs to.
        found: NodeId,
        expected: NodeId,
    },
    /// A newer release wrote the database.
    #[error(
        "database `{url}` has schema version {found}; this version supports at most {known}: \
         start the version that wrote the database, or a newer one"
    )]
    NewerSchema {
        /// The URL, without its password.
        url: String,
        /// The schema version of the database.
        found: i64,
        /// The newest schema version that this release supports.
        known: i64,
    },
    /// The database is set up in a way that cannot work, or that can lose acknowledged commits.
    #[error("database `{url}`: {reason}")]
    Unsuitable {
        /// The URL, without its password.
        url: String,
        reason: String,
    },
    #[error("database `{url}` is already in use by {holder}: two processes must not share a Raft log")]
    InUse {
        /// The URL, without its password.
        url: String,
        /// The process that is using the database, if known.
        holder: String,
    },
    /// The database has invalid contents.
    #[error(
        "database `{url}` is damaged: {reason}; start this node with an empty database, and run \
         `dmq raft members replace` with its id"
    )]
    Damaged {
        /// The URL, without its password.
        url: String,
        reason: String,
    },
    /// The database must already exist, but does not.
    #[error("database `{url}` does not exist, or is not the database of a metadata node")]
    Missing {
        /// The URL, without its password.
        url: String,
    },
    /// Any other database error.
    #[error("database `{url}`: {reason}")]
    Database {
        /// The URL, without its password.
        url: String,
        /// The error returned by the database.
        reason: String,
    },
}

/// An error from an open database. After the first error, the writer stops: nothing is
/// acknowledged, and the node must exit and restart from the durable state. An unavailable database
/// causes no error: the writer waits for it.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// Another process has taken over the database.
    #[error("{}: the database was taken over by {holder}", backend.name())]
    Fenced {
        /// The kind of the database.
        backend: Backend,
        /// The process that has taken it over, if known.
        holder: String,
    },
    /// A row has invalid contents.
    #[error("{}: damaged row: {reason}", backend.name())]
    Damaged {
        /// The kind of the database.
        backend: Backend,
        /// The row, and what is wrong with it.
        reason: String,
    },
    /// Any other database error.
    #[error("{}: {reason}", backend.name())]
    Database {
        /// The kind of the database.
        backend: Backend,
        /// The error returned by the database.
        reason: String,
    },
    /// The writer has ended.
    #[error("the store is closed")]
    Closed,
    /// The caller violated a rule of the log; nothing was written.
    #[error("{0}")]
    Misuse(String),
}

impl From<StoreError> for std::io::Error {
    fn from(error: StoreError) -> Self {
        let kind = match &error {
            StoreError::Damaged { .. } => std::io::ErrorKind::InvalidData,
            StoreError::Misuse(_) => std::io::ErrorKind::InvalidInput,
            StoreError::Fenced { .. } | StoreError::Database { .. } | StoreError::Closed => {
                std::io::ErrorKind::Other
            }
        };
        Self::new(kind, error)
    }
}
