//! The lines of share groups in a backup's file with the group offsets.

use backup::group_offsets::GroupOffset;
use common::Offset;
use http_api::group_reading::{FinishedRecords, UnfinishedRange};
use kafka_client::{CommittedOffset, TopicPartition};
use serde::Deserialize;
use serde_json::{Value, json};

/// The field that is `true` in the lines of share groups.
const SHARE: &str = "share";

/// A line of any group, with the fields that only share groups have.
#[derive(Debug, Deserialize)]
pub(super) struct GroupLine {
    /// The offset of a share group is its first unfinished one.
    #[serde(flatten)]
    pub(super) position: GroupOffset,
    /// The first and last offsets of finished records.
    #[serde(default)]
    pub(super) finished: Vec<[Offset; 2]>,
    /// The records that the group has received, but not finished.
    #[serde(default)]
    pub(super) unfinished: Vec<UnfinishedRange>,
}

impl GroupLine {
    /// A line that lists records does not set the offset of its group.
    pub(super) fn sets_offset(&self) -> bool {
        self.finished.is_empty() && self.unfinished.is_empty()
    }
}

pub(super) fn is_of_share_group(line: &GroupOffset) -> bool {
    line.feature_fields.get(SHARE) == Some(&Value::Bool(true))
}

pub(super) fn offset_line(group: &str, partition: TopicPartition, start: CommittedOffset) -> GroupOffset {
    let mut line = GroupOffset::new(group, partition, start);
    line.feature_fields.insert(SHARE.to_owned(), Value::Bool(true));
    line
}

/// `records` must not be empty, because the line would then set the offset of the group to 0.
pub(super) fn records_line(group: &str, records: FinishedRecords) -> GroupOffset {
    let unused = CommittedOffset { offset: Offset(0), metadata: String::new() };
    let mut line = offset_line(group, TopicPartition::new(records.topic, records.partition), unused);
    if !records.ranges.is_empty() {
        line.feature_fields.insert("finished".to_owned(), json!(records.ranges));
    }
    if !records.unfinished.is_empty() {
        line.feature_fields.insert("unfinished".to_owned(), json!(records.unfinished));
    }
    line
}

#[cfg(test)]
mod tests {
    use common::PartitionId;

    use super::*;

    #[test]
    fn lines_keep_the_format_of_earlier_backups() {
        let mut stored = json!({"group": "g", "topic": "a", "partition": 1, "offset": 0});
        let read = |stored: &Value| serde_json::from_str::<GroupLine>(&stored.to_string()).unwrap();
        assert!(!is_of_share_group(&read(&stored).position));

        stored["share"] = json!(true);
        assert!(is_of_share_group(&read(&stored).position) && read(&stored).sets_offset());

        stored["finished"] = json!([[3, 4]]);
        stored["unfinished"] = json!([{"first": 5, "last": 6, "deliveryCount": 2, "rejected": true}]);
        let line = read(&stored);
        assert!(!line.sets_offset());
        let records = FinishedRecords {
            topic: "a".to_owned(),
            partition: PartitionId(1),
            ranges: line.finished,
            unfinished: line.unfinished,
        };
        assert_eq!(json!(records_line("g", records)), stored);
    }
}
