//! A drill in which one broker keeps working, but slowly.

use std::{fs, time::Duration};

use local_cluster::ClusterSpec;
use tokio::time::Instant;

use super::partition_leaders::find_leader;
use crate::{
    error::DrillError,
    run::{DEADLINE, DrillRun},
};

/// The time that each sync of the slow disk takes in addition.
const DELAY: Duration = Duration::from_millis(200);

/// The number of writes from which a latency is computed.
const SAMPLES: usize = 200;

const RETURN_TIMING: &str = "repaired broker is in sync after";

/// Lets the drill slow down the disk of each broker.
pub(crate) fn prepare(spec: &mut ClusterSpec) {
    spec.slow_disks = true;
}

/// Slows down the syncs of a broker until the cluster has gone around it, and waits for its return.
pub(crate) async fn slow_down(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let (victim, _) = find_leader(run).await?;
    let delay_file = run.cluster.sync_delay_file(victim)?;
    measure_latency(run, "median write, all disks healthy", Instant::now()).await?;
    let fault = Instant::now();
    fs::write(&delay_file, DELAY.as_millis().to_string())?;
    run.wait_for_demotion(victim, true).await?;
    run.add_timing("the broker is demoted after", fault.elapsed());
    let slowed = run.records.as_ref().and_then(|records| records.history().latency(fault.., 50));
    run.add_timing("median write, until the demotion", slowed.unwrap_or_default());
    let latency = measure_latency(run, "median write, after the demotion", Instant::now()).await?;
    run.check("writes no longer wait for the slow disk", latency < DELAY, || {
        format!("they take {latency:?}")
    });
    fs::remove_file(delay_file)?;
    let repaired = Instant::now();
    // Only the first run waits for the probation, which would double with each further one.
    if !run.observations.timings.contains_key(RETURN_TIMING) {
        run.wait_for_demotion(victim, false).await?;
        run.wait_until_in_sync().await?;
        run.add_timing(RETURN_TIMING, repaired.elapsed());
        return Ok(());
    }
    run.restore_brokers().await
}

async fn measure_latency(
    run: &mut DrillRun<'_>,
    name: &'static str,
    since: Instant,
) -> Result<Duration, DrillError> {
    let records = run.record_workload()?;
    let enough = records.history().sent.len() + SAMPLES;
    let latency =
        records.wait(DEADLINE, |it| (it.sent.len() >= enough).then(|| it.latency(since.., 50))?).await;
    let latency =
        latency.ok_or_else(|| DrillError::failed(format!("{SAMPLES} writes took more than {DEADLINE:?}")))?;
    run.add_timing(name, latency);
    Ok(latency)
}
