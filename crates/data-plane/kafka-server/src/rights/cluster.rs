//! Cluster-wide APIs, and APIs whose response has a single error code.

use std::collections::BTreeSet;

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use common::CollectTree;
use kafka_wire::{
    ErrorCode,
    messages::{
        AlterClientQuotasRequest, AlterClientQuotasResponse, AlterPartitionReassignmentsRequest,
        AlterPartitionReassignmentsResponse, AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, ApiVersionsRequest,
        DescribeAclsRequest, DescribeAclsResponse, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
        DescribeClusterRequest, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeQuorumRequest,
        DescribeQuorumResponse, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
        ElectLeadersRequest, ElectLeadersResponse, HeartbeatRequest, HeartbeatResponse,
        InitProducerIdRequest, InitProducerIdResponse, JoinGroupRequest, JoinGroupResponse,
        LeaveGroupRequest, LeaveGroupResponse, ListConfigResourcesRequest, ListConfigResourcesResponse,
        ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, SyncGroupRequest,
        SyncGroupResponse, UnregisterBrokerRequest, UnregisterBrokerResponse, UpdateFeaturesRequest,
        UpdateFeaturesResponse,
        alter_client_quotas::{RequestEntityData, RequestEntryData, ResponseEntityData, ResponseEntryData},
        alter_replica_log_dirs::{AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult},
        alter_user_scram_credentials::AlterUserScramCredentialsResult,
        elect_leaders::{PartitionResult, ReplicaElectionResult},
    },
};

use super::{Guard, Guarded, Verdict, allowed};

const DENIED: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;

/// Refuses the whole request with an error code unless the condition holds.
macro_rules! whole_requests {
    ($($request:ident, $response:ident: $is_allowed:expr, $code:expr;)+) => {$(
        impl Guarded for $request {
            fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
                let is_allowed: fn(&Self, &Guard<'_>) -> bool = $is_allowed;
                if is_allowed(&self, guard) {
                    return allowed(self);
                }
                Verdict::Refused($response { error_code: $code, ..$response::default() })
            }
        }
    )+};
}

whole_requests! {
    HeartbeatRequest, HeartbeatResponse:
        |it, guard| guard.group(Operation::Read, &it.group_id), ErrorCode::GROUP_AUTHORIZATION_FAILED;
    JoinGroupRequest, JoinGroupResponse:
        |it, guard| guard.group(Operation::Read, &it.group_id), ErrorCode::GROUP_AUTHORIZATION_FAILED;
    LeaveGroupRequest, LeaveGroupResponse:
        |it, guard| guard.group(Operation::Read, &it.group_id), ErrorCode::GROUP_AUTHORIZATION_FAILED;
    SyncGroupRequest, SyncGroupResponse:
        |it, guard| guard.group(Operation::Read, &it.group_id), ErrorCode::GROUP_AUTHORIZATION_FAILED;
    DescribeAclsRequest, DescribeAclsResponse: |_, guard| guard.cluster(Operation::Describe), DENIED;
    DescribeLogDirsRequest, DescribeLogDirsResponse: |_, guard| guard.cluster(Operation::Describe), DENIED;
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse:
        |_, guard| guard.cluster(Operation::Describe), DENIED;
    DescribeQuorumRequest, DescribeQuorumResponse: |_, guard| guard.cluster(Operation::Describe), DENIED;
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse:
        |_, guard| guard.cluster(Operation::Describe), DENIED;
    ListConfigResourcesRequest, ListConfigResourcesResponse:
        |_, guard| guard.cluster(Operation::DescribeConfigs), DENIED;
    DescribeClientQuotasRequest, DescribeClientQuotasResponse:
        |_, guard| guard.cluster(Operation::DescribeConfigs), DENIED;
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse:
        |_, guard| guard.cluster(Operation::Alter), DENIED;
    UpdateFeaturesRequest, UpdateFeaturesResponse: |_, guard| guard.cluster(Operation::Alter), DENIED;
    UnregisterBrokerRequest, UnregisterBrokerResponse: |_, guard| guard.cluster(Operation::Alter), DENIED;
}

