//! Starts the moves of a plan and waits for them.

use std::{collections::BTreeSet, time::Duration};

use explain::text::count;
use http_api::{
    ErrorCode,
    elections::ElectLeadersRequest,
    reassignments::{ReassignRequest, ReassignmentInfo, ReassignmentRequest},
};
use metadata_client::{CallError, api};
use metadata_core::balance::PlannedMove;

use crate::{
    CopyProgress, LINEARIZABLE, MoveError, MoveOptions, MovePlan, MoveReport, ReplicaMover,
    plan::{PartitionKey, total_bytes},
    progress::Progress,
    throttle::Throttle,
};

/// The number of partitions that move at the same time. An interruption affects only these moves.
const CONCURRENT_MOVES: usize = 50;

/// Interval at which the moves in progress are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Carries out one plan.
pub(crate) struct Batches<'a> {
    pub(crate) mover: &'a ReplicaMover<'a>,
    pub(crate) plan: &'a MovePlan,
    pub(crate) options: &'a MoveOptions,
}

impl Batches<'_> {
    /// Waits for earlier moves, then carries out the plan. After a request to stop, the moves in
    /// progress continue.
    pub(crate) async fn run(&self, throttle: &mut Throttle<'_>) -> Result<(), MoveError> {
        let plan = self.plan;
        throttle.start().await?;
        let partitions = plan.initial_progress().partitions;
        let mut progress = Progress::start(partitions, plan.bytes, self.options.report_interval);
        if !plan.in_progress.is_empty() {
            self.mover
                .note(format!("waiting for {} in progress", count(plan.in_progress.len(), "earlier move")));
            let moving = self.moves_in_progress(&plan.in_progress).await?;
            let copies = moving.iter().flat_map(|it| {
                it.reassignment.adding.iter().map(move |id| (it.topic_name.clone(), it.partition, *id))
            });
            throttle.add(copies.collect()).await?;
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
            throttle.add(copies.collect()).await?;
            self.check_stop()?;
            let started = self.start(batch).await?;
            self.wait_until_moved(&started, &mut progress, later).await?;
            progress.add_moved(batch.len());
        }
        // Transfer leadership to the new replicas that are preferred leaders.
        self.mover.client.call(&api::elect_leaders(&ElectLeadersRequest::default())).await?;
        self.mover.note(progress.describe_end());
        Ok(())
    }

    fn check_stop(&self) -> Result<(), MoveError> {
        if self.options.stop.is_requested() { Err(MoveError::Interrupted) } else { Ok(()) }
    }

    /// Starts a batch of moves. Skips partitions that were deleted in the meantime.
    async fn start(&self, batch: &[PlannedMove]) -> Result<BTreeSet<PartitionKey>, MoveError> {
        let reassignments = batch.iter().map(|planned| ReassignmentRequest {
            topic_name: planned.topic_name.clone(),
            topic_id: Some(planned.topic_id),
            partition: planned.partition,
            replicas: Some(planned.replicas.clone()),
        });
        let request = ReassignRequest { reassignments: reassignments.collect(), dry_run: false };
        let response = self.mover.client.call(&api::reassign_partitions(&request)).await?;
        let mut started = BTreeSet::new();
        for result in response.results {
            match result.problem {
                None => {
                    started.insert((result.topic_name, result.partition));
                }
                Some(problem)
                    if matches!(problem.code, ErrorCode::UnknownTopic | ErrorCode::UnknownPartition) => {}
                Some(problem) => return Err(CallError::Problem(Box::new(problem)).into()),
            }
        }
        Ok(started)
    }

    /// Returns the reassignments in progress for the given partitions.
    async fn moves_in_progress(
        &self,
        partitions: &BTreeSet<PartitionKey>,
    ) -> Result<Vec<ReassignmentInfo>, MoveError> {
        let mut moving = self.mover.client.call(&api::reassignments().query(&LINEARIZABLE)).await?;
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
    ) -> Result<(), MoveError> {
        loop {
            let moving = self.moves_in_progress(partitions).await?;
            if moving.is_empty() {
                return Ok(());
            }
            if progress.is_due()
                && let Some(copies) = self.read_copies(&moving).await
            {
                let finished = partitions.len().saturating_sub(moving.len());
                let missing = copies.iter().fold(later, |sum, copy| sum.saturating_add(copy.missing_bytes));
                (self.mover.report)(MoveReport::Progress(progress.report(finished, missing)));
            }
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                _ = self.options.stop.requested() => {}
            }
            self.check_stop()?;
        }
    }

    /// Gives up after a request to stop, so that a broker that hangs cannot delay the removal of
    /// the throttle.
    async fn read_copies(&self, moving: &[ReassignmentInfo]) -> Option<Vec<CopyProgress>> {
        tokio::select! {
            copies = self.plan.disks.copies(moving) => copies.ok(),
            _ = self.options.stop.requested() => None,
        }
    }
}
