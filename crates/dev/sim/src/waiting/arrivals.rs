//! Compares the records that were sent to one topic with those that have arrived in another.

use std::collections::BTreeMap;

use common::PartitionId;

use crate::topic_client::TextRecord;

/// A record with a unique key.
#[derive(Debug, Clone)]
pub(super) struct SentRecord {
    /// The content that must arrive.
    pub(super) record: TextRecord,
    pub(super) partition: PartitionId,
    /// The earliest time of its arrival. `None` if it must never arrive.
    pub(super) due_ms: Option<i64>,
    pub(super) is_acknowledged: bool,
}

/// Returns the keys of the records that have yet to arrive.
///
/// # Errors
/// Describes a record that has arrived twice, early, changed or in another partition.
pub(super) fn find_missing<'a>(
    sent: &'a [SentRecord],
    arrived: &[(PartitionId, TextRecord)],
) -> Result<Vec<&'a str>, String> {
    let mut waiting: BTreeMap<&str, &SentRecord> =
        sent.iter().map(|it| (it.record.key.as_str(), it)).collect();
    for (partition, record) in arrived {
        let Some(sent) = waiting.remove(record.key.as_str()) else {
            return Err(format!("{record:?} has arrived twice, or was never sent"));
        };
        if record.value != sent.record.value || record.headers != sent.record.headers {
            return Err(format!("{sent:?} has changed to {record:?}"));
        }
        if *partition != sent.partition {
            return Err(format!("{sent:?} has moved to partition {partition}"));
        }
        if sent.due_ms.is_none_or(|due_ms| record.timestamp_ms < due_ms) {
            return Err(format!("{sent:?} has arrived early, at {}", record.timestamp_ms));
        }
    }
    waiting.retain(|_, sent| sent.is_acknowledged && sent.due_ms.is_some());
    Ok(waiting.into_keys().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_emptied_moved_early_and_repeated_records_are_found() {
        let record =
            TextRecord { timestamp_ms: 7, key: "k".into(), value: Some("v".into()), ..Default::default() };
        let partition = PartitionId(1);
        let sent = [SentRecord { record: record.clone(), partition, due_ms: Some(7), is_acknowledged: true }];
        let correct = (partition, record.clone());
        assert_eq!(find_missing(&sent, &[]), Ok(vec!["k"]));
        assert_eq!(find_missing(&sent, std::slice::from_ref(&correct)), Ok(vec![]));
        for (arrived, problem) in [
            (vec![correct.clone(), correct], "twice"),
            (vec![(partition, TextRecord { value: None, ..record.clone() })], "changed"),
            (vec![(partition, TextRecord { timestamp_ms: 6, ..record.clone() })], "early"),
            (vec![(PartitionId(0), record)], "moved"),
        ] {
            assert!(find_missing(&sent, &arrived).unwrap_err().contains(problem), "{problem}");
        }
    }
}
