//! Requests and replies of a coordinator: one file per Kafka API, and the requests that are
//! specific to DistributedMQ.
//!
//! These types are not wire messages. The caller converts them and handles differences between
//! versions. [`Call`] maps each request to its reply.

mod call;
mod collect_group_stats;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod delete_group;
mod describe_group;
mod evidence;
mod heartbeat;
mod join_group;
mod leave_group;
mod list_groups;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod share_group_describe;
mod share_group_heartbeat;
mod share_group_states;
mod streams_group_describe;
mod streams_group_heartbeat;
mod streams_member;
mod sync_group;
mod topic_search;
mod txn_offset_commit;

pub use call::{Call, Reply, Request};
pub use collect_group_stats::{CollectGroupStats, CollectGroupStatsReply, GroupStats, PartitionOffset};
pub use consumer_group_describe::{
    ConsumerGroupDescribe, ConsumerGroupDescribeReply, ConsumerGroupDescription, ConsumerMemberDescription,
};
pub use consumer_group_heartbeat::{
    ConsumerGroupHeartbeat, ConsumerGroupHeartbeatReply, MemberUpdate, TopicFilter, TopicPartitions,
};
pub use delete_group::{DeleteGroup, DeleteGroupReply};
pub use describe_group::{DescribeGroup, DescribeGroupReply, GroupDescription, MemberDescription};
pub use evidence::{ListDepartures, ListDeparturesReply, RecordSkip, RecordSkipReply};
pub use heartbeat::{Heartbeat, HeartbeatReply};
pub use join_group::{JoinGroup, JoinGroupReply, JoinRejection, JoinedGeneration, JoinedMember, Protocol};
pub use leave_group::{LeaveGroup, LeaveGroupReply, LeaveResult, LeavingMember};
pub use list_groups::{ListGroups, ListGroupsReply, ListedGroup};
pub use offset_commit::{
    CommittedPartition, CommittedTopic, OffsetCommit, OffsetCommitPartition, OffsetCommitReply,
    OffsetCommitTopic,
};
pub use offset_delete::{OffsetDelete, OffsetDeleteReply};
pub use offset_fetch::{FetchedPartition, FetchedTopic, OffsetFetch, OffsetFetchReply, OffsetFetchTopic};
pub use share_group_describe::{
    ShareGroupDescribe, ShareGroupDescribeReply, ShareGroupDescription, ShareMemberDescription,
};
pub use share_group_heartbeat::{ShareGroupHeartbeat, ShareGroupHeartbeatReply};
pub use share_group_states::{
    ChangeShareStates, ChangeShareStatesReply, ConvertToShareGroup, ConvertToShareGroupReply,
    DeleteConvertedOffsets, DeleteConvertedOffsetsReply,
};
pub use streams_group_describe::{
    StreamsGroupDescribe, StreamsGroupDescribeReply, StreamsGroupDescription, StreamsMemberDescription,
};
pub use streams_group_heartbeat::{
    StatusCode, StreamsGroupHeartbeat, StreamsGroupHeartbeatReply, StreamsMemberUpdate, StreamsStatus,
    StreamsTopicsCreated, StreamsTopicsCreatedReply, TaskOffset,
};
pub use streams_member::{Endpoint, TaskIds, TaskLists};
pub use sync_group::{SyncGroup, SyncGroupReply, SyncedAssignment};
pub use topic_search::{TopicMatches, TopicSearch};
pub use txn_offset_commit::{TxnOffsetCommit, TxnOffsetCommitReply};

pub use crate::group::streams::{EndpointInformation, EndpointPartitions, topology::*};
