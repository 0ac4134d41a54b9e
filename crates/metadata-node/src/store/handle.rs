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
use tokio::{
    sync::{Mutex, mpsc, watch},
    time::{Instant, sleep, timeout},
};
use uuid::Uuid;

use super::{
    AppliedEntry, Backend, HistoryEntry, HistoryQuery, LogPosition, LogRow, OpenError, StoreConfig,
    StoreError, StoreGauges, StoreObserver, VoteRecord,
    batch::WriteOp,
    common_sql::NodeRow,
    config::DatabaseUrl,
    database::{Database, DatabaseError, DurableState, Reader, open_error},
    postgres,
    session::{RETRY_BACK_OFF, Session, SessionState, Watchdog},
    sqlite,
    writer::{Writer, WriterParts},
};

/// The maximum number of operations in the writer's queue. Further operations wait for space.
const QUEUE_MAX: usize = 1024;
/// The time limit of one attempt to read.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// An open database. Cheap to clone; all clones share one database.
#[derive(Clone)]
pub struct Store {
    pub(super) inner: Arc<StoreInner>,
}

pub(super) struct StoreInner {
    backend: Backend,
    queue: mpsc::Sender<WriteOp>,
    pub(super) reader: Arc<dyn Reader>,
    gauges: Arc<StoreGauges>,
    failed: watch::Receiver<Option<StoreError>>,
    session: watch::Receiver<SessionState>,
    durable: watch::Receiver<DurableState>,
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
    /// The highest term in the vote or the log.
    pub highest_term: u64,
    /// The evidence of an earlier process that this database has lost commits.
    pub lost_commits: Option<String>,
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
    pub(super) reader: Arc<dyn Reader>,
    pub(super) node: NodeRow,
    pub(super) is_new: bool,
    pub(super) durable: DurableState,
    pub(super) first_index: u64,
    pub(super) snapshot_id_max: i64,
    pub(super) server_id: Option<u64>,
}

