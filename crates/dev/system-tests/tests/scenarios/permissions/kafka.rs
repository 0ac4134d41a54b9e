//! Kafka requests with the permissions that they need, independent of the rows of their APIs.
//! `kafka_attacks` covers each API, but only its usual form and only with wildcards.

use std::collections::BTreeMap;

use access::{
    Operation::{self, *},
    ResourceType::{Cluster, Group, Topic, TransactionalId},
    binding::CLUSTER_NAME,
};
use bytes::Bytes;
use common::Offset;
use kafka_wire::{
    ApiKey, Records, Request, decode_response, encode_request,
    messages::{
        AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AlterClientQuotasRequest, AlterConfigsRequest,
        AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, AlterUserScramCredentialsRequest,
        ApiVersionsRequest, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, CreateAclsRequest,
        CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteGroupsRequest,
        DeleteRecordsRequest, DeleteTopicsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
        DescribeClusterRequest, DescribeConfigsRequest, DescribeGroupsRequest, DescribeLogDirsRequest,
        DescribeProducersRequest, DescribeQuorumRequest, DescribeTopicPartitionsRequest,
        DescribeTransactionsRequest, DescribeUserScramCredentialsRequest, ElectLeadersRequest, EndTxnRequest,
        FetchRequest, FindCoordinatorRequest, HeartbeatRequest, IncrementalAlterConfigsRequest,
        InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest, ListConfigResourcesRequest,
        ListGroupsRequest, ListOffsetsRequest, ListPartitionReassignmentsRequest, ListTransactionsRequest,
        MetadataRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest,
        OffsetForLeaderEpochRequest, ProduceRequest, SaslHandshakeRequest, SyncGroupRequest,
        TxnOffsetCommitRequest, UnregisterBrokerRequest, UpdateFeaturesRequest, WriteTxnMarkersRequest,
        add_partitions_to_txn::AddPartitionsToTxnTopic,
        alter_client_quotas::{RequestEntityData, RequestEntryData},
        alter_configs,
        alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
        alter_user_scram_credentials::ScramCredentialDeletion,
        create_acls::AclCreation,
        create_partitions::CreatePartitionsTopic,
        create_topics::CreatableTopic,
        delete_acls::DeleteAclsFilter,
        delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
        describe_configs::DescribeConfigsResource,
        describe_producers, describe_topic_partitions,
        fetch::{FetchPartition, FetchTopic},
        incremental_alter_configs,
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
        metadata::MetadataRequestTopic,
        offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
        offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
        offset_fetch::OffsetFetchRequestTopic,
        offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic},
        produce::{PartitionProduceData, TopicProduceData},
        txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic},
    },
};
use record_batch::BatchBuilder;

use super::{
    EXISTING, Grant, Grants, MISSING, Names,
    cluster::{SecureCluster, Tokens},
    share_groups, streams_groups, users,
};
use crate::kafka_connection::KafkaConnection;

/// The time limit in requests, in milliseconds.
const TIMEOUT_MS: i32 = 5_000;

/// A request with the permissions that it needs.
pub(super) struct Case {
    key: ApiKey,
    version: i16,
    needed: Vec<Grant>,
    alternatives: &'static [Operation],
    /// The name that the response omits if the permission is missing. `None`: the response contains
    /// an error.
    omitted: Option<&'static str>,
    /// A request that must come first on the same connection.
    before: Option<Bytes>,
    request: Bytes,
    /// Encodes the request in another version. `None`: it cannot represent the request.
    encode: Box<dyn Fn(i16) -> Option<Bytes>>,
    /// Formats a response.
    format: fn(&Bytes, i16) -> String,
}

pub(super) fn case<R: Request + 'static>(version: i16, request: &R, needed: &[Grant]) -> Case {
    let message = request.clone();
    Case {
        key: R::KEY,
        version,
        needed: needed.to_vec(),
        alternatives: &[],
        omitted: None,
        before: None,
        request: encode(version, request),
        encode: Box::new(move |version| {
            encode_request(7, Some("matrix"), version, &message).ok()?.into_bytes()
        }),
        format: |response, version| format!("{:?}", decode_response::<R>(response, version).unwrap().1),
    }
}

fn encode<R: Request>(version: i16, request: &R) -> Bytes {
    encode_request(7, Some("matrix"), version, request).unwrap().into_bytes().unwrap()
}

impl Case {
    /// Sends another request first.
    pub(super) fn after<R: Request>(self, version: i16, request: &R) -> Self {
        Self { before: Some(encode(version, request)), ..self }
    }

