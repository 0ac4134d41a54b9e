//! Streams group requests, and the conversion of empty groups from and to the classic protocol.

use common::Now;

use super::Coordinator;
use crate::{
    Decision, GroupError, GroupId,
    api::{
        StreamsGroupDescribe, StreamsGroupDescribeReply, StreamsGroupHeartbeat, StreamsGroupHeartbeatReply,
        StreamsTopicsCreated, StreamsTopicsCreatedReply,
    },
    group::{Group, StreamsGroup, check_streams_heartbeat, dissolve, memory_of_streams_group},
    streams_records::{StreamsGroupChange, StreamsRecord},
};

impl Coordinator {
    pub(super) fn streams_group_heartbeat(
        &mut self,
        decision: &mut Decision,
        request: &StreamsGroupHeartbeat,
        now: Now,
    ) -> StreamsGroupHeartbeatReply {
        check_streams_heartbeat(request, &self.config)?;
        let group_id = &request.group_id;
        if request.member_epoch == 0 {
            self.ensure_streams_group(decision, request, now)?;
        }
        let reply = match self.group(decision, group_id, now) {
            Some((Group::Streams(group), mut ctx)) => group.heartbeat(&mut ctx, request),
            // This error makes the member join again. GROUP_ID_NOT_FOUND would end the application.
            _ => Err(GroupError::UnknownMemberId),
        };
        self.complete_step(decision, group_id, now);
        reply.map_err(|error| match error {
            GroupError::UnknownMemberId => GroupError::UnknownStreamsMember {
                group_id: group_id.clone(),
                member_id: request.member_id.clone(),
            },
            other => other,
        })
    }

    /// Makes sure that a streams group exists before a member joins. Replaces an empty classic
    /// group, whose offsets stay.
    fn ensure_streams_group(
        &mut self,
        decision: &mut Decision,
        request: &StreamsGroupHeartbeat,
        now: Now,
    ) -> Result<(), GroupError> {
        let group_id = &request.group_id;
        match self.groups.get(group_id) {
            Some(Group::Streams(_)) => return Ok(()),
            Some(Group::Classic(group)) if group.is_empty() => {}
            Some(_) => return Err(not_a_streams_group(group_id)),
            None => self.check_memory_for_group(group_id)?,
        }
        self.memory.check(memory_of_streams_group(request), self.config.memory_bytes_max)?;
        if let Some((Group::Classic(group), mut ctx)) = self.group(decision, group_id, now) {
            dissolve(&mut ctx, group);
        }
        self.insert_streams_group(group_id, now.unix_ms);
        Ok(())
    }

    fn insert_streams_group(&mut self, group_id: &GroupId, since_unix_ms: i64) {
        let group = StreamsGroup::new(group_id.clone(), since_unix_ms, self.memory.charge(0));
        self.groups.insert(group_id.clone(), Group::Streams(Box::new(group)));
    }

    pub(super) fn finish_streams_topics(
        &mut self,
        request: &StreamsTopicsCreated,
        now: Now,
    ) -> StreamsTopicsCreatedReply {
        let Some(Group::Streams(group)) = self.groups.get_mut(&request.group_id) else {
            return Err(GroupError::GroupIdNotFound);
        };
        group.finish_creation(request.error.as_deref(), now);
        Ok(())
    }

    pub(super) fn describe_streams_group(&self, request: &StreamsGroupDescribe) -> StreamsGroupDescribeReply {
        match self.groups.get(&request.group_id) {
            Some(Group::Streams(group)) => Ok(group.describe_streams_group()),
            Some(_) => Err(not_a_streams_group(&request.group_id)),
            None => Err(GroupError::GroupIdNotFound),
        }
    }

    pub(super) fn replay_streams_group(&mut self, record: StreamsRecord) {
        let StreamsRecord { group_id, change } = record;
        if change.is_live() && !matches!(self.groups.get(&group_id), Some(Group::Streams(_))) {
            self.insert_streams_group(&group_id, -1);
        }
        match self.groups.get_mut(&group_id) {
            Some(Group::Streams(_)) if change == StreamsGroupChange::Group(None) => {
                self.replay_deletion(&group_id);
            }
            Some(Group::Streams(group)) => group.apply(change),
            _ => {}
        }
    }
}

fn not_a_streams_group(group_id: &GroupId) -> GroupError {
    GroupError::NotAStreamsGroup { group_id: group_id.clone() }
}
