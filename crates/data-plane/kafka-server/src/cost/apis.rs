//! The cost of each API, and how it treats repeated items.

use std::collections::{BTreeMap, BTreeSet};

use kafka_wire::{
    messages as wire,
    messages::{describe_configs::DescribeConfigsResource, metadata::MetadataRequestTopic},
};
use replica_manager::TopicRef;
use settings::broker_config::OFFSET_METADATA_MAX_BYTES;

use super::{
    Bounded, LONG_WORK_BYTES,
    repeats::{distinct, merge, merge_topics, unite},
};
use crate::api::{BROKER_RESOURCE, RequestContext};

/// The memory for a partition or an ACL in a listing.
const LISTED_BYTES: usize = 256;

/// The memory for an item that has its own call to a coordinator or the controller.
const CALL_BYTES: usize = 4 << 10;

/// The memory for the settings of a topic, without synonyms and documentation.
const SETTINGS_BYTES: usize = 8 << 10;

/// The maximum size of a string in a request, such as the metadata of an offset.
const OFFSET_METADATA_BYTES: usize = 32 << 10;

/// Stands for state of unknown size.
const UNKNOWN_STATE_BYTES: usize = 256 << 10;

/// Implements [`Bounded`] for several requests in the same way.
macro_rules! bounded {
    ($($request:ident),+ => $items:tt) => { $(impl Bounded for wire::$request $items)+ };
}

// These requests have no lists.
bounded!(
    AddOffsetsToTxnRequest, ApiVersionsRequest, DescribeClusterRequest, EndTxnRequest, HeartbeatRequest,
    InitProducerIdRequest, UnregisterBrokerRequest => {}
);

// Each mention of an item has a small cost. Handlers refuse repetitions where Kafka does.
bounded!(
    AlterConfigsRequest, AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest,
    AlterUserScramCredentialsRequest, ConsumerGroupHeartbeatRequest, CreateAclsRequest, DeleteAclsRequest,
    FindCoordinatorRequest, IncrementalAlterConfigsRequest, JoinGroupRequest, LeaveGroupRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetForLeaderEpochRequest, ProduceRequest,
    ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest,
    StreamsGroupTopologyDescriptionUpdateRequest, SyncGroupRequest, TxnOffsetCommitRequest,
    UpdateFeaturesRequest, WriteShareGroupStateRequest => {}
);

// The same, but the handler prepares a call for each item.
bounded!(
    AlterClientQuotasRequest, AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupStateRequest, DeleteTopicsRequest, InitializeShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest => { const ITEM_BYTES: usize = CALL_BYTES; }
);
bounded!(AddPartitionsToTxnRequest, WriteTxnMarkersRequest => { const ITEM_BYTES: usize = CALL_BYTES / 2; });

// The items of these listings are filters, which the handlers treat as sets.
bounded!(
    DescribeClientQuotasRequest, DescribeTopicPartitionsRequest, DescribeUserScramCredentialsRequest,
    ListConfigResourcesRequest => {
        const IS_REPEATABLE: bool = true;

        fn state_bytes(&self, _: &RequestContext) -> usize {
            UNKNOWN_STATE_BYTES
        }
    }
);

/// Implements [`Bounded`] for a request that reads state of unknown size.
macro_rules! description {
    ($request:ident, $item_bytes:expr, $state_bytes:expr, $merge:expr) => {
        impl Bounded for wire::$request {
            const ITEM_BYTES: usize = $item_bytes;
            const IS_REPEATABLE: bool = true;

            fn merge_repeats(&mut self) {
                let merge_repeats: fn(&mut Self) = $merge;
                merge_repeats(self);
            }

            fn state_bytes(&self, _: &RequestContext) -> usize {
                $state_bytes
            }

            fn has_unknown_size(&self) -> bool {
                let state_bytes: usize = $state_bytes;
                state_bytes > 0
            }
        }
    };
}