    pub(super) fn users(&self) -> BTreeMap<Grants, bool> {
        users(&self.needed, self.alternatives)
    }

    pub(super) fn name(&self) -> &'static str {
        self.key.name()
    }

    /// Whether the response is a list that omits resources.
    pub(super) fn is_list(&self) -> bool {
        self.omitted.is_some()
    }

    pub(super) fn needed(&self) -> &[Grant] {
        &self.needed
    }

    /// Sends the request in all versions that can represent it. Returns the responses.
    pub(super) async fn send_all_versions(&self, client: &mut KafkaConnection) -> Vec<String> {
        let api = kafka_wire::registry::all().iter().find(|api| api.key == self.key).unwrap();
        // Requests without permissions can change the session of the client.
        let versions = if self.needed.is_empty() || self.before.is_some() {
            self.version..=self.version
        } else {
            api.accepted.clone()
        };
        let mut responses = Vec::new();
        for version in versions {
            let Some(request) = (self.encode)(version) else { continue };
            if let Some(before) = &self.before {
                client.exchange(before).await;
            }
            let response = client.exchange(&request).await;
            responses.push(format!("version {version}: {}", (self.format)(&response, version)));
        }
        responses
    }

    async fn send(&self, client: &mut KafkaConnection) -> String {
        if let Some(before) = &self.before {
            client.exchange(before).await;
        }
        (self.format)(&client.exchange(&self.request).await, self.version)
    }

    fn is_refused(&self, response: &str) -> bool {
        match self.omitted {
            Some(name) => !response.contains(name),
            None => response.contains("AUTHORIZATION_FAILED"),
        }
    }
}

/// Sends each request as all its users. Returns the differences from the expected results.
pub(super) async fn check(cluster: &SecureCluster, cases: &[Case], tokens: &Tokens) -> Vec<String> {
    let mut deviations = Vec::new();
    for (case, missing) in cases.iter().zip(self::cases(MISSING)) {
        let name = format!("{} version {}", case.key.name(), case.version);
        if !case.needed.is_empty() {
            // Errors do not show which resources exist.
            let mut client = cluster.log_in(&tokens[&Grants::new()]).await;
            let existing = case.send(&mut client).await;
            let missing = missing.send(&mut client).await;
            if existing != MISSING.hide(&missing) {
                deviations.push(format!("{name}: {existing}, but for missing resources {missing}"));
            }
        }
        for (grants, is_allowed) in case.users() {
            let response = case.send(&mut cluster.log_in(&tokens[&grants]).await).await;
            if case.is_refused(&response) == is_allowed {
                deviations.push(format!("{name} with {grants:?}: {response}"));
            }
        }
    }
    deviations
}

/// Returns a request for each API. The last ones delete the resources.
pub(super) fn cases(names: Names) -> Vec<Case> {
    let groups = [
        records,
        topics,
        configs,
        groups,
        transactions,
        cluster,
        access_data,
        share_groups::cases,
        streams_groups::cases,
        deletions,
    ];
    groups.into_iter().flat_map(|cases| cases(names)).collect()
}

fn records(Names { topic, transactional_id, .. }: Names) -> Vec<Case> {
    let mut batch = BatchBuilder::default();
    batch.record(1_000, None, Some(b"x"));
    let records = Records::Bytes(batch.build(Offset(0)).unwrap().into());
    let data = TopicProduceData {
        name: topic.into(),
        partition_data: vec![PartitionProduceData { index: 0, records }],
        ..TopicProduceData::default()
    };
    let produce =
        ProduceRequest { transactional_id: None, acks: 1, timeout_ms: TIMEOUT_MS, topic_data: vec![data] };
    let in_transaction =
        ProduceRequest { transactional_id: Some(transactional_id.into()), ..produce.clone() };
    let partition = FetchPartition { partition_max_bytes: 1_000, ..FetchPartition::default() };
    let fetched = FetchTopic { topic: topic.into(), partitions: vec![partition], ..FetchTopic::default() };
    let partition = ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() };
    let listed = ListOffsetsTopic { name: topic.into(), partitions: vec![partition] };
    let epoch =
        OffsetForLeaderTopic { topic: topic.into(), partitions: vec![OffsetForLeaderPartition::default()] };
    let producers = describe_producers::TopicRequest { name: topic.into(), partition_indexes: vec![0] };
    let deleted =
        DeleteRecordsTopic { name: topic.into(), partitions: vec![DeleteRecordsPartition::default()] };
    vec![
        case(9, &produce, &[(Write, Topic, topic)]),
        case(9, &in_transaction, &[(Write, Topic, topic), (Write, TransactionalId, transactional_id)]),
        case(12, &FetchRequest { topics: vec![fetched], ..FetchRequest::default() }, &[(Read, Topic, topic)]),
        case(
            6,
            &ListOffsetsRequest { topics: vec![listed], ..ListOffsetsRequest::default() },
            &[(Describe, Topic, topic)],
        ),
        case(
            4,
            &OffsetForLeaderEpochRequest { topics: vec![epoch], ..OffsetForLeaderEpochRequest::default() },
            &[(Describe, Topic, topic)],
        ),
        case(0, &DescribeProducersRequest { topics: vec![producers] }, &[(Read, Topic, topic)]),
        case(
            2,
            &DeleteRecordsRequest { topics: vec![deleted], timeout_ms: TIMEOUT_MS },
            &[(Delete, Topic, topic)],
        ),
    ]
}

