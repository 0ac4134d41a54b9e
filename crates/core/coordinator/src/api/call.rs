//! The enums [`Request`] and [`Reply`], and the trait [`Call`] that maps each request to its reply.

use common::calls;

use super::{
    ChangeShareStates, ChangeShareStatesReply, CollectGroupStats, CollectGroupStatsReply,
    ConsumerGroupDescribe, ConsumerGroupDescribeReply, ConsumerGroupHeartbeat, ConsumerGroupHeartbeatReply,
    ConvertToShareGroup, ConvertToShareGroupReply, DeleteConvertedOffsets, DeleteConvertedOffsetsReply,
    DeleteGroup, DeleteGroupReply, DescribeGroup, DescribeGroupReply, Heartbeat, HeartbeatReply, JoinGroup,
    JoinGroupReply, LeaveGroup, LeaveGroupReply, ListDepartures, ListDeparturesReply, ListGroups,
    ListGroupsReply, OffsetCommit, OffsetCommitReply, OffsetDelete, OffsetDeleteReply, OffsetFetch,
    OffsetFetchReply, RecordSkip, RecordSkipReply, ShareGroupDescribe, ShareGroupDescribeReply,
    ShareGroupHeartbeat, ShareGroupHeartbeatReply, StreamsGroupDescribe, StreamsGroupDescribeReply,
    StreamsGroupHeartbeat, StreamsGroupHeartbeatReply, StreamsTopicsCreated, StreamsTopicsCreatedReply,
    SyncGroup, SyncGroupReply, TxnOffsetCommit, TxnOffsetCommitReply,
};

calls! {
    JoinGroup => JoinGroupReply,
    SyncGroup => SyncGroupReply,
    Heartbeat => HeartbeatReply,
    LeaveGroup => LeaveGroupReply,
    OffsetCommit => OffsetCommitReply,
    TxnOffsetCommit => TxnOffsetCommitReply,
    OffsetFetch => OffsetFetchReply,
    OffsetDelete => OffsetDeleteReply,
    DescribeGroup => DescribeGroupReply,
    ListGroups => ListGroupsReply,
    DeleteGroup => DeleteGroupReply,
    ConsumerGroupHeartbeat => ConsumerGroupHeartbeatReply,
    ConsumerGroupDescribe => ConsumerGroupDescribeReply,
    ShareGroupHeartbeat => ShareGroupHeartbeatReply,
    ShareGroupDescribe => ShareGroupDescribeReply,
    ChangeShareStates => ChangeShareStatesReply,
    ConvertToShareGroup => ConvertToShareGroupReply,
    DeleteConvertedOffsets => DeleteConvertedOffsetsReply,
    StreamsGroupHeartbeat => StreamsGroupHeartbeatReply,
    StreamsGroupDescribe => StreamsGroupDescribeReply,
    StreamsTopicsCreated => StreamsTopicsCreatedReply,
    CollectGroupStats => CollectGroupStatsReply,
    ListDepartures => ListDeparturesReply,
    RecordSkip => RecordSkipReply,
}
