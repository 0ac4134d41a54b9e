//! The part of a run that uses the key-value store.

use std::time::Duration;

use local_cluster::{Observer, wait_for};
use metadata_client::api;

use super::{DEADLINE, Observations};
use crate::{
    cluster::DrillCluster,
    error::DrillError,
    keys::workload::{KeyLoad, KeyWorkload},
    timeouts,
};

/// The name of a timing: the longest time between two acknowledged additions.
pub const COUNTER_PAUSE: &str = "longest pause of a counter";

/// Waits until the controller answers a request to the key-value store.
pub async fn wait_for_store(observer: &Observer) -> Result<(), DrillError> {
    let available = wait_for("the key-value store responds", DEADLINE, async || {
        let leader = observer.wait_for_leader(DEADLINE).await.map_err(|error| error.to_string())?;
        observer.call(leader.id, &api::kv::status()).await.map(drop).map_err(|error| error.to_string())
    });
    available.await.map_err(DrillError::failed)
}

/// Starts the workload against all processes.
pub(super) async fn start(
    observer: &Observer,
    cluster: &DrillCluster,
    pause: Option<Duration>,
) -> Result<KeyWorkload, DrillError> {
    wait_for_store(observer).await?;
    let processes = cluster.members()?.into_iter().map(|member| member.url).collect();
    let pause = pause.unwrap_or(KeyLoad::DRILL.pause);
    let retry_pause = timeouts::retry_pause(pause);
    let attempt_timeout = cluster.timeouts().key_attempt;
    let load = KeyLoad { pause, retry_pause, attempt_timeout, ..KeyLoad::DRILL };
    Ok(KeyWorkload::start(processes, load))
}

/// Ends the workload and checks its histories.
pub(super) async fn finish(keys: KeyWorkload, observations: &mut Observations) -> Result<(), DrillError> {
    let history = keys.finish().await?;
    let counter = history.counter;
    let value = history.value;
    observations.check("a counter is the sum of its acknowledged additions", counter.allows(value), || {
        format!("it is {value} after {} acknowledged and {} unknown", counter.acknowledged, counter.unknown)
    });
    let reads = history.reads.count;
    let outdated = &history.reads.outdated;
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
