//! [`MemoryDatabase`], its connections and its faults.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::future::{BoxFuture, ready};
use runtime::clock;
use tokio::time::sleep;
use uuid::Uuid;

use super::tables::Tables;
use crate::store::{
    Backend, HistoryEntry, HistoryQuery, LogRow, OpenError, OpenedDatabase, Store, StoreConfig,
    StoreObserver, StoreWriter,
    common_sql::{NodeRow, check_extent, check_identity},
    database::{
        Database, DatabaseError, DurableState, Reader, SnapshotHead, Step, WriterActivity, open_error,
    },
    handle::DatabaseParts,
};

/// A database in memory. Clones share its contents, which survive when a process closes it.
#[derive(Debug, Clone, Default)]
pub struct MemoryDatabase {
    contents: Arc<Mutex<Contents>>,
}

#[derive(Debug, Clone, Default)]
struct Contents {
    /// The owner. `None` until the database is opened for the first time.
    node: Option<NodeRow>,
    /// The visible rows.
    tables: Tables,
    /// The rows that survive a failover, if some visible ones would not.
    replicated: Option<Tables>,
    /// Whether the writer has to reconnect.
    is_broken: bool,
    /// The `owner_epoch` of the open connection, if there is one.
    open: Option<i64>,
    commit_time: Duration,
    fault: Option<MemoryFault>,
}

/// A persistent fault of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemoryFault {
    Full,
    /// Connections break and cannot be restored.
    Disconnected,
    /// Commits wait until the fault ends.
    Hung,
    ReadOnly,
    /// Commits become visible but not durable, and their connections break.
    StandbyAway,
}

impl MemoryFault {
    fn error(self) -> DatabaseError {
        match self {
            Self::Full => DatabaseError::Full("the simulated disk has no space".to_owned()),
            Self::Disconnected | Self::Hung => DatabaseError::disconnected(),
            Self::ReadOnly => DatabaseError::Lost("the server is read-only".to_owned()),
            Self::StandbyAway => DatabaseError::Lost("no synchronous standby confirms commits".to_owned()),
        }
    }
}

/// How often a hung commit checks whether its fault has ended.
const HUNG_PAUSE: Duration = Duration::from_millis(100);

impl MemoryDatabase {
    /// Opens the database like [`Store::open`].
    pub(crate) async fn open(
        &self,
        config: StoreConfig,
        observer: Arc<dyn StoreObserver>,
    ) -> Result<(Store, StoreWriter, OpenedDatabase), OpenError> {
        Store::start(self.connect(&config)?, config, observer).await
    }

    /// Returns an independent copy of the committed contents.
    pub fn copy(&self) -> Self {
        let contents = Contents { open: None, ..self.lock().clone() };
        Self { contents: Arc::new(Mutex::new(contents)) }
    }

    /// Simulates the end of the process that has the database open: its transaction is lost,
    /// unless its commit has taken effect, and all of its later calls fail. Another process can
    /// open the database.
    pub fn crash(&self) {
        self.lock().open = None;
    }

    pub fn set_commit_time(&self, time: Duration) {
        self.lock().commit_time = time;
    }

    /// Starts a fault, or ends the current one.
    pub fn set_fault(&self, fault: Option<MemoryFault>) {
        self.lock().fault = fault;
    }

    /// Breaks the writer's connection once. During a commit, the outcome is unknown.
    pub fn break_connection(&self) {
        self.lock().is_broken = true;
    }

    /// Promotes a synchronous standby, which has only the durable commits. This ends any fault.
    pub fn fail_over(&self) {
        let mut contents = self.lock();
        if let Some(replicated) = contents.replicated.take() {
            contents.tables = replicated;
        }
        contents.is_broken = true;
        contents.fault = None;
    }

    /// Promotes an asynchronous standby, which has only the commits of `copy`.
    pub fn restore(&self, copy: &Self) {
        let tables = copy.lock().tables.clone();
        self.lock().replicated = Some(tables);
        self.fail_over();
    }

