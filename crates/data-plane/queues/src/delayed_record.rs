//! The job that holds a record of a delay topic until it is due.

use common::{Fnv1a, PartitionId};
use http_api::records::NewRecord;
use jobs::PartitionCounts;
use kafka_client::producer::partition_of_key;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::placement::Placement;

/// The body of a job.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DelayedRecord {
    pub(crate) idempotency_key: Uuid,
    /// Absent for a batch that cannot be decoded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) record: Option<NewRecord>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) source: Option<Placement>,
    /// The reason why the record must not be delivered. Each attempt makes the job dead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

impl DelayedRecord {
    fn with_key<T>(&self, read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        Some(read(&self.record.as_ref()?.key.as_ref()?.decode().ok()??))
    }

    pub(crate) fn order_key(&self) -> Option<u64> {
        self.with_key(|key| Fnv1a::default().bytes(key).value())
    }

    /// Returns the partition in a target that now has `partitions`. The result stays the same if
    /// the target has grown since the `first` attempt.
    pub(crate) fn partition(&self, first: PartitionCounts, partitions: usize) -> Option<PartitionId> {
        self.source.and_then(|source| source.in_target(first, partitions)).or_else(|| {
            let count = first.target.min(partitions);
            self.with_key(|key| partition_of_key(key, count))
                .unwrap_or_else(|| partition_of_key(self.idempotency_key.as_bytes(), count))
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_retry_goes_to_the_same_partition_after_the_target_has_grown() {
        let first = PartitionCounts { delay_topic: 3, target: 2, target_id: common::TopicId(Uuid::nil()) };
        for number in 0..20 {
            let record = json!({"value": "v", "key": (number < 10).then(|| format!("k{number}"))});
            let source = json!({"partition": 2, "partitions": 3});
            let body = json!({"idempotencyKey": Uuid::from_u128(number), "record": record, "source": source});
            let delayed: DelayedRecord = serde_json::from_str(&body.to_string()).unwrap();
            assert_eq!(delayed.partition(first, 3).unwrap(), delayed.partition(first, 2).unwrap());
        }
    }
}
