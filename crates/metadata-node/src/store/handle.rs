//! [`Store`]: the storage interface for the rest of the node.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use settings::services_json::redact_url;
use tokio::sync::{Mutex, mpsc, watch};
use uuid::Uuid;

use super::{
    AppliedEntry, Backend, HistoryEntry, HistoryQuery, LogPosition, LogRow, OpenError, StoreConfig,
    StoreError, StoreGauges, StoreObserver, VoteRecord,
    batch::WriteOp,
    config::DatabaseUrl,
    database::{Database, DatabaseError, DurableState, Reader, open_error},
    postgres,
    retry::read_with_retries,
    sqlite,
    writer::{Writer, WriterParts},
};

/// The maximum number of operations in the writer's queue. Further operations wait for space.
const QUEUE_MAX: usize = 1024;

/// An open database. Cheap to clone; all clones share one database.
#[derive(Clone)]
pub struct Store {
    pub(super) inner: Arc<StoreInner>,
}

pub(super) struct StoreInner {
    backend: Backend,
    queue: mpsc::Sender<WriteOp>,
    pub(super) reader: Box<dyn Reader>,
    reconnect_timeout: Duration,
    gauges: Arc<StoreGauges>,
    failed: watch::Receiver<Option<StoreError>>,
    full: watch::Receiver<Option<String>>,
    /// Held while a snapshot is stored or read, because chunks of several snapshots must not mix.
    pub(super) snapshot: Mutex<()>,
    pub(super) snapshot_id: AtomicI64,
}

/// The contents of a database at the time it was opened.
#[derive(Debug, Clone)]
pub struct OpenedDatabase {
    /// SQLite or Postgres.
    pub backend: Backend,
    /// The random id of the database, which never changes. A node that returns with a different id
    /// has lost its log and its vote.
    pub storage_id: Uuid,
    /// The id under which this database takes part in Raft.
    pub raft_id: super::RaftId,
    /// Whether the database was just created.
    pub is_new: bool,
    /// The number of times that the database has been opened, including this time.
    pub starts: u64,
    /// The last vote.
    pub vote: Option<VoteRecord>,
    /// The last purged entry.
    pub purged: Option<LogPosition>,
    /// The index of the first entry, or of the next one if the log is empty.
    pub first_index: u64,
    /// The last entry, or `purged` if the log is empty.
    pub last_log: Option<LogPosition>,
    /// The last entry whose changes are in the projection. It was applied, so it is committed. It
    /// is never behind the snapshot.
    pub projected: Option<LogPosition>,
    /// The `system_identifier` of the Postgres server. Two voters on one server fail together.
    pub server_id: Option<u64>,
}

impl OpenedDatabase {
    /// Returns the highest term found in the vote or the log.
    pub fn highest_term(&self) -> u64 {
        let vote = self.vote.map_or(0, |vote| vote.term);
        [self.purged, self.last_log, self.projected]
            .into_iter()
            .flatten()
            .fold(vote, |term, at| term.max(at.term))
    }

    /// Returns the index of the last entry in the log or in the snapshot.
    pub fn last_index(&self) -> u64 {
        [self.last_log, self.projected].into_iter().flatten().map(|at| at.index).max().unwrap_or(0)
    }
}

/// The writer task. The node must exit if this task fails.
pub struct StoreWriter {
    run: Pin<Box<dyn Future<Output = Result<(), StoreError>> + Send>>,
}

impl StoreWriter {
    /// Writes until [`Store::close`] is called or every [`Store`] is dropped, and then writes the
    /// remaining operations. After an error, the node must exit and restart from the durable state.
    pub async fn run(self) -> Result<(), StoreError> {
        self.run.await
    }
}

/// The parts of a database that was just opened.
pub(super) struct DatabaseParts<D> {
    pub(super) database: D,
    pub(super) reader: Box<dyn Reader>,
    pub(super) raft_id: super::RaftId,
    pub(super) storage_id: String,
    pub(super) is_new: bool,
    pub(super) starts: i64,
    pub(super) durable: DurableState,
    pub(super) first_index: u64,
    pub(super) snapshot_id_max: i64,
    pub(super) server_id: Option<u64>,
}

