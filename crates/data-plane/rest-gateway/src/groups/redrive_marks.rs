//! Marks offsets of the dead letter topic as finished, so that they are not redriven again.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{CollectTree, Offset, PartitionId};
use http_api::{
    ErrorCode, Problem,
    group_reading::{FinishedRecords, GroupPartitionsRequest},
};
use share::{LeaseReply, OffsetRange, Owner, ReplyRefusal, ShareConfig, SharePartition};

use super::{
    dead_letters::{DeadLetterQueue, Letter, LetterPosition},
    sender::GroupSender,
};

/// The timeout for requests to the leader of the dead letter partition.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Ranges per request. Until it is stored, each offset counts towards the size limit of the state.
const RANGES_MAX: usize = 2_000;

/// Offsets that a redrive marks together. They add at most one gap to the state.
pub(super) struct RedriveStep {
    pub(super) partition: PartitionId,
    pub(super) range: OffsetRange,
    /// The dead letter to send first. `None` if the offsets hold no dead letter of the group.
    pub(super) letter: Option<Letter>,
}

/// Returns a number of new gaps that fits in each partition of these steps.
pub(super) async fn count_free_gaps(
    queue: &DeadLetterQueue<'_>,
    steps: &[RedriveStep],
) -> Result<usize, Problem> {
    let partitions: BTreeSet<PartitionId> = steps.iter().map(|step| step.partition).collect_tree();
    let mut runs = 0;
    for partition in partitions {
        let batches = queue.state(partition).await?.batches;
        let holes =
            batches.iter().zip(batches.iter().skip(1)).filter(|(one, next)| one.last + 1 < next.first);
        // The leader can also have a run before the first batch, and one after the last.
        runs = runs.max(batches.len() + holes.count() + 2);
    }
    Ok(ShareConfig::default().runs_max.saturating_sub(runs) / 2)
}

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

    /// Merges the marks with dead letters, in ascending order for each partition.
    pub(super) fn into_steps(mut self, letters: Vec<Letter>) -> Vec<RedriveStep> {
        let mark = |partition, range| RedriveStep { partition, range, letter: None };
        let mut steps = Vec::new();
        for letter in letters {
            let LetterPosition { partition, offset } = letter.position;
            let ranges = self.0.entry(partition).or_default();
            let earlier = ranges.partition_point(|range| range.first < offset);
            steps.extend(ranges.drain(..earlier).map(|range| mark(partition, range)));
            let range = OffsetRange { first: offset, last: offset };
            steps.push(RedriveStep { partition, range, letter: Some(letter) });
        }
        for (partition, ranges) in self.0 {
            steps.extend(ranges.into_iter().map(|range| mark(partition, range)));
        }
        steps
    }

    /// Applies the marks to copies of the states. If a leader has no room for them, returns a
    /// problem that starts with `consequence`.
    pub(super) async fn find_overflow(
        &self,
        queue: &DeadLetterQueue<'_>,
        consequence: &str,
    ) -> Result<Option<Problem>, Problem> {
        let config = ShareConfig::default();
        let owner = Owner::from("redrive");
        for (partition, ranges) in &self.0 {
            let state = queue.state(*partition).await?;
            let mut copy = SharePartition::new(state.start.unwrap_or_default(), &state.batches);
            for ranges in ranges.chunks(RANGES_MAX) {
                let result = copy.acknowledge_lease(&owner, ranges, LeaseReply::Accept, &config);
                if result.refused.iter().any(|(_, refusal)| *refusal == ReplyRefusal::NoRoom) {
                    let topic = &queue.topic.topic_name;
                    let gaps_max = config.runs_max / 2;
                    let detail = format!(
                        "{consequence}, because it would leave more than {gaps_max} gaps between the redriven \
                         dead letters of {topic}-{partition}; redrive the oldest ones first, or \
                         remove them with `dmq topic trim`"
                    );
                    return Ok(Some(Problem::new(ErrorCode::InvalidRequest, detail)));
                }
                copy.take_write();
                copy.finish_write(true, &config, 0);
            }
        }
        Ok(None)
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
