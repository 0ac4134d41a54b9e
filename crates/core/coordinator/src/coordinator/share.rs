//! Share group requests.

use common::Now;

use super::Coordinator;
use crate::{
    Decision, GroupError,
    api::{
        ChangeShareStates, ChangeShareStatesReply, ConvertToShareGroup, ConvertToShareGroupReply,
        DeleteConvertedOffsets, DeleteConvertedOffsetsReply, OffsetFetchTopic, ShareGroupDescribe,
        ShareGroupDescribeReply, ShareGroupHeartbeat, ShareGroupHeartbeatReply,
    },
    group::{Group, ShareGroup, check_share_heartbeat, memory_of_share_member},
    memory::CONSUMER_GROUP_BYTES,
    share_records::{ShareGroupChange, ShareRecord, SharedTopic},
};

impl Coordinator {
    pub(super) fn share_group_heartbeat(
        &mut self,
        decision: &mut Decision,
        request: &ShareGroupHeartbeat,
        now: Now,
    ) -> ShareGroupHeartbeatReply {
        check_share_heartbeat(request, &self.config)?;
        let group_id = &request.group_id;
        if request.member_epoch == 0 && !self.groups.contains_key(group_id) {
            self.check_memory_for_group(group_id)?;
            let max = self.config.memory_bytes_max;
            self.memory.check(CONSUMER_GROUP_BYTES + memory_of_share_member(request), max)?;
            let group = ShareGroup::new(group_id.clone(), now.unix_ms, self.memory.charge(0));
            self.groups.insert(group_id.clone(), Group::Share(group));
        }
        let reply = match self.group(decision, group_id, now) {
            Some((Group::Share(group), mut ctx)) => group.heartbeat(&mut ctx, request),
            Some((Group::Classic(_) | Group::Consumer(_) | Group::Streams(_), _)) => {
                Err(GroupError::GroupIdNotFound)
            }
            // This error makes the member rejoin. GROUP_ID_NOT_FOUND would be fatal to Java
            // consumers.
            None => Err(GroupError::UnknownMemberId),
        };
        self.remove_if_unused(group_id);
        reply
    }

    pub(super) fn change_share_states(
        &mut self,
        decision: &mut Decision,
        request: ChangeShareStates,
        now: Now,
    ) -> ChangeShareStatesReply {
        let ChangeShareStates { group_id, added, removed } = request;
        group_id.check()?;
        if !added.is_empty() {
            self.check_memory_for_states(&group_id, &added)?;
        }
        if !added.is_empty() && !self.groups.contains_key(&group_id) {
            let group = ShareGroup::new(group_id.clone(), now.unix_ms, self.memory.charge(0));
            self.groups.insert(group_id.clone(), Group::Share(group));
        }
        match self.group(decision, &group_id, now) {
            Some((Group::Share(group), mut ctx)) => group.change_states(&mut ctx, added, &removed),
            Some((Group::Classic(_) | Group::Consumer(_) | Group::Streams(_), _)) | None => {
                Err(GroupError::GroupIdNotFound)
            }
        }
    }

    pub(super) fn convert_to_share_group(
        &mut self,
        decision: &mut Decision,
        request: ConvertToShareGroup,
        now: Now,
    ) -> ConvertToShareGroupReply {
        let ConvertToShareGroup { group_id, topics } = request;
        group_id.check()?;
        self.check_memory_for_states(&group_id, &topics)?;
        let known = self.groups.get(&group_id);
        if !matches!(known, Some(Group::Share(_))) {
            if known.is_some_and(|group| !group.is_abandoned(&self.topics)) {
                return Err(GroupError::NonEmptyGroup);
            }
            // The committed offsets are kept until the share group's start offsets have been
            // stored.
            self.remove_group(decision, &group_id, now);
            let group = ShareGroup::new(group_id.clone(), now.unix_ms, self.memory.charge(0));
            self.groups.insert(group_id.clone(), Group::Share(group));
        }
        let partitions = |topic: &SharedTopic| OffsetFetchTopic {
            name: topic.name.clone(),
            partitions: topic.partitions.clone(),
        };
        let requested = topics.iter().map(partitions).collect();
        if let Some((Group::Share(group), mut ctx)) = self.group(decision, &group_id, now) {
            group.update_states(&mut ctx, topics, &[]);
            group.store_use(&mut ctx);
        }
        Ok(self.offsets.fetch(&self.topics, &group_id, Some(requested), false))
    }

