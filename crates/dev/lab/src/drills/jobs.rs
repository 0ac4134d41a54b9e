//! A drill in which brokers are killed while producers enqueue jobs and workers finish them, in a
//! single run. At the end, the history of each job must be correct.

use common::{BrokerId, BrokerStatus};
use drill::{DrillError, DrillRun, broker_name, drills::random_kills::pause, progress};
use tokio::time::Instant;

use crate::{
    jobs::workload::JobWorkload,
    steps::jobs::{check_jobs, measure_job_outage, start_jobs},
};

/// Maximum pause before a kill and before the restart.
const PAUSE_MS_MAX: u64 = 1_000;

/// Kills and restarts `kills` brokers, one at a time, and checks the jobs.
pub(crate) async fn work(run: &mut DrillRun<'_>, kills: usize) -> Result<(), DrillError> {
    let mut random = fastrand::Rng::new();
    let jobs = start_jobs(run).await?;
    for number in 1..=kills {
        pause(&mut random, PAUSE_MS_MAX).await;
        let victim = choose_victim(run, &jobs, &mut random).await?;
        let name = broker_name(victim);
        progress!("kill {number}/{kills}: {name}");
        run.expect_offline(victim);
        let fault = Instant::now();
        run.cluster.kill(&name).await?;
        let since = jobs.mark();
        pause(&mut random, PAUSE_MS_MAX).await;
        run.cluster.start(&name).await?;
        measure_job_outage(run, &jobs, fault, &since).await?;
        run.wait_for_status(victim, BrokerStatus::Online).await?;
        run.wait_until_in_sync().await?;
    }
    run.cluster.wait_until_ready().await?;
    check_jobs(run, jobs).await
}

/// Usually chooses the broker that owns the queue, and otherwise any broker.
async fn choose_victim(
    run: &DrillRun<'_>,
    jobs: &JobWorkload,
    random: &mut fastrand::Rng,
) -> Result<BrokerId, DrillError> {
    if random.u8(0..4) > 0
        && let Ok(owner) = jobs.owner().await
    {
        return Ok(owner);
    }
    let brokers = run.cluster.brokers()?;
    random.choice(brokers).ok_or_else(|| DrillError::usage("this drill needs brokers"))
}