    /// Opens the connections of a process.
    pub(in crate::store) fn connect(
        &self,
        config: &StoreConfig,
    ) -> Result<DatabaseParts<MemoryConnection>, OpenError> {
        let url = config.database.as_str();
        let mut contents = self.lock();
        if contents.open.is_some() {
            let holder = format!("process {}", std::process::id());
            return Err(OpenError::InUse { url: url.to_owned(), holder });
        }
        if let Some(fault) = contents.fault {
            return Err(open_error(url, fault.error()));
        }
        // Taking ownership is a commit.
        contents.replicated = None;
        contents.is_broken = false;
        let is_new = contents.node.is_none();
        let node = contents.node.get_or_insert_with(|| NodeRow {
            cluster_id: config.cluster_id.0.clone(),
            node_id: config.node_id.0 as i64,
            storage_id: Uuid::new_v4().to_string(),
            schema_version: 0,
            owner_epoch: 0,
            lost_commits: None,
        });
        check_identity(node, 0, config, url)?;
        node.owner_epoch += 1;
        let node = node.clone();
        let tables = &contents.tables;
        let durable = tables.durable_state();
        let first_index = check_extent(tables.log_extent(), durable.purged);
        let first_index = first_index.map_err(|error| open_error(url, error))?;
        let parts = DatabaseParts {
            database: MemoryConnection {
                database: self.clone(),
                owner_epoch: node.owner_epoch,
                transaction: None,
                copy: None,
            },
            reader: Arc::new(MemoryReader(self.clone())),
            node: NodeRow {
                node_id: tables.raft_id.map_or(node.node_id, |id| id.0 as i64),
                lost_commits: tables.lost_commits.clone(),
                ..node
            },
            is_new,
            durable,
            first_index,
            snapshot_id_max: tables.snapshot_id_max(),
            server_id: None,
        };
        contents.open = Some(node.owner_epoch);
        Ok(parts)
    }

    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().expect("no code panics while it holds the lock")
    }
}

/// The write connection. Dropping it closes the database.
pub(in crate::store) struct MemoryConnection {
    database: MemoryDatabase,
    owner_epoch: i64,
    transaction: Option<Transaction>,
    /// A copy of the committed rows for the next transaction. Without it, each transaction would
    /// copy the whole log.
    copy: Option<Tables>,
}

/// A transaction that is not committed yet.
struct Transaction {
    /// The rows as the transaction sees them.
    tables: Tables,
    /// The steps executed so far.
    steps: Vec<Step>,
}

impl MemoryConnection {
    /// Locks the contents, unless the connection is broken.
    fn contents(&self) -> Result<MutexGuard<'_, Contents>, DatabaseError> {
        let contents = self.database.lock();
        if contents.open != Some(self.owner_epoch) {
            return Err(DatabaseError::Other("this process has crashed".to_owned()));
        }
        if contents.is_broken || contents.fault == Some(MemoryFault::Disconnected) {
            return Err(DatabaseError::disconnected());
        }
        Ok(contents)
    }

    /// Applies the steps of a transaction to the committed rows.
    fn apply(&self, steps: &[Step]) -> Result<(), DatabaseError> {
        let mut contents = self.contents()?;
        let replicated = contents.replicated.take();
        if contents.fault == Some(MemoryFault::StandbyAway) {
            contents.replicated = Some(replicated.unwrap_or_else(|| contents.tables.clone()));
        }
        steps.iter().try_for_each(|step| contents.tables.apply(step).map(drop))?;
        if contents.replicated.is_some() { Err(MemoryFault::StandbyAway.error()) } else { Ok(()) }
    }
}

/// Waits for `time`. A timer of zero length would still wait for the next millisecond.
async fn wait(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}

impl Drop for MemoryConnection {
    fn drop(&mut self) {
        let mut contents = self.database.lock();
        contents.open.take_if(|open| *open == self.owner_epoch);
    }
}

