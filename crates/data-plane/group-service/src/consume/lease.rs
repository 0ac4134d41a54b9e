//! [`Lease`]: the token that a reader uses to acknowledge polled records.
//!
//! It contains the records' positions, so any broker can find their leaders, and a new partition
//! leader can still accept the acknowledgement. Readers send it back unchanged. The leader signs
//! the positions in each partition, so a lease contains only records that a poll has returned.

use std::{fmt, str::FromStr};

use common::{Offset, PartitionId, TopicId};
use http_api::{ErrorCode, Problem, group_reading::POLL_RECORDS_MAX};
use share::{OffsetRange, Owner};
use uuid::Uuid;

/// The records leased by a poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Lease {
    /// Identifies the poll.
    pub(crate) id: Uuid,
    pub(crate) partitions: Vec<LeasedPartition>,
}

/// The records of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LeasedPartition {
    pub(crate) topic_id: TopicId,
    pub(crate) partition: PartitionId,
    /// The group's state epoch for the partition. Resetting the offsets invalidates the lease.
    pub(crate) state_epoch: i32,
    /// The records, in ascending order.
    pub(crate) ranges: Vec<OffsetRange>,
    /// See [`shares::SharedPartition::sign`].
    pub(crate) signature: u128,
}

impl Lease {
    /// Returns the name under which the leaders know the reader.
    pub(crate) fn owner(&self) -> Owner {
        owner(self.id)
    }
}

/// Returns the name under which the leaders know the reader of a poll.
pub(crate) fn owner(id: Uuid) -> Owner {
    Owner::from(id.simple().to_string().as_str())
}

impl LeasedPartition {
    pub(crate) fn contains(&self, offset: Offset) -> bool {
        let index = self.ranges.partition_point(|range| range.last < offset);
        self.ranges.get(index).is_some_and(|range| range.first <= offset)
    }
}

/// `ID/TOPIC:PARTITION:EPOCH:FIRST-LAST,FIRST-LAST:SIGNATURE/...`
impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id.simple())?;
        for LeasedPartition { topic_id, partition, state_epoch, ranges, signature } in &self.partitions {
            write!(f, "/{}:{partition}:{state_epoch}:", topic_id.0.simple())?;
            for (index, OffsetRange { first, last }) in ranges.iter().enumerate() {
                let separator = if index == 0 { "" } else { "," };
                write!(f, "{separator}{first}-{last}")?;
            }
            write!(f, ":{signature:032x}")?;
        }
        Ok(())
    }
}

/// The text is untrusted, so parsing rejects a lease with more records than a poll can return.
impl FromStr for Lease {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        let invalid = || {
            let detail = "`lease` is not valid; use the value of `lease` from the response to a poll";
            Problem::new(ErrorCode::InvalidRequest, detail).with("field", "lease")
        };
        let mut parts = text.split('/');
        let id = parts.next().and_then(|id| Uuid::try_parse(id).ok()).ok_or_else(invalid)?;
        let partitions: Option<Vec<LeasedPartition>> = parts.map(parse_partition).collect();
        let partitions = partitions.ok_or_else(invalid)?;
        let ranges = partitions.iter().flat_map(|partition| &partition.ranges);
        let records =
            ranges.fold(0_i64, |sum, range| sum.saturating_add((range.last - range.first).saturating_add(1)));
        let is_possible = usize::try_from(records).is_ok_and(|records| records <= POLL_RECORDS_MAX);
        if is_possible { Ok(Self { id, partitions }) } else { Err(invalid()) }
    }
}

fn parse_partition(text: &str) -> Option<LeasedPartition> {
    let mut parts = text.split(':');
    let topic_id = TopicId(Uuid::try_parse(parts.next()?).ok()?);
    let partition = PartitionId(parts.next()?.parse().ok()?);
    let state_epoch = parts.next()?.parse().ok()?;
    let mut next = 0;
    let ranges = parts.next()?.split(',').map(|range| {
        let (first, last) = range.split_once('-')?;
        let first: i64 = first.parse().ok()?;
        let last: i64 = last.parse().ok()?;
        let is_ascending = next <= first && first <= last && last < i64::MAX;
        next = last.saturating_add(1);
        is_ascending.then_some(OffsetRange { first: Offset(first), last: Offset(last) })
    });
    let ranges = ranges.collect::<Option<Vec<OffsetRange>>>()?;
    let signature = u128::from_str_radix(parts.next()?, 16).ok()?;
    parts.next().is_none().then_some(LeasedPartition { topic_id, partition, state_epoch, ranges, signature })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn partitions() -> impl Strategy<Value = Vec<LeasedPartition>> {
        let ranges = prop::collection::vec((0..1_000_i64, 0..9_i64), 1..8).prop_map(|parts| {
            let mut next = 0;
            let range = |(gap, length): (i64, i64)| {
                let first = next + gap;
                next = first + length + 1;
                OffsetRange { first: Offset(first), last: Offset(first + length) }
            };
            parts.into_iter().map(range).collect::<Vec<_>>()
        });
        let partition =
            (any::<u128>(), 0..i32::MAX, 0..i32::MAX, ranges).prop_map(|(id, index, epoch, ranges)| {
                let topic_id = TopicId(Uuid::from_u128(id));
                let partition = PartitionId(index);
                LeasedPartition { topic_id, partition, state_epoch: epoch, ranges, signature: !id }
            });
        prop::collection::vec(partition, 0..8)
    }

    proptest! {
        #[test]
        fn a_lease_is_read_as_it_was_written(id in any::<u128>(), partitions in partitions()) {
            let lease = Lease { id: Uuid::from_u128(id), partitions };
            prop_assert_eq!(lease.to_string().parse::<Lease>().unwrap(), lease);
        }

        #[test]
        fn any_text_is_read_or_refused(text in "[0-9a-f:/,-]{0,80}") {
            let _ = text.parse::<Lease>();
        }
    }

    #[test]
    fn malformed_and_impossible_leases_are_refused() {
        let id = Uuid::nil().simple();
        let topic = Uuid::nil().simple();
        assert!(format!("{id}/{topic}:0:1:0-999:7f").parse::<Lease>().is_ok());
        assert!(format!("{id}/{topic}:0:1:0-999").parse::<Lease>().is_err());
        // A lease without partitions has expired.
        assert_eq!(Uuid::nil().to_string().parse::<Lease>().unwrap().partitions, []);
        for rest in ["/", "/x", ":0:1:0-1", "/0:1:", "/0:1:0-1000", "/0:1:5-4", "/0:1:3-5,5-6", "/0:1:-1-4"] {
            let text = if rest.starts_with("/0") {
                format!("{id}/{topic}:{}:7f", &rest[1..])
            } else {
                format!("{id}{rest}")
            };
            assert!(text.parse::<Lease>().is_err(), "{text}");
        }
        assert!("mine".parse::<Lease>().is_err());
    }
}
