//! Positions in a topic, and their offsets.

use std::collections::BTreeMap;

use cli_support::exit::Failure;
use common::{Offset, PartitionId};
use kafka_client::{Cluster, IsolationLevel, OffsetSpec, StartAt, TopicPartition};

/// An offset in each partition.
pub type Offsets = BTreeMap<PartitionId, Offset>;

/// A position at which reading starts or ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// An offset, or a position such as a timestamp that a broker resolves to an offset.
    At(StartAt),
    /// This number of offsets before the end of each partition.
    BeforeEnd(i64),
}

impl Position {
    /// The position after the last record.
    pub const END: Self = Self::At(StartAt::Listed(OffsetSpec::Latest));

    /// Whether this position is after `other`, as far as that is known without a broker.
    pub fn is_after(self, other: Self) -> bool {
        use StartAt::{Listed, Offset};
        match (self, other) {
            (Self::At(Offset(this)), Self::At(Offset(other))) => this > other,
            (
                Self::At(Listed(OffsetSpec::Timestamp(this))),
                Self::At(Listed(OffsetSpec::Timestamp(other))),
            ) => this > other,
            (Self::BeforeEnd(this), Self::BeforeEnd(other)) => this < other,
            (_, Self::At(Listed(OffsetSpec::Earliest))) => self != other,
            _ => self == Self::END && self != other,
        }
    }

    /// Returns the offset of this position in each partition.
    pub async fn resolve(
        self,
        cluster: &Cluster,
        topic: &str,
        partitions: &[PartitionId],
        isolation: IsolationLevel,
    ) -> Result<Offsets, Failure> {
        let all = |spec: OffsetSpec| {
            let of = move |partition: &PartitionId| (TopicPartition::new(topic, *partition), spec);
            partitions.iter().map(of).collect::<Vec<_>>()
        };
        let (spec, before_end) = match self {
            Self::At(StartAt::Offset(offset)) => {
                return Ok(partitions.iter().map(|partition| (*partition, offset)).collect());
            }
            Self::At(StartAt::Listed(spec)) => (spec, None),
            Self::BeforeEnd(distance) => (OffsetSpec::Earliest, Some(distance)),
        };
        let latest = cluster.offsets_as(isolation, all(OffsetSpec::Latest)).await?;
        let mut offsets = Offsets::new();
        for (partition, offset) in cluster.offsets_as(isolation, all(spec)).await? {
            // If no record has this timestamp or a later one, use the end offset.
            let end = latest.get(&partition).copied().flatten().unwrap_or_default();
            let offset = offset.unwrap_or(end);
            let near_end = before_end.map(|distance| Offset(end.0.saturating_sub(distance)));
            offsets.insert(partition.partition, near_end.map_or(offset, |near_end| near_end.max(offset)));
        }
        Ok(offsets)
    }
}
