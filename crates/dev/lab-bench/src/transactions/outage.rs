//! The time until a producer can commit again after its coordinator was killed.

use std::time::Instant;

use drill::DrillError;

use super::small::{PARTITIONS, SmallWriter};
use crate::{
    BenchCluster,
    cluster::{DEADLINE, TRANSACTIONS_TOPIC},
    samples::Samples,
};

/// Kills a producer's coordinator repeatedly. Each time, measures how long it takes until the
/// producer has committed a transaction that began after the kill.
pub(super) async fn measure_outages(
    cluster: &mut BenchCluster,
    samples: &mut Samples,
) -> Result<(), DrillError> {
    let topic = cluster.create_topic(PARTITIONS).await?;
    let client = cluster.connect();
    let mut writer = SmallWriter::start(client.clone(), &topic, &topic).await?;
    while samples.needs_more() {
        commit_one(&mut writer).await?;
        let coordinator = client.transaction_coordinator(&topic).await?;
        let fault = Instant::now();
        cluster.kill(coordinator).await?;
        commit_one(&mut writer).await?;
        samples.add(fault.elapsed());
        cluster.restart(coordinator, &[TRANSACTIONS_TOPIC, &topic]).await?;
    }
    Ok(())
}

/// Writes transactions until one commits.
async fn commit_one(writer: &mut SmallWriter) -> Result<(), DrillError> {
    let begun = Instant::now();
    while writer.write_transaction(1).await?.is_none() {
        if begun.elapsed() > DEADLINE {
            let seconds = DEADLINE.as_secs();
            return Err(DrillError::failed(format!("no transaction committed within {seconds} s")));
        }
    }
    Ok(())
}
