//! Databases that are refused. The message names the database, the value, and how to correct it.

use common::{ClusterId, NodeId};
use testkit::postgres::PostgresServer;

use super::{RunningStore, TestDatabase, in_memory, on_both_databases};
use crate::store::{OpenError, StoreConfig, common_sql::Migration};

on_both_databases!(
    database_of_another_cluster_is_refused,
    database_of_another_node_is_refused,
    newer_schema_is_refused,
    tolerated_migrations_of_a_later_release_are_kept,
    older_schema_is_migrated,
    database_of_the_previous_release_can_be_upgraded_and_returned,
    database_in_use_is_refused,
    log_with_a_gap_is_refused,
    incomplete_vote_is_refused,
    own_database_is_opened_again
);
in_memory!(
    database_of_another_cluster_is_refused,
    database_of_another_node_is_refused,
    database_in_use_is_refused,
    own_database_is_opened_again
);

async fn refusal(config: StoreConfig) -> (OpenError, String) {
    expect_refusal(RunningStore::open(config).await)
}

fn expect_refusal(opened: Result<RunningStore, OpenError>) -> (OpenError, String) {
    match opened {
        Ok(_) => panic!("it was opened"),
        Err(error) => {
            let text = error.to_string();
            (error, text)
        }
    }
}

fn assert_names(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "`{part}` is missing in: {text}");
    }
}

async fn database_of_another_cluster_is_refused(database: TestDatabase) {
    database.open().await.close().await;
    let config = StoreConfig { cluster_id: ClusterId("other".into()), ..database.config() };
    let (error, text) = expect_refusal(database.open_with(config).await);
    assert!(matches!(error, OpenError::OtherCluster { .. }), "{text}");
    assert_names(&text, &["`test`", "`other`", "clusterId"]);
}

async fn database_of_another_node_is_refused(database: TestDatabase) {
    database.open().await.close().await;
    let config = StoreConfig { node_id: NodeId(2), ..database.config() };
    let (error, text) = expect_refusal(database.open_with(config).await);
    assert!(matches!(error, OpenError::OtherNode { found: NodeId(1), expected: NodeId(2), .. }), "{text}");
    assert_names(&text, &["node 1", "node 2", "of its own"]);
}

async fn newer_schema_is_refused(database: TestDatabase) {
    database.open().await.close().await;
    database.sql("UPDATE raft_node SET schema_version = 99").await;
    let (error, text) = refusal(database.config()).await;
    let last = crate::store::sqlite::MIGRATIONS.len() as i64;
    assert!(matches!(error, OpenError::NewerSchema { found: 99, known, .. } if known == last), "{text}");
}

/// An upgrade can be rolled back: this release opens a database that a later one has migrated.
async fn tolerated_migrations_of_a_later_release_are_kept(database: TestDatabase) {
    database.open().await.close().await;
    let required = database.sql("SELECT schema_version FROM raft_node").await;
    assert_eq!(required, "3", "the previous release can open a database that was created during an upgrade");
    database.sql("UPDATE schema_migration SET number = 99").await;
    database.open().await.close().await;
    assert_eq!(database.sql("SELECT number FROM schema_migration").await, "99");
}

/// Creates the database of an earlier release that has this number of migrations. Returns all
/// migrations.
async fn create_earlier(database: &TestDatabase, count: usize) -> &'static [Migration] {
    let migrations = match database.url.strip_prefix("sqlite:") {
        Some(path) => {
            std::fs::File::create(path).unwrap();
            crate::store::sqlite::MIGRATIONS
        }
        None => crate::store::postgres::MIGRATIONS,
    };
    for migration in migrations.iter().take(count) {
        database.sql(migration.sql).await;
    }
    let node = format!(
        "INSERT INTO raft_node (one, cluster_id, node_id, storage_id, schema_version, owner_epoch, owner) \
         VALUES (1, 'test', 1, '1b4e28ba-2fa1-41d2-883f-0016d3cca427', {count}, 0, 'previous')"
    );
    database.sql(&node).await;
    migrations
}

async fn database_of_the_previous_release_can_be_upgraded_and_returned(database: TestDatabase) {
    create_earlier(&database, 3).await;
    database.sql("CREATE VIEW of_user AS SELECT count(*) AS commands FROM raft_log_commands").await;
    database.open().await.close().await;
    assert_eq!(database.sql("SELECT commands FROM of_user").await, "0");
    assert_eq!(database.sql("SELECT schema_version FROM raft_node").await, "3");
    // The previous release sets this at each start.
    database.sql("UPDATE raft_node SET schema_version = 3").await;
    database.open().await.close().await;
}

