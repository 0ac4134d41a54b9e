//! The part of a run with a share group on the workload topic.

use drill::{DEADLINE, DrillError, DrillRun, patient_client, progress, topics};
use http_api::ErrorCode;
use metadata_client::{CallError, api};
use tokio::time::Instant;

use crate::{
    rest_client::RestClient,
    shares::workload::{FinishedShares, ShareWorkload},
};

/// Maximum number of violations in the report. Each one includes the history of a record.
const EXAMPLES: usize = 3;

/// Starts a share group, and waits until it accepts records from each partition.
pub(crate) async fn start_shares(run: &DrillRun<'_>) -> Result<ShareWorkload, DrillError> {
    let topic = run.record_topic().await?.topic_name.to_string();
    let shares = ShareWorkload::start(run.cluster.broker_urls()?, topic);
    let begun = Instant::now();
    shares.wait_until_resumed(&run.record_partitions(), begun).await.map_err(DrillError::failed)?;
    Ok(shares)
}

/// Measures the time from now until the group accepts records from each partition.
pub(crate) async fn measure_share_outage(
    run: &mut DrillRun<'_>,
    shares: &ShareWorkload,
) -> Result<(), DrillError> {
    let since = Instant::now();
    shares.wait_until_resumed(&run.record_partitions(), since).await.map_err(DrillError::failed)?;
    run.add_timing("the share group accepts records again after the end of a fault", since.elapsed());
    Ok(())
}

/// Waits until the group has finished all current records, then checks its history. Deletes the
/// group and its dead letters if no guarantee was violated.
pub(crate) async fn check_shares(run: &mut DrillRun<'_>, shares: ShareWorkload) -> Result<(), DrillError> {
    shares.drain();
    let ends = run.record_ends().await?;
    let group = shares.group().to_owned();
    let before = run.observations.count_violations();
    let FinishedShares { history, errors } = shares.finish(&ends).await.map_err(DrillError::failed)?;
    let (records, letters) = history.counts();
    progress!("{records} records were delivered, and {letters} became dead letters");
    for (guarantee, found) in history.violations() {
        run.check(guarantee, found.is_empty(), || {
            let examples: Vec<String> = found.iter().take(EXAMPLES).cloned().collect();
            format!("{} records:\n{}", found.len(), examples.join("\n"))
        });
    }
    run.check("workers of the share group can retry after every error", errors.is_empty(), || {
        let examples: Vec<String> = errors.iter().take(EXAMPLES).cloned().collect();
        format!("{} errors: {}", errors.len(), examples.join("; "))
    });
    if run.observations.count_violations() > before {
        return Ok(());
    }
    delete_share_group(run, &group).await
}

async fn delete_share_group(run: &DrillRun<'_>, group: &str) -> Result<(), DrillError> {
    let rest = RestClient::new(run.cluster.broker_urls()?, DEADLINE);
    match rest.call(api::delete_group(group)).await {
        Err(error) if !error.is(ErrorCode::UnknownGroup) => return Err(DrillError::failed(error)),
        _ => {}
    }
    match topics::delete(&patient_client(&run.observer), &format!("dlq.{group}")).await {
        // The dead letter topic does not exist if no record was rejected.
        Err(CallError::Problem(problem)) if problem.code == ErrorCode::UnknownTopic => Ok(()),
        deleted => Ok(deleted?),
    }
}
