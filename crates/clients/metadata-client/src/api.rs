//! One function for each operation in the metadata REST API.
//!
//! [`MetadataClient::call`](crate::MetadataClient::call) sends the [`Call`] to a suitable node.
//! [`Call::send`] sends it to a given node.

pub mod kv;
pub mod queues;

use access::{AclFilter, scram::ScramMechanism};
use bytes::Bytes;
use common::{BrokerId, MetadataVersion, NodeId, Offset, PartitionId, TopicId};
use http_api::{
    AlterTopicRequest, BrokerInfo, ClusterImage, ClusterMetadata, ControllerInfo, CreateTopicRequest,
    HeartbeatRequest, HeartbeatResponse, HistoryEntry, Livez, PartitionLeader, RaftLogEntry, RaftMember,
    RaftStatus, Readiness, RegisterBrokerRequest, RegisterBrokerResponse, TopicInfo,
    acls::{AclList, AlterAclsRequest, AlterAclsResponse},
    audit::{AppendAuditRequest, AppendAuditResponse},
    backups::{
        HoldMarkersRequest, HoldMarkersResponse, ImportQuery, ImportResponse, PauseCompactionRequest,
        PauseCompactionResponse,
    },
    broker_configs::{AlterBrokerConfigsRequest, BrokerConfigsInfo},
    connections::ConnectedClients,
    dead_letters::{DeadLetters, DeadLettersQuery, RedriveRequest, RedriveResponse},
    elections::{ElectLeadersRequest, ElectLeadersResponse},
    features::{FeatureLevel, SetFeatureLevelRequest},
    group_configs::{AlterGroupConfigsRequest, GroupConfigsInfo},
    group_reading::{FinishedRecords, GroupPartitionsRequest, ShareStateList},
    groups::{GroupInfo, GroupListEntry, GroupsQuery, ResetGroupRequest, ResetGroupResponse},
    history::MetadataDiff,
    internal_topics::CreateInternalTopicRequest,
    isr::{AlterIsrRequest, AlterIsrResponse},
    logs::{LogLevelStatus, LogLine, LogsQuery, SetLogLevelRequest},
    members::{AddMemberRequest, MembersResponse, TransferLeaderRequest, TransferLeaderResponse},
    producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse},
    query::{
        ClusterQuery, Consistency, DeleteTopicQuery, DiffQuery, HistoryQuery, RaftEventsQuery, RaftLogQuery,
        ReadQuery,
    },
    quotas::{AlterQuotasRequest, QuotaList},
    raft::RaftEvent,
    reassignments::{ReassignRequest, ReassignResponse, ReassignmentInfo},
    records::{RecordTrace, TopicWriters},
    routes,
    storage::{DiskStatus, StoredLogList},
    suspicions::{SuspicionRequest, SuspicionResponse},
    tiers::PublishTierRequest,
    topics::{DeletedTopic, RaiseLeaderEpochsRequest, RestoreTopicRequest},
    users::{
        CreateTokenRequest, CreateTokenResponse, CredentialDeleted, RolesChanged, SetCredentialRequest,
        SetPasswordRequest, SetPasswordResponse, UserInfo,
    },
    would_refuse::WouldRefuse,
};
use serde_json::value::RawValue;

use crate::call::Call;

/// Returns the controller. [`crate::ControllerDiscovery`] sends this call to all nodes.
pub fn controller() -> Call<ControllerInfo> {
    Call::to(&routes::GET_CONTROLLER, &[])
}

/// Returns the identity of a process.
pub fn livez() -> Call<Livez> {
    Call::to(&routes::LIVEZ, &[])
}

/// Returns a process's readiness checks. A process that is not ready responds with 503, which this
/// call reports as an error.
pub fn readyz() -> Call<Readiness> {
    Call::read(format!("{}?verbose=true", routes::READYZ.path))
}

/// `GET /api/v1/problems`. The node can wait some seconds for processes that do not respond.
pub fn problems() -> Call<http_api::diagnosis::Diagnosis> {
    Call::to(&routes::LIST_PROBLEMS, &[]).timeout(std::time::Duration::from_secs(25))
}

