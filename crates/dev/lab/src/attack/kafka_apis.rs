//! Harmless requests with long lists and names. `kafka_generator` also covers APIs without a case.

use bytes::Bytes;
use drill::DrillError;
use kafka_wire::{ApiKey, messages as wire};

use super::{kafka::RequestSize, shape::Shape};

/// The resource type of topics in requests for settings.
const TOPIC: i8 = 2;

/// Returns what a broker charges for an item, in bytes. The system test fails if this is wrong,
/// because the broker then refuses the largest request, or accepts a larger one.
pub(super) fn item_bytes(key: ApiKey) -> usize {
    match key {
        ApiKey::Fetch => 256,
        ApiKey::AddPartitionsToTxn | ApiKey::DescribeTransactions | ApiKey::WriteTxnMarkers => 2_048,
        ApiKey::AlterClientQuotas
        | ApiKey::AlterShareGroupOffsets
        | ApiKey::DeleteShareGroupOffsets
        | ApiKey::DeleteShareGroupState
        | ApiKey::DeleteTopics
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::ReadShareGroupStateSummary => 4_096,
        ApiKey::CreatePartitions => 512 + 4_096,
        ApiKey::CreateTopics | ApiKey::DescribeConfigs => 512 + 8_192,
        _ => 512,
    }
}

/// The frame of a request, or `None` if its API is in another part of the table.
type ApiCase = Option<Result<Bytes, DrillError>>;

