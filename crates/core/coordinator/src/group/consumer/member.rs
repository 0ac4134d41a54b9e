//! A member of a consumer group.

use common::TopicId;
use kafka_wire::consumer_protocol::Subscription;

use crate::{
    api::TopicPartitions,
    assignment::Assignment,
    group::members::{Delivery, MemberEpochs, MemberState},
    records::{AssignmentEpochs, ConsumerGroupMemberMetadataValue, CurrentMemberAssignmentValue},
};

/// A member of a consumer group.
#[derive(Debug, Clone)]
pub(in crate::group) struct Member {
    /// The metadata that the member has sent.
    pub(in crate::group) metadata: ConsumerGroupMemberMetadataValue,
    pub(in crate::group) current: CurrentAssignment,
    /// Whether the member has received its current assignment. Not stored: a new coordinator sends
    /// all assignments again.
    pub(super) delivery: Delivery,
}

/// The current assignment of a member and its progress towards the target.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::group) struct CurrentAssignment {
    /// The epoch that the member sends with its next heartbeat. 0: it has just joined.
    pub(in crate::group) epoch: i32,
    /// The previous epoch. It is also accepted, because the response with the current one may have
    /// been lost.
    pub(in crate::group) previous_epoch: i32,
    pub(in crate::group) state: MemberState,
    /// The partitions that the member owns and keeps.
    pub(in crate::group) assigned: Assignment,
    /// The partitions that the member still has to revoke.
    pub(in crate::group) revoking: Assignment,
    /// The epoch of each partition in `assigned` and `revoking`.
    pub(in crate::group) assignment_epochs: AssignmentEpochs,
}

impl Member {
    /// Creates a member with no metadata and no partitions.
    pub(super) fn empty() -> Self {
        Self { metadata: no_metadata(), current: CurrentAssignment::default(), delivery: Delivery::NotSent }
    }

    /// Whether the member uses the classic protocol.
    pub(super) fn is_classic(&self) -> bool {
        self.metadata.classic_member_metadata.is_some()
    }

    /// The version of the assignment format that a classic member understands: the version of its
    /// subscription.
    pub(in crate::group) fn assignment_version(&self) -> i16 {
        let classic = self.metadata.classic_member_metadata.as_ref();
        let first = classic.and_then(|classic| classic.supported_protocols.first());
        first.and_then(|protocol| Subscription::parse(&protocol.metadata)).unwrap_or_default().version
    }

    /// The session timeout, in ms. Classic members specify their own.
    pub(super) fn session_timeout_ms(&self, default_ms: i32) -> i32 {
        let classic = self.metadata.classic_member_metadata.as_ref();
        classic.map_or(default_ms, |classic| classic.session_timeout_ms)
    }
}

pub(super) fn no_metadata() -> ConsumerGroupMemberMetadataValue {
    ConsumerGroupMemberMetadataValue {
        instance_id: None,
        rack_id: None,
        client_id: String::new(),
        client_host: String::new(),
        subscribed_topic_names: Vec::new(),
        subscribed_topic_regex: None,
        rebalance_timeout_ms: -1,
        server_assignor: None,
        classic_member_metadata: None,
        owner: common::pool::Owner::Cluster,
    }
}

impl CurrentAssignment {
    pub(super) fn epochs(&self) -> MemberEpochs {
        MemberEpochs { current: self.epoch, previous: self.previous_epoch }
    }

    /// Whether the member has the complete target assignment of an epoch.
    pub(super) fn is_reconciled_to(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch == target_epoch
    }

    /// Sets the assignment epoch of each partition that the member owns.
    pub(super) fn with_epochs(self, epoch_of: impl Fn((TopicId, i32)) -> i32) -> Self {
        let owned = self.assigned.iter().chain(self.revoking.iter());
        let assignment_epochs = owned.map(|partition| (partition, epoch_of(partition))).collect();
        Self { assignment_epochs, ..self }
    }

    /// A partition without a stored epoch gets the member epoch, which accepts no older commits.
    pub(super) fn from_value(value: &CurrentMemberAssignmentValue) -> Self {
        let assignment = |topics: &[TopicPartitions]| Assignment::from(topics);
        let current = Self {
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            state: MemberState::from_number(value.state),
            assigned: assignment(&value.assigned_partitions),
            revoking: assignment(&value.partitions_pending_revocation),
            assignment_epochs: AssignmentEpochs::default(),
        };
        current.with_epochs(|it| value.assignment_epochs.get(it).unwrap_or_else(|| value.member_epoch.max(0)))
    }

    pub(super) fn to_value(&self) -> CurrentMemberAssignmentValue {
        CurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state.number(),
            assigned_partitions: self.assigned.to_wire(),
            partitions_pending_revocation: self.revoking.to_wire(),
            assignment_epochs: self.assignment_epochs.clone(),
        }
    }
}
