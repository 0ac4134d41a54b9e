//! Not a scenario: the most expensive requests of each Kafka API.

use bytes::Bytes;
use kafka_wire::{ApiKey, Request, encode_request, messages as wire};
use uuid::Uuid;

use super::EXISTING;

/// The resource type of topics in requests for settings.
const TOPIC: i8 = 2;

/// The lists and names of a request. The first item exists, unless names are long.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape {
    pub(super) items: usize,
    /// The number of partitions of each item.
    pub(super) partitions: usize,
    /// Whether all items are the same.
    pub(super) repeats: bool,
    pub(super) has_long_names: bool,
    pub(super) topic_id: Uuid,
}

impl Shape {
    fn fill<T: Default>(self, list: &mut Vec<T>, set: impl Fn(&mut T, usize)) {
        list.resize_with(self.items, T::default);
        for (number, item) in list.iter_mut().enumerate() {
            set(item, if self.repeats { 0 } else { number });
        }
    }

    fn partitions<T: Default>(self, list: &mut Vec<T>, index: impl Fn(&mut T) -> &mut i32) {
        Self { items: self.partitions, ..self }.fill(list, |it, n| *index(it) = n.try_into().unwrap());
    }

    /// Other names contain a space, so that no request creates topics.
    fn name(self, existing: &str, number: usize) -> String {
        match number {
            _ if self.has_long_names => format!("{} {number}", "x".repeat(30_000)),
            0 => existing.to_owned(),
            _ => format!("item {number}"),
        }
    }

    fn topic(self, number: usize) -> String {
        self.name(EXISTING.topic, number)
    }

    fn topic_id(self, number: usize) -> Uuid {
        Uuid::from_u128(self.topic_id.as_u128() ^ number as u128)
    }

    fn group_at(self, number: usize) -> String {
        self.name(EXISTING.group, number)
    }

    fn group(self) -> String {
        self.group_at(0)
    }

    fn transaction(self) -> String {
        self.name(EXISTING.transactional_id, 0)
    }
}

fn encode<R: Request>(version: i16, fill: impl FnOnce(&mut R)) -> Bytes {
    let mut request = R::default();
    fill(&mut request);
    encode_request(7, Some("test"), version, &request).unwrap().into_bytes().unwrap()
}