/// Returns the state of a broker and its replicas.
pub fn storage_status() -> Call<http_api::StorageStatus> {
    Call::to(&routes::STORAGE_STATUS, &[])
}

/// Returns the data directories of a broker.
pub fn disks() -> Call<Vec<DiskStatus>> {
    Call::to(&routes::LIST_DISKS, &[])
}

/// Returns the log level of a process.
pub fn log_level() -> Call<LogLevelStatus> {
    Call::to(&routes::GET_LOG_LEVEL, &[])
}

/// Sets the log level of a process for a limited time.
pub fn set_log_level(request: &SetLogLevelRequest) -> Call<LogLevelStatus> {
    Call::without_key(&routes::SET_LOG_LEVEL, &[]).json(request)
}

/// Returns the metadata of the whole cluster.
pub fn cluster() -> Call<ClusterImage> {
    Call::to(&routes::GET_CLUSTER, &[])
}

/// Requests the changes since a version, or the full image without one.
pub fn cluster_update(since: Option<MetadataVersion>) -> Call<ClusterMetadata> {
    let query = ClusterQuery { since, ..ClusterQuery::default() };
    // The parser of an untagged enum first builds a tree that is many times as large as the JSON.
    Call::to(&routes::GET_CLUSTER, &[]).query(&query).parsed_by(|json| {
        let deltas = serde_json::from_slice(json).map(ClusterMetadata::Deltas);
        deltas.or_else(|_| serde_json::from_slice(json).map(ClusterMetadata::Full))
    })
}

/// Requests the changes since a version, including all acknowledged before the call. Requires a
/// quorum.
pub fn latest_cluster_since(since: MetadataVersion) -> Call<ClusterMetadata> {
    let consistency = Consistency::Linearizable;
    Call::to(&routes::GET_CLUSTER, &[]).query(&ClusterQuery {
        since: Some(since),
        consistency,
        ..ClusterQuery::default()
    })
}

/// Returns the full cluster metadata, including every change acknowledged before the call. Requires
/// a quorum.
pub fn latest_cluster() -> Call<ClusterImage> {
    let query = ClusterQuery { consistency: Consistency::Linearizable, ..ClusterQuery::default() };
    Call::to(&routes::GET_CLUSTER, &[]).query(&query)
}

/// Returns the full cluster metadata as of the version or time in `query`. The query must not set
/// `since`.
pub fn cluster_image(query: &ClusterQuery) -> Call<ClusterImage> {
    Call::to(&routes::GET_CLUSTER, &[]).query(query)
}

/// Returns all topics, sorted by name.
pub fn topics() -> Call<Vec<TopicInfo>> {
    Call::to(&routes::LIST_TOPICS, &[])
}

/// Returns all topics, with every change that was acknowledged before the call. Requires a quorum.
pub fn latest_topics() -> Call<Vec<TopicInfo>> {
    topics().query(&ReadQuery { consistency: Consistency::Linearizable })
}

/// Returns a topic.
pub fn topic(name: &str) -> Call<TopicInfo> {
    Call::to(&routes::GET_TOPIC, &[&name])
}

/// Creates a topic.
pub fn create_topic(request: &CreateTopicRequest) -> Call<TopicInfo> {
    Call::to(&routes::CREATE_TOPIC, &[]).json(request)
}

/// Adds partitions to a topic, or changes its settings.
pub fn alter_topic(name: &str, request: &AlterTopicRequest) -> Call<TopicInfo> {
    Call::to(&routes::ALTER_TOPIC, &[&name]).json(request)
}

/// Deletes the topic that has this name now.
pub fn delete_topic(name: &str) -> Call<()> {
    Call::to(&routes::DELETE_TOPIC, &[&name])
}

/// Deletes a topic with its records. It takes no room from the deleted topics that can be restored.
pub fn delete_and_purge_topic(name: &str) -> Call<()> {
    delete_topic(name).query(&DeleteTopicQuery { purge: true, ..DeleteTopicQuery::default() })
}

/// Deletes a topic that the caller has looked up, and never a later one with its name.
pub fn delete_topic_by_id(name: &str, id: TopicId, purge: bool) -> Call<()> {
    delete_topic(name).query(&DeleteTopicQuery { topic_id: Some(id), purge, redirect: false })
}

