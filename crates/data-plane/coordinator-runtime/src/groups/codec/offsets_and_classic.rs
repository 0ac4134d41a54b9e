//! Offset records, and records of groups that use the classic protocol.

use common::{Offset, TopicId, pool::Owner};
use coordinator::records::{GroupMetadataMember, GroupMetadataValue, OffsetCommitValue, SkippedRecords};
use kafka_wire::group_records::{self as wire, group_metadata::MemberMetadata};
use uuid::Uuid;

use super::{Value, WireValue};

/// The version in which Kafka writes classic groups. It cannot store owners.
const GROUP_METADATA_VERSION: i16 = 3;

/// The first version of both values that has tagged fields. Kafka reads it since 3.5 (KIP-915).
const TAGGED_VERSION: i16 = 4;

/// The sentinel for an absent timestamp.
const NO_TIME: i64 = -1;

/// An offset in the Kafka 0.8 format, which is read but never written.
pub(super) struct Legacy(pub(super) OffsetCommitValue);

impl Value for Legacy {
    type Key = wire::LegacyOffsetCommitKey;

    fn into_wire(self) -> WireValue<Self> {
        let OffsetCommitValue { offset: Offset(offset), metadata, commit_timestamp_ms, .. } = self.0;
        WireValue::<Self> { offset, metadata, commit_timestamp: commit_timestamp_ms }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        Self(OffsetCommitValue {
            offset: Offset(value.offset),
            leader_epoch: -1,
            metadata: value.metadata,
            commit_timestamp_ms: value.commit_timestamp,
            expire_timestamp_ms: None,
            topic_id: None,
            owner: Owner::Cluster,
            skipped: SkippedRecords::default(),
        })
    }
}

impl Value for OffsetCommitValue {
    type Key = wire::OffsetCommitKey;

    /// Kafka reads an expiry time only in version 1, which has neither a topic id nor an owner.
    fn version(&self) -> i16 {
        match (self.expire_timestamp_ms, self.topic_id) {
            _ if self.owner != Owner::Cluster || self.skipped.count > 0 => TAGGED_VERSION,
            (Some(_), _) => 1,
            (None, Some(_)) => TAGGED_VERSION,
            (None, None) => 3,
        }
    }

    fn into_wire(self) -> WireValue<Self> {
        WireValue::<Self> {
            offset: self.offset.0,
            leader_epoch: self.leader_epoch,
            metadata: self.metadata,
            commit_timestamp: self.commit_timestamp_ms,
            expire_timestamp: self.expire_timestamp_ms.unwrap_or(NO_TIME),
            topic_id: self.topic_id.map_or(Uuid::nil(), |id| id.0),
            owner_digest: self.owner.to_digest(),
            expire_timestamp_ms: self.expire_timestamp_ms.unwrap_or(NO_TIME),
            skipped_records: self.skipped.count,
            skipped_at_ms: self.skipped.at_ms,
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        Self {
            offset: Offset(value.offset),
            leader_epoch: value.leader_epoch,
            metadata: value.metadata,
            commit_timestamp_ms: value.commit_timestamp,
            expire_timestamp_ms: [value.expire_timestamp, value.expire_timestamp_ms]
                .into_iter()
                .find(|ms| *ms != NO_TIME),
            owner: Owner::from_digest(value.owner_digest),
            skipped: SkippedRecords { count: value.skipped_records, at_ms: value.skipped_at_ms },
            topic_id: (!value.topic_id.is_nil()).then_some(TopicId(value.topic_id)),
        }
    }
}

impl Value for GroupMetadataValue {
    type Key = wire::GroupMetadataKey;

    fn version(&self) -> i16 {
        let has_owners = self.members.iter().any(|member| member.owner != Owner::Cluster);
        if has_owners { TAGGED_VERSION } else { GROUP_METADATA_VERSION }
    }

    fn into_wire(self) -> WireValue<Self> {
        let member = |member: GroupMetadataMember| MemberMetadata {
            member_id: member.member_id.as_str().to_owned(),
            group_instance_id: member.group_instance_id.map(|id| id.as_str().to_owned()),
            client_id: member.client_id,
            client_host: member.client_host,
            owner_digest: member.owner.to_digest(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.subscription,
            assignment: member.assignment,
        };
        WireValue::<Self> {
            protocol_type: self.protocol_type,
            generation: self.generation,
            protocol: self.protocol,
            leader: self.leader.map(|id| id.as_str().to_owned()),
            current_state_timestamp: self.current_state_timestamp_ms,
            members: self.members.into_iter().map(member).collect(),
        }
    }

    fn from_wire(value: WireValue<Self>) -> Self {
        let member = |member: MemberMetadata| GroupMetadataMember {
            member_id: member.member_id.into(),
            group_instance_id: member.group_instance_id.map(Into::into),
            client_id: member.client_id,
            client_host: member.client_host,
            // Version 0 has no rebalance timeout.
            rebalance_timeout_ms: match member.rebalance_timeout {
                -1 => member.session_timeout,
                given => given,
            },
            session_timeout_ms: member.session_timeout,
            owner: Owner::from_digest(member.owner_digest),
            subscription: member.subscription,
            assignment: member.assignment,
        };
        Self {
            protocol_type: value.protocol_type,
            generation: value.generation,
            protocol: value.protocol,
            leader: value.leader.map(Into::into),
            current_state_timestamp_ms: value.current_state_timestamp,
            members: value.members.into_iter().map(member).collect(),
        }
    }
}
