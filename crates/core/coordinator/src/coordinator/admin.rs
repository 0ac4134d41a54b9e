//! Administrative requests: describe, list and delete groups, and collect statistics.

use common::Now;

use super::Coordinator;
use crate::{
    Decision, GroupError, GroupId, MemberId,
    api::{
        CollectGroupStats, CollectGroupStatsReply, ConsumerGroupDescribe, ConsumerGroupDescribeReply,
        DeleteGroup, DeleteGroupReply, DescribeGroup, DescribeGroupReply, GroupStats, ListGroups,
        ListGroupsReply,
    },
    group::Group,
    timers::Timer,
};

impl Coordinator {
    pub(super) fn describe_group(&self, request: &DescribeGroup, now: Now) -> DescribeGroupReply {
        let group = self.groups.get(&request.group_id).ok_or(GroupError::GroupIdNotFound)?;
        Ok(group.describe(&self.topics, now))
    }

    /// Only classic members choose their session timeout, which can be half an hour.
    pub(super) fn silences(&self, group_id: &GroupId, now: Now) -> Vec<(MemberId, i64, i32)> {
        let Some(Group::Classic(group)) = self.groups.get(group_id) else { return Vec::new() };
        let silences = group.session_timeouts().filter_map(|(id, timeout_ms)| {
            let deadline_ms = self.timers.deadline(&Timer::Session(group_id.clone(), id.clone()))?;
            Some((id.clone(), now.monotonic_ms - (deadline_ms - i64::from(timeout_ms)), timeout_ms))
        });
        silences.collect()
    }

    pub(super) fn describe_consumer_group(
        &self,
        request: &ConsumerGroupDescribe,
    ) -> ConsumerGroupDescribeReply {
        match self.groups.get(&request.group_id) {
            Some(Group::Consumer(group)) => Ok(group.describe_consumer_group()),
            Some(Group::Classic(_) | Group::Share(_) | Group::Streams(_)) | None => {
                Err(GroupError::GroupIdNotFound)
            }
        }
    }

    pub(super) fn list_groups(&self, request: &ListGroups) -> ListGroupsReply {
        let listed = self.groups.values().map(Group::list).filter(|group| {
            (request.states.is_empty() || request.states.contains(&group.state))
                && (request.types.is_empty() || request.types.contains(&group.group_type))
        });
        listed.collect()
    }

    pub(super) fn collect_group_stats(&self, request: &CollectGroupStats) -> CollectGroupStatsReply {
        let requested =
            self.groups.iter().filter(|(id, _)| request.ids.as_ref().is_none_or(|ids| ids.contains(*id)));
        let groups = requested.map(|(group_id, group)| GroupStats {
            group_id: group_id.clone(),
            members: group.size(),
            offsets: if request.with_offsets { self.offsets.list(group_id) } else { Vec::new() },
            shared: match group {
                Group::Share(group) => group.shared_topics().to_vec(),
                Group::Classic(_) | Group::Consumer(_) | Group::Streams(_) => Vec::new(),
            },
            unused_since_ms: match group {
                Group::Share(group) => group.unused_since_ms(),
                Group::Classic(_) | Group::Consumer(_) | Group::Streams(_) => None,
            },
            skipped_at_ms: request.with_offsets.then(|| self.offsets.last_skip_ms(group_id)).flatten(),
            streams_state: if let Group::Streams(group) = group { Some(group.state()) } else { None },
        });
        groups.collect()
    }

    pub(super) fn delete_group(
        &mut self,
        decision: &mut Decision,
        request: &DeleteGroup,
        now: Now,
    ) -> DeleteGroupReply {
        let group_id = &request.group_id;
        let group = self.groups.get(group_id).ok_or(GroupError::GroupIdNotFound)?;
        if !group.is_empty() {
            return Err(GroupError::NonEmptyGroup);
        }
        self.offsets.delete_group(decision, group_id);
        self.remove_group(decision, group_id, now);
        Ok(())
    }
}
