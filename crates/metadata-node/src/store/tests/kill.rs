//! A process that is killed by SIGKILL while it writes, and a full disk.

use std::{
    io::{BufRead as _, BufReader},
    process::{Command, Stdio},
};

use super::{TestDatabase, created, on_both_databases, rows};
use crate::store::{StoreConfig, WriteOp};

on_both_databases!(acknowledged_entries_survive_sigkill);

/// Passes the URL of the database to the child process.
const CHILD: &str = "DMQ_TEST_STORE_CHILD";

/// The child process of [`acknowledged_entries_survive_sigkill`]. It reports each entry after it
/// has become durable.
async fn write_until_killed(url: String) {
    let database = TestDatabase { url, dir: None, postgres_name: None, memory: None };
    let running = database.open().await;
    let mut index = running.opened.last_log.map_or(0, |last| last.index);
    loop {
        index += 1;
        running.store.execute(|done| WriteOp::Append(rows(1, index..=index), done)).await.unwrap();
        println!("durable {index}");
        running.store.project(vec![created(1, index)]).await.unwrap();
        if index % 100 == 0 {
            running.store.flush().await.unwrap();
            println!("projected {index}");
        }
    }
}

async fn acknowledged_entries_survive_sigkill(database: TestDatabase) {
    if let Ok(url) = std::env::var(CHILD) {
        drop(database);
        return write_until_killed(url).await;
    }
    let mut durable = 0;
    let mut projected = 0;
    for round in 1..=6 {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "store::tests::kill::sqlite::acknowledged_entries_survive_sigkill",
                "--nocapture",
            ])
            .env(CHILD, &database.url)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut reported = 0;
        let mut take = |line: String| {
            if let Some(index) = line.strip_prefix("durable ") {
                durable = durable.max(index.parse().unwrap());
                reported += 1;
            } else if let Some(index) = line.strip_prefix("projected ") {
                projected = projected.max(index.parse().unwrap());
            }
            reported
        };
        while take(lines.next().expect("the child ended").unwrap()) < 100 * round {}
        child.kill().unwrap();
        child.wait().unwrap();
        // Entries that it reported before it was killed also count. The last line may be
        // incomplete.
        let rest: Vec<String> = lines.map_while(Result::ok).collect();
        for line in rest.into_iter().rev().skip(1) {
            take(line);
        }

        let running = database.open().await;
        let last = running.opened.last_log.unwrap().index;
        assert!(last >= durable, "entry {durable} was acknowledged, the log ends at {last}");
        assert_eq!(last, running.store.log(1, usize::MAX).await.unwrap().len() as u64);
        let at = running.opened.projected.map_or(0, |at| at.index);
        assert!(
            at >= projected && at <= last,
            "projected {projected} was acknowledged, found {at} of {last}"
        );
        assert_eq!(at.to_string(), database.sql("SELECT count(*) FROM topics").await);
        assert_eq!(at.to_string(), database.sql("SELECT count(*) FROM metadata_events").await);
        // The restarted node applies the entries after the projection again.
        let again = (at.saturating_sub(3).max(1)..=last).map(|index| created(1, index)).collect();
        running.store.project(again).await.unwrap();
        running.store.flush().await.unwrap();
        assert_eq!(last.to_string(), database.sql("SELECT count(*) FROM topics").await);
        (durable, projected) = (last, last);
        running.close().await;
    }
}

/// SQLite reports a full disk when the file reaches `max_page_count`.
#[tokio::test]
async fn writer_waits_for_space_on_a_full_disk() {
    let database = TestDatabase::sqlite();
    database.open().await.close().await;
    let config =
        StoreConfig { database: format!("{}?max_page_count=200", database.url), ..database.config() };
    let running = super::RunningStore::open(config).await.unwrap();
    let mut acknowledged = 0;
    // Appends until the writer reports that it waits for space.
    loop {
        let batch = rows(1, acknowledged + 1..=acknowledged + 50);
        tokio::select! {
            appended = running.store.append(batch) => appended.unwrap(),
            _ = running.wait_for_state("the disk is full") => break,
        }
        acknowledged += 50;
    }
    assert!(acknowledged > 100);
    assert!(!running.store.is_working());
    // Durable entries can still be read.
    assert_eq!(acknowledged, running.store.log(1, usize::MAX).await.unwrap().len() as u64);
    running.store.history(crate::store::HistoryQuery::default()).await.unwrap();

    // After pages have become free, the writer continues, and the waiting entries become durable.
    database.sql("DELETE FROM raft_log WHERE idx < (SELECT max(idx) FROM raft_log)").await;
    running.wait_for_state("accepts writes").await;
    running.store.append(rows(1, acknowledged + 51..=acknowledged + 60)).await.unwrap();
    let last = running.store.log(acknowledged + 51, usize::MAX).await.unwrap().len();
    assert_eq!(last, 10);
    running.close().await;
}
