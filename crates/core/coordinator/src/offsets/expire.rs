//! The expiry of offsets (KIP-211).

use common::TopicName;

use super::store::Offsets;
use crate::{Decision, GroupId, records::OffsetCommitValue};

/// When an offset's retention period starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetentionStart {
    /// The offset does not expire, because the group is subscribed to the topic.
    Never,
    /// At the time of the commit, because no member is subscribed to the topic.
    Commit,
    /// At the later of two times: the commit, and when the group became empty (given in ms since
    /// 1970).
    EmptySince(i64),
}

impl RetentionStart {
    /// The start for a group that the coordinator assigns.
    pub(crate) fn of(empty_since_unix_ms: Option<i64>, is_subscribed: bool) -> Self {
        match empty_since_unix_ms {
            Some(unix_ms) => Self::EmptySince(unix_ms),
            None if is_subscribed => Self::Never,
            None => Self::Commit,
        }
    }

    /// Delays the start until a time in ms since 1970.
    pub(crate) fn not_before(self, unix_ms: Option<i64>) -> Self {
        match (self, unix_ms) {
            (Self::Commit, Some(unix_ms)) => Self::EmptySince(unix_ms),
            (Self::EmptySince(own), Some(unix_ms)) => Self::EmptySince(own.max(unix_ms)),
            (start, _) => start,
        }
    }
}

impl Offsets {
    pub(crate) fn count(&self, group_id: &GroupId) -> usize {
        let topics = self.groups.get(group_id).into_iter().flatten();
        topics.map(|(_, partitions)| partitions.len()).sum()
    }

    /// Deletes expired offsets, except those that an open transaction may change.
    pub(crate) fn expire(
        &mut self,
        decision: &mut Decision,
        group_id: &GroupId,
        now_unix_ms: i64,
        retention_ms: i64,
        retention_start: impl Fn(&str) -> RetentionStart,
    ) {
        let mut expired: Vec<(TopicName, i32)> = Vec::new();
        for (topic, partitions) in self.groups.get(group_id).into_iter().flatten() {
            let start = retention_start(topic.as_str());
            for (partition, entry) in partitions {
                let is_expired =
                    has_expired(&entry.value, start, now_unix_ms, retention_ms) && !entry.is_retained(topic);
                if is_expired && !self.transactions.is_pending(group_id, topic, *partition) {
                    expired.push((topic.clone(), *partition));
                }
            }
        }
        for (topic, partition) in expired {
            self.tombstone(decision, group_id, &topic, partition);
        }
    }
}

fn has_expired(
    value: &OffsetCommitValue,
    start: RetentionStart,
    now_unix_ms: i64,
    retention_ms: i64,
) -> bool {
    let since = match start {
        RetentionStart::Never => return false,
        RetentionStart::Commit => value.commit_timestamp_ms,
        RetentionStart::EmptySince(unix_ms) => value.commit_timestamp_ms.max(unix_ms),
    };
    // An offset with its own expiry time is kept until then, whether or not the group has members
    // (before KIP-211).
    let end = value.expire_timestamp_ms.unwrap_or_else(|| since.saturating_add(retention_ms));
    now_unix_ms >= end
}
