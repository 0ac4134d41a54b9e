//! The errors of group requests.

use common::{limits::GROUP_ID_BYTES_MAX, text::count};
use thiserror::Error;

use crate::{
    GroupId, InvalidRegularExpression, MemberId,
    api::{InvalidTopology, TopicSearch},
};

/// An error of a group request. Each variant names its Kafka error code; the caller maps them one
/// to one.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum GroupError {
    /// INVALID_GROUP_ID (24).
    #[error("the group id must be 1 to {GROUP_ID_BYTES_MAX} bytes long")]
    InvalidGroupId,
    /// UNKNOWN_MEMBER_ID (25): the member has to join again without a member id.
    #[error("the group has no member with this id")]
    UnknownMemberId,
    /// ILLEGAL_GENERATION (22): the member has to join again.
    #[error("generation {requested} is not the current generation {current}; rejoin the group")]
    IllegalGeneration { requested: i32, current: i32 },
    /// REBALANCE_IN_PROGRESS (27): the member has to join again.
    #[error("the group is rebalancing; rejoin the group")]
    RebalanceInProgress,
    /// INCONSISTENT_GROUP_PROTOCOL (23).
    #[error("the member has no protocol in common with the group")]
    InconsistentGroupProtocol,
    /// INVALID_SESSION_TIMEOUT (26).
    #[error("session timeout is {requested} ms; it must be {min} to {max} ms")]
    InvalidSessionTimeout {
        requested: i32,
        /// `group.min.session.timeout.ms`.
        min: i32,
        /// `group.max.session.timeout.ms`.
        max: i32,
    },
    /// MEMBER_ID_REQUIRED (79): the member has to join again with the member id of this reply
    /// (KIP-394).
    #[error("a member id is required; rejoin the group with the member id in this response")]
    MemberIdRequired,
    /// FENCED_INSTANCE_ID (82): another consumer has joined with the same `group.instance.id`
    /// (KIP-345).
    #[error("another member has taken over this group.instance.id")]
    FencedInstanceId,
    /// GROUP_MAX_SIZE_REACHED (81).
    #[error("the group is full; the maximum is {}", count(.max, "member"))]
    GroupMaxSizeReached { max: usize },
    /// GROUP_MAX_SIZE_REACHED (81): the closest error that no client retries immediately.
    #[error(
        "this user's share of the memory for groups is exhausted; delete unused groups, or raise \
         `group.coordinator.memory.max.bytes` above {max}"
    )]
    GroupMemoryExhausted {
        /// `group.coordinator.memory.max.bytes`.
        max: usize,
    },
    /// INVALID_COMMIT_OFFSET_SIZE (28): the closest error that no client retries immediately.
    #[error(
        "this user's share of the memory for groups is exhausted, so no new offsets are stored; delete \
         unused groups, or raise `group.coordinator.memory.max.bytes` above {max}"
    )]
    OffsetMemoryExhausted {
        /// `group.coordinator.memory.max.bytes`.
        max: usize,
    },
    /// GROUP_ID_NOT_FOUND (69). OffsetCommit below v9 returns ILLEGAL_GENERATION instead.
    #[error("the group does not exist")]
    GroupIdNotFound,
    /// NON_EMPTY_GROUP (68).
    #[error("the group has members")]
    NonEmptyGroup,
    /// GROUP_SUBSCRIBED_TO_TOPIC (86).
    #[error("the group is subscribed to the topic")]
    GroupSubscribedToTopic,
    /// OFFSET_METADATA_TOO_LARGE (12).
    #[error("the offset metadata is {bytes} bytes long; the maximum is {max}")]
    OffsetMetadataTooLarge {
        /// The value in the request.
        bytes: usize,
        /// `offset.metadata.max.bytes`.
        max: usize,
    },
    /// UNKNOWN_SERVER_ERROR (-1), as in Kafka: the log does not accept a record of this size.
    #[error("the record would be about {bytes} bytes long; the maximum for `__consumer_offsets` is {max}")]
    RecordTooLarge {
        /// The estimated size.
        bytes: usize,
        /// `max.message.bytes` of the topic.
        max: usize,
    },
    /// UNSTABLE_OFFSET_COMMIT (88): an open transaction may still change the offset.
    #[error("an open transaction may still change the offset; retry")]
    UnstableOffsetCommit,
    /// FENCED_MEMBER_EPOCH (110): the member has to give up its partitions and join again
    /// (KIP-848).
    #[error("member epoch {requested} is not the current epoch {current}; rejoin the group")]
    FencedMemberEpoch { requested: i32, current: i32 },
    /// STALE_MEMBER_EPOCH (113): the member has to retry with the epoch of the next heartbeat
    /// response (KIP-848).
    #[error("member epoch {requested} is not the current epoch {current}; retry after the next heartbeat")]
    StaleMemberEpoch { requested: i32, current: i32 },
    /// UNRELEASED_INSTANCE_ID (111): another member with this instance id has not left the group
    /// (KIP-848).
    #[error("another member with this group.instance.id is still in the group")]
    UnreleasedInstanceId,
    /// UNSUPPORTED_ASSIGNOR (112).
    #[error("unknown assignor `{name}`; use `uniform` or `range`")]
    UnsupportedAssignor { name: String },
    /// INVALID_REGULAR_EXPRESSION (128).
    #[error(transparent)]
    InvalidRegularExpression(#[from] InvalidRegularExpression),
    /// Not for clients: the caller runs the search and repeats the heartbeat.
    #[error("the topics that match the regular expression are not known yet")]
    NeedsTopicSearch(Box<TopicSearch>),
    /// INVALID_REQUEST (42).
    #[error("{reason}")]
    InvalidRequest { reason: &'static str },
    /// UNSUPPORTED_VERSION (35): a consumer group member committed with a request version that has
    /// no member epoch.
    #[error("this request version does not support member epochs; use OffsetCommit v9 or later")]
    UnsupportedVersion,
    /// INVALID_REQUEST (42). This and the following errors of streams groups have the messages that
    /// Kafka's tests expect.
    #[error("{reason}")]
    InvalidStreamsRequest { reason: String },
    /// STREAMS_INVALID_TOPOLOGY (130).
    #[error(transparent)]
    InvalidTopology(InvalidTopology),
    /// UNKNOWN_MEMBER_ID (25): the member has to give up its tasks and join again.
    #[error("Member {member_id} is not a member of group {group_id}.")]
    UnknownStreamsMember { group_id: GroupId, member_id: MemberId },
    /// FENCED_MEMBER_EPOCH (110): the member has to give up its tasks and join again.
    #[error(
        "The streams group member has a {} member epoch ({requested}) than the one known by the group \
         coordinator ({current}). The member must abandon all its partitions and rejoin.",
        if requested > current { "greater" } else { "smaller" }
    )]
    FencedStreamsMember { requested: i32, current: i32 },
    /// GROUP_ID_NOT_FOUND (69): the group has another type.
    #[error("Group {group_id} is not a streams group.")]
    NotAStreamsGroup { group_id: GroupId },
}

impl GroupId {
    /// Checks that the id is valid for a group with members. Consumers without a `group.id` use the
    /// empty id. They can store offsets under it, as in Kafka, but cannot form a group.
    pub(crate) fn check(&self) -> Result<(), GroupError> {
        let is_valid = (1..=GROUP_ID_BYTES_MAX).contains(&self.as_str().len());
        if is_valid { Ok(()) } else { Err(GroupError::InvalidGroupId) }
    }
}