    pub(super) fn delete_converted_offsets(
        &mut self,
        decision: &mut Decision,
        request: DeleteConvertedOffsets,
    ) -> DeleteConvertedOffsetsReply {
        let DeleteConvertedOffsets { group_id, topics } = request;
        if !matches!(self.groups.get(&group_id), Some(Group::Share(_))) {
            return Err(GroupError::GroupIdNotFound);
        }
        self.offsets.delete(decision, &group_id, topics, |_| false);
        Ok(())
    }

    pub(super) fn describe_share_group(&self, request: &ShareGroupDescribe) -> ShareGroupDescribeReply {
        match self.groups.get(&request.group_id) {
            Some(Group::Share(group)) => Ok(group.describe_share_group()),
            Some(Group::Classic(_) | Group::Consumer(_) | Group::Streams(_)) | None => {
                Err(GroupError::GroupIdNotFound)
            }
        }
    }

    pub(super) fn replay_share_group(&mut self, record: ShareRecord) {
        let ShareRecord { group_id, change } = record;
        let exists = matches!(self.groups.get(&group_id), Some(Group::Share(_)));
        if !exists && change.is_live() {
            let group = ShareGroup::new(group_id.clone(), -1, self.memory.charge(0));
            self.groups.insert(group_id.clone(), Group::Share(group));
        }
        let is_deletion = change == ShareGroupChange::Group(None);
        if let Some(Group::Share(group)) = self.groups.get_mut(&group_id) {
            group.apply(change);
            if is_deletion {
                self.groups.remove(&group_id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use common::{Offset, Token, TopicId, TopicName};
    use uuid::Uuid;

    use super::*;
    use crate::{
        CoordinatorConfig, GroupId, GroupType, Reply, Request, TopicInfo, Topics,
        api::{
            CollectGroupStats, DeleteGroup, ListGroups, OffsetCommit, OffsetCommitPartition,
            OffsetCommitTopic, OffsetFetch,
        },
    };

    const NOW: Now = Now { monotonic_ms: 0, unix_ms: 0, is_confirmed: true };

    /// The coordinator, and another one that only has its records.
    struct Coordinators(Coordinator, Coordinator);

    impl Coordinators {
        fn new() -> Self {
            let new = || Coordinator::new(CoordinatorConfig::default());
            Self(new(), new())
        }

        fn handle(&mut self, request: impl Into<Request>) -> Reply {
            let mut decision = self.0.handle(Token(0), request.into(), NOW);
            for record in decision.records {
                self.1.replay(record);
            }
            decision.replies.pop().unwrap().1
        }

        fn offsets(&mut self, group_id: &GroupId) -> [usize; 2] {
            let Self(one, other) = self;
            [one, other].map(|coordinator| coordinator.offsets.count(group_id))
        }
    }

    fn shared_topic() -> SharedTopic {
        let name = TopicName::new("t").unwrap();
        SharedTopic { topic_id: TopicId(Uuid::nil()), name, partitions: vec![0], added: Vec::new() }
    }

    #[test]
    fn a_group_whose_topics_are_deleted_expires() {
        let config = CoordinatorConfig::default();
        let at = |checks| Now { monotonic_ms: checks * config.offsets_retention_check_interval_ms, ..NOW };
        let topic_id = TopicId(Uuid::nil());
        let name = TopicName::new("t").unwrap();
        let mut topics = Topics::default();
        topics.insert(name.clone(), TopicInfo { id: topic_id, partitions: 1 });
        let mut coordinator = Coordinator::new(config.clone());
        coordinator.activate(Arc::new(topics), at(0));
        let topic = SharedTopic { topic_id, name, partitions: vec![0], added: Vec::new() };
        let convert = ConvertToShareGroup { group_id: "g".into(), topics: vec![topic] };
        coordinator.handle(Token(0), convert.into(), at(0));
        coordinator.tick(at(1));
        assert_eq!(coordinator.list_groups(&ListGroups::default()).len(), 1);
        coordinator.set_topics(Arc::default(), at(1));
        coordinator.tick(at(2));
        assert_eq!(coordinator.list_groups(&ListGroups::default()), []);
    }

    #[test]
    fn polls_and_resets_delay_the_end_of_an_unused_group_but_failovers_do_not() {
        let unused_since = |coordinator: &Coordinator| {
            let groups =
                coordinator.collect_group_stats(&CollectGroupStats { with_offsets: false, ids: None });
            groups.first().and_then(|group| group.unused_since_ms)
        };
        let poll = ConvertToShareGroup { group_id: "g".into(), topics: Vec::new() };
        let reset =
            ChangeShareStates { group_id: "g".into(), added: vec![shared_topic()], removed: Vec::new() };
        for request in [Request::from(poll), reset.into()] {
            let mut coordinators = Coordinators::new();
            coordinators.handle(ConvertToShareGroup { group_id: "g".into(), topics: vec![shared_topic()] });
            assert_eq!(unused_since(&coordinators.0), Some(0));
            let decision = coordinators.0.handle(Token(0), request, Now { unix_ms: 7_000, ..NOW });
            assert_eq!(unused_since(&coordinators.0), Some(7_000));
            decision.records.into_iter().for_each(|record| coordinators.1.replay_at(record, 7_000));
            coordinators.1.activate(Arc::default(), Now { unix_ms: 9_000, ..NOW });
            assert_eq!(unused_since(&coordinators.1), Some(7_000));
        }
    }

    #[test]
    fn a_deleted_group_that_never_had_members_does_not_return_after_a_failover() {
        let mut coordinators = Coordinators::new();
        let removed = vec![shared_topic().topic_id];
        coordinators.handle(ConvertToShareGroup { group_id: "g".into(), topics: vec![shared_topic()] });
        coordinators.handle(ChangeShareStates { group_id: "g".into(), added: Vec::new(), removed });
        coordinators.handle(DeleteGroup { group_id: "g".into() });
        assert_eq!(coordinators.0.list_groups(&ListGroups::default()), []);
        assert_eq!(coordinators.1.list_groups(&ListGroups::default()), []);
    }

    #[test]
    fn a_group_without_members_becomes_a_share_group_and_keeps_its_offsets_until_it_has_started() {
        let mut coordinators = Coordinators::new();
        let group_id = GroupId::from("g");
        let name = TopicName::new("t").unwrap();
        let partition = OffsetCommitPartition {
            partition: 1,
            offset: Offset(7),
            leader_epoch: -1,
            metadata: String::new(),
        };
        let topic = OffsetCommitTopic { name: name.clone(), topic_id: None, partitions: vec![partition] };
        coordinators.handle(OffsetCommit {
            group_id: group_id.clone(),
            member_id: "".into(),
            group_instance_id: None,
            generation_id_or_member_epoch: -1,
            supports_member_epochs: true,
            retention_time_ms: None,
            topics: vec![topic],
        });
        let topic = SharedTopic {
            topic_id: TopicId(Uuid::nil()),
            name: name.clone(),
            partitions: vec![0, 1],
            added: Vec::new(),
        };
        let convert = ConvertToShareGroup { group_id: group_id.clone(), topics: vec![topic] };
        for _ in 0..2 {
            let Reply::ConvertToShareGroup(Ok(topics)) = coordinators.handle(convert.clone()) else {
                panic!("the group is not converted")
            };
            let offsets =
                topics[0].partitions.iter().map(|it| it.result.clone().unwrap().map(|it| it.offset));
            assert_eq!(offsets.collect::<Vec<_>>(), [None, Some(Offset(7))]);
            assert_eq!(coordinators.offsets(&group_id), [1, 1]);
        }
        let fetch = OffsetFetch {
            group_id: group_id.clone(),
            member_id: None,
            member_epoch: -1,
            topics: None,
            require_stable: false,
        };
        assert!(
            matches!(coordinators.handle(fetch.clone()), Reply::OffsetFetch(Ok(kept)) if kept.len() == 1)
        );
        let topics = vec![OffsetFetchTopic { name, partitions: vec![0, 1] }];
        coordinators.handle(DeleteConvertedOffsets { group_id: group_id.clone(), topics });
        assert_eq!(coordinators.handle(fetch), Reply::OffsetFetch(Err(GroupError::GroupIdNotFound)));
        assert_eq!(coordinators.offsets(&group_id), [0, 0]);
        let Coordinators(one, other) = coordinators;
        for coordinator in [one, other] {
            let groups = coordinator.list_groups(&ListGroups::default());
            assert_eq!(groups.iter().map(|group| group.group_type).collect::<Vec<_>>(), [GroupType::Share]);
        }
    }
}
