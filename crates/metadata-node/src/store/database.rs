//! The interface between the store and a database: plain rows and steps. The writer merges and
//! orders them, and the session handles errors.

use std::{future::Future, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde_json::value::RawValue;

use super::{
    Backend, HistoryEntry, HistoryQuery, LogPosition, LogRow, OpenError, SnapshotRecord, StoreError,
    TermRenumbering, VoteRecord,
};

/// The write connection to a database.
///
/// The steps between `begin` and `commit` take effect together or not at all. After `commit` or
/// `run_alone` has returned `Ok`, they are durable, and so is everything that they could see. This
/// also holds for a transaction without steps. After an error, the outcome is unknown. Each
/// transaction checks that this process still owns the database.
pub(super) trait Database: Send + 'static {
    fn backend(&self) -> Backend;

    /// Starts a transaction.
    fn begin(&mut self) -> impl Future<Output = Result<(), DatabaseError>> + Send;

    /// Executes one step, and returns the number of affected rows. Outside a transaction, the step
    /// takes effect at once.
    fn run(&mut self, step: &Step) -> impl Future<Output = Result<u64, DatabaseError>> + Send;

    /// Makes the transaction durable.
    fn commit(&mut self) -> impl Future<Output = Result<(), DatabaseError>> + Send;

    /// Rolls back the transaction. An error appears again in the next one.
    fn rollback(&mut self) -> impl Future<Output = ()> + Send;

    /// Executes a single-step transaction. Implementations can override this with a faster version.
    fn run_alone(&mut self, step: &Step) -> impl Future<Output = Result<u64, DatabaseError>> + Send {
        async {
            self.begin().await?;
            let rows = self.run(step).await?;
            self.commit().await?;
            Ok(rows)
        }
    }

    /// Checks the settings that can change at any time, and reads the state within the transaction.
    /// The commit must then wait for the disk, even without any step.
    fn probe(&mut self) -> impl Future<Output = Result<DurableState, DatabaseError>> + Send;

    /// Restores the connection after [`DatabaseError::Lost`], and takes ownership again. On return,
    /// the old connection's transaction has ended.
    fn reconnect(&mut self) -> impl Future<Output = Result<(), DatabaseError>> + Send;

    /// Performs maintenance between transactions. `idle` is true if no operations are waiting.
    fn maintain(&mut self, idle: bool) -> impl Future<Output = Result<(), DatabaseError>> + Send;

    /// Whether there is enough space to write again after [`DatabaseError::Full`]. A database that
    /// cannot tell returns true, and the next transaction finds out.
    fn has_space(&self) -> impl Future<Output = bool> + Send {
        std::future::ready(true)
    }

    fn close(self) -> impl Future<Output = ()> + Send;
}

/// Reads through separate connections, so that readers and the writer never wait for each other.
pub(super) trait Reader: Send + Sync + 'static {
    /// Returns the entries `from..to`, at most `limit`, oldest first.
    fn log(&self, from: u64, to: u64, limit: usize) -> BoxFuture<'_, Result<Vec<LogRow>, DatabaseError>>;

    /// Returns metadata events.
    fn history<'a>(
        &'a self,
        query: &'a HistoryQuery,
    ) -> BoxFuture<'a, Result<Vec<HistoryEntry>, DatabaseError>>;

    /// Returns the head of the current complete snapshot, if any.
    fn snapshot(&self) -> BoxFuture<'_, Result<Option<SnapshotHead>, DatabaseError>>;

    /// Returns one chunk of a snapshot.
    fn chunk(&self, id: i64, seq: i64) -> BoxFuture<'_, Result<Option<Vec<u8>>, DatabaseError>>;

    /// Asks the server about a call of the writer that has not returned. If the server has been
    /// waiting for the writer for longer than `idle_max`, their connection is broken.
    fn inspect_writer(&self, idle_max: Duration) -> BoxFuture<'_, WriterActivity>;

    fn close(&self) -> BoxFuture<'_, ()>;
}

/// Why a call of the writer has not returned.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WriterActivity {
    /// The server is working on it, or the reason is unknown.
    Busy,
    /// It can continue once this obstacle is gone.
    Blocked(String),
    /// It will never return.
    Disconnected,
}

