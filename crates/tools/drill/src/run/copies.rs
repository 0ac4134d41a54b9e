//! The part of a run with groups that copy records in transactions.

use std::collections::BTreeMap;

use common::{Offset, PartitionId};
use tokio::time::Instant;

use super::{DEADLINE, DrillRun, kafka_addresses, records::create_topic};
use crate::{
    copies::copy_group::{CopiedTopics, CopyGroup, CopyProtocol},
    error::DrillError,
    progress,
    topics::log_ends,
};

/// Maximum number of violations in the report.
const EXAMPLES: usize = 5;

impl DrillRun<'_> {
    /// Starts a group with each version of the transaction protocol. Each copies the workload topic
    /// to a topic of its own. Waits until all groups have committed a transaction.
    pub(crate) async fn start_copy_groups(&mut self) -> Result<Vec<CopyGroup>, DrillError> {
        let bootstrap = kafka_addresses(&self.observer).await?;
        let input = self.record_topic().await?.topic_name.to_string();
        let (brokers, begun) = (self.cluster.brokers()?.len(), Instant::now());
        let mut groups = Vec::new();
        for protocol in CopyProtocol::ALL {
            let output = format!("{input}-{}", protocol.name());
            create_topic(&self.observer, brokers, &output).await?;
            let topics = CopiedTopics { input: input.clone(), output, partitions: self.record_partitions() };
            groups.push(CopyGroup::start(protocol, bootstrap.clone(), topics));
        }
        for group in &groups {
            group.wait_for_commit(begun, DEADLINE).await?;
        }
        Ok(groups)
    }

    /// Measures the time from now until each group has committed a new transaction.
    pub(crate) async fn measure_copy_outage(&mut self, groups: &[CopyGroup]) -> Result<(), DrillError> {
        let since = Instant::now();
        for group in groups {
            group.wait_for_commit(since, DEADLINE).await?;
            let timing = match group.protocol {
                CopyProtocol::Kip98 => "KIP-98 transactions commit again after the end of a fault",
                CopyProtocol::Kip890 => "KIP-890 transactions commit again after the end of a fault",
            };
            self.add_timing(timing, since.elapsed());
        }
        Ok(())
    }

    /// Waits until a group has copied all current records, then checks the copies.
    pub(crate) async fn check_copies(&mut self, group: CopyGroup) -> Result<(), DrillError> {
        let name = group.protocol.name();
        let ends = log_ends(&group.connect(), &group.topics.input, &group.topics.partitions).await?;
        let ends: BTreeMap<PartitionId, Offset> =
            ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect();
        progress!(
            "{name}: compares {} records with their copies",
            ends.values().map(|end| end.0).sum::<i64>()
        );
        for (partition, violations) in group.finish(&ends, DEADLINE).await? {
            self.check("each record has exactly one copy, in order", violations.is_empty(), || {
                let examples = violations.iter().take(EXAMPLES).cloned().collect::<Vec<_>>().join("; ");
                format!("{name}, partition {partition}: {} violations; {examples}", violations.len())
            });
        }
        Ok(())
    }
}
