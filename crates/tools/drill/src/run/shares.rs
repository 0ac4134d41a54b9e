//! The part of a run with a share group on the workload topic.

use http_api::ErrorCode;
use metadata_client::{CallError, api};
use tokio::time::Instant;

use super::{DEADLINE, DrillRun};
use crate::{
    client::patient_client,
    error::DrillError,
    progress,
    rest_client::RestClient,
    shares::workload::{FinishedShares, ShareWorkload},
    topics,
};

/// Maximum number of violations in the report. Each one includes the history of a record.
const EXAMPLES: usize = 3;

impl DrillRun<'_> {
    /// Starts a share group, and waits until it accepts records from each partition.
    pub(crate) async fn start_shares(&self) -> Result<ShareWorkload, DrillError> {
        let topic = self.record_topic().await?.topic_name.to_string();
        let (shares, begun) = (ShareWorkload::start(self.cluster.broker_urls()?, topic), Instant::now());
        shares.wait_until_resumed(&self.record_partitions(), begun).await.map_err(DrillError::failed)?;
        Ok(shares)
    }

    /// Measures the time from now until the group accepts records from each partition.
    pub(crate) async fn measure_share_outage(&mut self, shares: &ShareWorkload) -> Result<(), DrillError> {
        let since = Instant::now();
        shares.wait_until_resumed(&self.record_partitions(), since).await.map_err(DrillError::failed)?;
        self.add_timing("the share group accepts records again after the end of a fault", since.elapsed());
        Ok(())
    }

    /// Waits until the group has finished all current records, then checks its history. Deletes the
    /// group and its dead letters if no guarantee was violated.
    pub(crate) async fn check_shares(&mut self, shares: ShareWorkload) -> Result<(), DrillError> {
        shares.drain();
        let ends = self.record_ends().await?;
        let (group, before) = (shares.group().to_owned(), self.observations.count_violations());
        let FinishedShares { history, errors } = shares.finish(&ends).await.map_err(DrillError::failed)?;
        let (records, letters) = history.counts();
        progress!("{records} records were delivered, and {letters} became dead letters");
        for (guarantee, found) in history.violations() {
            self.check(guarantee, found.is_empty(), || {
                let examples: Vec<String> = found.iter().take(EXAMPLES).cloned().collect();
                format!("{} records:\n{}", found.len(), examples.join("\n"))
            });
        }
        self.check("workers of the share group can retry after every error", errors.is_empty(), || {
            let examples: Vec<String> = errors.iter().take(EXAMPLES).cloned().collect();
            format!("{} errors: {}", errors.len(), examples.join("; "))
        });
        if self.observations.count_violations() > before {
            return Ok(());
        }
        self.delete_share_group(&group).await
    }

    async fn delete_share_group(&self, group: &str) -> Result<(), DrillError> {
        let rest = RestClient::new(self.cluster.broker_urls()?, DEADLINE);
        match rest.call(api::delete_group(group)).await {
            Err(error) if !error.is(ErrorCode::UnknownGroup) => return Err(DrillError::failed(error)),
            _ => {}
        }
        match topics::delete(&patient_client(&self.observer), &format!("dlq.{group}")).await {
            // The dead letter topic does not exist if no record was rejected.
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::UnknownTopic => Ok(()),
            deleted => Ok(deleted?),
        }
    }
}
