//! Broken Postgres connections, crashed servers, and previous owners of a database.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use common::{ClusterId, NodeId};
use runtime::{TaskKind, Tasks};
use sqlx::{AssertSqlSafe, Connection as _, PgConnection};
use testkit::{eventually, postgres::PostgresServer};

use super::{RunningStore, TestDatabase, at, refusals::append, rows};
use crate::store::{HistoryQuery, StoreConfig, StoreError, WriteOp};

const END_WRITERS: &str =
    "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name LIKE 'dmq%writer%'";

const BLOCKED_READERS: &str = "FROM pg_stat_activity WHERE application_name LIKE 'dmq%reader%' \
                               AND wait_event_type = 'Lock' AND datname = current_database()";

/// Appends single entries until `stop` is set, and counts the acknowledged ones.
async fn write_until(store: crate::store::Store, stop: Arc<AtomicBool>, acknowledged: Arc<AtomicU64>) {
    let mut index = 0;
    while !stop.load(Ordering::Relaxed) {
        index += 1;
        store.execute(|done| WriteOp::Append(rows(1, index..=index), done)).await.unwrap();
        acknowledged.store(index, Ordering::Relaxed);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broken_connections_under_load_lose_nothing() {
    let database = TestDatabase::postgres();
    let running = database.open().await;
    let (stop, acknowledged) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let tasks = Tasks::new();
    let work = write_until(running.store.clone(), Arc::clone(&stop), Arc::clone(&acknowledged));
    let load = tasks.spawn(TaskKind::Coordinator, "load", |_| work);
    for cut in 1..=20 {
        let before = acknowledged.load(Ordering::Relaxed);
        // psql is another process and takes about 20 ms. The load continues in the meantime.
        tokio::task::block_in_place(|| database.cut_writers());
        while acknowledged.load(Ordering::Relaxed) < before + 10 || running.store.gauges().reconnects() < cut
        {
            tokio::task::yield_now().await;
        }
    }
    stop.store(true, Ordering::Relaxed);
    load.ended().await;
    let last = acknowledged.load(Ordering::Relaxed);
    running.close().await;

    let running = database.open().await;
    assert_eq!(Some(at(1, last)), running.opened.last_log, "acknowledged and durable are the same");
    assert_eq!(last as usize, running.store.log(1, usize::MAX).await.unwrap().len());
    running.close().await;
}

impl TestDatabase {
    fn cut_writers(&self) {
        let sql = format!("{END_WRITERS} AND datname = current_database()");
        PostgresServer::shared().sql(self.postgres_name.as_ref().unwrap(), &sql).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_continues_after_the_server_has_restarted() {
    let mut server = PostgresServer::start().unwrap();
    let config = StoreConfig::new(server.tcp_url("postgres"), ClusterId("test".into()), NodeId(1));
    let running = RunningStore::open(config).await.unwrap();
    append(&running, 1, 1..=5).await;
    tokio::task::block_in_place(|| server.crash_and_restart().unwrap());
    append(&running, 1, 6..=9).await;
    assert_eq!(1, running.store.gauges().reconnects());
    assert_eq!(9, running.store.log(1, 100).await.unwrap().len());
    running.close().await;
}

/// Returns a connection whose open transaction blocks all reads of a table.
async fn lock_table(database: &TestDatabase, table: &str) -> PgConnection {
    let mut connection = PgConnection::connect(&database.url).await.unwrap();
    sqlx::raw_sql(AssertSqlSafe(format!("BEGIN; LOCK {table}"))).execute(&mut connection).await.unwrap();
    connection
}

async fn wait_for_blocked_readers(database: &TestDatabase, count: &str) {
    eventually("the readers wait for the lock", Duration::from_secs(30), async || {
        let found = database.sql(&format!("SELECT count(*) {BLOCKED_READERS}")).await;
        if found.trim() == count { Ok(()) } else { Err(found) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_of_the_log_survives_a_broken_connection() {
    let database = TestDatabase::postgres();
    let running = database.open().await;
    append(&running, 1, 1..=5).await;
    let lock = lock_table(&database, "raft_log").await;
    let (read, ()) = tokio::join!(running.store.log(1, 100), async {
        wait_for_blocked_readers(&database, "1").await;
        database.sql(&format!("SELECT pg_terminate_backend(pid, 30000) {BLOCKED_READERS}")).await;
        lock.close().await.unwrap();
    });
    assert_eq!(read.unwrap().len(), 5);
    running.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_queries_of_the_history_do_not_delay_reads_of_the_log() {
    let database = TestDatabase::postgres();
    let running = database.open().await;
    append(&running, 1, 1..=5).await;
    let lock = lock_table(&database, "metadata_events").await;
    let history = || running.store.history(HistoryQuery { limit: 1, ..HistoryQuery::default() });
    let (first, second, ()) = tokio::join!(history(), history(), async {
        wait_for_blocked_readers(&database, "2").await;
        assert_eq!(running.store.log(1, 100).await.unwrap().len(), 5);
        lock.close().await.unwrap();
    });
    assert!(first.is_ok() && second.is_ok(), "{first:?} {second:?}");
    running.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_fails_if_the_server_does_not_return() {
    let server = PostgresServer::start().unwrap();
    let mut config = StoreConfig::new(server.tcp_url("postgres"), ClusterId("test".into()), NodeId(1));
    config.reconnect_timeout = Duration::from_millis(300);
    let running = RunningStore::open(config).await.unwrap();
    append(&running, 1, 1..=5).await;
    tokio::task::block_in_place(|| drop(server));
    let error = running.store.append(rows(1, 6..=6)).await.unwrap_err();
    assert!(matches!(error, StoreError::Lost { .. }), "{error}");
    let failed = running.store.watch_failure();
    assert!(running.store.append(rows(1, 7..=7)).await.is_err(), "a failed store does not recover");
    assert!(failed.borrow().is_some());
    running.ended().await;
}

/// The connection was lost, which released the lock, and another process acquired it. The previous
/// owner must stop.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn previous_owner_stops_after_a_takeover() {
    let database = TestDatabase::postgres();
    let first = database.open().await;
    append(&first, 1, 1..=5).await;
    tokio::task::block_in_place(|| database.cut_writers());
    let second = database.open().await;
    append(&second, 1, 6..=6).await;
    let error = first.store.append(rows(1, 6..=6)).await.unwrap_err();
    assert!(matches!(error, StoreError::Fenced { .. }), "{error}");
    first.ended().await;
    // The new owner can write now, and after the previous one has ended.
    append(&second, 1, 7..=7).await;
    second.close().await;
}

/// The owner epoch also protects the database if session locks do not work, for example behind a
/// pooler.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_owner_with_an_old_epoch_writes_nothing() {
    let database = TestDatabase::postgres();
    let running = database.open().await;
    append(&running, 1, 1..=5).await;
    database.sql("UPDATE raft_node SET owner_epoch = owner_epoch + 1").await;
    let error = running.store.append(rows(1, 6..=6)).await.unwrap_err();
    assert!(matches!(error, StoreError::Fenced { .. }), "{error}");
    running.ended().await;
    assert_eq!("5", database.sql("SELECT max(idx) FROM raft_log").await);
}

/// SQLite checks the epoch in each transaction with more than one step.
#[tokio::test]
async fn sqlite_owner_with_an_old_epoch_stops() {
    let database = TestDatabase::sqlite();
    let running = database.open().await;
    database.sql("UPDATE raft_node SET owner_epoch = owner_epoch + 1").await;
    let vote = crate::store::VoteRecord { term: 1, node: crate::store::RaftId(1), committed: false };
    let error = running.store.execute(|done| WriteOp::Vote(vote, done)).await.unwrap_err();
    assert!(matches!(error, StoreError::Fenced { .. }), "{error}");
    running.ended().await;
}