impl Store {
    /// Opens, migrates and locks a database. Waits at most [`StoreConfig::connect_timeout`] for the
    /// database to become available.
    pub fn open(
        mut config: StoreConfig,
        observer: Arc<dyn StoreObserver>,
    ) -> BoxFuture<'static, Result<(Self, StoreWriter, OpenedDatabase), OpenError>> {
        Box::pin(async move {
            match DatabaseUrl::parse(&config.database)? {
                DatabaseUrl::Sqlite(url) => {
                    // Reconnecting does not help with a local file, so the writer waits no matter
                    // how slow the disk is.
                    config.commit_timeout = Duration::MAX;
                    let parts = sqlite::open(&config, &url).await?;
                    Self::start(parts, config, observer).await
                }
                DatabaseUrl::Postgres(connect) => {
                    let url = redact_url(&config.database);
                    let parts = postgres::open(&config, *connect, &url).await?;
                    Self::start(parts, config, observer).await
                }
            }
        })
    }

    /// Starts a store on an open database.
    pub(super) async fn start<D: Database>(
        parts: DatabaseParts<D>,
        config: StoreConfig,
        observer: Arc<dyn StoreObserver>,
    ) -> Result<(Self, StoreWriter, OpenedDatabase), OpenError> {
        let url = redact_url(&config.database);
        let damaged = |reason: String| OpenError::Damaged { url: url.clone(), reason };
        let storage_id = parts.storage_id.parse();
        let storage_id = storage_id.map_err(|_| {
            damaged(format!("raft_node.storage_id is not a valid UUID: `{}`", parts.storage_id))
        })?;
        let (reader, reconnect_timeout) = (parts.reader, config.reconnect_timeout);
        let snapshot = read_with_retries(reconnect_timeout, || reader.snapshot()).await;
        let snapshot = snapshot.map_err(|error| open_error(&url, error))?;
        let snapshot_last = snapshot.and_then(|head| head.record.last);
        let index = |at: Option<LogPosition>| at.map(|at| at.index);
        let durable = parts.durable;
        if index(snapshot_last) > index(durable.projected) {
            let reason = format!(
                "the projection ends at {:?}, before the snapshot at {snapshot_last:?}",
                durable.projected
            );
            return Err(damaged(reason));
        }
        let backend = parts.database.backend();
        let (queue, receiver) = mpsc::channel(QUEUE_MAX);
        let (failed, failed_watch) = watch::channel(None);
        let (full, full_watch) = watch::channel(None);
        let gauges = Arc::new(StoreGauges::default());
        gauges.projected_index.store(index(durable.projected).unwrap_or(0), Ordering::Relaxed);
        let writer = Writer::new(WriterParts {
            database: parts.database,
            queue: receiver,
            config,
            gauges: Arc::clone(&gauges),
            observer,
            failed,
            full,
            durable,
            snapshot_last,
        });
        let opened = OpenedDatabase {
            backend,
            storage_id,
            raft_id: parts.raft_id,
            is_new: parts.is_new,
            starts: u64::try_from(parts.starts).unwrap_or(0),
            vote: durable.vote,
            purged: durable.purged,
            first_index: parts.first_index,
            last_log: durable.last_row.or(durable.purged),
            projected: durable.projected,
            server_id: parts.server_id,
        };
        let inner = StoreInner {
            backend,
            queue,
            reader,
            reconnect_timeout,
            gauges,
            failed: failed_watch,
            full: full_watch,
            snapshot: Mutex::new(()),
            snapshot_id: AtomicI64::new(parts.snapshot_id_max),
        };
        Ok((Self { inner: Arc::new(inner) }, StoreWriter { run: Box::pin(writer.run()) }, opened))
    }

    /// Returns the kind of the database.
    pub fn backend(&self) -> Backend {
        self.inner.backend
    }

    /// Appends entries after the last one. They are durable on return. Raft itself does not wait
    /// for durability; see `raft::log_store`.
    pub async fn append(&self, rows: Vec<LogRow>) -> Result<(), StoreError> {
        self.execute(|done| WriteOp::Append(rows, done)).await
    }

    /// Queues applied entries, in order, for the projection. Their rows are written within
    /// [`StoreConfig::projection_delay`]. Entries that the projection already has are skipped, so a
    /// restarted node may pass them again. This call waits only if the writer is far behind.
    pub async fn project(&self, entries: Vec<AppliedEntry>) -> Result<(), StoreError> {
        self.enqueue(WriteOp::Project(entries)).await
    }

    /// Returns metadata events. They include all entries that were passed to [`Self::project`]
    /// before the call, unless the disk is full.
    pub async fn history(&self, query: HistoryQuery) -> Result<Vec<HistoryEntry>, StoreError> {
        let mut full = self.watch_full();
        tokio::select! {
            flushed = self.flush() => flushed?,
            // While the writer waits for space, the durable events can still be read.
            _ = full.wait_for(Option::is_some) => {}
        }
        self.inner.reader.history(&query).await.map_err(|error| self.read_error(error))
    }

    /// Returns durable log entries from index `from`, at most `limit`, oldest first.
    pub async fn log(&self, from: u64, limit: usize) -> Result<Vec<LogRow>, StoreError> {
        self.log_range(from, u64::MAX, limit).await
    }

    /// Returns the durable log entries `from..to`, at most `limit`, oldest first.
    pub(crate) async fn log_range(
        &self,
        from: u64,
        to: u64,
        limit: usize,
    ) -> Result<Vec<LogRow>, StoreError> {
        self.read(|| self.inner.reader.log(from, to, limit)).await
    }

    /// Waits until the changes of all queued entries are durable in the projection.
    pub async fn flush(&self) -> Result<(), StoreError> {
        self.execute(WriteOp::Flush).await
    }

    /// Writes all queued operations, ends the writer, and releases the database for other
    /// processes. After that, nothing can be read or written.
    pub async fn close(&self) -> Result<(), StoreError> {
        // Close the readers first: SQLite's last connection cleans up, and only the writer's
        // connection may do that.
        self.inner.reader.close().await;
        self.execute(WriteOp::Close).await
    }

    pub fn gauges(&self) -> &StoreGauges {
        &self.inner.gauges
    }

    /// Watches whether the store has failed. The value is the final error.
    pub fn watch_failure(&self) -> watch::Receiver<Option<StoreError>> {
        self.inner.failed.clone()
    }

    /// Whether the disk is full. The writer then retries its transaction until there is space.
    pub fn is_full(&self) -> bool {
        self.inner.full.borrow().is_some()
    }

    /// Watches [`Self::is_full`]. The value is the database's error message.
    pub fn watch_full(&self) -> watch::Receiver<Option<String>> {
        self.inner.full.clone()
    }

    /// Queues an operation. The operations of one caller keep their order.
    pub(crate) async fn enqueue(&self, op: WriteOp) -> Result<(), StoreError> {
        // Increment before sending, so that the counter never drops below zero.
        self.inner.gauges.queued.fetch_add(1, Ordering::Relaxed);
        if self.inner.queue.send(op).await.is_err() {
            self.inner.gauges.queued.fetch_sub(1, Ordering::Relaxed);
            return Err(self.inner.failed.borrow().clone().unwrap_or(StoreError::Closed));
        }
        Ok(())
    }

    /// Runs a read that Raft needs. It waits for the database for as long as the writer does.
    pub(super) async fn read<'a, T>(
        &self,
        read: impl Fn() -> BoxFuture<'a, Result<T, DatabaseError>>,
    ) -> Result<T, StoreError> {
        read_with_retries(self.inner.reconnect_timeout, read).await.map_err(|error| self.read_error(error))
    }

    fn read_error(&self, error: DatabaseError) -> StoreError {
        error.into_store_error(self.inner.backend)
    }
}