description!(DescribeGroupsRequest, 512, UNKNOWN_STATE_BYTES, |it| distinct(&mut it.groups));
description!(ConsumerGroupDescribeRequest, 512, UNKNOWN_STATE_BYTES, |it| distinct(&mut it.group_ids));
description!(ShareGroupDescribeRequest, 512, UNKNOWN_STATE_BYTES, |it| distinct(&mut it.group_ids));
description!(StreamsGroupDescribeRequest, 512, UNKNOWN_STATE_BYTES, |it| distinct(&mut it.group_ids));
description!(DescribeTransactionsRequest, CALL_BYTES / 2, UNKNOWN_STATE_BYTES, |it| {
    distinct(&mut it.transactional_ids);
});
description!(DescribeProducersRequest, 512, UNKNOWN_STATE_BYTES, |it| {
    merge_topics(&mut it.topics, |topic| topic.name.clone(), |topic| &mut topic.partition_indexes);
});
description!(DescribeQuorumRequest, 512, 0, |it| {
    merge(
        &mut it.topics,
        |topic| topic.topic_name.clone(),
        |first, other| first.partitions.extend(other.partitions),
    );
    for topic in &mut it.topics {
        merge(&mut topic.partitions, |partition| partition.partition_index, |_, _| {});
    }
});
description!(DescribeShareGroupOffsetsRequest, CALL_BYTES, UNKNOWN_STATE_BYTES, |it| {
    merge(
        &mut it.groups,
        |group| group.group_id.clone(),
        |first, other| unite(&mut first.topics, other.topics),
    );
    for topics in it.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
        merge_topics(topics, |topic| topic.topic_name.clone(), |topic| &mut topic.partitions);
    }
});
description!(DescribeLogDirsRequest, 512, LONG_WORK_BYTES, |it| {
    if let Some(topics) = &mut it.topics {
        merge_topics(topics, |topic| topic.topic.clone(), |topic| &mut topic.partitions);
    }
});
description!(ListPartitionReassignmentsRequest, 512, UNKNOWN_STATE_BYTES, |it| {
    if let Some(topics) = &mut it.topics {
        merge_topics(topics, |topic| topic.name.clone(), |topic| &mut topic.partition_indexes);
    }
});
description!(ListGroupsRequest, 512, LONG_WORK_BYTES, |it| {
    for filter in [&mut it.states_filter, &mut it.types_filter] {
        merge(filter, |name| name.to_ascii_lowercase(), |_, _| {});
    }
});
description!(ListTransactionsRequest, 512, LONG_WORK_BYTES, |it| distinct(&mut it.state_filters));

/// Consumers name their partitions, so they never wait for a turn.
impl Bounded for wire::OffsetFetchRequest {
    const IS_REPEATABLE: bool = true;

    fn merge_repeats(&mut self) {
        if let Some(topics) = &mut self.topics {
            merge_topics(topics, |topic| topic.name.clone(), |topic| &mut topic.partition_indexes);
        }
        merge(
            &mut self.groups,
            |group| group.group_id.clone(),
            |first, other| unite(&mut first.topics, other.topics),
        );
        for topics in self.groups.iter_mut().filter_map(|group| group.topics.as_mut()) {
            merge_topics(
                topics,
                |topic| (topic.topic_id, topic.name.clone()),
                |topic| &mut topic.partition_indexes,
            );
        }
    }

    fn state_bytes(&self, context: &RequestContext) -> usize {
        let metadata_bytes = context.server.config.get(OFFSET_METADATA_MAX_BYTES).min(OFFSET_METADATA_BYTES);
        named_partitions(self).map_or(UNKNOWN_STATE_BYTES, |count| count.saturating_mul(metadata_bytes))
    }

    fn has_unknown_size(&self) -> bool {
        named_partitions(self).is_none()
    }
}

/// Counts the partitions of a request. Returns `None` if it asks for all offsets of a group.
fn named_partitions(request: &wire::OffsetFetchRequest) -> Option<usize> {
    if request.groups.is_empty() {
        return Some(request.topics.as_ref()?.iter().map(|topic| topic.partition_indexes.len()).sum());
    }
    let counts = request.groups.iter().map(|group| {
        Some(group.topics.as_ref()?.iter().map(|topic| topic.partition_indexes.len()).sum::<usize>())
    });
    counts.sum()
}

impl Bounded for wire::DescribeAclsRequest {
    const IS_REPEATABLE: bool = true;

    fn state_bytes(&self, context: &RequestContext) -> usize {
        LISTED_BYTES * context.server.image.read(|state| state.access().acls().len())
    }
}

impl Bounded for wire::MetadataRequest {
    const IS_REPEATABLE: bool = true;

    fn merge_repeats(&mut self) {
        // The name is ignored if the topic has an id.
        let key = |it: &MetadataRequestTopic| (it.topic_id, it.name.clone().filter(|_| it.topic_id.is_nil()));
        if let Some(topics) = &mut self.topics {
            merge(topics, key, |_, _| {});
        }
    }

    fn state_bytes(&self, context: &RequestContext) -> usize {
        let partitions: usize = context.server.image.read(|state| {
            let find = |it: &MetadataRequestTopic| {
                TopicRef::new(!it.topic_id.is_nil(), it.name.as_deref().unwrap_or_default(), it.topic_id)
                    .find(state)
            };
            // In version 0, an empty list requests all topics.
            match self.topics.as_ref().filter(|topics| !topics.is_empty() || context.version() > 0) {
                Some(topics) => topics.iter().filter_map(find).map(|topic| topic.partitions.len()).sum(),
                None => state.topics().map(|topic| topic.partitions.len()).sum(),
            }
        });
        LISTED_BYTES * partitions
    }
}