/// Returns the frame of a request, or `None` if its API has no case.
pub(super) fn frame(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    let parts: [fn(ApiKey, RequestSize<'_>) -> ApiCase; 9] =
        [records, groups, offsets, transactions, share_groups, streams_groups, topics, cluster, access];
    parts.iter().find_map(|part| part(key, size))
}

fn records(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::Produce => size.encode(|r: &mut wire::ProduceRequest, shape| {
            r.acks = 1;
            shape.fill(&mut r.topic_data, |it, n| {
                (it.name, it.topic_id) = shape.topic_with_id(n);
                shape.partitions(&mut it.partition_data, |it| &mut it.index);
            });
        }),
        ApiKey::Fetch => size.encode(|r: &mut wire::FetchRequest, shape| {
            shape.fill(&mut r.topics, |it, n| {
                (it.topic, it.topic_id) = shape.topic_with_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
                it.partitions.iter_mut().for_each(|it| it.partition_max_bytes = i32::MAX);
            });
        }),
        ApiKey::ListOffsets => size.encode(|r: &mut wire::ListOffsetsRequest, shape| {
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::Metadata => size.encode(|r: &mut wire::MetadataRequest, shape| {
            shape.fill(r.topics.insert(Vec::new()), |it, n| it.name = Some(shape.topic(n)));
        }),
        ApiKey::DeleteRecords => size.encode(|r: &mut wire::DeleteRecordsRequest, shape| {
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::OffsetForLeaderEpoch => size.encode(|r: &mut wire::OffsetForLeaderEpochRequest, shape| {
            shape.fill(&mut r.topics, |it, n| {
                it.topic = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::DescribeProducers => size.encode(|r: &mut wire::DescribeProducersRequest, shape| {
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partition_indexes, |it| it);
            });
        }),
        ApiKey::DescribeTopicPartitions => {
            size.encode(|r: &mut wire::DescribeTopicPartitionsRequest, shape| {
                shape.fill(&mut r.topics, |it, n| it.name = shape.topic(n));
            })
        }
        _ => return None,
    })
}

fn groups(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::FindCoordinator if size.version < 4 => {
            size.encode(|r: &mut wire::FindCoordinatorRequest, shape| {
                r.key = shape.group();
            })
        }
        ApiKey::FindCoordinator => size.encode(|r: &mut wire::FindCoordinatorRequest, shape| {
            shape.fill(&mut r.coordinator_keys, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::JoinGroup => size.encode(|r: &mut wire::JoinGroupRequest, shape| {
            r.group_id = shape.group();
            shape.fill(&mut r.protocols, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::Heartbeat => size.encode(|r: &mut wire::HeartbeatRequest, shape| {
            r.group_id = shape.group();
        }),
        ApiKey::LeaveGroup if size.version < 3 => size.encode(|r: &mut wire::LeaveGroupRequest, shape| {
            (r.group_id, r.member_id) = (shape.group(), shape.group());
        }),
        ApiKey::LeaveGroup => size.encode(|r: &mut wire::LeaveGroupRequest, shape| {
            r.group_id = shape.group();
            shape.fill(&mut r.members, |it, n| it.member_id = shape.topic(n));
        }),
        ApiKey::SyncGroup => size.encode(|r: &mut wire::SyncGroupRequest, shape| {
            r.group_id = shape.group();
            shape.fill(&mut r.assignments, |it, n| it.member_id = shape.topic(n));
        }),
        ApiKey::DescribeGroups => size.encode(|r: &mut wire::DescribeGroupsRequest, shape| {
            shape.fill(&mut r.groups, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::ListGroups if size.version < 4 => size.encode(|_: &mut wire::ListGroupsRequest, _| {}),
        ApiKey::ListGroups => size.encode(|r: &mut wire::ListGroupsRequest, shape| {
            shape.fill(&mut r.states_filter, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::DeleteGroups => size.encode(|r: &mut wire::DeleteGroupsRequest, shape| {
            shape.fill(&mut r.groups_names, |it, n| *it = shape.group_at(n + 1));
        }),
        ApiKey::ConsumerGroupHeartbeat => {
            size.encode(|r: &mut wire::ConsumerGroupHeartbeatRequest, shape| {
                r.group_id = shape.group();
                shape.fill(r.subscribed_topic_names.insert(Vec::new()), |it, n| *it = shape.topic(n));
            })
        }
        ApiKey::ConsumerGroupDescribe => size.encode(|r: &mut wire::ConsumerGroupDescribeRequest, shape| {
            shape.fill(&mut r.group_ids, |it, n| *it = shape.group_at(n));
        }),
        _ => return None,
    })
}

fn offsets(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::OffsetCommit => size.encode(|r: &mut wire::OffsetCommitRequest, shape| {
            // The existing group keeps its large metadata for OffsetFetch.
            r.group_id = shape.group_at(1);
            shape.fill(&mut r.topics, |it, n| {
                (it.name, it.topic_id) = shape.topic_with_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::OffsetFetch if size.version >= 8 => size.encode(|r: &mut wire::OffsetFetchRequest, shape| {
            shape.fill(&mut r.groups, |group, n| {
                group.group_id = shape.group_at(n);
                Shape { items: 1, ..shape }.fill(group.topics.insert(Vec::new()), |it, n| {
                    (it.name, it.topic_id) = shape.topic_with_id(n);
                    shape.partitions(&mut it.partition_indexes, |it| it);
                });
            });
        }),
        ApiKey::OffsetFetch => size.encode(|r: &mut wire::OffsetFetchRequest, shape| {
            r.group_id = shape.group();
            shape.fill(r.topics.insert(Vec::new()), |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partition_indexes, |it| it);
            });
        }),
        ApiKey::OffsetDelete => size.encode(|r: &mut wire::OffsetDeleteRequest, shape| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::DescribeShareGroupOffsets => {
            size.encode(|r: &mut wire::DescribeShareGroupOffsetsRequest, shape| {
                Shape { items: 1, ..shape }.fill(&mut r.groups, |group, _| {
                    group.group_id = shape.group();
                    shape.fill(group.topics.insert(Vec::new()), |it, n| {
                        it.topic_name = shape.topic(n);
                        shape.partitions(&mut it.partitions, |it| it);
                    });
                });
            })
        }
        ApiKey::AlterShareGroupOffsets => {
            size.encode(|r: &mut wire::AlterShareGroupOffsetsRequest, shape| {
                r.group_id = shape.group();
                shape.fill(&mut r.topics, |it, n| {
                    it.topic_name = shape.topic(n);
                    shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
                });
            })
        }
        ApiKey::DeleteShareGroupOffsets => {
            size.encode(|r: &mut wire::DeleteShareGroupOffsetsRequest, shape| {
                r.group_id = shape.group();
                shape.fill(&mut r.topics, |it, n| it.topic_name = shape.topic(n));
            })
        }
        _ => return None,
    })
}

fn transactions(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::InitProducerId => size.encode(|r: &mut wire::InitProducerIdRequest, shape| {
            r.transactional_id = Some(shape.transaction());
        }),
        ApiKey::AddPartitionsToTxn if size.version >= 4 => {
            size.encode(|r: &mut wire::AddPartitionsToTxnRequest, shape| {
                Shape { items: 1, ..shape }.fill(&mut r.transactions, |transaction, _| {
                    transaction.transactional_id = shape.transaction();
                    shape.fill(&mut transaction.topics, |it, n| {
                        it.name = shape.topic(n);
                        shape.partitions(&mut it.partitions, |it| it);
                    });
                });
            })
        }
        ApiKey::AddPartitionsToTxn => size.encode(|r: &mut wire::AddPartitionsToTxnRequest, shape| {
            r.v3_and_below_transactional_id = shape.transaction();
            shape.fill(&mut r.v3_and_below_topics, |it, n| {
                it.name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::AddOffsetsToTxn => size.encode(|r: &mut wire::AddOffsetsToTxnRequest, shape| {
            r.transactional_id = shape.transaction();
            r.group_id = shape.group();
        }),
        ApiKey::EndTxn => size.encode(|r: &mut wire::EndTxnRequest, shape| {
            r.transactional_id = shape.transaction();
        }),
        ApiKey::WriteTxnMarkers => size.encode(|r: &mut wire::WriteTxnMarkersRequest, shape| {
            Shape { items: 1, ..shape }.fill(&mut r.markers, |marker, _| {
                shape.fill(&mut marker.topics, |it, n| {
                    it.name = shape.topic(n);
                    shape.partitions(&mut it.partition_indexes, |it| it);
                });
            });
        }),
        ApiKey::TxnOffsetCommit => size.encode(|r: &mut wire::TxnOffsetCommitRequest, shape| {
            r.transactional_id = shape.transaction();
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                (it.name, it.topic_id) = shape.topic_with_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::DescribeTransactions => size.encode(|r: &mut wire::DescribeTransactionsRequest, shape| {
            shape.fill(&mut r.transactional_ids, |it, n| *it = shape.name(&shape.own.transactional_id, n));
        }),
        ApiKey::ListTransactions => size.encode(|r: &mut wire::ListTransactionsRequest, shape| {
            shape.fill(&mut r.state_filters, |it, n| *it = shape.group_at(n));
        }),
        _ => return None,
    })
}

fn streams_groups(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        // A valid join makes the coordinator store the topology and derive its tasks.
        ApiKey::StreamsGroupHeartbeat => size.encode(|r: &mut wire::StreamsGroupHeartbeatRequest, shape| {
            (r.group_id, r.member_id, r.rebalance_timeout_ms) =
                (shape.group_at(3), "member".to_owned(), 60_000);
            r.process_id = Some("process".to_owned());
            for tasks in [&mut r.active_tasks, &mut r.standby_tasks, &mut r.warmup_tasks] {
                *tasks = Some(Vec::new());
            }
            shape.fill(&mut r.topology.get_or_insert_default().subtopologies, |it, n| {
                (it.subtopology_id, it.source_topics) = (format!("{n:06}"), vec![shape.topic(0)]);
            });
            shape.partitions(r.task_offsets.insert(Vec::new()), |it| &mut it.partition);
        }),
        ApiKey::StreamsGroupDescribe => size.encode(|r: &mut wire::StreamsGroupDescribeRequest, shape| {
            shape.fill(&mut r.group_ids, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::StreamsGroupTopologyDescriptionUpdate => {
            size.encode(|r: &mut wire::StreamsGroupTopologyDescriptionUpdateRequest, shape| {
                r.group_id = shape.group();
                shape.fill(&mut r.topology_description.subtopologies, |it, n| {
                    it.subtopology_id = shape.topic(n)
                });
            })
        }
        _ => return None,
    })
}

fn share_groups(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::ShareGroupHeartbeat => size.encode(|r: &mut wire::ShareGroupHeartbeatRequest, shape| {
            r.group_id = shape.group();
            shape.fill(r.subscribed_topic_names.insert(Vec::new()), |it, n| *it = shape.topic(n));
        }),
        ApiKey::ShareGroupDescribe => size.encode(|r: &mut wire::ShareGroupDescribeRequest, shape| {
            shape.fill(&mut r.group_ids, |it, n| *it = shape.group_at(n));
        }),
        ApiKey::ShareFetch => size.encode(|r: &mut wire::ShareFetchRequest, shape| {
            (r.group_id, r.member_id) = (Some(shape.group_at(2)), Some(shape.group()));
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::ShareAcknowledge => size.encode(|r: &mut wire::ShareAcknowledgeRequest, shape| {
            (r.group_id, r.member_id) = (Some(shape.group_at(2)), Some(shape.group()));
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        ApiKey::InitializeShareGroupState => {
            size.encode(|r: &mut wire::InitializeShareGroupStateRequest, shape| {
                r.group_id = shape.group();
                shape.fill(&mut r.topics, |it, n| {
                    it.topic_id = shape.topic_id(n);
                    shape.partitions(&mut it.partitions, |it| &mut it.partition);
                });
            })
        }
        ApiKey::ReadShareGroupState => size.encode(|r: &mut wire::ReadShareGroupStateRequest, shape| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::WriteShareGroupState => size.encode(|r: &mut wire::WriteShareGroupStateRequest, shape| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::DeleteShareGroupState => size.encode(|r: &mut wire::DeleteShareGroupStateRequest, shape| {
            r.group_id = shape.group();
            shape.fill(&mut r.topics, |it, n| {
                it.topic_id = shape.topic_id(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition);
            });
        }),
        ApiKey::ReadShareGroupStateSummary => {
            size.encode(|r: &mut wire::ReadShareGroupStateSummaryRequest, shape| {
                r.group_id = shape.group();
                shape.fill(&mut r.topics, |it, n| {
                    it.topic_id = shape.topic_id(n);
                    shape.partitions(&mut it.partitions, |it| &mut it.partition);
                });
            })
        }
        _ => return None,
    })
}

fn topics(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::CreateTopics => size.encode(|r: &mut wire::CreateTopicsRequest, shape| {
            r.validate_only = true;
            shape.fill(&mut r.topics, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::DeleteTopics if size.version >= 6 => {
            size.encode(|r: &mut wire::DeleteTopicsRequest, shape| {
                shape.fill(&mut r.topics, |it, n| it.name = Some(shape.topic(n + 1)));
            })
        }
        ApiKey::DeleteTopics => size.encode(|r: &mut wire::DeleteTopicsRequest, shape| {
            shape.fill(&mut r.topic_names, |it, n| *it = shape.topic(n + 1));
        }),
        ApiKey::DescribeConfigs => size.encode(|r: &mut wire::DescribeConfigsRequest, shape| {
            shape.fill(&mut r.resources, |it, n| {
                it.resource_type = TOPIC;
                it.resource_name = shape.topic(n);
                it.configuration_keys = None;
            });
        }),
        ApiKey::AlterConfigs => size.encode(|r: &mut wire::AlterConfigsRequest, shape| {
            r.validate_only = true;
            shape.fill(&mut r.resources, |it, n| {
                it.resource_type = TOPIC;
                it.resource_name = shape.topic(n);
            });
        }),
        ApiKey::CreatePartitions => size.encode(|r: &mut wire::CreatePartitionsRequest, shape| {
            r.validate_only = true;
            shape.fill(&mut r.topics, |it, n| it.name = shape.topic(n));
        }),
        ApiKey::IncrementalAlterConfigs => {
            size.encode(|r: &mut wire::IncrementalAlterConfigsRequest, shape| {
                r.validate_only = true;
                shape.fill(&mut r.resources, |it, n| {
                    it.resource_type = TOPIC;
                    it.resource_name = shape.topic(n);
                });
            })
        }
        ApiKey::ListConfigResources if size.version == 0 => {
            size.encode(|_: &mut wire::ListConfigResourcesRequest, _| {})
        }
        ApiKey::ListConfigResources => size.encode(|r: &mut wire::ListConfigResourcesRequest, shape| {
            r.resource_types = vec![TOPIC; shape.items];
        }),
        _ => return None,
    })
}

fn cluster(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::ApiVersions => size.encode(|r: &mut wire::ApiVersionsRequest, shape| {
            r.client_software_name = shape.group();
        }),
        ApiKey::AlterReplicaLogDirs => size.encode(|r: &mut wire::AlterReplicaLogDirsRequest, shape| {
            Shape { items: 1, ..shape }.fill(&mut r.dirs, |directory, _| {
                shape.fill(&mut directory.topics, |it, n| {
                    it.name = shape.topic(n);
                    shape.partitions(&mut it.partitions, |it| it);
                });
            });
        }),
        ApiKey::DescribeLogDirs => size.encode(|r: &mut wire::DescribeLogDirsRequest, shape| {
            shape.fill(r.topics.insert(Vec::new()), |it, n| {
                it.topic = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::ElectLeaders => size.encode(|r: &mut wire::ElectLeadersRequest, shape| {
            shape.fill(r.topic_partitions.insert(Vec::new()), |it, n| {
                it.topic = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| it);
            });
        }),
        ApiKey::AlterPartitionReassignments => {
            size.encode(|r: &mut wire::AlterPartitionReassignmentsRequest, shape| {
                shape.fill(&mut r.topics, |it, n| {
                    it.name = shape.topic(n);
                    shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
                });
            })
        }
        ApiKey::ListPartitionReassignments => {
            size.encode(|r: &mut wire::ListPartitionReassignmentsRequest, shape| {
                shape.fill(r.topics.insert(Vec::new()), |it, n| {
                    it.name = shape.topic(n);
                    shape.partitions(&mut it.partition_indexes, |it| it);
                });
            })
        }
        ApiKey::DescribeQuorum => size.encode(|r: &mut wire::DescribeQuorumRequest, shape| {
            shape.fill(&mut r.topics, |it, n| {
                it.topic_name = shape.topic(n);
                shape.partitions(&mut it.partitions, |it| &mut it.partition_index);
            });
        }),
        // Version 0 cannot only validate. No feature has these names.
        ApiKey::UpdateFeatures => size.encode(|r: &mut wire::UpdateFeaturesRequest, shape| {
            shape.fill(&mut r.feature_updates, |it, n| it.feature = shape.topic(n));
        }),
        ApiKey::DescribeCluster => size.encode(|r: &mut wire::DescribeClusterRequest, _| {
            r.include_cluster_authorized_operations = true;
        }),
        ApiKey::UnregisterBroker => size.encode(|r: &mut wire::UnregisterBrokerRequest, _| {
            r.broker_id = i32::MAX;
        }),
        _ => return None,
    })
}

fn access(key: ApiKey, size: RequestSize<'_>) -> ApiCase {
    Some(match key {
        ApiKey::SaslHandshake => size.encode(|r: &mut wire::SaslHandshakeRequest, shape| {
            r.mechanism = shape.group();
        }),
        ApiKey::DescribeAcls => size.encode(|r: &mut wire::DescribeAclsRequest, shape| {
            r.resource_name_filter = Some(shape.group());
        }),
        ApiKey::CreateAcls => size.encode(|r: &mut wire::CreateAclsRequest, shape| {
            shape.fill(&mut r.creations, |it, n| it.resource_name = shape.topic(n));
        }),
        ApiKey::DeleteAcls => size.encode(|r: &mut wire::DeleteAclsRequest, shape| {
            shape.fill(&mut r.filters, |it, n| it.resource_name_filter = Some(shape.topic(n)));
        }),
        ApiKey::SaslAuthenticate => size.encode(|r: &mut wire::SaslAuthenticateRequest, shape| {
            r.auth_bytes = shape.group().into();
        }),
        ApiKey::DescribeClientQuotas => size.encode(|r: &mut wire::DescribeClientQuotasRequest, shape| {
            shape.fill(&mut r.components, |it, n| it.entity_type = shape.topic(n));
        }),
        ApiKey::AlterClientQuotas => size.encode(|r: &mut wire::AlterClientQuotasRequest, shape| {
            r.validate_only = true;
            shape.fill(&mut r.entries, |it, n| {
                Shape { items: 1, ..shape }.fill(&mut it.entity, |it, _| it.entity_type = shape.topic(n));
            });
        }),
        ApiKey::DescribeUserScramCredentials => {
            size.encode(|r: &mut wire::DescribeUserScramCredentialsRequest, shape| {
                shape.fill(r.users.insert(Vec::new()), |it, n| it.name = shape.topic(n));
            })
        }
        ApiKey::AlterUserScramCredentials => {
            size.encode(|r: &mut wire::AlterUserScramCredentialsRequest, shape| {
                shape.fill(&mut r.deletions, |it, n| it.name = shape.topic(n));
            })
        }
        _ => return None,
    })
}