/// Returns the frame of a request. The match is exhaustive, so a new API must get a case.
#[allow(clippy::too_many_lines, reason = "it is a table")]
pub(super) fn request(key: ApiKey, shape: Shape) -> Bytes {
    match key {
        ApiKey::Produce => encode(9, |r: &mut wire::ProduceRequest| {
            r.acks = 1;
            shape.fill(&mut r.topic_data, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partition_data, |it| &mut it.index);
            });
        }),
        ApiKey::Fetch => encode(12, |r: &mut wire::FetchRequest| {
            // Its items cost half as much as others.
            let shape = Shape { partitions: shape.partitions.max(1), ..shape };
            shape.fill(&mut r.topics, |it, n| {
                it.topic = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::ListOffsets => encode(6, |r: &mut wire::ListOffsetsRequest| {
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::Metadata => encode(8, |r: &mut wire::MetadataRequest| {
            shape.fill(r.topics.insert(Vec::new()), |it, n| it.name = Some(shape.topic(n)));
        }),
        ApiKey::OffsetCommit => encode(7, |r: &mut wire::OffsetCommitRequest| {
            r.generation_id_or_member_epoch = 1;
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::OffsetFetch => encode(5, |r: &mut wire::OffsetFetchRequest| {
            r.group_id = shape.group();
            shape.fill(r.topics.insert(Vec::new()), |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partition_indexes, |it| it);
            });
        }),
        ApiKey::FindCoordinator => encode(4, |r: &mut wire::FindCoordinatorRequest| {
            shape.fill(&mut r.coordinator_keys, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::JoinGroup => encode(5, |r: &mut wire::JoinGroupRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.protocols, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::Heartbeat => encode(4, |r: &mut wire::HeartbeatRequest| {
            r.group_id = shape.group();
        }),
        ApiKey::LeaveGroup => encode(3, |r: &mut wire::LeaveGroupRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.members, |it, n| it.member_id = shape.topic(n));
        }),
        ApiKey::SyncGroup => encode(3, |r: &mut wire::SyncGroupRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.assignments, |it, n| it.member_id = shape.topic(n));
        }),
        ApiKey::DescribeGroups => encode(6, |r: &mut wire::DescribeGroupsRequest| {
            shape.fill(&mut r.groups, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::ListGroups => encode(5, |r: &mut wire::ListGroupsRequest| {
            shape.fill(&mut r.states_filter, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::SaslHandshake => encode(1, |r: &mut wire::SaslHandshakeRequest| {
            r.mechanism = shape.group();
        }),
        ApiKey::ApiVersions => encode(3, |r: &mut wire::ApiVersionsRequest| {
            r.client_software_name = shape.group();
        }),
        ApiKey::CreateTopics => encode(7, |r: &mut wire::CreateTopicsRequest| {
            r.validate_only = true;
            shape.fill(&mut r.topics, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::DeleteTopics => encode(5, |r: &mut wire::DeleteTopicsRequest| {
            shape.fill(&mut r.topic_names, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::DeleteRecords => encode(1, |r: &mut wire::DeleteRecordsRequest| {
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::InitProducerId => encode(4, |r: &mut wire::InitProducerIdRequest| {
            r.transactional_id = Some(shape.transaction());
        }),
        ApiKey::OffsetForLeaderEpoch => encode(3, |r: &mut wire::OffsetForLeaderEpochRequest| {
            shape.fill(&mut r.topics, |it, n| {
                it.topic = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::AddPartitionsToTxn => encode(3, |r: &mut wire::AddPartitionsToTxnRequest| {
            r.v3_and_below_transactional_id = shape.transaction();
            shape.fill(&mut r.v3_and_below_topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::AddOffsetsToTxn => encode(3, |r: &mut wire::AddOffsetsToTxnRequest| {
            r.transactional_id = shape.transaction();
            r.group_id = shape.group();
        }),
        ApiKey::EndTxn => encode(3, |r: &mut wire::EndTxnRequest| {
            r.transactional_id = shape.transaction();
        }),
        ApiKey::WriteTxnMarkers => encode(1, |r: &mut wire::WriteTxnMarkersRequest| {
            r.markers.push(Default::default());
            shape.fill(&mut r.markers[0].topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partition_indexes, |it| it);
            });
        }),
        ApiKey::TxnOffsetCommit => encode(3, |r: &mut wire::TxnOffsetCommitRequest| {
            r.transactional_id = shape.transaction();
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::DescribeAcls => encode(3, |r: &mut wire::DescribeAclsRequest| {
            r.resource_name_filter = Some(shape.group());
        }),
        ApiKey::CreateAcls => encode(3, |r: &mut wire::CreateAclsRequest| {
            shape.fill(&mut r.creations, |it, n| it.resource_name = shape.topic(n));
        }),
        ApiKey::DeleteAcls => encode(3, |r: &mut wire::DeleteAclsRequest| {
            shape.fill(&mut r.filters, |it, n| it.resource_name_filter = Some(shape.topic(n)));
        }),
        ApiKey::DescribeConfigs => encode(3, |r: &mut wire::DescribeConfigsRequest| {
            shape.fill(&mut r.resources, |it, n| {
                it.resource_type = TOPIC;
                it.resource_name = shape.topic(n);
                it.configuration_keys = None;
            });
        }),
        ApiKey::AlterConfigs => encode(1, |r: &mut wire::AlterConfigsRequest| {
            r.validate_only = true;
            shape.fill(&mut r.resources, |it, n| {
                it.resource_type = TOPIC;
                it.resource_name = shape.topic(n);
            });
        }),
        ApiKey::AlterReplicaLogDirs => encode(1, |r: &mut wire::AlterReplicaLogDirsRequest| {
            r.dirs.push(Default::default());
            shape.fill(&mut r.dirs[0].topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::DescribeLogDirs => encode(4, |r: &mut wire::DescribeLogDirsRequest| {
            shape.fill(r.topics.insert(Vec::new()), |it, n| {
                it.topic = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::SaslAuthenticate => encode(1, |r: &mut wire::SaslAuthenticateRequest| {
            r.auth_bytes = shape.group().into();
        }),
        ApiKey::CreatePartitions => encode(3, |r: &mut wire::CreatePartitionsRequest| {
            r.validate_only = true;
            shape.fill(&mut r.topics, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::DeleteGroups => encode(2, |r: &mut wire::DeleteGroupsRequest| {
            shape.fill(&mut r.groups_names, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::ElectLeaders => encode(2, |r: &mut wire::ElectLeadersRequest| {
            shape.fill(r.topic_partitions.insert(Vec::new()), |it, n| {
                it.topic = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::IncrementalAlterConfigs => encode(1, |r: &mut wire::IncrementalAlterConfigsRequest| {
            r.validate_only = true;
            shape.fill(&mut r.resources, |it, n| {
                it.resource_type = TOPIC;
                it.resource_name = shape.topic(n);
            });
        }),
        ApiKey::AlterPartitionReassignments => {
            encode(0, |r: &mut wire::AlterPartitionReassignmentsRequest| {
                shape.fill(&mut r.topics, |it, n| {
                    it.name = shape.topic(n);
                    shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
                });
            })
        }
        ApiKey::ListPartitionReassignments => encode(0, |r: &mut wire::ListPartitionReassignmentsRequest| {
            shape.fill(r.topics.insert(Vec::new()), |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partition_indexes, |it| it);
            });
        }),
        ApiKey::OffsetDelete => encode(0, |r: &mut wire::OffsetDeleteRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::DescribeClientQuotas => encode(1, |r: &mut wire::DescribeClientQuotasRequest| {
            shape.fill(&mut r.components, |it, n| it.entity_type = shape.topic(n));
        }),
        ApiKey::AlterClientQuotas => encode(1, |r: &mut wire::AlterClientQuotasRequest| {
            r.validate_only = true;
            shape.fill(&mut r.entries, |it, n| {
                it.entity.push(Default::default());
                it.entity[0].entity_type = shape.topic(n);
            });
        }),
        ApiKey::DescribeUserScramCredentials => {
            encode(0, |r: &mut wire::DescribeUserScramCredentialsRequest| {
                shape.fill(r.users.insert(Vec::new()), |it, n| it.name = shape.topic(n));
            })
        }
        ApiKey::AlterUserScramCredentials => encode(0, |r: &mut wire::AlterUserScramCredentialsRequest| {
            shape.fill(&mut r.deletions, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::DescribeQuorum => encode(2, |r: &mut wire::DescribeQuorumRequest| {
            shape.fill(&mut r.topics, |it, n| {
                it.topic_name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::UpdateFeatures => encode(1, |r: &mut wire::UpdateFeaturesRequest| {
            r.validate_only = true;
            shape.fill(&mut r.feature_updates, |it, n| it.feature = shape.topic(n));
        }),
        ApiKey::DescribeCluster => encode(1, |r: &mut wire::DescribeClusterRequest| {
            r.include_cluster_authorized_operations = true;
        }),
        ApiKey::DescribeProducers => encode(0, |r: &mut wire::DescribeProducersRequest| {
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partition_indexes, |it| it);
            });
        }),
        ApiKey::UnregisterBroker => encode(0, |r: &mut wire::UnregisterBrokerRequest| {
            r.broker_id = i32::MAX;
        }),
        ApiKey::DescribeTransactions => encode(0, |r: &mut wire::DescribeTransactionsRequest| {
            shape.fill(&mut r.transactional_ids, |it, n| *it = shape.name(EXISTING.transactional_id, n));
        }),
        ApiKey::ListTransactions => encode(1, |r: &mut wire::ListTransactionsRequest| {
            shape.fill(&mut r.state_filters, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::ConsumerGroupHeartbeat => encode(1, |r: &mut wire::ConsumerGroupHeartbeatRequest| {
            r.group_id = shape.group();
            shape.fill(r.subscribed_topic_names.insert(Vec::new()), |it, n| *it = shape.topic(n));
        }),
        ApiKey::ConsumerGroupDescribe => encode(1, |r: &mut wire::ConsumerGroupDescribeRequest| {
            shape.fill(&mut r.group_ids, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::ListConfigResources => encode(1, |r: &mut wire::ListConfigResourcesRequest| {
            r.resource_types = vec![TOPIC; 20 * shape.items];
        }),
        ApiKey::DescribeTopicPartitions => encode(0, |r: &mut wire::DescribeTopicPartitionsRequest| {
            shape.fill(&mut r.topics, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::ShareGroupHeartbeat => encode(1, |r: &mut wire::ShareGroupHeartbeatRequest| {
            r.group_id = shape.group();
            shape.fill(r.subscribed_topic_names.insert(Vec::new()), |it, n| *it = shape.topic(n));
        }),
        ApiKey::ShareGroupDescribe => encode(1, |r: &mut wire::ShareGroupDescribeRequest| {
            shape.fill(&mut r.group_ids, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::ShareFetch => encode(1, |r: &mut wire::ShareFetchRequest| {
            r.group_id = Some(shape.group());
            r.member_id = Some(shape.group());
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::ShareAcknowledge => encode(1, |r: &mut wire::ShareAcknowledgeRequest| {
            r.group_id = Some(shape.group());
            r.member_id = Some(shape.group());
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::InitializeShareGroupState => encode(0, |r: &mut wire::InitializeShareGroupStateRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::ReadShareGroupState => encode(0, |r: &mut wire::ReadShareGroupStateRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::WriteShareGroupState => encode(0, |r: &mut wire::WriteShareGroupStateRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::DeleteShareGroupState => encode(0, |r: &mut wire::DeleteShareGroupStateRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::ReadShareGroupStateSummary => encode(0, |r: &mut wire::ReadShareGroupStateSummaryRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::DescribeShareGroupOffsets => encode(1, |r: &mut wire::DescribeShareGroupOffsetsRequest| {
            r.groups.push(Default::default());
            r.groups[0].group_id = shape.group();
            shape.fill(r.groups[0].topics.insert(Vec::new()), |it, n| {
                it.topic_name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::AlterShareGroupOffsets => encode(0, |r: &mut wire::AlterShareGroupOffsetsRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::DeleteShareGroupOffsets => encode(0, |r: &mut wire::DeleteShareGroupOffsetsRequest| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| it.topic_name = shape.topic(n));
        }),
    }
}
