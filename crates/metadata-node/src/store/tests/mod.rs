//! Tests of the store. Most of them run on both databases.

mod conformance;
mod crash;
mod damage;
mod history;
mod kill;
mod projected;
mod reconnect;
mod refusals;
mod timing;
mod wal;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use common::{BrokerId, ClusterId, MetadataVersion, NodeId, Partition, Topic, TopicName};
use metadata_core::{Change, Event, change::PreviousValue};
use runtime::{TaskHandle, TaskKind, Tasks};
use serde_json::value::RawValue;
use tempfile::TempDir;
use testkit::postgres::PostgresServer;

use super::{
    AppliedEntry, EntryKind, LogPosition, LogRow, OpenError, OpenedDatabase, SessionState, SnapshotRecord,
    Store, StoreConfig, StoreObserver, StoreWriter, memory::MemoryDatabase,
};

/// Defines two tests for each function `async fn body(database: TestDatabase)`: one per kind of
/// database.
macro_rules! on_both_databases {
    ($($body:ident),* $(,)?) => {
        mod sqlite {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $body() {
                super::$body(crate::store::tests::TestDatabase::sqlite()).await;
            })*
        }
        mod postgres {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $body() {
                super::$body(crate::store::tests::TestDatabase::postgres()).await;
            })*
        }
    };
}
use on_both_databases;

/// Defines a test in memory for each function. They must not use SQL.
macro_rules! in_memory {
    ($($body:ident),* $(,)?) => {
        mod memory {
            $(#[tokio::test]
            async fn $body() {
                super::$body(crate::store::tests::TestDatabase::memory()).await;
            })*
        }
    };
}
use in_memory;

pub(super) struct TestDatabase {
    pub(super) url: String,
    /// The directory of a SQLite file. It is removed with this value.
    pub(super) dir: Option<TempDir>,
    pub(super) postgres_name: Option<String>,
    pub(super) memory: Option<MemoryDatabase>,
}

impl TestDatabase {
    pub(super) fn sqlite() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("sqlite:{}", dir.path().join("raft.db").display());
        Self { url, dir: Some(dir), postgres_name: None, memory: None }
    }

    pub(super) fn memory() -> Self {
        Self { url: "memory".to_owned(), dir: None, postgres_name: None, memory: Some(Default::default()) }
    }

    pub(super) fn postgres() -> Self {
        let server = PostgresServer::shared();
        let database = server.create_database("store").unwrap();
        Self { url: server.url(&database), dir: None, postgres_name: Some(database), memory: None }
    }

    pub(super) fn config(&self) -> StoreConfig {
        StoreConfig::new(self.url.clone(), ClusterId("test".into()), NodeId(1))
    }

    pub(super) async fn open(&self) -> RunningStore {
        self.try_open().await.unwrap()
    }

    pub(super) async fn try_open(&self) -> Result<RunningStore, OpenError> {
        self.open_with(self.config()).await
    }

    pub(super) async fn open_with(&self, config: StoreConfig) -> Result<RunningStore, OpenError> {
        match &self.memory {
            Some(database) => RunningStore::start(|observer| database.open(config, observer)).await,
            None => RunningStore::open(config).await,
        }
    }

    /// Executes SQL on a separate connection. Returns the rows as lines of the form `a|b`.
    pub(super) async fn sql(&self, sql: &str) -> String {
        if let Some(database) = &self.postgres_name {
            return PostgresServer::shared().sql(database, sql).unwrap();
        }
        use sqlx::{Column as _, ConnectOptions as _, Row as _, ValueRef as _};
        let path = self.url.strip_prefix("sqlite:").unwrap();
        let options = sqlx::sqlite::SqliteConnectOptions::new().filename(path);
        let mut connection = options.connect().await.unwrap();
        let rows = sqlx::query(sqlx::AssertSqlSafe(sql)).fetch_all(&mut connection).await.unwrap();
        let line = |row: &sqlx::sqlite::SqliteRow| {
            let cell = |column: &sqlx::sqlite::SqliteColumn| {
                if row.try_get_raw(column.ordinal()).unwrap().is_null() {
                    return String::new();
                }
                row.try_get_unchecked::<String, _>(column.ordinal()).unwrap()
            };
            row.columns().iter().map(cell).collect::<Vec<_>>().join("|")
        };
        rows.iter().map(line).collect::<Vec<_>>().join("\n")
    }
}

/// Counts how often a store has reconnected.
#[derive(Default)]
pub(super) struct Reconnects(AtomicU64);

impl StoreObserver for Reconnects {
    fn committed(&self, _elapsed: Duration, _rows: usize) {}