fn topics(Names { topic, .. }: Names) -> Vec<Case> {
    let named = MetadataRequestTopic { name: Some(topic.into()), ..MetadataRequestTopic::default() };
    let metadata = MetadataRequest {
        topics: Some(vec![named]),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let all = MetadataRequest { topics: None, ..metadata };
    let partitions = DescribeTopicPartitionsRequest {
        topics: vec![describe_topic_partitions::TopicRequest { name: topic.into() }],
        ..DescribeTopicPartitionsRequest::default()
    };
    let created = CreatableTopic {
        name: topic.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let create = CreateTopicsRequest {
        topics: vec![created],
        timeout_ms: TIMEOUT_MS,
        ..CreateTopicsRequest::default()
    };
    let more = CreatePartitionsTopic { name: topic.into(), count: 2, assignments: None };
    let more = CreatePartitionsRequest { topics: vec![more], timeout_ms: TIMEOUT_MS, validate_only: true };
    vec![
        case(12, &metadata, &[(Describe, Topic, topic)]),
        case(0, &partitions, &[(Describe, Topic, topic)]),
        Case { omitted: Some(EXISTING.topic), ..case(12, &all, &[(Describe, Topic, topic)]) },
        Case {
            omitted: Some(EXISTING.topic),
            ..case(0, &DescribeTopicPartitionsRequest::default(), &[(Describe, Topic, topic)])
        },
        case(4, &create, &[(Create, Topic, topic)]),
        case(4, &create, &[(Create, Cluster, CLUSTER_NAME)]),
        case(3, &more, &[(Alter, Topic, topic)]),
    ]
}

/// The settings of topics, groups and brokers.
fn configs(Names { topic, group, .. }: Names) -> Vec<Case> {
    let resources = [(2, topic, Topic, topic), (32, group, Group, group), (4, "101", Cluster, CLUSTER_NAME)];
    let cases = resources.into_iter().flat_map(|(code, name, resource_type, resource)| {
        let described = DescribeConfigsResource {
            resource_type: code,
            resource_name: name.into(),
            ..DescribeConfigsResource::default()
        };
        let altered = alter_configs::AlterConfigsResource {
            resource_type: code,
            resource_name: name.into(),
            configs: Vec::new(),
        };
        let changed = incremental_alter_configs::AlterConfigsResource {
            resource_type: code,
            resource_name: name.into(),
            configs: Vec::new(),
        };
        let described =
            DescribeConfigsRequest { resources: vec![described], ..DescribeConfigsRequest::default() };
        let altered = AlterConfigsRequest { resources: vec![altered], validate_only: true };
        let changed = IncrementalAlterConfigsRequest { resources: vec![changed], validate_only: true };
        [
            case(4, &described, &[(DescribeConfigs, resource_type, resource)]),
            case(2, &altered, &[(AlterConfigs, resource_type, resource)]),
            case(1, &changed, &[(AlterConfigs, resource_type, resource)]),
        ]
    });
    cases.collect()
}

fn groups(Names { topic, group, .. }: Names) -> Vec<Case> {
    let committed = OffsetCommitRequestTopic {
        name: topic.into(),
        partitions: vec![OffsetCommitRequestPartition::default()],
        ..OffsetCommitRequestTopic::default()
    };
    let commit = OffsetCommitRequest {
        group_id: group.into(),
        topics: vec![committed],
        ..OffsetCommitRequest::default()
    };
    let fetched = OffsetFetchRequestTopic { name: topic.into(), partition_indexes: vec![0] };
    let fetch = OffsetFetchRequest {
        group_id: group.into(),
        topics: Some(vec![fetched]),
        ..OffsetFetchRequest::default()
    };
    let fetch_all = OffsetFetchRequest { topics: None, ..fetch.clone() };
    // The member is unknown, so the group does not change.
    let heartbeat = ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "unknown".into(),
        member_epoch: 5,
        subscribed_topic_names: Some(vec![topic.into()]),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let describe = [(Describe, Group, group)];
    let read = [(Read, Group, group)];
    let find = FindCoordinatorRequest { key: group.into(), ..FindCoordinatorRequest::default() };
    let described = DescribeGroupsRequest { groups: vec![group.into()], ..DescribeGroupsRequest::default() };
    let consumers = ConsumerGroupDescribeRequest {
        group_ids: vec![group.into()],
        ..ConsumerGroupDescribeRequest::default()
    };
    vec![
        case(8, &commit, &[(Read, Group, group), (Read, Topic, topic)]),
        case(5, &fetch, &[(Describe, Group, group), (Describe, Topic, topic)]),
        Case {
            omitted: Some(EXISTING.topic),
            ..case(5, &fetch_all, &[(Describe, Group, group), (Describe, Topic, topic)])
        },
        case(3, &find, &describe),
        case(4, &JoinGroupRequest { group_id: group.into(), ..JoinGroupRequest::default() }, &read),
        case(4, &HeartbeatRequest { group_id: group.into(), ..HeartbeatRequest::default() }, &read),
        case(4, &LeaveGroupRequest { group_id: group.into(), ..LeaveGroupRequest::default() }, &read),
        case(4, &SyncGroupRequest { group_id: group.into(), ..SyncGroupRequest::default() }, &read),
        case(1, &heartbeat, &[(Read, Group, group), (Describe, Topic, topic)]),
        case(5, &described, &describe),
        case(1, &consumers, &describe),
        Case { omitted: Some(EXISTING.group), ..case(4, &ListGroupsRequest::default(), &describe) },
    ]
}

fn transactions(Names { topic, group, transactional_id: id, .. }: Names) -> Vec<Case> {
    let write = (Write, TransactionalId, id);
    let begin = InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        ..InitProducerIdRequest::default()
    };
    let idempotent = InitProducerIdRequest { transactional_id: None, ..begin };
    let partitions = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: id.into(),
        v3_and_below_topics: vec![AddPartitionsToTxnTopic {
            name: topic.into(),
            partitions: vec![0],
            ..Default::default()
        }],
        ..AddPartitionsToTxnRequest::default()
    };
    let offsets = AddOffsetsToTxnRequest {
        transactional_id: id.into(),
        group_id: group.into(),
        ..AddOffsetsToTxnRequest::default()
    };
    let committed = TxnOffsetCommitRequestTopic {
        name: topic.into(),
        partitions: vec![TxnOffsetCommitRequestPartition::default()],
        ..TxnOffsetCommitRequestTopic::default()
    };
    let commit = TxnOffsetCommitRequest {
        transactional_id: id.into(),
        group_id: group.into(),
        topics: vec![committed],
        ..TxnOffsetCommitRequest::default()
    };
    let marked =
        WritableTxnMarkerTopic { name: topic.into(), partition_indexes: vec![0], ..Default::default() };
    let marker = WritableTxnMarker { topics: vec![marked], ..WritableTxnMarker::default() };
    let markers = WriteTxnMarkersRequest { markers: vec![marker], ..WriteTxnMarkersRequest::default() };
    let find = FindCoordinatorRequest { key: id.into(), key_type: 1, ..FindCoordinatorRequest::default() };
    let describe = [(Describe, TransactionalId, id)];
    let action = [(ClusterAction, Cluster, CLUSTER_NAME)];
    vec![
        case(3, &find, &describe),
        case(4, &begin, &[write]),
        case(4, &idempotent, &[(IdempotentWrite, Cluster, CLUSTER_NAME)]),
        case(4, &idempotent, &[(Write, Topic, topic)]),
        case(3, &partitions, &[write, (Write, Topic, topic)]),
        case(5, &AddPartitionsToTxnRequest::default(), &action),
        case(3, &offsets, &[write, (Read, Group, group)]),
        case(3, &commit, &[write, (Read, Group, group), (Read, Topic, topic)]),
        case(3, &EndTxnRequest { transactional_id: id.into(), ..EndTxnRequest::default() }, &[write]),
        Case { alternatives: &[Alter], ..case(1, &markers, &action) },
        case(0, &DescribeTransactionsRequest { transactional_ids: vec![id.into()] }, &describe),
        Case {
            omitted: Some(EXISTING.transactional_id),
            ..case(1, &ListTransactionsRequest::default(), &describe)
        },
    ]
}

