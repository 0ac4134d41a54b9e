//! Data that members of a classic consumer group exchange through the coordinator. Invalid data
//! from other members is treated as empty.

use std::collections::BTreeMap;

use bytes::Bytes;
use common::{CollectTree, PartitionId};
use kafka_wire::consumer_protocol::{self, NamedPartitions};

use super::Partitions;
use crate::offsets::TopicPartition;

/// The topics and the current partitions of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Subscription {
    pub(super) topics: Vec<String>,
    /// The partitions that the member owns; since version 1.
    pub(super) owned: Partitions,
    /// The generation of `owned`, or -1; since version 2.
    pub(super) generation: i32,
}

impl Subscription {
    pub(super) fn encode(&self) -> Bytes {
        let subscription = consumer_protocol::Subscription {
            topics: self.topics.iter().map(String::as_str).collect(),
            owned_partitions: by_topic(&self.owned),
            generation_id: Some(self.generation),
            ..consumer_protocol::Subscription::default()
        };
        subscription.encode_v2()
    }

    /// Decodes a subscription. Returns an empty one if `bytes` is invalid.
    pub(super) fn decode(bytes: &[u8]) -> Self {
        let Some(subscription) = consumer_protocol::Subscription::parse(bytes) else {
            return Self::default();
        };
        Self {
            topics: subscription.topics.into_iter().map(str::to_owned).collect(),
            owned: to_partitions(subscription.owned_partitions),
            generation: subscription.generation_id.unwrap_or(-1),
        }
    }
}

pub(super) fn encode_assignment(assignment: &Partitions) -> Bytes {
    consumer_protocol::encode_assignment(0, &by_topic(assignment))
}

/// Decodes an assignment. Returns an empty one if `bytes` is invalid.
pub(super) fn decode_assignment(bytes: &[u8]) -> Partitions {
    to_partitions(consumer_protocol::parse_assignment(bytes).unwrap_or_default())
}

fn by_topic(partitions: &Partitions) -> Vec<NamedPartitions<'_>> {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(&partition.topic).or_default().push(partition.partition.0);
    }
    topics.into_iter().collect()
}

fn to_partitions(topics: Vec<NamedPartitions<'_>>) -> Partitions {
    let partitions = topics.into_iter().flat_map(|(topic, partitions)| {
        partitions.into_iter().map(move |partition| TopicPartition::new(topic, PartitionId(partition)))
    });
    partitions.collect_tree()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(partitions: &[(&str, i32)]) -> Partitions {
        partitions.iter().map(|(topic, id)| TopicPartition::new(*topic, PartitionId(*id))).collect()
    }

    #[test]
    fn encoded_data_is_decoded() {
        let owned = partitions(&[("a", 0), ("a", 7), ("b", 1)]);
        assert_eq!(decode_assignment(&encode_assignment(&owned)), owned);
        let subscription =
            Subscription { topics: vec!["a".to_owned(), "b".to_owned()], owned, generation: 5 };
        assert_eq!(Subscription::decode(&subscription.encode()), subscription);
        // Version 0, from an old client.
        let old = Subscription::decode(b"\0\0\0\0\0\x01\0\x01a\xff\xff\xff\xff");
        assert_eq!((old.topics, old.owned, old.generation), (vec!["a".to_owned()], Partitions::new(), -1));
    }
}