/// The existing rows remain after a migration, and new columns have their defaults.
async fn older_schema_is_migrated(database: TestDatabase) {
    let migrations = create_earlier(&database, 1).await;
    let is_sqlite = database.url.starts_with("sqlite:");
    let [replicas, isr] = if is_sqlite { ["[1,2]", "[1]"] } else { ["{1,2}", "{1}"] };
    let topic =
        "INSERT INTO topics (topic_name, topic_id, replication_factor, configs) VALUES ('a', 'id', 2, '{}')";
    let partition = format!(
        "INSERT INTO partitions (topic_name, partition, leader, leader_epoch, partition_epoch, replicas, \
         isr) VALUES ('a', 0, 1, 0, 0, '{replicas}', '{isr}')"
    );
    let broker = "INSERT INTO brokers (broker_id, broker_epoch, incarnation_id, host, port, status) \
                  VALUES (1, 7, 'i', 'h', 1, 'ONLINE')";
    for sql in [topic, &partition, broker] {
        database.sql(sql).await;
    }
    database.open().await.close().await;
    let last = migrations.len().to_string();
    assert_eq!(database.sql("SELECT number FROM schema_migration").await, last);
    let required = database.sql("SELECT schema_version FROM raft_node").await;
    assert_eq!(required, "1", "the release that created the database can open it again");
    let topics = "SELECT topic_name, partitions, under_replicated_partitions, reassigning_partitions FROM \
                  topic_overview";
    assert_eq!(database.sql(topics).await, "a|1|1|0");
    let replicas = "SELECT broker_id, CASE WHEN in_sync THEN 1 ELSE 0 END, CASE WHEN is_adding THEN 1 ELSE 0 \
                    END FROM replicas ORDER BY position";
    assert_eq!(database.sql(replicas).await, "1|1|0\n2|0|0");
    assert_eq!(
        database.sql("SELECT broker_id, replica_partitions, directory_id FROM broker_overview").await,
        "1|1|"
    );
    database.open().await.close().await;
}

async fn database_in_use_is_refused(database: TestDatabase) {
    let first = database.open().await;
    let (error, text) = expect_refusal(database.try_open().await);
    assert!(matches!(error, OpenError::InUse { .. }), "{text}");
    assert_names(&text, &["already in use by", &std::process::id().to_string()]);
    first.close().await;
    database.open().await.close().await;
}

async fn log_with_a_gap_is_refused(database: TestDatabase) {
    let running = database.open().await;
    append(&running, 1, 1..=9).await;
    running.close().await;
    database.sql("DELETE FROM raft_log WHERE idx = 4").await;
    let (error, text) = refusal(database.config()).await;
    assert!(matches!(error, OpenError::Damaged { .. }), "{text}");
    assert_names(&text, &["8 entries from 1 to 9", "dmq raft members replace"]);
}

async fn incomplete_vote_is_refused(database: TestDatabase) {
    database.open().await.close().await;
    database.sql("UPDATE raft_state SET vote_term = 3").await;
    let (error, text) = refusal(database.config()).await;
    assert!(matches!(error, OpenError::Damaged { .. }), "{text}");
}

async fn own_database_is_opened_again(database: TestDatabase) {
    let first = database.open().await;
    assert!(first.opened.is_new);
    let id = first.opened.storage_id;
    first.close().await;
    let second = database.open().await;
    assert!(!second.opened.is_new);
    assert_eq!(id, second.opened.storage_id);
    second.close().await;
}

pub(super) async fn append(running: &RunningStore, term: u64, range: std::ops::RangeInclusive<u64>) {
    running
        .store
        .execute(|done| crate::store::WriteOp::Append(super::rows(term, range), done))
        .await
        .unwrap();
}

#[tokio::test]
async fn sqlite_without_sync_is_refused() {
    let database = TestDatabase::sqlite();
    for value in ["off", "normal", "1"] {
        let config =
            StoreConfig { database: format!("{}?synchronous={value}", database.url), ..database.config() };
        let (error, text) = refusal(config).await;
        assert!(matches!(error, OpenError::Unsuitable { .. }), "{text}");
        assert_names(&text, &["synchronous", value, "`full`"]);
    }
    let config = StoreConfig { database: format!("{}?synchronous=extra", database.url), ..database.config() };
    RunningStore::open(config).await.unwrap().close().await;
}