    fn reconnected(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

/// An open store and its running writer.
pub(super) struct RunningStore {
    pub(super) store: Store,
    pub(super) opened: OpenedDatabase,
    reconnects: Arc<Reconnects>,
    tasks: Tasks,
    writer: TaskHandle,
}

impl RunningStore {
    pub(super) async fn open(config: StoreConfig) -> Result<Self, OpenError> {
        Self::start(|observer| Store::open(config, observer)).await
    }

    pub(super) async fn start<F>(open: impl FnOnce(Arc<dyn StoreObserver>) -> F) -> Result<Self, OpenError>
    where
        F: Future<Output = Result<(Store, StoreWriter, OpenedDatabase), OpenError>>,
    {
        let reconnects = Arc::new(Reconnects::default());
        let (store, writer, opened) = open(reconnects.clone()).await?;
        let tasks = Tasks::new();
        let writer = tasks.spawn(TaskKind::Storage, "store.writer", |_| writer.run());
        Ok(Self { store, opened, reconnects, tasks, writer })
    }

    pub(super) fn reconnects(&self) -> u64 {
        self.reconnects.0.load(Ordering::Relaxed)
    }

    /// Waits until the description of the session contains `part`.
    pub(super) async fn wait_for_state(&self, part: &str) -> SessionState {
        let mut session = self.store.watch_session();
        let reached = session.wait_for(|state| state.to_string().contains(part));
        match tokio::time::timeout(Duration::from_secs(60), reached).await {
            Ok(Ok(state)) => state.clone(),
            _ => panic!("`{part}` is missing in {:?}", self.store.problem()),
        }
    }

    /// Ends the writer like a killed process.
    pub(super) async fn kill(self) {
        self.tasks.drain(Duration::ZERO).await;
    }

    /// Closes the store and waits for its writer.
    pub(super) async fn close(self) {
        self.store.close().await.unwrap();
        self.ended().await;
    }

    /// Waits until the writer has ended.
    pub(super) async fn ended(self) {
        self.writer.ended().await;
        drop(self.tasks);
    }
}

pub(super) fn at(term: u64, index: u64) -> LogPosition {
    LogPosition { term, index }
}

/// Returns entries of `term` with different payloads.
pub(super) fn rows(term: u64, range: std::ops::RangeInclusive<u64>) -> Vec<LogRow> {
    range
        .map(|index| LogRow {
            position: at(term, index),
            kind: EntryKind::Command,
            payload: Some(json(&format!(r#"{{"term":{term},"index":{index}}}"#))),
        })
        .collect()
}

pub(super) fn json(text: &str) -> Arc<RawValue> {
    RawValue::from_string(text.to_owned()).unwrap().into()
}

/// Returns a topic with one partition.
pub(super) fn topic(name: &str) -> Arc<Topic> {
    Arc::new(Topic {
        topic_name: TopicName::new(name).unwrap(),
        topic_id: common::TopicId(uuid::Uuid::from_u128(7)),
        replication_factor: 2,
        configs: BTreeMap::from([("retention.ms".to_owned(), "1000".to_owned())]),
        partitions: vec![Partition {
            id: common::PartitionId(0),
            leader: Some(BrokerId(1)),
            leader_epoch: common::LeaderEpoch(0),
            partition_epoch: common::PartitionEpoch(0),
            replicas: vec![BrokerId(1), BrokerId(2)],
            isr: vec![BrokerId(1)],
            ..Partition::default()
        }],
    })
}

/// Returns an applied entry that created the topic `t<index>`.
pub(super) fn created(term: u64, index: u64) -> AppliedEntry {
    let change = Change {
        version: MetadataVersion(index),
        seq: 0,
        time_ms: 1_700_000_000_000,
        author: "rest:test".into(),
        request_id: None,
        before: PreviousValue::Nothing,
        event: Arc::new(Event::TopicCreated { topic: topic(&format!("t{index}")) }),
    };
    AppliedEntry { position: at(term, index), changes: vec![change] }
}

/// Returns the record and the bytes of a snapshot.
pub(super) fn snapshot_at(position: LogPosition, bytes: usize) -> (SnapshotRecord, Bytes) {
    let membership = RawValue::from_string(format!(r#"{{"at":{}}}"#, position.index)).unwrap();
    let record = SnapshotRecord { last: Some(position), membership, format: 1, codec: "zstd".to_owned() };
    let data: Vec<u8> = (0..bytes).map(|i| (i as u64 * 31 + position.index) as u8).collect();
    (record, data.into())
}
