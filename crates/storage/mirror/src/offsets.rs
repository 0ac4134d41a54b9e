//! The first and last offsets of mirrored partitions in both clusters.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::Offset;
use kafka_client::{Cluster, ClusterError, IsolationLevel, OffsetSpec, TopicPartition, cluster::Metadata};

/// An offset for each partition, or `None` if it is unknown.
pub type LogEnds = BTreeMap<TopicPartition, Option<Offset>>;

/// How long to wait for a cluster to report offsets.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The offsets of mirrored topics. Partitions without a leader have none.
#[derive(Debug, Default)]
pub struct MirrorOffsets {
    /// The log start offsets at the source.
    pub starts: LogEnds,
    /// The high watermarks at the source.
    pub source_ends: LogEnds,
    /// The high watermarks in this cluster, keyed by local topic name.
    pub target_ends: LogEnds,
    /// The source partitions that now begin after the last record of their copy.
    pub(crate) overtaken: BTreeSet<TopicPartition>,
}

impl MirrorOffsets {
    /// Reads the offsets. `names` maps source topic names to local names.
    pub(crate) async fn read(
        source: &Cluster,
        target: &Cluster,
        known: &Metadata,
        names: &BTreeMap<String, String>,
    ) -> Self {
        Self::read_existing(source, target, known, names, &|_| true).await
    }

