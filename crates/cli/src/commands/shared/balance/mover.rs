//! Starts the moves of a plan and waits for them.

use std::{collections::BTreeSet, time::Duration};

use http_api::{
    ErrorCode,
    elections::ElectLeadersRequest,
    reassignments::{ReassignRequest, ReassignmentInfo, ReassignmentRequest},
};
use kafka_client::{TopicPartition, disk_usage::partition_sizes};
use metadata_client::{MetadataClient, api};
use metadata_core::balance::PlannedMove;
use runtime::Shutdown;

use super::{
    LINEARIZABLE,
    disks::DiskReader,
    plan::{MovePlan, PartitionKey, total_bytes},
    progress::Progress,
    throttle::Throttle,
};
use crate::{
    exit::Failure,
    output::{count, say},
};

/// The number of partitions that move at the same time. An interruption affects only these moves.
const CONCURRENT_MOVES: usize = 50;

/// Interval at which the moves in progress are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Carries out plans.
pub(super) struct Mover<'a> {
    pub(super) client: &'a MetadataClient,
    pub(super) disks: &'a DiskReader,
    /// Checked only between requests, so that the command never exits with a change in flight.
    pub(super) shutdown: &'a Shutdown,
}

impl Mover<'_> {
    /// Waits for earlier moves, then carries out the plan. After a shutdown request, the moves in
    /// progress continue.
    pub(super) async fn run(&self, plan: &MovePlan, throttle: &mut Throttle<'_>) -> Result<(), Failure> {
        throttle.start().await?;
        let mut progress = Progress::start(plan.moves.len() + plan.in_progress.len(), plan.bytes);
        if !plan.in_progress.is_empty() {
            say!("waiting for {} in progress", count(plan.in_progress.len(), "earlier move"));
            let moving = self.moves_in_progress(&plan.in_progress).await?;
            let copies = moving.iter().flat_map(|it| {
                it.reassignment.adding.iter().map(move |id| (it.topic_name.clone(), it.partition, *id))
            });
            throttle.add(copies).await?;
            self.wait_until_moved(&plan.in_progress, &mut progress, plan.bytes).await?;
            progress.add_moved(plan.in_progress.len());
        }
        let mut later = plan.bytes;
        for batch in plan.moves.chunks(CONCURRENT_MOVES) {
            later = later.saturating_sub(total_bytes(batch));
            let copies = batch.iter().flat_map(|planned| {
                let added = planned.replicas.iter().filter(move |id| !planned.from.contains(id));
                added.map(move |id| (planned.topic_name.clone(), planned.partition, *id))
            });
            throttle.add(copies).await?;
            self.check_shutdown()?;
            let started = self.start(batch).await?;
            self.wait_until_moved(&started, &mut progress, later).await?;
            progress.add_moved(batch.len());
        }
        // Transfer leadership to the new replicas that are preferred leaders.
        self.client.call(&api::elect_leaders(&ElectLeadersRequest::default())).await?;
        say!("{}", progress.describe_end());
        Ok(())
    }

    fn check_shutdown(&self) -> Result<(), Failure> {
        if !self.shutdown.is_requested() {
            return Ok(());
        }
        Err(Failure::failed(
            "interrupted; the moves in progress continue in the cluster, without the limit of --throttle. \
             Run the same command again to move the remaining replicas",
        ))
    }

    /// Starts a batch of moves. Skips partitions that were deleted in the meantime.
    async fn start(&self, batch: &[PlannedMove]) -> Result<BTreeSet<PartitionKey>, Failure> {
        let reassignments = batch.iter().map(|planned| ReassignmentRequest {
            topic_name: planned.topic_name.clone(),
            partition: planned.partition,
            replicas: Some(planned.replicas.clone()),
        });
        let request = ReassignRequest { reassignments: reassignments.collect(), dry_run: false };
        let response = self.client.call(&api::reassign_partitions(&request)).await?;
        let mut started = BTreeSet::new();
        for result in response.results {
            match result.problem {
                None => {
                    started.insert((result.topic_name, result.partition));
                }
                Some(problem)
                    if matches!(problem.code, ErrorCode::UnknownTopic | ErrorCode::UnknownPartition) => {}
                Some(problem) => return Err(Failure::failed(problem)),
            }
        }
        Ok(started)
    }

    /// Returns the reassignments in progress for the given partitions.
    async fn moves_in_progress(
        &self,
        partitions: &BTreeSet<PartitionKey>,
    ) -> Result<Vec<ReassignmentInfo>, Failure> {
        let mut moving = self.client.call(&api::reassignments().query(&LINEARIZABLE)).await?;
        moving.retain(|it| partitions.contains(&(it.topic_name.clone(), it.partition)));
        Ok(moving)
    }

    /// Waits until none of these partitions is being moved. `later` is the number of bytes that
    /// later moves will copy.
    async fn wait_until_moved(
        &self,
        partitions: &BTreeSet<PartitionKey>,
        progress: &mut Progress,
        later: u64,
    ) -> Result<(), Failure> {
        loop {
            let moving = self.moves_in_progress(partitions).await?;
            if moving.is_empty() {
                return Ok(());
            }
            if progress.is_due()
                && let Ok(missing) = self.missing_bytes(&moving).await
            {
                let finished = partitions.len().saturating_sub(moving.len());
                say!("{}", progress.report(finished, missing.saturating_add(later)));
            }
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                _ = self.shutdown.requested() => {}
            }
            self.check_shutdown()?;
        }
    }

    /// The number of bytes that the new replicas of these partitions still have to copy.
    async fn missing_bytes(&self, moving: &[ReassignmentInfo]) -> Result<u64, Failure> {
        let usage = self.disks.read().await?;
        let sizes = partition_sizes(&usage);
        let missing = moving.iter().flat_map(|it| {
            let partition = TopicPartition::new(it.topic_name.as_str(), it.partition);
            let size = sizes.get(&partition).copied().unwrap_or_default();
            let copied =
                it.reassignment.adding.iter().map(|id| usage.get(id)?.replicas.get(&partition).copied());
            let missing = copied.map(|copied| size.saturating_sub(copied.unwrap_or_default()));
            missing.collect::<Vec<u64>>()
        });
        Ok(missing.fold(0, u64::saturating_add))
    }
}
