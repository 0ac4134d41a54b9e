//! ConsumerGroupHeartbeat requests, and the conversion of groups between the two protocols.

use common::Now;

use super::Coordinator;
use crate::{
    Decision, GroupError, GroupId,
    api::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatReply, TopicFilter, TopicSearch},
    context::Context,
    group::{
        ClassicGroup, ConsumerGroup, Group, can_downgrade, can_upgrade, check_heartbeat, complete_join,
        downgrade, streams_to_classic, upgrade,
    },
};

impl Coordinator {
    pub(super) fn consumer_group_heartbeat(
        &mut self,
        decision: &mut Decision,
        mut request: ConsumerGroupHeartbeat,
        now: Now,
    ) -> ConsumerGroupHeartbeatReply {
        complete_join(&mut request);
        check_heartbeat(&request, &self.config)?;
        if let Some((expression, filter)) = self.needed_search(&request, now) {
            let search = TopicSearch { heartbeat: request, expression, filter };
            return Err(GroupError::NeedsTopicSearch(Box::new(search)));
        }
        let group_id = request.group_id.clone();
        if request.member_epoch == 0 {
            self.check_memory_for_consumer(&request)?;
            self.ensure_consumer_group(decision, &group_id, now)?;
        }
        let reply = match self.group(decision, &group_id, now) {
            Some((Group::Consumer(group), mut ctx)) => group.heartbeat(&mut ctx, request),
            Some((Group::Classic(_) | Group::Share(_) | Group::Streams(_), _)) | None => {
                Err(GroupError::UnknownMemberId)
            }
        };
        self.complete_step(decision, &group_id, now);
        reply
    }

    /// Returns the regular expression that must be matched before a heartbeat, with its filter.
    fn needed_search(
        &self,
        request: &ConsumerGroupHeartbeat,
        now: Now,
    ) -> Option<(String, Option<TopicFilter>)> {
        let sent = request.subscribed_topic_regex.as_deref();
        if request.matches.is_some() || request.member_epoch < 0 || sent == Some("") {
            return None;
        }
        match self.groups.get(&request.group_id) {
            Some(Group::Consumer(group)) => group.needed_search(request, now),
            Some(Group::Classic(_) | Group::Share(_) | Group::Streams(_)) | None => {
                Some((sent?.to_owned(), request.visible_topics.clone()))
            }
        }
    }

    /// Makes sure that a consumer group exists before a consumer joins with ConsumerGroupHeartbeat.
    /// Converts a classic group if possible.
    fn ensure_consumer_group(
        &mut self,
        decision: &mut Decision,
        group_id: &GroupId,
        now: Now,
    ) -> Result<(), GroupError> {
        let group = match self.groups.remove(group_id) {
            Some(Group::Classic(group)) if !can_upgrade(&group, &self.config) => {
                self.groups.insert(group_id.clone(), Group::Classic(group));
                return Err(GroupError::GroupIdNotFound);
            }
            Some(Group::Classic(group)) => upgrade(&mut self.context(decision, now), group),
            Some(Group::Consumer(group)) => group,
            Some(other @ (Group::Share(_) | Group::Streams(_))) => {
                self.groups.insert(group_id.clone(), other);
                return Err(GroupError::GroupIdNotFound);
            }
            None => ConsumerGroup::new(group_id.clone(), now.unix_ms, self.memory.charge(0)),
        };
        self.groups.insert(group_id.clone(), Group::Consumer(group));
        Ok(())
    }

    /// Converts an empty consumer group or streams group to a classic group when a member joins
    /// with the classic protocol.
    pub(super) fn downgrade_if_empty(&mut self, decision: &mut Decision, group_id: &GroupId, now: Now) {
        if self
            .groups
            .get(group_id)
            .is_some_and(|group| matches!(group, Group::Consumer(_) | Group::Streams(_)) && group.is_empty())
        {
            self.downgrade_group(decision, group_id, now);
        }
    }

    /// Finishes handling a group's request or timer. A consumer group changes only through records.
    /// Most heartbeats write none, so they skip the checks that iterate over all members.
    pub(super) fn complete_step(&mut self, decision: &mut Decision, group_id: &GroupId, now: Now) {
        let mut group = self.groups.get_mut(group_id);
        if let Some(Group::Streams(group)) = &mut group {
            group.track_state(now.unix_ms);
        }
        if let Some(Group::Consumer(group)) = group
            && !decision.records.is_empty()
        {
            group.track_state(now.unix_ms);
            if can_downgrade(group, &self.config) {
                self.downgrade_group(decision, group_id, now);
            }
        }
        self.remove_if_unused(group_id);
    }

    fn downgrade_group(&mut self, decision: &mut Decision, group_id: &GroupId, now: Now) {
        let group = match self.groups.remove(group_id) {
            Some(Group::Consumer(group)) => downgrade(&mut self.context(decision, now), group),
            Some(Group::Streams(mut group)) => {
                streams_to_classic(&mut self.context(decision, now), &mut group)
            }
            Some(Group::Classic(group)) => group,
            Some(other @ Group::Share(_)) => {
                self.groups.insert(group_id.clone(), other);
                return;
            }
            None => ClassicGroup::new(group_id.clone(), now.unix_ms, self.memory.charge(0)),
        };
        self.groups.insert(group_id.clone(), Group::Classic(group));
    }

    fn context<'a>(&'a mut self, decision: &'a mut Decision, now: Now) -> Context<'a> {
        self.parts(decision, now).2
    }
}
