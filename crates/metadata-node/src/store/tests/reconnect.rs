//! Broken Postgres connections, crashed servers, actions of administrators, and previous owners of
//! a database.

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

use super::{RunningStore, TestDatabase, at, created, refusals::append, rows, snapshot_at};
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
    let stop = Arc::new(AtomicBool::new(false));
    let acknowledged = Arc::new(AtomicU64::new(0));
    let tasks = Tasks::new();
    let work = write_until(running.store.clone(), Arc::clone(&stop), Arc::clone(&acknowledged));
    let load = tasks.spawn(TaskKind::Coordinator, "load", |_| work);
    for cut in 1..=20 {
        let before = acknowledged.load(Ordering::Relaxed);
        // psql is another process and takes about 20 ms. The load continues in the meantime.
        tokio::task::block_in_place(|| database.cut_writers());
        while acknowledged.load(Ordering::Relaxed) < before + 10 || running.reconnects() < cut {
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
    assert_eq!(1, running.reconnects());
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
    let (read, ()) = tokio::join!(running.store.log_range(1, 100, 100), async {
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
        wait_for_blocked_readers(&database, "1").await;
        assert_eq!(running.store.log(1, 100).await.unwrap().len(), 5);
        lock.close().await.unwrap();
    });
    assert!(first.is_ok() && second.is_ok(), "{first:?} {second:?}");
    running.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_names_each_obstacle_and_continues_without_it() {
    let (server, running) = on_own_server().await;
    for (index, (setting, value, reason)) in (1..).zip([
        ("fsync", "off", "fsync is `off`"),
        ("default_transaction_read_only", "on", "read-only"),
        ("synchronous_standby_names", "absent", "synchronous standby"),
    ]) {
        reload(&server, &format!("SET {setting} = {value}"));
        running.wait_for_state(reason).await;
        reload(&server, &format!("RESET {setting}"));
        append(&running, 1, index..=index).await;
    }
    tokio::task::block_in_place(|| drop(server));
    running.wait_for_state("Connection refused").await;
    running.kill().await;
}

/// The URL lists a host without a server first.
async fn on_own_server() -> (PostgresServer, RunningStore) {
    let server = PostgresServer::start().unwrap();
    let url = server.tcp_url("postgres").replace('@', "@127.0.0.1:1,");
    let config = StoreConfig::new(url, ClusterId("test".into()), NodeId(1));
    (server, RunningStore::open(config).await.unwrap())
}

fn reload(server: &PostgresServer, change: &str) {
    server.sql("postgres", &format!("ALTER SYSTEM {change}")).unwrap();
    server.sql("postgres", "SELECT pg_reload_conf()").unwrap();
}

/// Each way to interrupt the wait for a standby makes the commit visible.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_acknowledged_without_the_synchronous_standby() {
    let (server, running) = on_own_server().await;
    // The session must keep its own value.
    reload(&server, "SET synchronous_commit = off");
    reload(&server, "SET synchronous_standby_names = absent");
    running.wait_for_state("synchronous standby").await;
    let interruptions = async {
        for function in ["pg_cancel_backend", "pg_terminate_backend"].repeat(3) {
            let sql = format!("SELECT {function}(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
            eventually("a commit waits for the standby", Duration::from_secs(30), async || {
                let found = server.sql("postgres", &sql).unwrap();
                if found == "t" { Ok(()) } else { Err(found) }
            })
            .await;
        }
    };
    let mut appended = Box::pin(running.store.append(rows(1, 1..=3)));
    tokio::select! {
        biased;
        result = &mut appended => panic!("the append has returned {result:?}"),
        () = interruptions => assert!(!running.store.is_working()),
    }
    reload(&server, "RESET synchronous_standby_names");
    appended.await.unwrap();
    running.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn store_waits_for_maintenance_and_starts_during_a_dump() {
    let database = TestDatabase::postgres();
    database.open().await.close().await;
    let _dump =
        lock_table(&database, "raft_node, raft_state, raft_snapshot_chunk IN ACCESS SHARE MODE").await;
    let running = database.open().await;
    let maintenance = lock_table(&database, "raft_log").await;
    running.wait_for_state("locked by backend").await;
    maintenance.close().await.unwrap();
    append(&running, 1, 1..=5).await;
    running.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_tables_can_be_published() {
    let database = TestDatabase::postgres();
    database.sql("CREATE PUBLICATION everything FOR ALL TABLES").await;
    let running = database.open().await;
    let without_key = "SELECT relname FROM pg_stat_user_tables \
                       WHERE relid NOT IN (SELECT indrelid FROM pg_index WHERE indisprimary)";
    assert_eq!(database.sql(without_key).await, "");
    running.store.project(vec![created(1, 0)]).await.unwrap();
    let (record, data) = snapshot_at(at(1, 0), 100);
    running.store.save_snapshot(record, data).await.unwrap();
    running.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_schema_does_not_hide_the_tables() {
    let database = TestDatabase::postgres();
    database.open().await.close().await;
    database.sql("CREATE SCHEMA AUTHORIZATION CURRENT_USER").await;
    let running = database.open().await;
    assert!(!running.opened.is_new);
    running.close().await;
    let other = database.open_with(StoreConfig { node_id: NodeId(2), ..database.config() }).await.unwrap();
    assert!(other.opened.is_new);
    other.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_of_two_primaries_is_used() {
    let servers = [PostgresServer::start().unwrap(), PostgresServer::start().unwrap()];
    let open = |first: &PostgresServer| {
        let url = servers[0].tcp_url("postgres").replace('@', &format!("@127.0.0.1:{},", first.port()));
        RunningStore::open(StoreConfig::new(url, ClusterId("test".into()), NodeId(1)))
    };
    open(&servers[0]).await.unwrap().close().await;
    let error = open(&servers[1]).await.err().unwrap().to_string();
    assert!(error.contains("stop the old primary"), "{error}");
}

/// The connection was lost, which released the lock, and another process acquired it. The previous
/// owner must stop.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn previous_owner_stops_after_a_takeover() {
    let database = TestDatabase::postgres();
    // A probe would take the lock back before the second process gets it.
    let config = StoreConfig { probe_interval: Duration::from_secs(3600), ..database.config() };
    let first = database.open_with(config).await.unwrap();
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