#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum DatabaseError {
    /// The database is away, locked or read-only.
    #[error("{0}")]
    Lost(String),
    #[error("the disk is full: {0}")]
    Full(String),
    /// The server has rejected a login or a statement. At the start, this is probably a mistake in
    /// the configuration.
    #[error("{0}")]
    Rejected(String),
    /// The server is set up in a way that cannot work, or that can lose commits.
    #[error("{0}")]
    Unsuitable(String),
    /// The database does not contain what this process has committed.
    #[error("{0}")]
    Diverged(String),
    /// This process no longer owns the database.
    #[error("{0}")]
    Fenced(String),
    /// A row or a page has invalid contents.
    #[error("{0}")]
    Damaged(String),
    #[error("{0}")]
    Other(String),
}

impl DatabaseError {
    pub(super) fn disconnected() -> Self {
        Self::Lost("the connection is broken".to_owned())
    }

    /// Whether a running node waits until the server or its administrator ends this condition.
    pub(super) fn can_pass(&self) -> bool {
        matches!(self, Self::Lost(_) | Self::Full(_) | Self::Rejected(_) | Self::Unsuitable(_))
    }

    /// Converts the error into the type that the rest of the node sees.
    pub(super) fn into_store_error(self, backend: Backend) -> StoreError {
        match self {
            Self::Fenced(holder) => StoreError::Fenced { backend, holder },
            Self::Damaged(reason) => StoreError::Damaged { backend, reason },
            error => StoreError::Database { backend, reason: error.to_string() },
        }
    }
}

/// Converts an error that occurred while opening the database.
pub(super) fn open_error(url: &str, error: DatabaseError) -> OpenError {
    let url = url.to_owned();
    match error {
        DatabaseError::Damaged(reason) => OpenError::Damaged { url, reason },
        DatabaseError::Unsuitable(reason) => OpenError::Unsuitable { url, reason },
        DatabaseError::Lost(_) | DatabaseError::Full(_) => {
            OpenError::Unavailable { url, reason: error.to_string() }
        }
        error => OpenError::Database { url, reason: error.to_string() },
    }
}

/// The durable state, used to determine whether a transaction has taken effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct DurableState {
    pub(super) vote: Option<VoteRecord>,
    pub(super) purged: Option<LogPosition>,
    /// The last entry in `raft_log`.
    pub(super) last_row: Option<LogPosition>,
    pub(super) projected: Option<LogPosition>,
    /// The id of the complete snapshot.
    pub(super) snapshot_id: Option<i64>,
}

impl DurableState {
    /// Returns the highest term, and the index of the last entry in the log or in the snapshot.
    pub(super) fn extent(&self) -> LogPosition {
        let voted = LogPosition { term: self.vote.map_or(0, |vote| vote.term), index: 0 };
        [self.purged, self.last_row, self.projected].into_iter().flatten().fold(voted, |end, at| {
            LogPosition { term: end.term.max(at.term), index: end.index.max(at.index) }
        })
    }

    pub(super) fn describe_difference(&self, expected: &Self) -> String {
        let found = self.extent();
        let expected = expected.extent();
        if found == expected {
            return format!("it lacks what this node stored after entry {}", found.index);
        }
        format!(
            "it ends at entry {} in term {}, but this node had reached entry {} in term {}",
            found.index, found.term, expected.index, expected.term
        )
    }
}

