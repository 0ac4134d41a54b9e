//! The partitions of a delay topic's target. An unavailable partition must not delay records for
//! the others.

use std::{collections::BTreeSet, sync::Mutex, time::Duration};

use common::PartitionId;
use http_api::{ErrorCode, Problem};
use runtime::lock::abort_if_poisoned;

/// How long to try to write to a partition.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The time limit if the previous attempt failed.
const SHORT_TIME_LIMIT: Duration = Duration::from_millis(200);

/// Remembers the partitions whose last write has failed.
#[derive(Debug, Default)]
pub(crate) struct TargetPartitions {
    failed: Mutex<BTreeSet<PartitionId>>,
}

impl TargetPartitions {
    /// Returns how long to try to write the next record to a partition.
    pub(crate) fn time_limit(&self, partition: PartitionId) -> Duration {
        let has_failed = abort_if_poisoned(self.failed.lock()).contains(&partition);
        if has_failed { SHORT_TIME_LIMIT } else { TIME_LIMIT }
    }

    /// Remembers the result of a write.
    pub(crate) fn update(&self, result: &Result<PartitionId, Problem>) {
        let mut failed = abort_if_poisoned(self.failed.lock());
        match result {
            Ok(partition) => {
                failed.remove(partition);
            }
            // The leader may already have the record, and detects duplicates only for a limited
            // time.
            Err(problem) if problem.code == ErrorCode::CommitUnknown => {}
            Err(problem) => failed.extend(partition_of(problem)),
        }
    }
}

/// Returns the partition that a problem is about.
fn partition_of(problem: &Problem) -> Option<PartitionId> {
    let partition = problem.fields.get("partition")?.as_i64()?;
    i32::try_from(partition).ok().map(PartitionId)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_gets_less_time_until_a_write_succeeds() {
        let target = TargetPartitions::default();
        let id = PartitionId(3);
        let problem = Problem::new(ErrorCode::LeaderUnreachable, "no leader").with("partition", 3);
        target.update(&Err(problem));
        assert_eq!(target.time_limit(id), SHORT_TIME_LIMIT);
        let unknown = Problem::new(ErrorCode::CommitUnknown, "no response").with("partition", 4);
        target.update(&Err(unknown));
        assert_eq!(target.time_limit(PartitionId(4)), TIME_LIMIT);
        target.update(&Ok(id));
        assert_eq!(target.time_limit(id), TIME_LIMIT);
    }
}
