//! The definition of a mirror and the state of its topics, as stored in the key-value store.

use std::{collections::BTreeMap, path::PathBuf};

use backup::is_internal_topic;
use common::{Offset, PartitionId};
use explain::text::count;
use kafka_client::cluster::Metadata;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

/// The maximum number of missing ranges that are kept for each topic.
const MISSING_MAX: usize = 100;

/// The error for a topic that cannot be copied or promoted because its id changed at the source.
pub(crate) const REPLACED_TOPIC: &str =
    "the topic was deleted and created again at the source; delete the topic here to copy the new one";

/// A mirror: which topics of another cluster are copied, and where from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MirrorDefinition {
    /// The bootstrap brokers of the source, `host:port`.
    pub source: Vec<String>,
    /// The file with the TLS settings and the login for the source. Each process reads it from its
    /// own disk, so that the cluster stores no secrets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_config: Option<PathBuf>,
    /// The settings of the features that copy their state, by the name of the feature.
    #[serde(flatten)]
    pub features: BTreeMap<String, Value>,
    /// The number of replicas of new topics, instead of the one at the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replication_factor: Option<usize>,
    /// The names of the topics to copy. `*` matches any text.
    pub topics: Vec<String>,
    /// The prefix for the topic names in this cluster.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub prefix: String,
    /// Settings that override the source's values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub configs: BTreeMap<String, String>,
    /// The maximum copy rate, in bytes per second.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// Whether to skip copying ACLs and quotas.
    #[serde(default)]
    pub without_acls: bool,
    /// Whether the mirror is run by `dmq mirror run` rather than by a broker.
    #[serde(default)]
    pub external: bool,
    #[serde(default)]
    pub stopped: bool,
}

impl MirrorDefinition {
    /// Whether the mirror copies this source topic.
    pub fn includes(&self, topic: &str) -> bool {
        !is_internal_topic(topic) && self.topics.iter().any(|pattern| matches_pattern(pattern, topic))
    }
}

/// The lifecycle phase of a mirrored topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Phase {
    /// The topic is being copied. It is read-only in this cluster.
    #[default]
    Copying,
    /// The copying process must stop, because the topic is being promoted.
    Releasing,
    /// No process is copying the topic.
    Released,
    /// The topic is writable in this cluster.
    Promoted,
}

/// A mirrored topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MirroredTopic {
    /// The name in this cluster.
    pub name: String,
    /// The topic id at the source. Nil if its brokers do not report it.
    pub source_id: Uuid,
    /// The id of the local topic that the mirror has created, or compared with the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_id: Option<Uuid>,
    pub phase: Phase,
    /// When a compacted topic was last fully caught up with the source, in Unix milliseconds.
    pub caught_up_ms: u64,
    /// For each partition, the first offset that exists only in this cluster. Empty until
    /// promotion.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub promoted_at: Vec<Offset>,
    /// For the partitions that lagged at a forced promotion, the first offset that was not copied.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub uncopied_from: BTreeMap<PartitionId, Offset>,
    /// The topic id in this cluster at the promotion.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promoted_id: Option<Uuid>,
    /// Whether the topic may have records from before `promoted_at` that the source lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unknown_origin: bool,
    /// Whether this state was recovered from a database that may lack the progress of a switch
    /// back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovered: bool,
    /// The end offset of each source partition when the switch back began. Empty until then.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub returned_at: Vec<Offset>,
    /// The progress of the switch back in each partition: the position in this cluster, and the
    /// corresponding position at the source.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub returned_to: Vec<(Offset, Offset)>,
    /// For the partitions to which other clients wrote at the source during the switch back, the
    /// local offset of the first record that follows theirs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub undisturbed_from: BTreeMap<PartitionId, Offset>,
    /// Records that this cluster had deleted before they were copied back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_returned: Vec<MissingRecords>,
    /// Records that the source had deleted before they were copied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<MissingRecords>,
    /// Partitions that cannot be copied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<PartitionFailure>,
    /// The partitions whose keys must be compared with the source once they reach this offset.
    /// Compaction had removed some earlier records before they were copied.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unverified: BTreeMap<PartitionId, Offset>,
    /// The number of keys in each partition that the source has deleted, and that still exist here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub revived_keys: BTreeMap<PartitionId, usize>,
    /// The reason why the copy keeps the records that the source deletes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keeps_records: Option<String>,
}

/// A range of offsets that is missing from the mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MissingRecords {
    pub partition: PartitionId,
    /// The first missing offset.
    pub start: Offset,
    /// The offset after the last missing one.
    pub end: Offset,
}