fn cluster(Names { topic, .. }: Names) -> Vec<Case> {
    let describe = [(Describe, Cluster, CLUSTER_NAME)];
    let alter = [(Alter, Cluster, CLUSTER_NAME)];
    let moved = AlterReplicaLogDir {
        path: "/unknown".into(),
        topics: vec![AlterReplicaLogDirTopic { name: topic.into(), partitions: vec![0] }],
    };
    let elections = ElectLeadersRequest { timeout_ms: TIMEOUT_MS, ..ElectLeadersRequest::default() };
    let reassignments = AlterPartitionReassignmentsRequest::default();
    vec![
        case(3, &ApiVersionsRequest::default(), &[]),
        case(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() }, &[]),
        case(1, &DescribeClusterRequest::default(), &[]),
        case(4, &DescribeLogDirsRequest::default(), &describe),
        case(2, &AlterReplicaLogDirsRequest { dirs: vec![moved] }, &alter),
        case(2, &DescribeQuorumRequest::default(), &describe),
        case(0, &ListPartitionReassignmentsRequest::default(), &describe),
        case(0, &reassignments, &alter),
        case(2, &elections, &alter),
        case(1, &UpdateFeaturesRequest { validate_only: true, ..UpdateFeaturesRequest::default() }, &alter),
        case(0, &UnregisterBrokerRequest { broker_id: 999 }, &alter),
        case(0, &ListConfigResourcesRequest::default(), &[(DescribeConfigs, Cluster, CLUSTER_NAME)]),
    ]
}