    /// Like [`read`](Self::read), but treats local partitions as empty unless they exist.
    pub(crate) async fn read_existing(
        source: &Cluster,
        target: &Cluster,
        known: &Metadata,
        names: &BTreeMap<String, String>,
        exists: &(dyn Fn(&TopicPartition) -> bool + Sync),
    ) -> Self {
        let mut here = Vec::new();
        let mut there = Vec::new();
        for (topic, name) in names {
            let Some(topic) = known.topics.get(topic.as_str()) else { continue };
            for id in topic.partition_ids() {
                there.push(TopicPartition::new(&*topic.name, id));
                here.push(TopicPartition::new(name.clone(), id));
            }
        }
        let (here, missing): (Vec<_>, Vec<_>) = here.into_iter().partition(exists);
        // Read the target first. Otherwise, records that are copied in the meantime would appear to
        // be missing at the source.
        let mut target_ends = read(target, here, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await;
        target_ends.extend(missing.into_iter().map(|partition| (partition, Some(Offset(0)))));
        let starts = read(source, there.clone(), OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await;
        let source_ends = read(source, there, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await;
        Self { starts, source_ends, target_ends, ..Self::default() }
    }

    /// Reads only the offsets of this cluster.
    pub(crate) async fn read_target(
        target: &Cluster,
        names: &BTreeMap<String, String>,
    ) -> Result<Self, ClusterError> {
        let known = target.refresh_all().await?;
        let topics = names.values().filter_map(|name| known.topics.get(name.as_str()));
        let partitions = topics.flat_map(|topic| {
            let name: &str = &topic.name;
            topic.partition_ids().map(move |id| TopicPartition::new(name, id))
        });
        let partitions = partitions.collect();
        let target_ends = read(target, partitions, OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await;
        Ok(Self { target_ends, ..Self::default() })
    }

    /// Raises each local end offset to the source's log start offset if it is lower. A promotion
    /// continues the log from there, so groups with lower offsets would be out of range.
    pub(crate) fn skip_deleted_records(&mut self, names: &BTreeMap<String, String>) {
        for (partition, start) in &self.starts {
            let Some(name) = names.get(&partition.topic) else { continue };
            let here = TopicPartition::new(name.clone(), partition.partition);
            if let (Some(Some(end)), Some(start)) = (self.target_ends.get_mut(&here), *start) {
                if (Offset(1)..start).contains(end) {
                    self.overtaken.insert(partition.clone());
                }
                *end = start.max(*end);
            }
        }
    }

    /// Returns a partition's lag in offsets, or `None` if either cluster does not report its
    /// offsets.
    pub(crate) fn lag(&self, partition: &TopicPartition, name: &str) -> Option<i64> {
        let offset =
            |offsets: &LogEnds, partition: &TopicPartition| offsets.get(partition).copied().flatten();
        let here = TopicPartition::new(name, partition.partition);
        let start = offset(&self.starts, partition)?;
        let end = offset(&self.source_ends, partition)?;
        let copied = offset(&self.target_ends, &here)?;
        Some((end - copied.max(start)).max(0))
    }

    /// Returns a topic's total lag in offsets, or `None` if any partition's offsets are unknown.
    pub(crate) fn topic_lag(&self, topic: &str, name: &str) -> Option<i64> {
        let mut partitions = self.source_ends.keys().filter(|partition| partition.topic == topic).peekable();
        partitions.peek()?;
        let mut lags = partitions.map(|partition| self.lag(partition, name));
        // Saturate, since the source can report arbitrary offsets.
        lags.try_fold(0_i64, |sum, lag| Some(sum.saturating_add(lag?)))
    }

    /// Returns a source partition whose log is shorter than its local copy. `names` maps source
    /// topic names to local names.
    pub(crate) fn shorter_source(&self, names: &BTreeMap<String, String>) -> Option<&TopicPartition> {
        self.source_ends.iter().find_map(|(partition, end)| {
            let here = TopicPartition::new(names.get(&partition.topic)?.clone(), partition.partition);
            let copied = self.target_ends.get(&here).copied().flatten()?;
            ((*end)? < copied).then_some(partition)
        })
    }

    /// Whether every partition of a topic has been copied up to `source_ends`, which may come from
    /// an earlier read.
    pub(crate) fn has_records(&self, topic: &str, name: &str, source_ends: &LogEnds) -> bool {
        let mut partitions = source_ends.iter().filter(|(partition, _)| partition.topic == topic).peekable();
        partitions.peek().is_some()
            && partitions.all(|(partition, end)| {
                let here = TopicPartition::new(name, partition.partition);
                let copied = self.target_ends.get(&here).copied().flatten();
                let start = self.starts.get(partition).copied().flatten();
                end.is_some() && copied.max(start) >= *end
            })
    }
}

/// Reads one offset per partition; `None` if it is not reported in time.
pub(crate) async fn read(
    cluster: &Cluster,
    partitions: Vec<TopicPartition>,
    spec: OffsetSpec,
    isolation: IsolationLevel,
) -> BTreeMap<TopicPartition, Option<Offset>> {
    let specs = partitions.iter().map(|partition| (partition.clone(), spec));
    let mut found = cluster.offsets_within(isolation, specs, TIMEOUT).await;
    for partition in partitions {
        found.entry(partition).or_default();
    }
    found
}

#[cfg(test)]
mod tests {
    use common::PartitionId;

    use super::*;

    #[test]
    fn deleted_records_do_not_count_as_lag() {
        let partition = |topic: &str, id| TopicPartition::new(topic, PartitionId(id));
        let offsets = MirrorOffsets {
            starts: [(partition("a", 0), Some(Offset(4))), (partition("a", 1), Some(Offset(9)))].into(),
            source_ends: [(partition("a", 0), Some(Offset(9))), (partition("a", 1), Some(Offset(9)))].into(),
            target_ends: [(partition("b", 0), Some(Offset(7))), (partition("b", 1), Some(Offset(0)))].into(),
            ..MirrorOffsets::default()
        };
        assert_eq!(offsets.lag(&partition("a", 0), "b"), Some(2));
        assert_eq!(offsets.lag(&partition("a", 1), "b"), Some(0), "the source has no records");
        assert_eq!(offsets.lag(&partition("a", 2), "b"), None);
        let earlier = [(partition("a", 0), Some(Offset(7))), (partition("a", 1), Some(Offset(9)))].into();
        assert!(offsets.has_records("a", "b", &earlier));
        assert!(!offsets.has_records("a", "b", &offsets.source_ends));
        assert!(!offsets.has_records("a", "b", &LogEnds::new()), "the leaders did not respond");
    }

    #[test]
    fn a_source_that_ends_before_its_copy_is_found() {
        let partition = |topic: &str| TopicPartition::new(topic, PartitionId(0));
        let names = [("a".to_owned(), "b".to_owned())].into();
        for (end, is_shorter) in [(Some(6), true), (Some(7), false), (Some(8), false), (None, false)] {
            let offsets = MirrorOffsets {
                source_ends: [(partition("a"), end.map(Offset))].into(),
                target_ends: [(partition("b"), Some(Offset(7)))].into(),
                ..MirrorOffsets::default()
            };
            assert_eq!(offsets.shorter_source(&names).is_some(), is_shorter, "{end:?}");
        }
    }

    #[test]
    fn promoted_logs_continue_after_deleted_records() {
        let ends = |topic: &str, offsets: [Option<i64>; 4]| -> LogEnds {
            let partitions = (0..).map(|id| TopicPartition::new(topic, PartitionId(id)));
            partitions.zip(offsets.map(|offset| offset.map(Offset))).collect()
        };
        let mut offsets = MirrorOffsets {
            starts: ends("a", [Some(4), Some(9), None, Some(9)]),
            target_ends: ends("b", [Some(7), Some(0), Some(3), None]),
            ..MirrorOffsets::default()
        };
        offsets.skip_deleted_records(&[("a".to_owned(), "b".to_owned())].into());
        assert_eq!(offsets.target_ends, ends("b", [Some(7), Some(9), Some(3), None]));
    }
}
