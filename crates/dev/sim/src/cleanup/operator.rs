//! Changes the settings and the leader of a topic, deletes records, and undoes its deletion.

use common::{BrokerId, Offset};
use http_api::{
    AlterTopicRequest, StorageStatus,
    elections::{ElectLeadersRequest, PartitionRef},
    query::{Consistency, ReadQuery},
    reassignments::{ReassignRequest, ReassignmentRequest},
    routes,
};
use kafka_client::TopicPartition;
use metadata_client::{Call, api};
use runtime::clock::timestamp_ms;
use tokio::time::timeout;

use super::{CheckedTopic, PARTITION};
use crate::{
    cluster::url,
    effects::Effect,
    features::Feature,
    sleep_ms,
    topic_client::{ATTEMPT, Attempt},
};

/// The time that a running broker gets to pass new metadata on to its partitions.
const APPLY_MS: u64 = 200;

impl CheckedTopic<'_> {
    /// Performs random operations until the repair.
    pub(super) async fn operate(&self) -> Result<(), String> {
        // Some bugs need quick changes, and others need rules that last.
        let pause_ms = fastrand::choice([600, 2_000, 6_000]).unwrap_or(1);
        while self.client.pause_during_faults(pause_ms).await {
            match fastrand::u8(0..12) {
                0 => self.delete_records().await,
                1 => drop(timeout(ATTEMPT, self.elect_any()).await),
                2 | 3 if self.client.plan.has(Feature::Undo) => {
                    let is_deleted = self.client.delete_and_undo(self.name).await?;
                    check_protection("its deletion", self.rules.get().is_protected, is_deleted)?;
                }
                // Earlier files can revive only what a trim or lasting compaction has removed.
                4..=8 if self.client.plan.has(Feature::AlteredFiles) => {
                    if !self.rules.get().compacts {
                        self.delete_records().await;
                    }
                }
                _ => self.change_rules().await?,
            }
        }
        Ok(())
    }

    async fn change_rules(&self) -> Result<(), String> {
        let current = self.rules.get();
        let next = current.vary(self.client.plan.has(Feature::Tiers));
        let is_forbidden = current.forbids(next);
        let number = (!is_forbidden).then(|| self.ledger.borrow_mut().begin_rules(next));
        let configs = next.configs().into_iter().map(|(name, value)| (name, Some(value))).collect();
        let request = AlterTopicRequest { configs, ..AlterTopicRequest::default() };
        let result = self.client.decide(api::alter_topic(self.name, &request)).await.map(drop);
        tracing::info!("{} changes to {next:?}: {result:?}", self.name);
        let has_copies = result.as_ref().is_err_and(|problem| problem.detail.contains("object storage"));
        if has_copies && current.needs_empty_tier(next) {
            self.rules_number.set(self.ledger.borrow_mut().begin_rules(current));
            return Ok(());
        }
        let change = format!("the change from {current:?} to {next:?} ({result:?})");
        check_protection(&change, is_forbidden, result.is_ok())?;
        if let Some(number) = number {
            self.rules.set(next);
            self.rules_number.set(number);
            Effect::SettingsChanged.count(1);
        }
        Ok(())
    }

    /// Ends replaced rules in the ledger. A broker applies them until it receives the new ones.
    pub(super) async fn follow_rules(&self) -> Result<(), String> {
        let mut known = 0;
        while self.client.pause_during_faults(1_000).await {
            let number = self.rules_number.get();
            if number > known && matches!(timeout(ATTEMPT, self.check_brokers()).await, Ok(Ok(()))) {
                self.ledger.borrow_mut().end_rules_before(number, timestamp_ms());
                known = number;
            }
        }
        Ok(())
    }

    /// Checks that all brokers use the current metadata.
    async fn check_brokers(&self) -> Attempt<()> {
        let metadata = &self.client.metadata;
        let latest = api::quotas().query(&ReadQuery { consistency: Consistency::Linearizable });
        let version = metadata.call(&latest).await?.metadata_version;
        let status: Call<StorageStatus> = Call::to(&routes::STORAGE_STATUS, &[]);
        // The second round waits for a broker that was paused right after the first one.
        for _ in 0..2 {
            sleep_ms(APPLY_MS).await;
            for broker in self.client.plan.broker_ids() {
                if status.send(metadata.http(), &url(broker)).await?.metadata_version < version {
                    return Err("a broker has older metadata".into());
                }
            }
        }
        Ok(())
    }

    async fn delete_records(&self) {
        let before = Offset(fastrand::i64(0..=self.ledger.borrow().end().0));
        self.ledger.borrow_mut().request_deletion(before, timestamp_ms());
        let partition = TopicPartition::new(self.name, PARTITION);
        let result = timeout(ATTEMPT, self.client.cluster.delete_records(&partition, before)).await;
        tracing::info!("{} deletes its records before {before}: {result:?}", self.name);
        if matches!(result, Ok(Ok(_))) {
            self.ledger.borrow_mut().acknowledge_deletion(before);
        }
    }

    /// Returns the replicas, unless they are moving.
    pub(super) async fn replicas(&self) -> Attempt<Vec<BrokerId>> {
        let mut partitions = self.client.describe(self.name).await?.partitions;
        Ok(partitions.pop().filter(|it| it.reassignment.is_none()).ok_or("its replicas are moving")?.replicas)
    }

    async fn elect_any(&self) -> Attempt<()> {
        let replicas = self.replicas().await?;
        self.elect(*fastrand::choice(&replicas).ok_or("it has no replicas")?, &replicas).await
    }

    /// Makes one of the replicas the leader.
    pub(super) async fn elect(&self, leader: BrokerId, replicas: &[BrokerId]) -> Attempt<()> {
        let metadata = &self.client.metadata;
        let topic_name = self.client.describe(self.name).await?.topic_name;
        let mut replicas = replicas.to_vec();
        replicas.sort_by_key(|replica| *replica != leader);
        let order = ReassignmentRequest {
            topic_name: topic_name.clone(),
            topic_id: None,
            partition: PARTITION,
            replicas: Some(replicas),
        };
        metadata
            .call(&api::reassign_partitions(&ReassignRequest { reassignments: vec![order], dry_run: false }))
            .await?;
        let partitions = vec![PartitionRef { topic_name, partition: PARTITION }];
        metadata.call(&api::elect_leaders(&ElectLeadersRequest { partitions, unclean: false })).await?;
        sleep_ms(APPLY_MS).await;
        match self.client.describe(self.name).await?.partitions.pop() {
            Some(partition) if partition.leader == Some(leader) => Ok(()),
            partition => Err(format!("broker {leader} does not lead {partition:?}").into()),
        }
    }
}

/// Checks that an operation was refused if, and only if, the protection forbids it.
fn check_protection(operation: &str, is_forbidden: bool, is_accepted: bool) -> Result<(), String> {
    match (is_forbidden, is_accepted) {
        (true, true) => return Err(format!("the protection has allowed {operation}")),
        (false, false) => return Err(format!("{operation} was refused without a reason")),
        (true, false) => Effect::RefusedByProtection.count(1),
        (false, true) => {}
    }
    Ok(())
}
