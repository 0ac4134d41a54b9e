//! A group of any protocol.

use common::{
    Now,
    pool::{Charge, Owner},
};

use super::{ClassicGroup, ConsumerGroup, ShareGroup, StreamsGroup};
use crate::{
    GroupError, InstanceId, MemberId, Topics,
    api::{GroupDescription, ListedGroup, OffsetCommitTopic},
    offsets::RetentionStart,
    share_records::SharedTopic,
};

/// A group of any protocol.
#[derive(Debug)]
pub(crate) enum Group {
    /// Members use JoinGroup and SyncGroup. Groups that only have offsets are also of this type.
    Classic(ClassicGroup),
    /// Members use ConsumerGroupHeartbeat.
    Consumer(ConsumerGroup),
    /// Members use ShareGroupHeartbeat and share partitions.
    Share(ShareGroup),
    /// Members use StreamsGroupHeartbeat and run tasks.
    Streams(Box<StreamsGroup>),
}

/// The client that commits offsets, as described by the request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Committer<'a> {
    pub(crate) member_id: &'a MemberId,
    pub(crate) instance_id: Option<&'a InstanceId>,
    pub(crate) generation_id_or_member_epoch: i32,
    /// Whether the request version carries a member epoch, which consumer group members must send.
    pub(crate) supports_member_epochs: bool,
    pub(crate) is_transactional: bool,
    pub(crate) topics: &'a [OffsetCommitTopic],
}

impl Committer<'_> {
    /// Whether the commit is accepted from any client. That is so while the group is empty, and for
    /// transactional commits of old clients, which do not identify a member.
    pub(crate) fn needs_no_member(&self, is_group_empty: bool) -> bool {
        let is_anonymous = self.member_id.is_empty() && self.instance_id.is_none();
        self.generation_id_or_member_epoch < 0 && (is_group_empty || is_anonymous && self.is_transactional)
    }

    /// Checks the epoch of a member's commit (KIP-1251).
    ///
    /// A heartbeat can raise the member epoch while a commit is on its way. An older epoch is
    /// therefore valid if the member has owned each partition since that epoch. `assigned_in`
    /// returns the epoch in which the member received a partition that it still owns.
    pub(crate) fn check_assignment_epochs(
        &self,
        member_epoch: i32,
        assigned_in: impl Fn(&OffsetCommitTopic, i32) -> Option<i32>,
    ) -> Result<(), GroupError> {
        let requested = self.generation_id_or_member_epoch;
        let was_owned = |topic: &OffsetCommitTopic| {
            let mut epochs = topic.partitions.iter().map(|it| assigned_in(topic, it.partition));
            epochs.all(|epoch| epoch.is_some_and(|epoch| epoch <= requested))
        };
        if requested == member_epoch || requested < member_epoch && self.topics.iter().all(was_owned) {
            return Ok(());
        }
        Err(GroupError::StaleMemberEpoch { requested, current: member_epoch })
    }
}

macro_rules! delegate {
    ($self:ident, $group:ident => $result:expr) => {
        match $self {
            Group::Classic($group) => $result,
            Group::Consumer($group) => $result,
            Group::Share($group) => $result,
            Group::Streams($group) => $result,
        }
    };
}

impl Group {
    pub(crate) fn is_empty(&self) -> bool {
        delegate!(self, group => group.is_empty())
    }

    /// The number of members.
    pub(crate) fn size(&self) -> usize {
        delegate!(self, group => group.members.len())
    }

    /// Computes the group's memory usage from its current state, excluding its offsets.
    pub(crate) fn measure_memory(&self) -> usize {
        delegate!(self, group => group.measure_memory())
    }

    /// The memory of the group without its members and offsets.
    pub(crate) fn own_memory(&mut self) -> &mut Charge {
        delegate!(self, group => &mut group.memory)
    }

    /// The owner of one of the members, of a list of share partitions, or of a topology.
    pub(crate) fn owner_of_a_part(&self) -> Option<&Owner> {
        match self {
            Self::Classic(group) => group.members.values().next().map(|member| member.memory.owner()),
            Self::Consumer(group) => group.members.values().next().map(|member| &member.metadata.owner),
            Self::Share(group) => group.owner_of_a_part(),
            Self::Streams(group) => group.owner_of_a_part(),
        }
    }

    /// Whether the group can be removed from memory, disregarding its offsets.
    pub(crate) fn is_removable(&self) -> bool {
        delegate!(self, group => group.is_removable())
    }

    /// Whether the group has no members, no client is joining it, and it has no share partition
    /// state.
    pub(crate) fn is_abandoned(&self, topics: &Topics) -> bool {
        match self {
            Self::Classic(group) => group.is_abandoned(),
            Self::Consumer(group) => group.is_empty(),
            Self::Streams(group) => group.is_empty(),
            // The group is the only record of which share partitions have state. The state of a
            // deleted topic is deleted with the topic.
            Self::Share(group) => {
                let has_states = |topic: &SharedTopic| topics.has_records(topic.topic_id);
                group.is_empty() && !group.shared_topics().iter().any(has_states)
            }
        }
    }

    pub(crate) fn check_commit(&self, committer: Committer<'_>) -> Result<(), GroupError> {
        match self {
            Self::Classic(group) => group.check_commit(committer),
            Self::Consumer(group) => group.check_commit(committer),
            Self::Streams(group) => group.check_commit(committer),
            Self::Share(group) => group.check_offsets(),
        }
    }

    /// Validates an offset fetch. Classic groups accept any generation, as in Kafka, because not
    /// all clients handle an error.
    pub(crate) fn check_fetch(
        &self,
        member_id: Option<&MemberId>,
        member_epoch: i32,
    ) -> Result<(), GroupError> {
        match self {
            Self::Classic(_) => Ok(()),
            Self::Consumer(group) => group.check_fetch(member_id, member_epoch),
            Self::Streams(group) => group.check_fetch(member_id, member_epoch),
            Self::Share(group) => group.check_offsets(),
        }
    }

    /// Whether an administrator can delete offsets of topics that the group is not subscribed to.
    pub(crate) fn check_offset_delete(&self) -> Result<(), GroupError> {
        match self {
            Self::Classic(group) => group.check_offset_delete(),
            Self::Consumer(_) | Self::Streams(_) => Ok(()),
            Self::Share(group) => group.check_offsets(),
        }
    }

    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        delegate!(self, group => group.is_subscribed_to(topic))
    }

    pub(crate) fn retention_start(&self, topic: &str) -> RetentionStart {
        match self {
            Self::Classic(group) => group.retention_start(topic),
            Self::Consumer(group) => group.retention_start(topic),
            Self::Streams(group) => group.retention_start(topic),
            Self::Share(_) => RetentionStart::Commit,
        }
    }

    pub(crate) fn describe(&self, topics: &Topics, now: Now) -> GroupDescription {
        match self {
            Self::Classic(group) => group.describe(now),
            Self::Consumer(group) => group.describe(topics, now),
            Self::Share(group) => group.describe(now),
            Self::Streams(group) => group.describe(now),
        }
    }

    pub(crate) fn list(&self) -> ListedGroup {
        delegate!(self, group => group.list())
    }
}
