//! Drills that disrupt partition leaders and are evaluated against the records that are written and
//! read during the drill.

use std::{collections::BTreeMap, time::Instant};

use common::{BrokerId, BrokerStatus, PartitionId};

use crate::{cluster::broker_name, error::DrillError, run::DrillRun};

/// Returns the broker that leads the most partitions of the workload topic, and the partitions that
/// it leads.
pub async fn find_leader(run: &DrillRun<'_>) -> Result<(BrokerId, Vec<PartitionId>), DrillError> {
    let mut led: BTreeMap<BrokerId, Vec<PartitionId>> = BTreeMap::new();
    for partition in run.record_topic().await?.partitions {
        if let Some(leader) = partition.leader {
            led.entry(leader).or_default().push(partition.id);
        }
    }
    // Break ties randomly. Otherwise, repeated drills on a balanced cluster would always choose the
    // same broker.
    let most = led.into_iter().max_by_key(|(_, partitions)| (partitions.len(), fastrand::u32(..)));
    most.ok_or_else(|| DrillError::failed("no partition has a leader"))
}

/// Kills a broker that leads partitions.
pub async fn kill(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let (victim, partitions) = find_leader(run).await?;
    run.expect_offline(victim);
    let fault = Instant::now();
    run.cluster.kill(&broker_name(victim)).await?;
    run.measure_record_outage(fault, &partitions).await?;
    run.cluster.start(&broker_name(victim)).await?;
    let started = Instant::now();
    run.cluster.wait_until_ready().await?;
    run.wait_until_in_sync().await?;
    run.add_timing("restarted broker is in sync after", started.elapsed());
    Ok(())
}

/// Pauses a broker until others lead its partitions.
///
/// When it resumes, it does not yet know that it was deposed. Records that it had not replicated
/// must not be treated as committed.
pub(crate) async fn pause(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let (victim, partitions) = find_leader(run).await?;
    run.expect_offline(victim);
    let fault = Instant::now();
    run.cluster.pause(&broker_name(victim))?;
    let outage = run.measure_record_outage(fault, &partitions).await;
    run.cluster.resume(&broker_name(victim))?;
    outage?;
    let resumed = Instant::now();
    run.wait_for_status(victim, BrokerStatus::Online).await?;
    run.wait_until_in_sync().await?;
    run.add_timing("resumed broker is in sync after", resumed.elapsed());
    Ok(())
}

/// Kills all brokers at once and restarts them. Only the data on disk remains.
pub(crate) async fn kill_all(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let brokers = run.cluster.brokers()?;
    for broker in &brokers {
        run.expect_offline(*broker);
        run.cluster.kill(&broker_name(*broker)).await?;
    }
    let restarted = Instant::now();
    for broker in &brokers {
        run.cluster.start(&broker_name(*broker)).await?;
    }
    let partitions = run.record_partitions();
    run.measure_record_outage(restarted, &partitions).await?;
    run.cluster.wait_until_ready().await?;
    run.wait_until_in_sync().await?;
    run.add_timing("all replicas are in sync after", restarted.elapsed());
    Ok(())
}