/// A partition that cannot be copied until an operator acts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionFailure {
    /// The partition, or `None` if all partitions are affected.
    pub partition: Option<PartitionId>,
    pub reason: String,
}

/// An event that occurred while copying a partition, to be reported to the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Report {
    /// The source deleted records before they were copied.
    Missing(MissingRecords),
    /// A partition cannot be copied.
    Failed(PartitionFailure),
    /// A partition that could not be copied has recovered.
    Recovered(PartitionId),
}

impl MirroredTopic {
    /// Whether this topic has been deleted and recreated at the source.
    pub(crate) fn is_replaced(&self, topic: &str, known: &Metadata) -> bool {
        known.topics.get(topic).is_some_and(|found| found.id != self.source_id)
    }

    /// Returns all problems that require an operator.
    pub(crate) fn all_failures(&self) -> Vec<PartitionFailure> {
        let revived = self.revived_keys.iter().map(|(id, keys)| PartitionFailure {
            partition: Some(*id),
            reason: format!(
                "the copy has {} that the source has deleted, because tombstones expired before they were \
                 copied; delete the topic here to copy it again",
                count(*keys, "key")
            ),
        });
        self.failures.iter().cloned().chain(revived).collect()
    }

    /// Adds a range to [`not_returned`](Self::not_returned). If there are too many ranges, extends
    /// the partition's last range instead.
    pub(crate) fn add_not_returned(&mut self, deleted: MissingRecords) {
        let is_full = self.not_returned.len() >= MISSING_MAX;
        match self.not_returned.iter_mut().rfind(|known| known.partition == deleted.partition) {
            Some(last) if is_full || last.end >= deleted.start => last.end = last.end.max(deleted.end),
            _ => self.not_returned.push(deleted),
        }
    }

    /// Adds a report to the state. Returns whether the state has changed.
    pub fn apply(&mut self, report: &Report) -> bool {
        match report {
            Report::Missing(missing) => {
                let is_new = !self.missing.contains(missing) && self.missing.len() < MISSING_MAX;
                if is_new {
                    self.missing.push(*missing);
                }
                is_new
            }
            Report::Failed(failure) => {
                let is_new = !self.failures.contains(failure);
                if is_new {
                    self.failures.retain(|known| known.partition != failure.partition);
                    self.failures.push(failure.clone());
                }
                is_new
            }
            Report::Recovered(partition) => {
                let before = self.failures.len();
                self.failures.retain(|known| known.partition != Some(*partition));
                self.failures.len() < before
            }
        }
    }
}

/// Whether `text` matches a pattern, in which `*` matches any text.
pub fn matches_pattern(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let Some(mut text) = text.strip_prefix(start) else { return false };
    let mut parts: Vec<&str> = rest.split('*').collect();
    let end = parts.pop().unwrap_or_default();
    for part in parts {
        match text.split_once(part) {
            Some((_, remaining)) => text = remaining,
            None => return false,
        }
    }
    text.ends_with(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_select_topics() {
        for (pattern, text, matches) in [
            ("orders", "orders", true),
            ("orders", "orders-2", false),
            ("orders*", "orders-2", true),
            ("*", "anything", true),
            ("*.eu", "orders.eu", true),
            ("*.eu", "orders.us", false),
            ("a*b*c", "a-b-c", true),
            ("a*b*c", "a-c-b", false),
            ("a*a", "a", false),
            ("a**b", "ab", true),
        ] {
            assert_eq!(matches_pattern(pattern, text), matches, "{pattern} {text}");
        }
        let definition = MirrorDefinition { topics: vec!["*".to_owned()], ..MirrorDefinition::default() };
        assert!(definition.includes("orders") && !definition.includes("__consumer_offsets"));
    }

    #[test]
    fn reports_are_kept_once() {
        let mut topic = MirroredTopic::default();
        let partition = PartitionId(1);
        let missing = Report::Missing(MissingRecords { partition, start: Offset(0), end: Offset(5) });
        assert!(topic.apply(&missing) && !topic.apply(&missing));
        let failed = |reason: &str| {
            let reason = reason.to_owned();
            Report::Failed(PartitionFailure { partition: Some(partition), reason })
        };
        assert!(topic.apply(&failed("a")) && !topic.apply(&failed("a")) && topic.apply(&failed("b")));
        assert_eq!(topic.failures.len(), 1);
        assert!(topic.apply(&Report::Recovered(partition)) && !topic.apply(&Report::Recovered(partition)));
        assert!(topic.failures.is_empty() && topic.missing.len() == 1);
    }
}
