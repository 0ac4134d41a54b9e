//! The records around a fault, for a chart of the outage. This module has no side effects.

use std::{collections::BTreeMap, time::Duration};

use common::PartitionId;
use serde::Serialize;
use tokio::time::Instant;

use super::history::{SendOutcome, SentRecord};

/// Maximum number of records shown per partition.
const RECORDS_MAX: usize = 60;

/// The shortest time that is shown before the fault, and after the outage.
const MARGIN_MIN: Duration = Duration::from_millis(50);

/// A fault that interrupted writes.
#[derive(Debug, Clone)]
pub(crate) struct Outage {
    pub(crate) fault: Instant,
    /// When all affected partitions had acknowledged a new record.
    pub(crate) end: Instant,
    pub(crate) partitions: Vec<PartitionId>,
}

/// The acknowledged records around a fault. Times are milliseconds after the fault.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Failover {
    /// The start of the covered period. It is negative, because it precedes the fault.
    pub from_ms: f64,
    /// The end of the covered period.
    pub to_ms: f64,
    /// The partitions with records in this period.
    pub partitions: Vec<PartitionFailover>,
}

/// The records of a partition around a fault.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionFailover {
    pub partition: PartitionId,
    /// Whether the partition lost its leader.
    pub is_affected: bool,
    /// The longest time between sending a record and receiving its acknowledgement.
    pub longest_ms: f64,
    /// The send and acknowledgement times of records, in send order. If there are many, this is a
    /// sample.
    pub records: Vec<[f64; 2]>,
}

impl Failover {
    /// Selects the records that were sent shortly before an outage, during it, or shortly after it.
    pub(crate) fn new(outage: &Outage, sent: &[SentRecord]) -> Self {
        let milliseconds = |duration: Duration| (duration.as_secs_f64() * 1e4).round() / 10.0;
        let time = |at: Instant| {
            milliseconds(at.duration_since(outage.fault)) - milliseconds(outage.fault.duration_since(at))
        };
        let margin_ms = milliseconds((outage.end.duration_since(outage.fault) / 2).max(MARGIN_MIN));
        let from_ms = -margin_ms;
        let to_ms = time(outage.end) + 2.0 * margin_ms;
        let mut by_partition: BTreeMap<PartitionId, Vec<[f64; 2]>> = BTreeMap::new();
        for record in sent.iter().filter(|record| matches!(record.outcome, SendOutcome::Acknowledged(_))) {
            if (from_ms..to_ms).contains(&time(record.begun)) {
                by_partition
                    .entry(record.partition)
                    .or_default()
                    .push([time(record.begun), time(record.ended)]);
            }
        }
        let partitions = by_partition.into_iter().map(|(partition, mut records)| {
            records.sort_by(|[one, _], [other, _]| one.total_cmp(other));
            PartitionFailover {
                partition,
                is_affected: outage.partitions.contains(&partition),
                longest_ms: records.iter().map(|[sent, ended]| ended - sent).fold(0.0, f64::max),
                records: records.iter().step_by(records.len().div_ceil(RECORDS_MAX)).copied().collect(),
            }
        });
        Self { from_ms, to_ms, partitions: partitions.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::history::RecordId;

    #[test]
    fn acknowledged_records_near_the_outage_are_sampled() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let record = |partition: i32, begun: u64, ended: u64| SentRecord {
            id: RecordId { writer: 0, number: begun },
            partition: PartitionId(partition),
            begun: at(begun),
            ended: at(ended),
            outcome: SendOutcome::Acknowledged(None),
        };
        let refused = SentRecord { outcome: SendOutcome::Refused(String::new()), ..record(0, 510, 900) };
        let mut sent = vec![record(0, 505, 530), record(0, 498, 529), record(0, 100, 102), refused];
        sent.extend((0..1_000).map(|ms| record(1, ms, ms + 2)));
        let outage = Outage { fault: at(500), end: at(530), partitions: vec![PartitionId(0)] };
        let Failover { from_ms, to_ms, partitions } = Failover::new(&outage, &sent);
        assert_eq!((from_ms, to_ms), (-50.0, 130.0));
        let records = vec![[-2.0, 29.0], [5.0, 30.0]];
        let affected =
            PartitionFailover { partition: PartitionId(0), is_affected: true, longest_ms: 31.0, records };
        assert_eq!(partitions[0], affected);
        assert_eq!((partitions[1].is_affected, partitions[1].records.len()), (false, RECORDS_MAX));
    }
}