#[tokio::test]
async fn damaged_sqlite_file_is_refused() {
    let database = TestDatabase::sqlite();
    let path = database.dir.as_ref().unwrap().path().join("raft.db");
    std::fs::write(&path, vec![b'x'; 8192]).unwrap();
    let (error, text) = refusal(database.config()).await;
    assert!(matches!(error, OpenError::Damaged { .. }), "{text}");

    // Overwrite a page in the middle of the file.
    std::fs::remove_file(&path).unwrap();
    let running = database.open().await;
    append(&running, 1, 1..=2000).await;
    running.close().await;
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2 / 4096 * 4096;
    bytes[middle..middle + 4096].fill(0xa5);
    std::fs::write(&path, bytes).unwrap();
    let (error, text) = refusal(database.config()).await;
    assert!(matches!(error, OpenError::Damaged { .. }), "{text}");
}

#[tokio::test]
async fn database_in_use_is_refused_through_a_link() {
    let database = TestDatabase::sqlite();
    let running = database.open().await;
    let link = database.dir.as_ref().unwrap().path().join("link.db");
    std::os::unix::fs::symlink(database.dir.as_ref().unwrap().path().join("raft.db"), &link).unwrap();
    let config = StoreConfig { database: format!("sqlite:{}", link.display()), ..database.config() };
    let (error, text) = refusal(config).await;
    assert!(matches!(error, OpenError::InUse { .. }), "{text}");
    running.close().await;
}

#[tokio::test]
async fn postgres_with_another_encoding_or_an_unlogged_log_is_refused() {
    let database = TestDatabase::postgres();
    database.open().await.close().await;
    database.sql("ALTER TABLE raft_log SET UNLOGGED").await;
    assert_names(&refusal(database.config()).await.1, &["ALTER TABLE raft_log SET LOGGED"]);

    database.sql("CREATE DATABASE latin ENCODING LATIN1 TEMPLATE template0").await;
    let config = StoreConfig { database: PostgresServer::shared().url("latin"), ..database.config() };
    let (error, text) = refusal(config).await;
    assert!(matches!(error, OpenError::Unsuitable { .. }), "{text}");
    assert_names(&text, &["server_encoding", "LATIN1", "UTF8"]);
}

/// These settings apply to a whole server, so this test needs its own.
#[tokio::test]
async fn postgres_without_sync_is_refused() {
    let server = PostgresServer::start().unwrap();
    let config = StoreConfig::new(server.url("postgres"), ClusterId("test".into()), NodeId(1));
    for setting in ["fsync", "full_page_writes"] {
        server.sql("postgres", &format!("ALTER SYSTEM SET {setting} = off")).unwrap();
        server.sql("postgres", "SELECT pg_reload_conf()").unwrap();
        // A session that starts shortly after the reload may still have the old value.
        while server.sql("postgres", &format!("SHOW {setting}")).unwrap() == "on" {}
        let (error, text) = refusal(config.clone()).await;
        assert!(matches!(error, OpenError::Unsuitable { .. }) && text.contains(setting), "{text}");
        server.sql("postgres", &format!("ALTER SYSTEM RESET {setting}")).unwrap();
        server.sql("postgres", "SELECT pg_reload_conf()").unwrap();
        while server.sql("postgres", &format!("SHOW {setting}")).unwrap() == "off" {}
    }
    let running = RunningStore::open(config).await.unwrap();
    assert!(running.opened.server_id.is_some());
    running.close().await;
}

#[tokio::test]
async fn missing_postgres_server_is_reported() {
    let free = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap().local_addr().unwrap().port();
    let url = format!("postgres://u:secret@127.0.0.1:{free}/d");
    let config = StoreConfig::new(url, ClusterId("test".into()), NodeId(1));
    let (error, text) = refusal(config).await;
    assert!(matches!(error, OpenError::Unavailable { .. }), "{text}");
    assert!(!text.contains("secret"), "{text}");
    assert_names(&text, &[&free.to_string(), "refused"]);

    let mut config = TestDatabase::postgres().config();
    config.database = PostgresServer::shared().url("missing");
    let (error, text) = refusal(config).await;
    assert!(matches!(error, OpenError::Database { .. }), "{text}");
    assert_names(&text, &["\"missing\" does not exist"]);
}

#[test]
fn migrations_have_the_same_numbers_and_are_all_embedded() {
    let listed = |database: &str| {
        let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../migrations/");
        let names = std::fs::read_dir(format!("{dir}{database}")).unwrap();
        let mut names: Vec<_> =
            names.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    };
    assert_eq!(listed("sqlite"), listed("postgres"));
    let numbers: Vec<i64> = listed("sqlite").iter().map(|name| name[..4].parse().unwrap()).collect();
    for embedded in [crate::store::sqlite::MIGRATIONS, crate::store::postgres::MIGRATIONS] {
        assert_eq!(numbers, embedded.iter().map(|migration| migration.number).collect::<Vec<_>>());
    }
    assert_eq!(numbers, (1..=numbers.len() as i64).collect::<Vec<_>>());
}
