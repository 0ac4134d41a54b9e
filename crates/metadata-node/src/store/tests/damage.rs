//! Rows with invalid contents cause errors that name them, never a panic or wrong data.

use super::{
    RunningStore, TestDatabase, at, created, in_memory, on_both_databases, refusals::append, snapshot_at,
};
use crate::store::{HistoryQuery, StoreError};

on_both_databases!(
    damaged_entries_are_reported,
    damaged_snapshots_are_reported,
    damaged_events_are_reported,
    store_fails_after_a_skipped_entry,
    lost_commits_are_remembered,
);
in_memory!(store_fails_after_a_skipped_entry);

async fn expect_damage<T: std::fmt::Debug>(outcome: Result<T, StoreError>, names: &str) {
    let error = outcome.unwrap_err();
    assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
    assert!(error.to_string().contains(names), "`{names}` is missing in: {error}");
}

async fn damaged_entries_are_reported(database: TestDatabase) {
    let running = database.open().await;
    append(&running, 1, 1..=3).await;
    for (change, names) in [
        ("payload = '{\"cut'", "payload of raft_log entry 2"),
        ("payload = NULL", "entry 2 of kind command has no payload"),
        ("kind = 'wish'", "unrecognized kind `wish`"),
        ("kind = 'command', payload = '{}', fmt = 8", "fmt is 8"),
        ("fmt = 7, term = -1", "raft_log.term is -1"),
    ] {
        database.sql(&format!("UPDATE raft_log SET {change} WHERE idx = 2")).await;
        expect_damage(running.store.log(1, 10).await, names).await;
    }
    database.sql("UPDATE raft_log SET fmt = 6, term = 1 WHERE idx = 2").await;
    let refused = running.store.log(1, 10).await.unwrap_err().to_string();
    assert!(refused.contains("an earlier build has written this database"), "{refused}");
    running.close().await;
}

async fn damaged_snapshots_are_reported(database: TestDatabase) {
    let running = database.open().await;
    let bytes = (2 << 20) + 77;
    let (record, data) = snapshot_at(at(1, 0), bytes);
    running.store.project(vec![created(1, 0)]).await.unwrap();
    running.store.save_snapshot(record, data.clone()).await.unwrap();
    let (read, back) = running.store.snapshot().await.unwrap().unwrap();
    assert_eq!((read.last, read.format, read.codec.as_str()), (Some(at(1, 0)), 1, "zstd"));
    assert!(back == data);
    assert_eq!("3", database.sql("SELECT count(*) FROM raft_snapshot_chunk").await);

    database.sql("UPDATE raft_snapshot SET sha256 = 'feed'").await;
    expect_damage(running.store.snapshot().await, "instead of feed").await;
    database.sql("DELETE FROM raft_snapshot_chunk WHERE seq = 2").await;
    expect_damage(running.store.snapshot().await, &format!("instead of {bytes}")).await;
    running.close().await;
}

async fn damaged_events_are_reported(database: TestDatabase) {
    let running = database.open().await;
    running.store.project(vec![created(1, 0), created(1, 1)]).await.unwrap();
    running.store.flush().await.unwrap();
    database.sql("UPDATE metadata_events SET request_id = 'invalid' WHERE version = 1").await;
    let query = HistoryQuery { limit: 10, ..HistoryQuery::default() };
    expect_damage(running.store.history(query).await, "request_id of version 1").await;
    running.close().await;
}

/// The projection would be wrong from then on, so the store stops.
async fn store_fails_after_a_skipped_entry(database: TestDatabase) {
    let running = database.open().await;
    running.store.project(vec![created(1, 5), created(1, 7)]).await.unwrap();
    let error = running.store.flush().await.unwrap_err();
    assert!(
        error.to_string().contains("7@1 does not follow 5@1") || matches!(error, StoreError::Closed),
        "{error}"
    );
    let failed = running.store.watch_failure();
    RunningStore::ended(running).await;
    assert!(failed.borrow().as_ref().unwrap().to_string().contains("7@1 does not follow 5@1"));
}

async fn lost_commits_are_remembered(database: TestDatabase) {
    let running = database.open().await;
    append(&running, 1, 1..=5).await;
    database.sql("DELETE FROM raft_log WHERE idx > 3").await;
    let evidence = "it ends at entry 3 in term 1, but this node had reached entry 5 in term 1";
    assert!(running.wait_for_state(evidence).await.is_refused());
    running.kill().await;
    for _ in 0..2 {
        let running = database.open().await;
        assert_eq!(running.opened.lost_commits.as_deref(), Some(evidence));
        running.close().await;
    }
}