/// Returns the deleted topics that can be restored. The oldest deletion comes first.
pub fn deleted_topics() -> Call<Vec<DeletedTopic>> {
    Call::to(&routes::LIST_DELETED_TOPICS, &[])
}

/// Restores a deleted topic.
pub fn restore_topic(id: TopicId, request: &RestoreTopicRequest) -> Call<TopicInfo> {
    Call::to(&routes::RESTORE_TOPIC, &[&id]).json(request)
}

/// Deletes the records of a deleted topic, after which it cannot be restored.
pub fn purge_topic(id: TopicId) -> Call<()> {
    Call::to(&routes::PURGE_TOPIC, &[&id])
}

/// Raises the leader epochs of a topic.
pub fn raise_leader_epochs(request: &RaiseLeaderEpochsRequest) -> Call<()> {
    Call::to(&routes::RAISE_LEADER_EPOCHS, &[]).json(request)
}

/// Returns the complete metadata: one JSON record per broker, group of settings, user and topic.
pub fn snapshot() -> Call<Vec<Box<RawValue>>> {
    let query = ReadQuery { consistency: Consistency::Linearizable };
    Call::to(&routes::GET_SNAPSHOT, &[]).query(&query)
}

/// Lists the logs on a broker's disk.
pub fn stored_logs() -> Call<StoredLogList> {
    Call::to(&routes::STORED_LOGS, &[])
}

/// Returns a broker's copy of the metadata, in the same format as [`snapshot`].
pub fn stored_snapshot() -> Call<Vec<Box<RawValue>>> {
    Call::to(&routes::STORED_SNAPSHOT, &[])
}

/// Makes a broker delay its transaction markers.
pub fn hold_markers(request: &HoldMarkersRequest) -> Call<HoldMarkersResponse> {
    Call::without_key(&routes::HOLD_MARKERS, &[]).json(request)
}

/// Pauses log compaction on a broker.
pub fn pause_compaction(request: &PauseCompactionRequest) -> Call<PauseCompactionResponse> {
    Call::without_key(&routes::PAUSE_COMPACTION, &[]).json(request)
}

/// Imports record batches. Only the partition's leader accepts this call.
pub fn import_records(
    topic: &str,
    partition: PartitionId,
    query: &ImportQuery,
    records: Bytes,
) -> Call<ImportResponse> {
    let mut call = Call::without_key(&routes::IMPORT_RECORDS, &[&topic, &partition]).query(query);
    call.body = Some(records);
    call
}

/// Returns the leader of a partition.
pub fn partition_leader(topic_name: &str, partition: PartitionId) -> Call<PartitionLeader> {
    Call::to(&routes::GET_PARTITION_LEADER, &[&topic_name, &partition])
}

/// Returns all brokers, sorted by id.
pub fn brokers() -> Call<Vec<BrokerInfo>> {
    Call::to(&routes::LIST_BROKERS, &[])
}

/// Returns a broker.
pub fn broker(id: BrokerId) -> Call<BrokerInfo> {
    Call::to(&routes::GET_BROKER, &[&id])
}

/// Registers a broker process. Can be retried without an idempotency key, because the same
/// incarnation keeps its registration.
pub fn register_broker(request: &RegisterBrokerRequest) -> Call<RegisterBrokerResponse> {
    Call::without_key(&routes::REGISTER_BROKER, &[]).json(request)
}

/// Removes a broker that has no replicas.
pub fn remove_broker(id: BrokerId) -> Call<()> {
    Call::to(&routes::REMOVE_BROKER, &[&id])
}

/// Returns one broker's stored settings, or the cluster-wide settings if `id` is `None`.
pub fn broker_configs(id: Option<BrokerId>) -> Call<BrokerConfigsInfo> {
    match id {
        Some(id) => Call::to(&routes::GET_BROKER_CONFIGS, &[&id]),
        None => Call::to(&routes::GET_CLUSTER_BROKER_CONFIGS, &[]),
    }
}

/// Changes one broker's stored settings, or the cluster-wide settings if `id` is `None`.
pub fn alter_broker_configs(
    id: Option<BrokerId>,
    request: &AlterBrokerConfigsRequest,
) -> Call<BrokerConfigsInfo> {
    let call = match id {
        Some(id) => Call::to(&routes::ALTER_BROKER_CONFIGS, &[&id]),
        None => Call::to(&routes::ALTER_CLUSTER_BROKER_CONFIGS, &[]),
    };
    call.json(request)
}

