//! [`ReplicaMover`]: the steps of a drain or a rebalance.

use std::time::Duration;

use common::BrokerId;
use explain::text::count;
use futures_util::future::BoxFuture;
use http_api::BrokerInfo;
use kafka_client::{Address, Cluster};
use metadata_client::MetadataClient;
use runtime::Shutdown;

use crate::{
    Goal, MoveError, MovePlan, MoveProgress, batches::Batches, cordon, plan::ClusterSnapshot,
    throttle::Throttle,
};

/// Information for the user of a [`ReplicaMover`].
#[derive(Debug)]
pub enum MoveReport {
    /// A sentence about a step, or a warning.
    Note(String),
    Progress(MoveProgress),
}

/// How a plan is carried out.
#[derive(Debug, Clone)]
pub struct MoveOptions {
    /// The maximum rate at which each broker copies new replicas; 0 means unlimited.
    pub bytes_per_second: u64,
    /// The pause between two reports of the progress. Each one costs a request to all brokers.
    pub report_interval: Duration,
    /// Checked only between requests, so that the mover never returns with a change in flight.
    pub stop: Shutdown,
}

/// Plans and carries out moves with the permissions of its clients.
pub struct ReplicaMover<'a> {
    pub client: &'a MetadataClient,
    /// Returns a Kafka client for these bootstrap brokers.
    pub connect: &'a (dyn Fn(Vec<Address>) -> Cluster + Sync),
    pub report: &'a (dyn Fn(MoveReport) + Sync),
}

impl ReplicaMover<'_> {
    /// Plans the moves without changing anything.
    ///
    /// # Errors
    /// Returns an error if a drained broker does not exist, if the other brokers cannot take its
    /// replicas, or if the cluster cannot be read.
    pub fn preview<'a>(&'a self, goal: Goal<'a>) -> BoxFuture<'a, Result<MovePlan, MoveError>> {
        Box::pin(async move { ClusterSnapshot::read(self).await?.plan(goal) })
    }

    /// Cordons the brokers of a drain, and returns the plan to carry out.
    ///
    /// # Errors
    /// Returns the same errors as [`preview`](Self::preview).
    pub async fn prepare(&self, goal: Goal<'_>) -> Result<MovePlan, MoveError> {
        // A drain that is refused here leaves no cordon behind.
        let plan = self.preview(goal).await?;
        let Goal::Drain(ids) = goal else { return Ok(plan) };
        cordon::cordon(self.client, ids, &|note| self.note(note)).await?;
        // The brokers could get new replicas until now.
        self.preview(goal).await
    }

    /// Moves the replicas at a limited rate. Restores the previous limit, even after an error or an
    /// interruption.
    ///
    /// # Errors
    /// Returns an error if the controller refuses a step or does not respond, or after a stop.
    pub fn carry_out<'a>(
        &'a self,
        plan: &'a MovePlan,
        options: &'a MoveOptions,
    ) -> BoxFuture<'a, Result<(), MoveError>> {
        Box::pin(async move {
            if plan.is_empty() {
                return Ok(());
            }
            let mut throttle = Throttle::prepare(self.client, options.bytes_per_second).await?;
            let moved = Batches { mover: self, plan, options }.run(&mut throttle).await;
            let restored = throttle.restore().await;
            if let (Err(_), Err(error)) = (&moved, &restored) {
                self.note(error.to_string());
            }
            moved.and(restored)
        })
    }

    /// Checks that drained brokers are empty, and returns them.
    ///
    /// # Errors
    /// Returns an error if one of them has a replica.
    pub async fn check_drained(&self, ids: &[BrokerId]) -> Result<Vec<BrokerInfo>, MoveError> {
        let image = cordon::read_image(self.client).await?;
        let brokers: Vec<BrokerInfo> =
            image.brokers.iter().filter(|it| ids.contains(&it.broker_id)).cloned().collect();
        if let Some(broker) = brokers.iter().find(|broker| broker.replica_partitions > 0) {
            let reason = format!(
                "broker {} still has {}, because a topic was restored or a move was changed in the meantime",
                broker.broker_id,
                count(broker.replica_partitions, "replica")
            );
            return Err(MoveError::Impossible { reason, advice: "start the same drain again" });
        }
        for reason in cordon::describe_deleted_topics(&image, ids) {
            self.note(format!("warning: {reason}"));
        }
        Ok(brokers)
    }

    pub(crate) fn note(&self, text: String) {
        (self.report)(MoveReport::Note(text));
    }
}
