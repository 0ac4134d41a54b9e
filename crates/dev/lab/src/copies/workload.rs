//! [`CopyWorkload`]: transactions for simulations.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use drill::topics::log_ends;
use kafka_client::Address;

use super::copy_group::{CopiedTopics, CopyGroup, CopyProtocol};

/// A group that copies the records of a topic in transactions. Dropping it stops the copiers.
pub struct CopyWorkload(CopyGroup);

impl CopyWorkload {
    /// Starts to copy the records of `input` to `output`. Both topics have `partitions` partitions.
    pub fn start(bootstrap: Vec<Address>, input: &str, output: &str, partitions: usize) -> Self {
        let ids = (0..i32::try_from(partitions).unwrap_or(i32::MAX)).map(PartitionId);
        let input = input.to_owned();
        let output = output.to_owned();
        let topics = CopiedTopics { input, output, partitions: ids.collect() };
        // Use KIP-890, because with KIP-98 a delayed request can end its producer's next
        // transaction.
        Self(CopyGroup::start(CopyProtocol::Kip890, bootstrap, topics))
    }

    /// Waits until all current records are copied, and checks that each has one copy, in order.
    ///
    /// # Errors
    /// Returns an error if a step takes longer than `deadline`, or if a copy is missing or wrong.
    pub async fn finish(self, deadline: Duration) -> Result<(), String> {
        let Self(group) = self;
        let ends = log_ends(&group.connect(), &group.topics.input, &group.topics.partitions).await;
        let ends = ends.map_err(|error| format!("the records cannot be copied: {error}"))?;
        let ends: BTreeMap<PartitionId, Offset> =
            ends.into_iter().map(|(partition, end)| (partition.partition, end)).collect();
        let violations = group.finish(&ends, deadline).await;
        let violations = violations.map_err(|error| format!("the copies cannot be read: {error}"))?;
        for (partition, violations) in violations {
            if let Some(violation) = violations.first() {
                return Err(format!("copies of partition {partition}: {violation}"));
            }
        }
        Ok(())
    }
}