/// Returns the groups that have their own settings.
pub fn all_group_configs() -> Call<Vec<GroupConfigsInfo>> {
    Call::to(&routes::LIST_GROUP_CONFIGS, &[])
}

/// Returns the settings that are stored for a group.
pub fn group_configs(id: &str) -> Call<GroupConfigsInfo> {
    Call::to(&routes::GET_GROUP_CONFIGS, &[&id])
}

/// Changes the settings that are stored for a group.
pub fn alter_group_configs(id: &str, request: &AlterGroupConfigsRequest) -> Call<GroupConfigsInfo> {
    Call::to(&routes::ALTER_GROUP_CONFIGS, &[&id]).json(request)
}

/// Adds and removes ACLs.
pub fn alter_acls(request: &AlterAclsRequest) -> Call<AlterAclsResponse> {
    Call::to(&routes::ALTER_ACLS, &[]).json(request)
}

/// Returns the ACLs that match a filter.
pub fn acls(filter: &AclFilter) -> Call<AclList> {
    Call::to(&routes::LIST_ACLS, &[]).query(filter)
}

/// Returns all users with a password, a token or a role.
pub fn users() -> Call<Vec<UserInfo>> {
    Call::to(&routes::LIST_USERS, &[])
}

/// Sets the password of a user.
pub fn set_password(user: &str, request: &SetPasswordRequest) -> Call<SetPasswordResponse> {
    Call::to(&routes::SET_USER_PASSWORD, &[&user]).json(request)
}

/// Grants a role to a user.
pub fn add_role(user: &str, role: &str) -> Call<RolesChanged> {
    Call::to(&routes::ADD_ROLE, &[&user, &role])
}

/// Removes a role from a user.
pub fn remove_role(user: &str, role: &str) -> Call<RolesChanged> {
    Call::to(&routes::REMOVE_ROLE, &[&user, &role])
}

/// Deletes the password, the tokens and the roles of a user.
pub fn delete_user(user: &str) -> Call<CredentialDeleted> {
    Call::to(&routes::DELETE_USER, &[&user])
}

/// Creates an API token.
pub fn create_token(user: &str, request: &CreateTokenRequest) -> Call<CreateTokenResponse> {
    Call::to(&routes::CREATE_TOKEN, &[&user]).json(request)
}

/// Deletes an API token.
pub fn delete_token(user: &str, token: &str) -> Call<CredentialDeleted> {
    Call::to(&routes::DELETE_TOKEN, &[&user, &token])
}

/// Sets the password of a user for one mechanism.
pub fn set_credential(user: &str, request: &SetCredentialRequest) -> Call<SetPasswordResponse> {
    Call::to(&routes::SET_USER_CREDENTIAL, &[&user]).json(request)
}

/// Deletes the password of a user for one mechanism.
pub fn delete_credential(user: &str, mechanism: ScramMechanism) -> Call<CredentialDeleted> {
    Call::to(&routes::DELETE_USER_CREDENTIAL, &[&user, &mechanism])
}

/// Returns the requests that one process would refuse if permissions were enforced.
pub fn would_refuse() -> Call<WouldRefuse> {
    Call::to(&routes::WOULD_REFUSE, &[])
}

/// Lists all quotas.
pub fn quotas() -> Call<QuotaList> {
    Call::to(&routes::LIST_QUOTAS, &[])
}

/// Changes the quotas of a user, a client id or an address.
pub fn alter_quotas(request: &AlterQuotasRequest) -> Call<QuotaList> {
    Call::to(&routes::ALTER_QUOTAS, &[]).json(request)
}

/// Sends the heartbeat of a broker.
pub fn heartbeat(id: BrokerId, request: &HeartbeatRequest) -> Call<HeartbeatResponse> {
    Call::without_key(&routes::HEARTBEAT, &[&id]).json(request)
}

/// Changes ISRs with compare-and-set.
pub fn alter_isr(request: &AlterIsrRequest) -> Call<AlterIsrResponse> {
    Call::to(&routes::ALTER_ISR, &[]).json(request)
}

