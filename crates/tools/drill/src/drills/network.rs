//! Drills that break the network around a broker that leads partitions. Clients reach all brokers
//! at all times, so they continue to write to the disconnected broker. The records that are written
//! and read during the drill decide the verdict.

use std::time::Instant;

use common::{BrokerId, BrokerStatus};
use local_cluster::wait_for;

use super::partition_leaders::find_leader;
use crate::{
    cluster::BlockedTraffic,
    error::DrillError,
    run::{DEADLINE, DrillRun},
};

/// Disconnects a broker from the controllers. Clients and other brokers still reach it.
///
/// It may acknowledge records until it is deposed, and none afterwards.
pub(crate) async fn disconnect_from_controllers(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let (victim, partitions) = find_leader(run).await?;
    run.expect_offline(victim);
    let fault = Instant::now();
    run.cluster.disconnect_from_controllers(victim)?;
    wait_for_new_leaders(run, victim, fault).await?;
    // The outage starts here: the old leader was allowed to acknowledge records until now.
    run.measure_record_outage(Instant::now(), &partitions).await?;
    let records = run.records.as_ref();
    if let Some(gap) = records.and_then(|records| records.history().longest_gap(fault.into())) {
        run.add_timing("longest time that a partition was without an acknowledged record", gap);
    }
    heal(run, victim).await
}

/// Disconnects a broker from the controllers and from all other brokers. It must not acknowledge
/// any record.
pub(crate) async fn disconnect_from_cluster(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let (victim, partitions) = find_leader(run).await?;
    run.expect_offline(victim);
    let fault = Instant::now();
    run.cluster.block_peers(victim, BlockedTraffic::Both)?;
    run.cluster.disconnect_from_controllers(victim)?;
    wait_for_new_leaders(run, victim, fault).await?;
    run.measure_record_outage(fault, &partitions).await?;
    heal(run, victim).await
}

/// Blocks traffic between a broker and all other brokers. Controllers and clients still reach it.
///
/// The broker stays ONLINE, but cannot replicate. It must not acknowledge any record, and all
/// partitions must become available without it.
pub(crate) async fn block_peers(run: &mut DrillRun<'_>, blocked: BlockedTraffic) -> Result<(), DrillError> {
    let (victim, _) = find_leader(run).await?;
    let fault = Instant::now();
    run.cluster.block_peers(victim, blocked)?;
    let since = run.mark_records()?;
    run.wait_for_demotion(victim, true).await?;
    let (written, read) = run.wait_for_records(&since, &run.record_partitions()).await?;
    run.add_timing("producers' outage", written.duration_since(fault));
    run.add_timing("consumer's outage", read.duration_since(fault));
    run.cluster.heal();
    let healed = Instant::now();
    run.restore_brokers().await?;
    run.add_timing("all replicas are in sync after healing", healed.elapsed());
    Ok(())
}

/// Waits until other brokers lead all partitions of the workload topic.
async fn wait_for_new_leaders(
    run: &mut DrillRun<'_>,
    victim: BrokerId,
    fault: Instant,
) -> Result<(), DrillError> {
    let deposed = wait_for("all partitions have new leaders", DEADLINE, async || {
        let topic = run.record_topic().await.map_err(|error| error.to_string())?;
        let without: Vec<_> = topic
            .partitions
            .iter()
            .filter(|partition| partition.leader.is_none_or(|leader| leader == victim))
            .collect();
        if without.is_empty() { Ok(()) } else { Err(format!("{without:?}")) }
    });
    deposed.await.map_err(DrillError::failed)?;
    run.add_timing("partitions have new leaders after", fault.elapsed());
    Ok(())
}

async fn heal(run: &mut DrillRun<'_>, victim: BrokerId) -> Result<(), DrillError> {
    run.cluster.heal();
    let healed = Instant::now();
    run.wait_for_status(victim, BrokerStatus::Online).await?;
    run.wait_until_in_sync().await?;
    run.add_timing("healed broker is in sync after", healed.elapsed());
    Ok(())
}