impl Bounded for wire::DescribeConfigsRequest {
    const IS_REPEATABLE: bool = true;

    fn merge_repeats(&mut self) {
        let key = |it: &DescribeConfigsResource| (it.resource_type, it.resource_name.clone());
        merge(&mut self.resources, key, |first, other| {
            unite(&mut first.configuration_keys, other.configuration_keys)
        });
    }

    fn extra_bytes(&self) -> usize {
        let details = 1 + usize::from(self.include_synonyms) + usize::from(self.include_documentation);
        let unfiltered = self.resources.iter().filter(|it| it.configuration_keys.is_none());
        let sizes = unfiltered.map(|it| if it.resource_type == BROKER_RESOURCE { 8 } else { 1 });
        sizes.sum::<usize>() * details * SETTINGS_BYTES
    }
}

impl Bounded for wire::FetchRequest {
    const ITEM_BYTES: usize = 256;

    /// Topics are not merged, because clients repeat them to set the order of partitions.
    fn merge_repeats(&mut self) {
        if let [topic] = self.topics.as_slice()
            && topic.partitions.is_sorted_by(|first, second| first.partition < second.partition)
        {
            return;
        }
        let mut seen: BTreeMap<_, BTreeSet<i32>> = BTreeMap::new();
        for topic in &mut self.topics {
            let seen = seen.entry((topic.topic_id, topic.topic.as_str())).or_default();
            topic.partitions.retain(|it| seen.insert(it.partition));
        }
    }
}

impl Bounded for wire::ListOffsetsRequest {
    /// The handler then refuses the partitions that a topic repeats.
    fn merge_repeats(&mut self) {
        merge(
            &mut self.topics,
            |it| it.name.clone(),
            |first, other| first.partitions.extend(other.partitions),
        );
    }
}

impl Bounded for wire::DeleteRecordsRequest {
    /// As in Kafka, the last offset of a partition applies.
    fn merge_repeats(&mut self) {
        merge(
            &mut self.topics,
            |it| it.name.clone(),
            |first, other| first.partitions.extend(other.partitions),
        );
        for topic in &mut self.topics {
            merge(&mut topic.partitions, |it| it.partition_index, |first, other| *first = other);
        }
    }
}

impl Bounded for wire::ReadShareGroupStateRequest {
    const ITEM_BYTES: usize = CALL_BYTES;

    fn merge_repeats(&mut self) {
        merge(&mut self.topics, |it| it.topic_id, |first, other| first.partitions.extend(other.partitions));
        for topic in &mut self.topics {
            merge(&mut topic.partitions, |it| it.partition, |_, _| {});
        }
    }
}

impl Bounded for wire::DeleteGroupsRequest {
    fn merge_repeats(&mut self) {
        distinct(&mut self.groups_names);
    }
}

impl Bounded for wire::ElectLeadersRequest {
    fn merge_repeats(&mut self) {
        if let Some(topics) = &mut self.topic_partitions {
            merge_topics(topics, |it| it.topic.clone(), |it| &mut it.partitions);
        }
    }
}

impl Bounded for wire::CreateTopicsRequest {
    fn extra_bytes(&self) -> usize {
        self.topics.len() * SETTINGS_BYTES
    }
}

impl Bounded for wire::CreatePartitionsRequest {
    fn extra_bytes(&self) -> usize {
        self.topics.len() * CALL_BYTES
    }
}

#[cfg(test)]
mod tests {
    use wire::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};

    use super::*;

    #[test]
    fn offset_fetches_have_a_known_size_only_if_all_groups_name_their_partitions() {
        let topic = OffsetFetchRequestTopics { partition_indexes: vec![0, 1], ..Default::default() };
        let named = OffsetFetchRequestGroup { topics: Some(vec![topic]), ..Default::default() };
        let mut request = wire::OffsetFetchRequest { groups: vec![named; 3], ..Default::default() };
        assert_eq!((named_partitions(&request), request.has_unknown_size()), (Some(6), false));
        request.groups.push(OffsetFetchRequestGroup { topics: None, ..Default::default() });
        assert!(request.has_unknown_size());
        assert!(wire::OffsetFetchRequest { topics: None, ..Default::default() }.has_unknown_size());
        assert!(wire::DescribeGroupsRequest::default().has_unknown_size());
    }
}
