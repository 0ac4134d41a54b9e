//! The part of a run that uses the key-value store.

use std::time::Duration;

use http_api::ErrorCode;
use local_cluster::{Observer, wait_for};
use metadata_client::{CallError, api};

use super::{DEADLINE, Observations};
use crate::{
    cluster::DrillCluster,
    error::DrillError,
    keys::workload::{KeyLoad, KeyWorkload},
    progress::progress,
    timeouts,
};

/// The name of a timing: the longest time between two acknowledged additions.
pub(crate) const COUNTER_PAUSE: &str = "longest pause of a counter";

/// Waits until the key-value store responds. Returns `false` if the cluster's feature level is too
/// low.
pub(crate) async fn wait_for_store(observer: &Observer) -> Result<bool, DrillError> {
    // A new cluster raises its feature level shortly after it starts.
    let available = wait_for("the key-value store responds", DEADLINE, async || {
        let leader = observer.wait_for_leader(DEADLINE).await.map_err(|error| error.to_string())?;
        match observer.call(leader.id, &api::kv::status()).await {
            Ok(_) => Ok(true),
            Err(CallError::Problem(problem)) if problem.code == ErrorCode::InvalidFeatureLevel => {
                let level = observer.call(leader.id, &api::feature_level()).await;
                let level = level.map_err(|error| error.to_string())?;
                // An operator has to raise the level of an upgraded cluster.
                if level.level > 1 { Ok(false) } else { Err(problem.to_string()) }
            }
            Err(error) => Err(error.to_string()),
        }
    });
    available.await.map_err(DrillError::failed)
}

/// Starts the workload against all processes. Returns `None` if the cluster's feature level is too
/// low.
pub(super) async fn start(
    observer: &Observer,
    cluster: &DrillCluster,
    pause: Option<Duration>,
) -> Result<Option<KeyWorkload>, DrillError> {
    if !wait_for_store(observer).await? {
        progress!("the key-value store is not tested, because the feature level is too low");
        return Ok(None);
    }
    let processes = cluster.members()?.into_iter().map(|member| member.url).collect();
    let pause = pause.unwrap_or(KeyLoad::DRILL.pause);
    let (retry_pause, attempt_timeout) = (timeouts::retry_pause(pause), cluster.timeouts().key_attempt);
    let load = KeyLoad { pause, retry_pause, attempt_timeout, ..KeyLoad::DRILL };
    Ok(Some(KeyWorkload::start(processes, load)))
}

/// Ends the workload and checks its histories.
pub(super) async fn finish(keys: KeyWorkload, observations: &mut Observations) -> Result<(), DrillError> {
    let history = keys.finish().await?;
    let (counter, value) = (history.counter, history.value);
    observations.check("a counter is the sum of its acknowledged additions", counter.allows(value), || {
        format!("it is {value} after {} acknowledged and {} unknown", counter.acknowledged, counter.unknown)
    });
    let (reads, outdated) = (history.reads.count, &history.reads.outdated);
    observations.check("plain reads of keys are not older than they report", outdated.is_empty(), || {
        let examples = outdated.iter().take(3).cloned().collect::<Vec<_>>().join("; ");
        format!("{} of {reads} are older: {examples}", outdated.len())
    });
    let violations = history.registers.violations();
    let count = history.registers.len();
    observations.check("reads and writes of keys are linearizable", violations.is_empty(), || {
        format!("{violations:?}, in {count} operations")
    });
    observations.timings.entry(COUNTER_PAUSE).or_default().push(history.longest_pause);
    Ok(())
}
