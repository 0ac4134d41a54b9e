//! The size of the history, and texts that Postgres cannot store or query.

use std::{collections::BTreeMap, sync::Arc};

use metadata_core::Event;

use super::{TestDatabase, at, created, json, on_both_databases, rows, snapshot_at};
use crate::store::StoreConfig;

on_both_databases!(a_snapshot_trims_the_history_and_marks_its_start, any_name_can_be_stored_and_queried);

async fn a_snapshot_trims_the_history_and_marks_its_start(database: TestDatabase) {
    let running = database.open_with(StoreConfig { history_events: 2, ..database.config() }).await.unwrap();
    for (last, expected) in [
        (2, "1|TOPIC_CREATED\n2|TOPIC_CREATED"),
        (9, "7|HISTORY_TRIMMED\n8|TOPIC_CREATED\n9|TOPIC_CREATED"),
        (9, "7|HISTORY_TRIMMED\n8|TOPIC_CREATED\n9|TOPIC_CREATED"),
    ] {
        running.store.project((1..=last).map(|index| created(1, index)).collect()).await.unwrap();
        let (record, data) = snapshot_at(at(1, last), 100);
        running.store.save_snapshot(record, data).await.unwrap();
        assert_eq!(database.sql("SELECT version, kind FROM metadata_history ORDER BY 1").await, expected);
    }
    running.close().await;
}

async fn any_name_can_be_stored_and_queried(database: TestDatabase) {
    let running = database.open().await;
    let mut rejected = rows(1, 1..=1);
    rejected[0].payload = Some(json(r#"{"command":{"type":"alterUser","name":"a\u0000"}}"#));
    running.store.append(rejected).await.unwrap();
    assert!(database.sql("SELECT payload FROM raft_log_commands").await.contains("alterUser"));

    let incompressible: String = (0..200).map(|_| uuid::Uuid::new_v4().to_string()).collect();
    for (index, name) in (1..).zip(["a\0b", "\\u0000", "\\\0", "\u{1f600}", &incompressible]) {
        let mut entry = created(1, index);
        entry.changes[0].event =
            Arc::new(Event::GroupConfigsChanged { group_id: name.into(), configs: BTreeMap::new() });
        running.store.project(vec![entry]).await.unwrap();
        tokio::select! {
            flushed = running.store.flush() => flushed.unwrap(),
            state = running.wait_for_state("index") => panic!("{state}"),
        }
        let query = format!("SELECT after ->> 'groupId' FROM metadata_history WHERE version = {index}");
        assert_eq!(database.sql(&query).await, name.replace('\0', "\u{fffd}"));
    }
    running.close().await;
}
