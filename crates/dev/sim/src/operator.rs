//! A client that moves replicas and leaders, and removes brokers, during the faults. The other
//! clients verify that this loses nothing. After the repair, all moves must finish.

use std::time::Duration;

use common::{BrokerId, Partition};
use http_api::{
    elections::ElectLeadersRequest,
    members::TransferLeaderRequest,
    reassignments::{ReassignRequest, ReassignmentRequest},
};
use metadata_client::{CallError, MetadataClient, api};
use tokio::time::{Instant, sleep};

use crate::{
    records::REPLICAS,
    workload::{History, Phase},
};

/// The longest pause between two operations.
const PAUSE_MS: u64 = 2_000;

/// The pause between two checks for the end of the moves.
const CHECK_PAUSE: Duration = Duration::from_millis(200);

/// The time limit for the moves after the repair. It expires before the simulation's own limit, so
/// that a failure is reported with its details.
const TIME_LIMIT: Duration = Duration::from_secs(25);

/// The number of attempts to remove a broker while its replicas move away.
const REMOVAL_ATTEMPTS: usize = 10;

/// Performs random operations until the repair, and then waits for the end of all moves.
pub(crate) async fn operate(metadata: MetadataClient, brokers: Vec<u16>, history: History) {
    let brokers = brokers.into_iter().map(|id| BrokerId(id.into())).collect();
    let operator = Operator { metadata, brokers };
    while !history.has_begun(Phase::Repaired) {
        sleep(Duration::from_millis(fastrand::u64(1..=PAUSE_MS))).await;
        if let Err(error) = operator.perform_operation().await {
            tracing::debug!("an operation failed: {error}");
        }
    }
    let mut deadline = Instant::now() + TIME_LIMIT;
    let mut result = operator.check_moves().await;
    while result.is_err() && Instant::now() < deadline {
        sleep(CHECK_PAUSE).await;
        // A move to a demoted broker waits for its restoration, which has a limit of its own.
        let brokers = operator.metadata.call(&api::brokers()).await.unwrap_or_default();
        if brokers.iter().any(|broker| broker.demotion.is_some()) {
            deadline = Instant::now() + TIME_LIMIT;
        }
        result = operator.check_moves().await;
    }
    history.client_finished(result);
}

struct Operator {
    metadata: MetadataClient,
    brokers: Vec<BrokerId>,
}

impl Operator {
    async fn perform_operation(&self) -> Result<(), CallError> {
        let Some(&broker) = fastrand::choice(&self.brokers) else { return self.transfer_controller().await };
        match fastrand::u8(0..8) {
            0 => self.transfer_controller().await,
            1 => self.metadata.call(&api::elect_leaders(&ElectLeadersRequest::default())).await.map(drop),
            2 => self.reassign(|partition| partition.reassignment.is_some(), || None).await,
            3 => self.remove(broker).await,
            _ => self.reassign(|_| fastrand::u8(0..3) == 0, || Some(self.replicas_without(broker))).await,
        }
    }

    /// Checks that no move is in progress.
    async fn check_moves(&self) -> Result<(), String> {
        let topics = self.metadata.call(&api::latest_topics()).await;
        for topic in topics.map_err(|error| format!("the topics cannot be read: {error}"))? {
            if let Some(partition) =
                topic.partitions.iter().find(|partition| partition.reassignment.is_some())
            {
                return Err(format!("a move of topic {} did not finish: {partition:?}", topic.topic_name));
            }
        }
        Ok(())
    }

    async fn transfer_controller(&self) -> Result<(), CallError> {
        self.metadata.call(&api::transfer_leader(&TransferLeaderRequest::default())).await.map(drop)
    }

    /// Moves all replicas away from a broker, and removes it. Its process registers again.
    async fn remove(&self, broker: BrokerId) -> Result<(), CallError> {
        let target = || Some(self.replicas_without(broker));
        self.reassign(|partition| partition.replicas.contains(&broker), target).await?;
        for _ in 1..REMOVAL_ATTEMPTS {
            if self.metadata.call(&api::remove_broker(broker)).await.is_ok() {
                return Ok(());
            }
            sleep(CHECK_PAUSE).await;
        }
        self.metadata.call(&api::remove_broker(broker)).await
    }

    /// Moves the selected partitions of all topics, including internal ones. The target `None`
    /// cancels a move.
    async fn reassign(
        &self,
        is_selected: impl Fn(&Partition) -> bool,
        target: impl Fn() -> Option<Vec<BrokerId>>,
    ) -> Result<(), CallError> {
        let mut reassignments = Vec::new();
        for topic in self.metadata.call(&api::topics()).await? {
            let selected = topic.partitions.iter().filter(|partition| is_selected(partition));
            reassignments.extend(selected.map(|partition| ReassignmentRequest {
                topic_name: topic.topic_name.clone(),
                topic_id: None,
                partition: partition.id,
                replicas: target(),
            }));
        }
        self.metadata
            .call(&api::reassign_partitions(&ReassignRequest { reassignments, dry_run: false }))
            .await
            .map(drop)
    }

    /// Returns other brokers in random order.
    fn replicas_without(&self, broker: BrokerId) -> Vec<BrokerId> {
        let mut others: Vec<BrokerId> = self.brokers.iter().copied().filter(|id| *id != broker).collect();
        fastrand::shuffle(&mut others);
        others.truncate(REPLICAS.into());
        others
    }
}