impl Guarded for ApiVersionsRequest {
    fn guard(self, _: &Guard<'_>) -> Verdict<Self> {
        allowed(self)
    }
}

impl Guarded for DescribeClusterRequest {
    fn guard(self, _: &Guard<'_>) -> Verdict<Self> {
        Verdict::Allowed(
            self,
            Box::new(|response, guard| {
                guard.limit(&mut response.cluster_authorized_operations, ResourceType::Cluster, CLUSTER_NAME);
            }),
        )
    }
}

impl Guarded for ElectLeadersRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.cluster(Operation::Alter) {
            return allowed(self);
        }
        let failed = |partition_id: i32| PartitionResult {
            partition_id,
            error_code: DENIED,
            ..PartitionResult::default()
        };
        let topics = self.topic_partitions.unwrap_or_default().into_iter();
        let results = topics.map(|topic| ReplicaElectionResult {
            topic: topic.topic,
            partition_result: topic.partitions.into_iter().map(failed).collect(),
        });
        Verdict::Refused(ElectLeadersResponse {
            // Version 0 has only per-partition error codes.
            error_code: if guard.version() == 0 { ErrorCode::NONE } else { DENIED },
            replica_election_results: results.collect(),
            ..ElectLeadersResponse::default()
        })
    }
}

impl Guarded for AlterUserScramCredentialsRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.may_change_access() {
            return allowed(self);
        }
        let deleted = self.deletions.into_iter().map(|deletion| deletion.name);
        let users: BTreeSet<String> =
            deleted.chain(self.upsertions.into_iter().map(|upsertion| upsertion.name)).collect_tree();
        let refused = |user| AlterUserScramCredentialsResult {
            user,
            error_code: DENIED,
            ..AlterUserScramCredentialsResult::default()
        };
        let results = users.into_iter().map(refused).collect();
        Verdict::Refused(AlterUserScramCredentialsResponse {
            results,
            ..AlterUserScramCredentialsResponse::default()
        })
    }
}

impl Guarded for AlterClientQuotasRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.cluster(Operation::AlterConfigs) {
            return allowed(self);
        }
        let part =
            |RequestEntityData { entity_type, entity_name }| ResponseEntityData { entity_type, entity_name };
        let refused = |entry: RequestEntryData| ResponseEntryData {
            error_code: DENIED,
            error_message: None,
            entity: entry.entity.into_iter().map(part).collect(),
        };
        let entries = self.entries.into_iter().map(refused).collect();
        Verdict::Refused(AlterClientQuotasResponse { entries, ..AlterClientQuotasResponse::default() })
    }
}

impl Guarded for AlterReplicaLogDirsRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        if guard.cluster(Operation::Alter) {
            return allowed(self);
        }
        let failed =
            |partition_index: i32| AlterReplicaLogDirPartitionResult { partition_index, error_code: DENIED };
        let results =
            self.dirs.into_iter().flat_map(|dir| dir.topics).map(|topic| AlterReplicaLogDirTopicResult {
                topic_name: topic.name,
                partitions: topic.partitions.into_iter().map(failed).collect(),
            });
        Verdict::Refused(AlterReplicaLogDirsResponse {
            results: results.collect(),
            ..AlterReplicaLogDirsResponse::default()
        })
    }
}

impl Guarded for InitProducerIdRequest {
    fn guard(self, guard: &Guard<'_>) -> Verdict<Self> {
        let error_code = match &self.transactional_id {
            Some(id) => {
                let is_allowed = guard.transactional_id(Operation::Write, id);
                (!is_allowed).then_some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
            }
            None => (!guard.permissions().may_write_anywhere()).then_some(DENIED),
        };
        match error_code {
            None => allowed(self),
            Some(error_code) => Verdict::Refused(InitProducerIdResponse {
                error_code,
                producer_id: -1,
                producer_epoch: -1,
                ..InitProducerIdResponse::default()
            }),
        }
    }
}
