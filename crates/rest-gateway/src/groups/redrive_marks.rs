//! Marks offsets of the dead letter topic as finished, so that they are not redriven again.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use http_api::{
    ErrorCode, Problem,
    group_reading::{FinishedRecords, GroupPartitionsRequest},
};
use share::{LeaseReply, OffsetRange, Owner, ReplyRefusal, ShareConfig, SharePartition};

use super::{
    dead_letters::{DeadLetterQueue, LetterPosition},
    partitions::GroupSender,
};

/// The timeout for requests to the leader of the dead letter partition.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Ranges per request. Until it is stored, each offset counts towards the size limit of the state.
const RANGES_MAX: usize = 2_000;

/// Offsets to mark, in ascending order for each partition.
#[derive(Debug, Clone, Default)]
pub(super) struct RedriveMarks(BTreeMap<PartitionId, Vec<OffsetRange>>);

impl RedriveMarks {
    /// Adds the offsets from `first` to the one before `end`, if there are any.
    pub(super) fn add_range(&mut self, partition: PartitionId, first: Offset, end: Offset) {
        if first < end {
            let ranges = self.0.entry(partition).or_default();
            let index = ranges.partition_point(|range| range.first < first);
            ranges.insert(index, OffsetRange { first, last: Offset(end.0 - 1) });
        }
    }

    pub(super) fn add(&mut self, position: LetterPosition) {
        self.add_range(position.partition, position.offset, position.offset + 1);
    }

    /// Checks that the leaders have room for the marks, by applying them to copies of the states.
    pub(super) async fn check_room(&self, queue: &DeadLetterQueue<'_>) -> Result<(), Problem> {
        let (config, owner) = (ShareConfig::default(), Owner::from("redrive"));
        for (partition, ranges) in &self.0 {
            let state = queue.state(*partition).await?;
            let mut copy = SharePartition::new(state.start.unwrap_or_default(), &state.batches);
            for ranges in ranges.chunks(RANGES_MAX) {
                let result = copy.acknowledge_lease(&owner, ranges, LeaseReply::Accept, &config);
                if result.refused.iter().any(|(_, refusal)| *refusal == ReplyRefusal::NoRoom) {
                    let (topic, gaps_max) = (&queue.topic.topic_name, config.runs_max / 2);
                    let detail = format!(
                        "this request would leave more than {gaps_max} gaps between the redriven dead letters \
                         of {topic}-{partition}, and has written nothing; redrive the oldest ones first, or \
                         remove them with `dmq topic trim`"
                    );
                    return Err(Problem::new(ErrorCode::InvalidRequest, detail));
                }
                copy.take_write();
                copy.finish_write(true, &config, 0);
            }
        }
        Ok(())
    }

    /// Stores the marks in the state of the group.
    pub(super) async fn store(
        self,
        sender: &GroupSender,
        queue: &DeadLetterQueue<'_>,
    ) -> Result<(), Problem> {
        let topic = &queue.topic.topic_name;
        for (partition, ranges) in self.0 {
            let index = usize::try_from(partition.0).ok();
            let leader = index.and_then(|index| queue.topic.partitions.get(index)?.leader);
            let leader = leader.ok_or_else(|| {
                Problem::new(ErrorCode::LeaderUnreachable, format!("{topic}-{partition} has no leader"))
            })?;
            for ranges in ranges.chunks(RANGES_MAX) {
                let ranges = ranges.iter().map(|range| [range.first, range.last]).collect();
                let finished =
                    FinishedRecords { topic: topic.to_string(), partition, ranges, unfinished: Vec::new() };
                sender.send(leader, &GroupPartitionsRequest::Finish(finished), LEADER_TIMEOUT).await?;
            }
        }
        Ok(())
    }
}