/// ACLs, users and quotas.
fn access_data(_: Names) -> Vec<Case> {
    const ANY: i8 = 1;
    let describe = [(Describe, Cluster, CLUSTER_NAME)];
    let alter = [(Alter, Cluster, CLUSTER_NAME)];
    let unused = Some("unused".to_owned());
    let acls = DescribeAclsRequest {
        resource_type_filter: Topic.code(),
        resource_name_filter: unused.clone(),
        operation: ANY,
        permission_type: ANY,
        ..DescribeAclsRequest::default()
    };
    let filter = DeleteAclsFilter {
        resource_type_filter: Topic.code(),
        resource_name_filter: unused,
        operation: ANY,
        permission_type: ANY,
        ..DeleteAclsFilter::default()
    };
    let entity = RequestEntityData { entity_type: "user".into(), entity_name: Some("unknown".into()) };
    let quota = RequestEntryData { entity: vec![entity], ops: Vec::new() };
    let deletion = ScramCredentialDeletion { name: "unknown".into(), mechanism: 1 };
    let users = AlterUserScramCredentialsRequest { deletions: vec![deletion], upsertions: Vec::new() };
    vec![
        case(3, &acls, &describe),
        case(3, &CreateAclsRequest { creations: vec![AclCreation::default()] }, &alter),
        case(3, &DeleteAclsRequest { filters: vec![filter] }, &alter),
        case(0, &DescribeUserScramCredentialsRequest::default(), &describe),
        case(0, &users, &alter),
        case(1, &DescribeClientQuotasRequest::default(), &[(DescribeConfigs, Cluster, CLUSTER_NAME)]),
        case(
            1,
            &AlterClientQuotasRequest { entries: vec![quota], validate_only: true },
            &[(AlterConfigs, Cluster, CLUSTER_NAME)],
        ),
    ]
}

fn deletions(Names { topic, group, .. }: Names) -> Vec<Case> {
    let offsets = OffsetDeleteRequestTopic {
        name: topic.into(),
        partitions: vec![OffsetDeleteRequestPartition::default()],
    };
    let offsets = OffsetDeleteRequest { group_id: group.into(), topics: vec![offsets] };
    let topics = DeleteTopicsRequest {
        topic_names: vec![topic.into()],
        timeout_ms: TIMEOUT_MS,
        ..DeleteTopicsRequest::default()
    };
    vec![
        case(0, &offsets, &[(Delete, Group, group), (Read, Topic, topic)]),
        case(2, &DeleteGroupsRequest { groups_names: vec![group.into()] }, &[(Delete, Group, group)]),
        case(5, &topics, &[(Delete, Topic, topic)]),
        case(5, &topics, &[(Delete, Cluster, CLUSTER_NAME)]),
    ]
}
