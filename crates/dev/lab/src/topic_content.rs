//! The content of a topic, and its comparison with a restored or mirrored copy.
//!
//! All records of the record workload have different values, so the value identifies a record.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use drill::{DrillError, records::reader::TopicReader};
use kafka_client::{Cluster, Record};

/// A record, without the parts that the workload does not use.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RecordContent {
    offset: Offset,
    timestamp_ms: i64,
    value: Vec<u8>,
}

/// The records of each partition in the order of their offsets.
#[derive(Debug, Default)]
pub(crate) struct TopicContent(BTreeMap<PartitionId, Vec<RecordContent>>);

/// How the offsets in a copy relate to those in the original.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopiedOffsets {
    /// Each record has the same offset.
    Equal,
    /// The records are in the same order, but their offsets can differ.
    InOrder,
}

/// The differences between a copy and the original.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Differences {
    /// Records that the copy lacks.
    pub(crate) lost: Vec<String>,
    /// Records that the copy has more than once.
    pub(crate) duplicated: Vec<String>,
    /// Records with a different timestamp or position, and records that only the copy has.
    pub(crate) changed: Vec<String>,
}

impl TopicContent {
    /// Reads the records below these end offsets.
    pub(crate) async fn read(
        cluster: Cluster,
        topic: &str,
        ends: &BTreeMap<PartitionId, Offset>,
        deadline: Duration,
    ) -> Result<Self, DrillError> {
        let reading = async {
            let mut content = Self::default();
            let mut reader = TopicReader::start(cluster, topic, ends.clone()).await?;
            while let Some(fetched) = reader.next().await? {
                let partition = fetched.partition;
                let end = ends.get(&partition).copied().unwrap_or_default();
                let records = content.0.entry(partition).or_default();
                let read = fetched.for_each_record(|record: Record<'_>| {
                    if record.offset < end {
                        let offset = record.offset;
                        let timestamp_ms = record.timestamp_ms;
                        let value = record.value.unwrap_or_default().to_vec();
                        records.push(RecordContent { offset, timestamp_ms, value });
                    }
                    true
                });
                read.map_err(|error| {
                    DrillError::failed(format!("cannot decode the records of {topic}-{partition}: {error}"))
                })?;
            }
            Ok(content)
        };
        let late =
            || DrillError::failed(format!("reading topic {topic} took longer than {} s", deadline.as_secs()));
        tokio::time::timeout(deadline, reading).await.map_err(|_| late())?
    }

    /// Number of records.
    pub(crate) fn count(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    /// Finds the differences between this topic and a copy.
    pub(crate) fn compare(&self, copy: &Self, offsets: CopiedOffsets) -> Differences {
        let mut differences = Differences::default();
        let none = Vec::new();
        for (partition, original) in &self.0 {
            let copied = copy.0.get(partition).unwrap_or(&none);
            differences.add_partition(*partition, original, copied, offsets);
        }
        for (partition, copied) in copy.0.iter().filter(|(partition, _)| !self.0.contains_key(*partition)) {
            differences.add_partition(*partition, &none, copied, offsets);
        }
        differences
    }
}

impl Differences {
    /// Whether the copy is equal to the original.
    pub(crate) fn is_empty(&self) -> bool {
        self.lost.is_empty() && self.duplicated.is_empty() && self.changed.is_empty()
    }

    fn add_partition(
        &mut self,
        partition: PartitionId,
        original: &[RecordContent],
        copy: &[RecordContent],
        offsets: CopiedOffsets,
    ) {
        let mut copies: BTreeMap<&[u8], Vec<&RecordContent>> = BTreeMap::new();
        for record in copy {
            copies.entry(record.value.as_slice()).or_default().push(record);
        }
        let mut last = Offset(-1);
        for record in original {
            let name = || format!("partition {partition}, offset {}", record.offset);
            let found = copies.remove(record.value.as_slice()).unwrap_or_default();
            let [copied] = found.as_slice() else {
                let differences = if found.is_empty() { &mut self.lost } else { &mut self.duplicated };
                differences.push(name());
                continue;
            };
            let is_moved = match offsets {
                CopiedOffsets::Equal => copied.offset != record.offset,
                CopiedOffsets::InOrder => copied.offset < last,
            };
            last = copied.offset;
            if is_moved || copied.timestamp_ms != record.timestamp_ms {
                let offset = copied.offset;
                let from = record.timestamp_ms;
                let to = copied.timestamp_ms;
                self.changed
                    .push(format!("{}: the copy has offset {offset}, timestamp {from} -> {to}", name()));
            }
        }
        for unknown in copies.into_values().flatten() {
            let offset = unknown.offset;
            self.changed.push(format!("partition {partition}: only the copy has the record at {offset}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A topic with one partition. Each record has an offset and a value, which is also its
    /// timestamp.
    fn topic(records: &[(i64, u8)]) -> TopicContent {
        let record = |(offset, value): &(i64, u8)| RecordContent {
            offset: Offset(*offset),
            timestamp_ms: i64::from(*value),
            value: vec![*value],
        };
        TopicContent([(PartitionId(0), records.iter().map(record).collect())].into())
    }

    fn count(original: &TopicContent, copy: &TopicContent, offsets: CopiedOffsets) -> [usize; 3] {
        let Differences { lost, duplicated, changed } = original.compare(copy, offsets);
        [lost.len(), duplicated.len(), changed.len()]
    }

    #[test]
    fn lost_duplicated_and_changed_records_are_found() {
        let original = topic(&[(0, 1), (1, 2), (2, 3)]);
        let compare = |copy: &[(i64, u8)]| count(&original, &topic(copy), CopiedOffsets::Equal);
        assert_eq!(compare(&[(0, 1), (1, 2), (2, 3)]), [0, 0, 0]);
        assert_eq!(compare(&[(0, 1), (2, 3)]), [1, 0, 0]);
        assert_eq!(compare(&[(0, 1), (1, 2), (2, 3), (3, 3)]), [0, 1, 0]);
        assert_eq!(compare(&[(0, 1), (1, 2), (3, 3)]), [0, 0, 1]);
        assert_eq!(compare(&[(0, 1), (1, 2), (2, 3), (3, 4)]), [0, 0, 1]);
        assert_eq!(count(&original, &TopicContent::default(), CopiedOffsets::Equal), [3, 0, 0]);
        assert_eq!(count(&TopicContent::default(), &original, CopiedOffsets::Equal), [0, 0, 3]);
        let mut copy = topic(&[(0, 1), (1, 2), (2, 3)]);
        copy.0.values_mut().flatten().for_each(|record| record.timestamp_ms += 1);
        assert_eq!(count(&original, &copy, CopiedOffsets::Equal), [0, 0, 3]);
    }

    #[test]
    fn a_copy_can_have_other_offsets_in_the_same_order() {
        let original = topic(&[(0, 1), (1, 2), (2, 3)]);
        assert_eq!(count(&original, &topic(&[(0, 1), (5, 2), (7, 3)]), CopiedOffsets::InOrder), [0, 0, 0]);
        assert_eq!(count(&original, &topic(&[(0, 1), (1, 3), (2, 2)]), CopiedOffsets::InOrder), [0, 0, 1]);
    }
}