impl Store {
    /// Opens, migrates and locks a database. Does not wait for one that is unavailable.
    pub fn open(
        config: StoreConfig,
        observer: Arc<dyn StoreObserver>,
    ) -> BoxFuture<'static, Result<(Self, StoreWriter, OpenedDatabase), OpenError>> {
        Box::pin(async move {
            match DatabaseUrl::parse(&config.database)? {
                DatabaseUrl::Sqlite(url) => {
                    let parts = sqlite::open(&config, &url).await?;
                    Self::start(parts, config, observer).await
                }
                DatabaseUrl::Postgres(url) => {
                    let parts = Box::pin(postgres::open(&config, url, &redact_url(&config.database))).await?;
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
        let storage_id = parts.node.storage_id.parse();
        let storage_id = storage_id.map_err(|_| {
            damaged(format!("raft_node.storage_id is not a valid UUID: `{}`", parts.node.storage_id))
        })?;
        let reader = parts.reader;
        let snapshot = read_once(reader.snapshot()).await;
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
        let (state, state_watch) = watch::channel(SessionState::Working);
        let (proven, proven_watch) = watch::channel(durable);
        let gauges = Arc::new(StoreGauges::default());
        gauges.projected_index.store(index(durable.projected).unwrap_or(0), Ordering::Relaxed);
        let session = Session {
            database: parts.database,
            watchdog: Watchdog {
                backend,
                reader: Arc::clone(&reader),
                state,
                previous_duration: Duration::ZERO,
            },
            observer,
            gauges: Arc::clone(&gauges),
            durable: proven,
            probe_interval: config.probe_interval,
            next_probe: Instant::now() + config.probe_interval,
        };
        let writer = Writer::new(WriterParts {
            session,
            queue: receiver,
            config,
            gauges: Arc::clone(&gauges),
            failed,
            snapshot_last,
        });
        let opened = OpenedDatabase {
            backend,
            storage_id,
            raft_id: parts.node.raft_id(),
            is_new: parts.is_new,
            starts: u64::try_from(parts.node.owner_epoch).unwrap_or(0),
            vote: durable.vote,
            purged: durable.purged,
            first_index: parts.first_index,
            last_log: durable.last_row.or(durable.purged),
            projected: durable.projected,
            server_id: parts.server_id,
            highest_term: durable.extent().term,
            lost_commits: parts.node.lost_commits,
        };
        let inner = StoreInner {
            backend,
            queue,
            reader,
            gauges,
            failed: failed_watch,
            session: state_watch,
            durable: proven_watch,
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
    /// before the call, unless the database accepts no writes.
    pub async fn history(&self, query: HistoryQuery) -> Result<Vec<HistoryEntry>, StoreError> {
        tokio::select! {
            biased;
            () = self.stopped_working() => {}
            flushed = self.flush() => flushed?,
        }
        read_once(self.inner.reader.history(&query)).await.map_err(|error| self.read_error(error))
    }

    /// Returns durable log entries from index `from`, at most `limit`, oldest first.
    pub async fn log(&self, from: u64, limit: usize) -> Result<Vec<LogRow>, StoreError> {
        read_once(self.inner.reader.log(from, u64::MAX, limit)).await.map_err(|error| self.read_error(error))
    }

    /// Returns the durable log entries `from..to`, at most `limit`, oldest first. Waits for a
    /// database that is unavailable.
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

    /// Whether the database accepts writes.
    pub(crate) fn is_working(&self) -> bool {
        self.inner.session.borrow().is_working()
    }

    /// Returns a sentence for users if the database accepts no writes.
    pub(crate) fn problem(&self) -> Option<String> {
        let state = self.inner.session.borrow();
        (!state.is_working()).then(|| state.to_string())
    }

    /// The channel closes when the writer ends.
    pub(crate) fn watch_session(&self) -> watch::Receiver<SessionState> {
        self.inner.session.clone()
    }

    /// Waits until the session is waiting or refused. The future does not keep the store open.
    pub(crate) fn stopped_working(&self) -> impl Future<Output = ()> + use<> {
        let mut session = self.watch_session();
        async move {
            if session.wait_for(|state| !state.is_working()).await.is_err() {
                std::future::pending().await
            }
        }
    }

    /// Returns the highest durable term and index. The node has acknowledged nothing beyond them.
    pub(crate) fn durable_extent(&self) -> LogPosition {
        self.inner.durable.borrow().extent()
    }

    /// Records evidence from another node that the database has lost commits, and waits until the
    /// session is refused or the writer has ended.
    pub(crate) async fn refuse(&self, evidence: String) {
        if self.enqueue(WriteOp::Refuse(evidence)).await.is_ok() {
            let _ = self.watch_session().wait_for(SessionState::is_refused).await;
        }
    }

    /// Queues an operation. The operations of one caller keep their order.
    pub(crate) async fn enqueue(&self, op: WriteOp) -> Result<(), StoreError> {
        // The caller can be canceled while the queue is full, so count only after that wait.
        let Ok(permit) = self.inner.queue.reserve().await else {
            return Err(self.inner.failed.borrow().clone().unwrap_or(StoreError::Closed));
        };
        self.inner.gauges.queued.fetch_add(1, Ordering::Relaxed);
        permit.send(op);
        Ok(())
    }

    /// Runs a read that Raft needs. It waits for the database for as long as the writer does.
    pub(super) async fn read<'a, T>(
        &self,
        read: impl Fn() -> BoxFuture<'a, Result<T, DatabaseError>>,
    ) -> Result<T, StoreError> {
        let mut failures: u32 = 0;
        loop {
            // Entries that are missing from a refused database would end the node.
            let _ = self.watch_session().wait_for(|state| !state.is_refused()).await;
            match read_once(read()).await {
                Err(error) if error.can_pass() && !self.inner.queue.is_closed() => {
                    failures = failures.saturating_add(1);
                    if failures.is_power_of_two() {
                        tracing::warn!(event = "store_read_failed", failures, %error, "repeating a read");
                    }
                    sleep(RETRY_BACK_OFF.pause(failures)).await;
                }
                result => return result.map_err(|error| self.read_error(error)),
            }
        }
    }

    fn read_error(&self, error: DatabaseError) -> StoreError {
        error.into_store_error(self.inner.backend)
    }
}

async fn read_once<T>(read: BoxFuture<'_, Result<T, DatabaseError>>) -> Result<T, DatabaseError> {
    let late = |_| DatabaseError::Lost(format!("no response within {READ_TIMEOUT:?}"));
    timeout(READ_TIMEOUT, read).await.map_err(late)?
}