/// Publishes the records of a partition in object storage.
pub fn publish_tier(request: &PublishTierRequest) -> Call<()> {
    Call::to(&routes::PUBLISH_TIER, &[]).json(request)
}

/// Reports that a broker may have failed. The controller then checks it immediately.
pub fn suspect(request: &SuspicionRequest) -> Call<SuspicionResponse> {
    Call::without_key(&routes::SUSPECT_BROKER, &[]).json(request)
}

/// Runs preferred leader elections, or unclean elections for leaderless partitions.
pub fn elect_leaders(request: &ElectLeadersRequest) -> Call<ElectLeadersResponse> {
    Call::to(&routes::ELECT_LEADERS, &[]).json(request)
}

/// Moves replicas to other brokers, or cancels such moves.
pub fn reassign_partitions(request: &ReassignRequest) -> Call<ReassignResponse> {
    Call::to(&routes::REASSIGN_PARTITIONS, &[]).json(request)
}

/// Returns the ongoing reassignments.
pub fn reassignments() -> Call<Vec<ReassignmentInfo>> {
    Call::to(&routes::LIST_REASSIGNMENTS, &[])
}

/// Creates an internal topic on behalf of a broker.
pub fn create_internal_topic(request: &CreateInternalTopicRequest) -> Call<TopicInfo> {
    Call::to(&routes::CREATE_INTERNAL_TOPIC, &[]).json(request)
}

/// Returns a page of groups. Only brokers handle this and the other group calls.
pub fn groups(query: &GroupsQuery) -> Call<Vec<GroupListEntry>> {
    Call::to(&routes::LIST_GROUPS, &[]).query(query)
}

/// Returns the groups of all pages from `first` on. `send` sends the call for one page.
///
/// # Errors
/// Returns the first error of `send`.
pub async fn all_groups<E, F>(
    first: GroupsQuery,
    send: impl Fn(Call<Vec<GroupListEntry>>) -> F,
) -> Result<Vec<GroupListEntry>, E>
where
    F: Future<Output = Result<Vec<GroupListEntry>, E>>,
{
    let mut all = Vec::new();
    let mut next = Some(first);
    while let Some(query) = next {
        let page = send(groups(&query)).await?;
        next = query.next(&page);
        all.extend(page);
    }
    Ok(all)
}

/// Returns a consumer group with its members and offsets.
pub fn group(id: &str) -> Call<GroupInfo> {
    Call::to(&routes::GET_GROUP, &[&id])
}

/// Lists the states of share groups that one broker stores.
pub fn share_states() -> Call<ShareStateList> {
    Call::to(&routes::LIST_SHARE_STATES, &[])
}

/// Marks records as finished for a share group. Only the partition's leader accepts this call.
pub fn finish_records(id: &str, records: FinishedRecords) -> Call<serde::de::IgnoredAny> {
    Call::without_key(&routes::LEAD_GROUP_PARTITIONS, &[&id]).json(&GroupPartitionsRequest::Finish(records))
}

/// Resets the offsets of a group that has no members. With `dry_run`, only previews the result.
/// Only a dry run can be retried, because brokers do not support idempotency keys.
pub fn reset_group(id: &str, request: &ResetGroupRequest) -> Call<ResetGroupResponse> {
    let call = if request.dry_run { Call::to } else { Call::without_key };
    call(&routes::RESET_GROUP, &[&id]).json(request)
}

/// Deletes a group without members, including its offsets. Cannot be retried, because brokers do
/// not support idempotency keys.
pub fn delete_group(id: &str) -> Call<()> {
    Call::without_key(&routes::DELETE_GROUP, &[&id])
}

/// Returns dead letters of a share group.
pub fn dead_letters(group: &str, query: &DeadLettersQuery) -> Call<DeadLetters> {
    Call::to(&routes::LIST_DEAD_LETTERS, &[&group]).query(query)
}

/// Redrives a share group's dead letters. Safe to retry: each dead letter is redriven only once.
pub fn redrive(group: &str, request: &RedriveRequest) -> Call<RedriveResponse> {
    Call::to(&routes::REDRIVE_DEAD_LETTERS, &[&group]).json(request)
}