impl Database for MemoryConnection {
    fn backend(&self) -> Backend {
        Backend::Memory
    }

    async fn begin(&mut self) -> Result<(), DatabaseError> {
        // Discard a transaction whose commit was interrupted before it took effect.
        self.transaction = None;
        let copy = self.copy.take();
        let contents = self.contents()?;
        if let Some(fault @ MemoryFault::ReadOnly) = contents.fault {
            return Err(fault.error());
        }
        let tables = copy.unwrap_or_else(|| contents.tables.clone());
        drop(contents);
        self.transaction = Some(Transaction { tables, steps: Vec::new() });
        Ok(())
    }

    async fn run(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        if self.contents()?.fault == Some(MemoryFault::Full) {
            return Err(MemoryFault::Full.error());
        }
        let Some(transaction) = &mut self.transaction else {
            return self.apply(std::slice::from_ref(step)).map(|()| 1);
        };
        transaction.steps.push(step.clone());
        transaction.tables.apply(step)
    }

    async fn commit(&mut self) -> Result<(), DatabaseError> {
        while self.contents()?.fault == Some(MemoryFault::Hung) {
            sleep(HUNG_PAUSE).await;
        }
        let time = self.contents()?.commit_time;
        // The commit takes effect before its response arrives. After a crash or a broken connection
        // in between, the caller cannot know the outcome.
        let response_time = Duration::from_millis(clock::as_ms(time) / 2);
        wait(time.saturating_sub(response_time)).await;
        let Transaction { tables, steps } = self.transaction.take().ok_or_else(no_transaction)?;
        self.apply(&steps)?;
        wait(response_time).await;
        drop(self.contents()?);
        self.copy = Some(tables);
        Ok(())
    }

    async fn rollback(&mut self) {
        self.transaction = None;
    }

    async fn probe(&mut self) -> Result<DurableState, DatabaseError> {
        Ok(self.contents()?.tables.durable_state())
    }

    async fn reconnect(&mut self) -> Result<(), DatabaseError> {
        self.transaction = None;
        self.copy = None;
        self.database.lock().is_broken = false;
        self.contents().map(drop)
    }

    async fn maintain(&mut self, _idle: bool) -> Result<(), DatabaseError> {
        Ok(())
    }

    async fn has_space(&self) -> bool {
        self.database.lock().fault != Some(MemoryFault::Full)
    }

    async fn close(self) {}
}

fn no_transaction() -> DatabaseError {
    DatabaseError::Other("no transaction".to_owned())
}

/// Reads the committed rows.
struct MemoryReader(MemoryDatabase);

impl MemoryReader {
    fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Tables) -> Result<T, DatabaseError>,
    ) -> BoxFuture<'static, Result<T, DatabaseError>> {
        let contents = self.0.lock();
        let is_away = contents.is_broken || contents.fault == Some(MemoryFault::Disconnected);
        Box::pin(ready(if is_away { Err(DatabaseError::disconnected()) } else { read(&contents.tables) }))
    }
}

impl Reader for MemoryReader {
    fn log(&self, from: u64, to: u64, limit: usize) -> BoxFuture<'_, Result<Vec<LogRow>, DatabaseError>> {
        self.read(|tables| Ok(tables.log(from, to, limit)))
    }

    fn history<'a>(
        &'a self,
        query: &'a HistoryQuery,
    ) -> BoxFuture<'a, Result<Vec<HistoryEntry>, DatabaseError>> {
        self.read(|tables| tables.history(query))
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Option<SnapshotHead>, DatabaseError>> {
        self.read(|tables| Ok(tables.complete_snapshot().cloned()))
    }

    fn chunk(&self, id: i64, seq: i64) -> BoxFuture<'_, Result<Option<Vec<u8>>, DatabaseError>> {
        self.read(|tables| Ok(tables.chunk(id, seq)))
    }

    fn inspect_writer(&self, _idle_max: Duration) -> BoxFuture<'_, WriterActivity> {
        Box::pin(ready(WriterActivity::Busy))
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }
}
