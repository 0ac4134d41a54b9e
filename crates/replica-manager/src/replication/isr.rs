//! Sends ISR changes to the controllers. All pending changes share one request, and only one
//! request is in flight at a time.

use std::sync::Arc;

use cluster_link::controller_link::ControllerLink;
use common::{BrokerEpoch, FaultPoint, limits::ISR_CHANGES_PER_COMMAND_MAX};
use http_api::{
    ErrorCode, PartitionChangeResult,
    isr::{AlterIsrRequest, AlterIsrResponse},
};
use metadata_client::{CallError, MetadataClient, api};
use metadata_core::command::{IsrChange, IsrMember};
use replica::{IsrProposal, IsrResult};

use super::{ReplicationMetrics, ReplicationOptions, fetched_partitions::BACK_OFF};
use crate::partition::{Partition, Services};

/// The task that sends the ISR changes of this broker to the controllers.
#[derive(Debug)]
pub(super) struct IsrReporter {
    pub(super) options: ReplicationOptions,
    pub(super) services: Arc<Services>,
    pub(super) link: ControllerLink,
    pub(super) metadata: MetadataClient,
    pub(super) metrics: ReplicationMetrics,
}

type PendingChange = (Arc<Partition>, IsrProposal);

impl IsrReporter {
    /// Runs until it is dropped.
    pub(super) async fn run(self) {
        loop {
            let queued = self.services.isr_proposals().take().await.into_iter();
            let pending: Vec<PendingChange> = queued
                .filter_map(|partition| Some((partition.isr_proposal()?, partition)))
                .map(swap)
                .collect();
            for batch in pending.chunks(ISR_CHANGES_PER_COMMAND_MAX) {
                self.propose(batch).await;
            }
        }
    }

    async fn propose(&self, batch: &[PendingChange]) {
        let Some(broker_epoch) = self.link.status().broker_epoch else {
            // An unregistered broker leads no partitions, or soon will not.
            return complete_all(batch, &IsrResult::Rejected);
        };
        let request = self.request(batch, broker_epoch);
        match self.send(batch, &request).await {
            Some(Ok(response)) => {
                for ((partition, proposal), result) in batch.iter().zip(response.results) {
                    self.metrics.isr_answered(result.state.is_some());
                    partition.complete_isr_proposal(proposal, interpret(partition, result));
                }
            }
            Some(Err(error)) => {
                tracing::warn!(
                    event = "replication.isr_refused", %error,
                    "the controller refused ISR changes",
                );
                self.metrics.isr_answered(false);
                complete_all(batch, &IsrResult::Rejected);
            }
            None => {}
        }
    }

    /// Retries the request with the same idempotency key until the response is final or none of the
    /// changes is still needed.
    async fn send(
        &self,
        batch: &[PendingChange],
        request: &AlterIsrRequest,
    ) -> Option<Result<AlterIsrResponse, CallError>> {
        let call = api::alter_isr(request).sent_by(self.link.controller_proof());
        let mut failures = 0_u32;
        loop {
            let error = match self.metadata.call(&call).await {
                Ok(_) if FaultPoint::LoseIsrResponse.occurs() => continue,
                Ok(response) => return Some(Ok(response)),
                Err(error @ CallError::Problem(_)) => return Some(Err(error)),
                Err(error) => error,
            };
            tracing::debug!(event = "replication.isr_unanswered", %error, "retrying an ISR change");
            let is_current =
                |(partition, proposal): &PendingChange| partition.isr_proposal().as_ref() == Some(proposal);
            if !batch.iter().any(is_current) {
                return None;
            }
            failures = failures.saturating_add(1);
            tokio::time::sleep(BACK_OFF.jittered_pause(failures, fastrand::f64())).await;
        }
    }

    fn request(&self, batch: &[PendingChange], broker_epoch: BrokerEpoch) -> AlterIsrRequest {
        let change = |(partition, proposal): &PendingChange| {
            let name = partition.name();
            let member = |member: &replica::IsrMember| IsrMember {
                broker_id: member.broker_id,
                broker_epoch: member.broker_epoch,
            };
            IsrChange {
                topic_name: name.topic.clone(),
                topic_id: name.topic_id,
                partition: name.partition,
                leader_epoch: proposal.leader_epoch,
                partition_epoch: proposal.partition_epoch,
                new_isr: proposal.new_isr.iter().map(member).collect(),
            }
        };
        let changes = batch.iter().map(change).collect();
        AlterIsrRequest { broker_id: self.options.broker_id, broker_epoch, changes }
    }
}

fn swap((proposal, partition): (IsrProposal, Arc<Partition>)) -> PendingChange {
    (partition, proposal)
}

fn complete_all(batch: &[PendingChange], result: &IsrResult) {
    for (partition, proposal) in batch {
        partition.complete_isr_proposal(proposal, result.clone());
    }
}

fn interpret(partition: &Partition, result: PartitionChangeResult) -> IsrResult {
    match (result.state, result.problem) {
        (Some(state), _) => {
            let members = state.isr.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
            tracing::info!(
                event = "replication.isr_changed", partition = %partition.name(), isr = %members,
                "the ISR changed",
            );
            IsrResult::Committed(state)
        }
        (None, problem) => {
            let code = problem.as_ref().map(|problem| problem.code);
            let detail = problem.map(|problem| problem.detail).unwrap_or_default();
            tracing::info!(event = "replication.isr_refused", partition = %partition.name(), "{detail}");
            match code {
                Some(ErrorCode::FencedLeaderEpoch | ErrorCode::InvalidUpdateVersion) => IsrResult::Outdated,
                _ => IsrResult::Rejected,
            }
        }
    }
}