/// A step of a transaction: one statement, or several if one statement cannot contain all rows.
#[derive(Debug, Clone)]
pub(super) enum Step {
    /// Stores the vote.
    Vote(VoteRecord),
    /// Deletes the entries after this index, or all entries if `None`.
    TruncateLog(Option<u64>),
    /// Stores the id under which the database takes part in Raft.
    SetRaftId(super::RaftId),
    /// Stores the evidence that the database has lost commits.
    RecordLoss(String),
    /// Renumbers forged terms.
    ResetTerms(TermRenumbering),
    AppendLog(Vec<LogRow>),
    /// Deletes the entries up to and including this position, and records it as purged.
    PurgeLog(LogPosition),
    /// Creates a snapshot that is not visible yet.
    StageSnapshot {
        id: i64,
        record: Box<SnapshotRecord>,
        bytes: i64,
        sha256: String,
    },
    /// Adds a chunk to a snapshot. A repeated chunk has no effect.
    SnapshotChunk {
        id: i64,
        seq: i64,
        data: Bytes,
    },
    /// Makes a snapshot visible, and deletes all earlier ones.
    CompleteSnapshot(i64),
    /// Deletes an unused snapshot.
    DropSnapshot(i64),
    /// Deletes all topics, partitions and brokers.
    ClearMetadata,
    /// Deletes topics and their partitions.
    DropTopics(Vec<String>),
    PutTopics(Vec<TopicRow>),
    /// Writes the settings of existing topics.
    PutConfigs(Vec<(String, String)>),
    PutPartitions(Vec<PartitionRow>),
    DropBrokers(Vec<i64>),
    PutBrokers(Vec<BrokerRow>),
    /// Writes the epoch and the status of existing brokers.
    PutStatuses(Vec<(i64, i64, &'static str)>),
    AddEvents(Vec<EventRow>),
    /// Deletes all but the newest events. The events of one version are deleted together.
    TrimEvents {
        kept: u32,
    },
    /// Updates the position of the projection. Affects one row if the position was `from`, and none
    /// otherwise.
    AdvanceProjection {
        from: Option<LogPosition>,
        to: LogPosition,
    },
}

impl Step {
    /// Whether the step can take seconds on a healthy database.
    pub(super) fn is_bulk(&self) -> bool {
        match self {
            Self::PutPartitions(rows) => rows.len() > 10_000,
            Self::ClearMetadata | Self::PurgeLog(_) | Self::TrimEvents { .. } => true,
            _ => false,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct TopicRow {
    pub(super) topic_name: String,
    pub(super) topic_id: String,
    pub(super) replication_factor: i64,
    /// A JSON object.
    pub(super) configs: String,
}

#[derive(Debug, Clone)]
pub(super) struct PartitionRow {
    pub(super) topic_name: Arc<str>,
    pub(super) partition: i64,
    pub(super) leader: Option<i64>,
    pub(super) leader_epoch: i64,
    pub(super) partition_epoch: i64,
    /// Broker ids, separated by commas. Each database adds its own brackets.
    pub(super) replicas: String,
    pub(super) isr: String,
    pub(super) eligible: String,
    pub(super) adding: String,
    /// `None`: the partition is not being reassigned.
    pub(super) target: Option<String>,
}

#[derive(Debug, Clone)]
pub(super) struct BrokerRow {
    pub(super) broker_id: i64,
    pub(super) broker_epoch: i64,
    pub(super) incarnation_id: String,
    pub(super) host: String,
    pub(super) port: i64,
    pub(super) kafka_port: Option<i64>,
    pub(super) rack: Option<String>,
    pub(super) status: &'static str,
    pub(super) directory_id: Option<String>,
    pub(super) disk_lost_at: Option<i64>,
}

/// A row of `metadata_events`.
#[derive(Debug, Clone)]
pub(super) struct EventRow {
    pub(super) version: i64,
    pub(super) seq: i64,
    pub(super) time_ms: i64,
    pub(super) author: Arc<str>,
    pub(super) request_id: Option<String>,
    pub(super) kind: &'static str,
    pub(super) subject: String,
    pub(super) before: Option<String>,
    pub(super) after: Option<String>,
}

/// A row of `raft_snapshot`.
#[derive(Debug, Clone)]
pub(super) struct SnapshotHead {
    pub(super) id: i64,
    pub(super) record: SnapshotRecord,
    pub(super) bytes: i64,
    pub(super) sha256: String,
}

/// Converts a text column into JSON.
pub(super) fn json_column(
    text: String,
    column: impl std::fmt::Display,
) -> Result<Box<RawValue>, DatabaseError> {
    RawValue::from_string(text)
        .map_err(|error| DatabaseError::Damaged(format!("{column} is not valid JSON: {error}")))
}

/// Converts an index, a term or an id to a column value.
///
/// # Errors
/// Fails above 2^63 - 1, which no log reaches.
pub(super) fn to_column(number: u64) -> Result<i64, DatabaseError> {
    i64::try_from(number)
        .map_err(|_| DatabaseError::Other(format!("{number} is too large; the maximum is {}", i64::MAX)))
}

/// Converts a column value to an index, a term or an id.
pub(super) fn from_column(number: i64, column: impl std::fmt::Display) -> Result<u64, DatabaseError> {
    u64::try_from(number)
        .map_err(|_| DatabaseError::Damaged(format!("{column} is {number}; it must not be negative")))
}