/// Returns the connected Kafka clients. Only brokers handle this call and the next two.
pub fn connections() -> Call<ConnectedClients> {
    Call::to(&routes::LIST_CONNECTIONS, &[])
}

/// Returns the clients that write to a topic.
pub fn writers(topic: &str) -> Call<TopicWriters> {
    Call::to(&routes::LIST_WRITERS, &[&topic])
}

/// Returns the client that wrote a record.
pub fn record_trace(topic: &str, partition: PartitionId, offset: Offset) -> Call<RecordTrace> {
    Call::to(&routes::TRACE_RECORD, &[&topic, &partition, &offset])
}

/// Appends entries to the audit log. Only the audit topic's leader handles this call.
pub fn append_audit(request: &AppendAuditRequest) -> Call<AppendAuditResponse> {
    Call::without_key(&routes::APPEND_AUDIT, &[]).json(request)
}

/// Allocates a block of producer ids.
pub fn allocate_producer_ids(request: &AllocateProducerIdsRequest) -> Call<AllocateProducerIdsResponse> {
    Call::to(&routes::ALLOCATE_PRODUCER_IDS, &[]).json(request)
}

/// Returns the current feature level.
pub fn feature_level() -> Call<FeatureLevel> {
    Call::to(&routes::GET_FEATURE_LEVEL, &[])
}

/// Returns the feature level and the metadata version, with every change that was acknowledged
/// before the call. Requires a quorum.
pub fn latest_feature_level() -> Call<FeatureLevel> {
    feature_level().query(&ReadQuery { consistency: Consistency::Linearizable })
}

/// Raises the feature level.
pub fn set_feature_level(request: &SetFeatureLevelRequest) -> Call<FeatureLevel> {
    Call::to(&routes::SET_FEATURE_LEVEL, &[]).json(request)
}

/// Returns the metadata events.
pub fn history(query: &HistoryQuery) -> Call<Vec<HistoryEntry>> {
    Call::to(&routes::GET_HISTORY, &[]).query(query)
}

/// Returns the differences between the metadata at two points in time.
pub fn metadata_diff(query: &DiffQuery) -> Call<MetadataDiff> {
    Call::to(&routes::GET_DIFF, &[]).query(query)
}

/// Returns the recent log lines of the process that responds.
pub fn logs(query: &LogsQuery) -> Call<Vec<LogLine>> {
    Call::to(&routes::GET_LOGS, &[]).query(query)
}

/// Returns the Raft state of the node that responds.
pub fn raft_status() -> Call<RaftStatus> {
    Call::to(&routes::GET_RAFT_STATUS, &[])
}

/// Returns entries from the Raft log of the node that responds.
pub fn raft_log(query: &RaftLogQuery) -> Call<Vec<RaftLogEntry>> {
    Call::to(&routes::GET_RAFT_LOG, &[]).query(query)
}

/// Returns recent election events, as seen by the node that responds.
pub fn raft_events(query: &RaftEventsQuery) -> Call<Vec<RaftEvent>> {
    Call::to(&routes::GET_RAFT_EVENTS, &[]).query(query)
}

/// Returns the members of the quorum, as known by the node that responds.
pub fn members() -> Call<Vec<RaftMember>> {
    Call::to(&routes::LIST_MEMBERS, &[])
}

/// Adds a node to the quorum. Can be retried, because adding an existing member has no effect.
pub fn add_member(request: &AddMemberRequest) -> Call<MembersResponse> {
    Call::to(&routes::ADD_MEMBER, &[]).json(request)
}

/// Removes a node from the quorum.
pub fn remove_member(id: NodeId) -> Call<MembersResponse> {
    Call::to(&routes::REMOVE_MEMBER, &[&id])
}

/// Makes a member that has lost its database a voter again. Can be retried.
pub fn replace_member(id: NodeId) -> Call<MembersResponse> {
    Call::to(&routes::REPLACE_MEMBER, &[&id])
}

/// Transfers leadership to another node.
pub fn transfer_leader(request: &TransferLeaderRequest) -> Call<TransferLeaderResponse> {
    Call::without_key(&routes::TRANSFER_LEADER, &[]).json(request)
}
