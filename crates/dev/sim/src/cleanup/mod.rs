//! Topics whose records are removed, tiered, backed up and restored while their settings change.
//!
//! Each topic has a writer, a reader and an [`operator`]. The [`ledger`] checks everything that is
//! read. At the end, each replica becomes the leader and is read, too.

mod backups;
mod ledger;
mod operator;
mod rules;

use std::cell::{Cell, RefCell};

use common::{Offset, PartitionId};
use http_api::CreateTopicRequest;
use runtime::clock::timestamp_ms;
use tokio::{time::timeout, try_join};

use self::{
    ledger::{Ledger, Origin},
    rules::{Rules, Tiering},
};
use crate::{
    effects::Effect,
    features::Feature,
    records::{REPLICAS, create},
    topic_client::{ATTEMPT, Scan, TextRecord, TopicClient},
};

/// The names of the topics. The second one is compacted at first.
pub(crate) const TOPICS: [&str; 2] = ["events", "table"];

/// The only partition of each topic.
const PARTITION: PartitionId = PartitionId(0);

/// The longest pause between two records.
const WRITE_PAUSE_MS: u64 = 150;

/// The longest pause between two scans.
const READ_PAUSE_MS: u64 = 3_000;

/// Brokers do not notice smaller errors of their clocks.
const CLOCK_TOLERANCE_MS: i64 = 120_000;

/// Uses two topics until the repair, and then checks all of their replicas.
pub(crate) async fn run(client: &TopicClient) -> Result<(), String> {
    let tiering = if client.plan.has(Feature::Tiers) { Tiering::Copying } else { Tiering::Off };
    let events = CheckedTopic::create(client, TOPICS[0], Rules { tiering, ..Rules::KEEP }).await;
    let table = CheckedTopic::create(client, TOPICS[1], Rules::COMPACT).await;
    try_join!(events.run(), table.run(), Box::pin(backups::run(client, [&events, &table]))).map(drop)
}

/// A topic and its ledger.
struct CheckedTopic<'a> {
    client: &'a TopicClient,
    name: &'static str,
    ledger: RefCell<Ledger>,
    /// The last rules that the controller has accepted.
    rules: Cell<Rules>,
    /// The number of these rules in the ledger.
    rules_number: Cell<usize>,
}

impl<'a> CheckedTopic<'a> {
    async fn create(client: &'a TopicClient, name: &'static str, rules: Rules) -> Self {
        let request = CreateTopicRequest {
            topic_name: name.to_owned(),
            num_partitions: Some(1),
            replication_factor: Some(REPLICAS.into()),
            configs: rules.configs(),
            ..CreateTopicRequest::default()
        };
        create(&client.metadata, &request).await;
        let clock_error_ms = if client.plan.has_wrong_clocks() { CLOCK_TOLERANCE_MS } else { 0 };
        let ledger = RefCell::new(Ledger::new(rules, clock_error_ms));
        Self { client, name, ledger, rules: Cell::new(rules), rules_number: Cell::new(0) }
    }

    async fn run(&self) -> Result<(), String> {
        let work = Box::pin(async {
            try_join!(self.write(), self.read(), self.operate(), self.follow_rules())?;
            self.read_each_replica().await
        });
        work.await.map_err(|violation| format!("topic {}: {violation}", self.name))?;
        self.ledger.borrow().removals().for_each(|reason| reason.count(1));
        Ok(())
    }

    /// Creates, replaces and deletes keys. A deleted key is never used again, because a new value
    /// would hide the return of an old one.
    async fn write(&self) -> Result<(), String> {
        let mut keys = Vec::new();
        let mut number = 0;
        while self.client.pause_during_faults(WRITE_PAUSE_MS).await {
            number += 1;
            let is_new = keys.len() < 3 || fastrand::u8(0..5) < 2;
            let key = if is_new { number } else { keys.swap_remove(fastrand::usize(..keys.len())) };
            let value = (is_new || fastrand::bool()).then(|| number.to_string());
            keys.extend(value.is_some().then_some(key));
            let record = TextRecord {
                timestamp_ms: timestamp_ms(),
                key: key.to_string(),
                value,
                ..Default::default()
            };
            self.ledger.borrow_mut().send(record.clone());
            if let Ok(offset) = self.client.write(self.name, PARTITION, &record).await {
                self.ledger.borrow_mut().locate(offset, &record)?;
            }
        }
        Ok(())
    }

    async fn read(&self) -> Result<(), String> {
        while self.client.pause_during_faults(READ_PAUSE_MS).await {
            if let Ok(Ok(scan)) = timeout(ATTEMPT, self.client.scan(self.name, PARTITION)).await {
                self.ledger.borrow_mut().check(&scan, Origin::Topic, timestamp_ms())?;
            }
        }
        Ok(())
    }

    async fn read_each_replica(&self) -> Result<(), String> {
        let goal = format!("change the leader of {}", self.name);
        let replicas = self.client.retry(&goal, async || self.replicas().await).await;
        for broker in &replicas {
            self.client.retry(&goal, async || self.elect(*broker, &replicas).await).await;
            // The ledger reports a key that has returned at the second scan.
            for _ in 0..2 {
                let end = self.ledger.borrow().end();
                let scan = scan_to(self.client, self.name, end).await;
                let checked = self.ledger.borrow_mut().check(&scan, Origin::Topic, timestamp_ms());
                let checked = checked.and_then(|()| self.ledger.borrow().check_deletions(&scan));
                checked.map_err(|violation| format!("with leader {broker}, {violation}"))?;
            }
            Effect::ReplicasRead.count(1);
        }
        Ok(())
    }
}

/// Reads a topic that must reach `end`. A leader that was replaced can report an earlier end.
async fn scan_to(client: &TopicClient, topic: &str, end: Offset) -> Scan {
    let attempt = async || match client.scan(topic, PARTITION).await? {
        scan if scan.end < end => Err(format!("it ends at {}", scan.end).into()),
        scan => Ok(scan),
    };
    client.retry(&format!("read {topic} up to offset {end}"), attempt).await
}
