//! Encodes and decodes the assignments sent to members of classic consumer groups. Data of other
//! protocol types is opaque.

use bytes::Bytes;
use kafka_wire::consumer_protocol::{self, NamedPartitions};

use crate::{Topics, assignment::Assignment};

/// Parses the partitions of an assignment. Ignores topics that do not exist. Invalid data yields an
/// empty assignment.
pub(crate) fn assigned_partitions(data: &[u8], topics: &Topics) -> Assignment {
    known_partitions(&consumer_protocol::parse_assignment(data).unwrap_or_default(), topics)
}

/// Returns the partitions whose topics exist.
pub(crate) fn known_partitions(named: &[NamedPartitions<'_>], topics: &Topics) -> Assignment {
    let known = named.iter().filter_map(|(name, partitions)| Some((topics.get(name)?.id, partitions)));
    known.flat_map(|(id, partitions)| partitions.iter().map(move |partition| (id, *partition))).collect()
}

/// Encodes an assignment in a version that the reader supports. Omits topics that no longer exist.
pub(crate) fn encode_assignment(version: i16, assignment: &Assignment, topics: &Topics) -> Bytes {
    let named = assignment.topics().filter_map(|(id, partitions)| {
        Some((topics.name_of(id)?.as_str(), partitions.iter().copied().collect()))
    });
    let named: Vec<NamedPartitions<'_>> = named.collect();
    consumer_protocol::encode_assignment(version, &named)
}

#[cfg(test)]
mod tests {
    use common::{TopicId, TopicName};
    use uuid::Uuid;

    use super::*;
    use crate::TopicInfo;

    #[test]
    fn encoded_assignments_can_be_parsed() {
        let id = TopicId(Uuid::from_u128(1));
        let info = TopicInfo { id, partitions: 9 };
        let topics: Topics = [(TopicName::new("t").unwrap(), info)].into_iter().collect();
        let assignment: Assignment = [(id, 0), (id, 7)].into_iter().collect();
        let bytes = encode_assignment(3, &assignment, &topics);
        assert_eq!(assigned_partitions(&bytes, &topics), assignment);
        assert_eq!(assigned_partitions(&bytes, &Topics::default()), Assignment::default());
        assert_eq!(assigned_partitions(b"", &topics), Assignment::default());
    }
}
