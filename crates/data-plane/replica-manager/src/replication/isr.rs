//! Sends ISR changes to the controllers. Pending changes share large requests, and only one
//! request is in flight at a time.

use std::{sync::Arc, time::Duration};

use common::{BrokerEpoch, FaultPoint, limits::ISR_CHANGES_PER_COMMAND_MAX};
use http_api::{
    ErrorCode, PartitionChangeResult,
    isr::{AlterIsrRequest, AlterIsrResponse},
};
use metadata_cache::controller_handle::ControllerHandle;
use metadata_client::{CallError, MetadataClient, api};
use metadata_core::command::{IsrChange, IsrMember};
use replica::{IsrProposal, IsrResult};

use super::{ReplicationMetrics, ReplicationOptions, retry::BACK_OFF};
use crate::partition::{Partition, Services};

/// The maximum size of a request, in bytes. The controllers refuse commands above 2 MiB.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// Upper bounds for the JSON of a change without its topic name and members, and of its parts.
const CHANGE_BYTES: usize = 180;
const MEMBER_BYTES: usize = 64;
const COMMIT_POINT_BYTES: usize = 64;

/// This many changes at once indicate that a broker is rejoining, and that more will follow. Only
/// this many changes of a request are logged individually.
const MANY_CHANGES: usize = 32;

/// The time in which changes then accumulate. Each request makes all brokers update their metadata.
const LINGER: Duration = Duration::from_millis(100);

/// The task that sends the ISR changes of this broker to the controllers.
#[derive(Debug)]
pub(super) struct IsrReporter {
    pub(super) options: ReplicationOptions,
    pub(super) services: Arc<Services>,
    pub(super) link: ControllerHandle,
    pub(super) metadata: MetadataClient,
    pub(super) metrics: ReplicationMetrics,
}

type PendingChange = (Arc<Partition>, IsrProposal);

impl IsrReporter {
    /// Runs until it is dropped.
    pub(super) async fn run(self) {
        loop {
            let mut queued = self.services.isr_proposals().take().await.into_iter();
            let are_many = queued.len() >= MANY_CHANGES;
            while let Some(batch) = next_batch(&mut queued) {
                self.propose(&batch).await;
            }
            if are_many {
                tokio::time::sleep(LINGER).await;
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
                if batch.len() > MANY_CHANGES {
                    let accepted = response.results.iter().filter(|result| result.state.is_some()).count();
                    tracing::info!(
                        event = "replication.isr_batch",
                        proposed = batch.len(),
                        accepted,
                        "proposed many ISR changes; only the first {MANY_CHANGES} are logged",
                    );
                }
                for (index, ((partition, proposal), result)) in batch.iter().zip(response.results).enumerate()
                {
                    if index < MANY_CHANGES {
                        log_result(partition, &result);
                    }
                    self.metrics.isr_answered(result.state.is_some());
                    partition.complete_isr_proposal(proposal, interpret(result));
                    tokio::task::consume_budget().await;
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
                commit_point: proposal.commit_point,
            }
        };
        let changes = batch.iter().map(change).collect();
        AlterIsrRequest { broker_id: self.options.broker_id, broker_epoch, changes }
    }
}

/// Takes the changes for one request. `None` after the last one.
pub(super) fn next_batch(queued: &mut impl Iterator<Item = Arc<Partition>>) -> Option<Vec<PendingChange>> {
    let mut batch = Vec::new();
    let mut bytes = 0;
    while bytes < REQUEST_BYTES_MAX
        && batch.len() < ISR_CHANGES_PER_COMMAND_MAX
        && let Some(partition) = queued.next()
    {
        let Some(proposal) = partition.isr_proposal() else { continue };
        bytes += CHANGE_BYTES + partition.name().topic.as_str().len() + proposal.new_isr.len() * MEMBER_BYTES;
        bytes += proposal.commit_point.map_or(0, |_| COMMIT_POINT_BYTES);
        batch.push((partition, proposal));
    }
    (!batch.is_empty()).then_some(batch)
}

fn complete_all(batch: &[PendingChange], result: &IsrResult) {
    for (partition, proposal) in batch {
        partition.complete_isr_proposal(proposal, result.clone());
    }
}

fn log_result(partition: &Partition, result: &PartitionChangeResult) {
    let partition = partition.name();
    if let Some(state) = &result.state {
        let isr = state.isr.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        tracing::info!(event = "replication.isr_changed", %partition, %isr, "the ISR changed");
    } else if let Some(problem) = &result.problem {
        tracing::info!(event = "replication.isr_refused", %partition, "{}", problem.detail);
    }
}

fn interpret(result: PartitionChangeResult) -> IsrResult {
    match (result.state, result.problem.map(|problem| problem.code)) {
        (Some(state), _) => IsrResult::Committed(state),
        (None, Some(ErrorCode::FencedLeaderEpoch | ErrorCode::InvalidUpdateVersion)) => IsrResult::Outdated,
        (None, _) => IsrResult::Rejected,
    }
}
