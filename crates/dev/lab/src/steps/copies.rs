//! The part of a run with groups that copy records in transactions.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
use drill::{DEADLINE, DrillError, DrillRun, create_topic, kafka_addresses, progress, topics::log_ends};
use tokio::time::Instant;

use crate::copies::copy_group::{CopiedTopics, CopyGroup, CopyProtocol};

/// Maximum number of violations in the report.
const EXAMPLES: usize = 5;

/// Starts a group with each version of the transaction protocol. Each copies the workload topic
/// to a topic of its own. Waits until all groups have committed a transaction.
pub(crate) async fn start_copy_groups(run: &mut DrillRun<'_>) -> Result<Vec<CopyGroup>, DrillError> {
    let bootstrap = kafka_addresses(&run.observer).await?;
    let input = run.record_topic().await?.topic_name.to_string();
    let brokers = run.cluster.brokers()?.len();
    let begun = Instant::now();
    let mut groups = Vec::new();
    for protocol in CopyProtocol::ALL {
        let output = format!("{input}-{}", protocol.name());
        create_topic(&run.observer, brokers, &output).await?;
        let topics = CopiedTopics { input: input.clone(), output, partitions: run.record_partitions() };
        groups.push(CopyGroup::start(protocol, bootstrap.clone(), topics));
    }
    for group in &groups {
        group.wait_for_commit(begun, DEADLINE).await?;
    }
    Ok(groups)
}

/// Measures the time from now until each group has committed a new transaction.
pub(crate) async fn measure_copy_outage(
    run: &mut DrillRun<'_>,
    groups: &[CopyGroup],
) -> Result<(), DrillError> {
    let since = Instant::now();
    for group in groups {
        group.wait_for_commit(since, DEADLINE).await?;
        let timing = match group.protocol {
            CopyProtocol::Kip98 => "KIP-98 transactions commit again after the end of a fault",
            CopyProtocol::Kip890 => "KIP-890 transactions commit again after the end of a fault",
        };
        run.add_timing(timing, since.elapsed());
    }
    Ok(())
}

/// Waits until a group has copied all current records, then checks the copies.
pub(crate) async fn check_copies(run: &mut DrillRun<'_>, group: CopyGroup) -> Result<(), DrillError> {
    let name = group.protocol.name();
    let ends = log_ends(&group.connect(), &group.topics.input, &group.topics.partitions).await?;
    let ends: BTreeMap<PartitionId, Offset> =
        ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect();
    progress!("{name}: compares {} records with their copies", ends.values().map(|end| end.0).sum::<i64>());
    for (partition, violations) in group.finish(&ends, DEADLINE).await? {
        run.check("each record has exactly one copy, in order", violations.is_empty(), || {
            let examples = violations.iter().take(EXAMPLES).cloned().collect::<Vec<_>>().join("; ");
            format!("{name}, partition {partition}: {} violations; {examples}", violations.len())
        });
    }
    Ok(())
}
