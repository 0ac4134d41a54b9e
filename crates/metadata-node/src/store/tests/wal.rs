//! The WAL file of SQLite.

use std::{fs, time::Duration};

use super::{TestDatabase, at, json, rows};

#[tokio::test]
async fn busy_wal_is_extended_in_advance_and_survives_a_crash() {
    let database = TestDatabase::sqlite();
    let crashed = TestDatabase::sqlite();
    let file = |database: &TestDatabase, name: &str| database.dir.as_ref().unwrap().path().join(name);
    let running = database.open().await;
    let mut large = rows(1, 1..=1);
    large[0].payload = Some(json(&format!("\"{}\"", "x".repeat(1 << 20))));
    running.store.append(large).await.unwrap();
    // The writer extends the file between two transactions.
    running.store.append(rows(1, 2..=2)).await.unwrap();
    let wal = fs::read(file(&database, "raft.db-wal")).unwrap();
    let zeros = wal.iter().rev().take_while(|byte| **byte == 0).count();
    assert!(zeros >= 512 << 10, "the WAL ends with {zeros} zeros");

    running.store.append(rows(1, 3..=3)).await.unwrap();
    for name in ["raft.db", "raft.db-wal"] {
        fs::copy(file(&database, name), file(&crashed, name)).unwrap();
    }
    running.close().await;
    let recovered = crashed.open().await;
    assert_eq!(recovered.opened.last_log, Some(at(1, 3)));
    recovered.close().await;
}

#[tokio::test]
async fn idle_probes_use_the_disk() {
    let database = TestDatabase::sqlite();
    let running = database.open().await;
    let wal = || fs::read(database.dir.as_ref().unwrap().path().join("raft.db-wal")).unwrap();
    for _ in 0..2 {
        let before = wal();
        testkit::wait_until("the WAL changes", Duration::from_secs(30), async || wal() != before).await;
    }
    running.close().await;
}
