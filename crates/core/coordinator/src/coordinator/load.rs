//! Loads a coordinator from its partition's records, and handles topic changes.

use std::sync::Arc;

use common::Now;

use super::Coordinator;
use crate::{
    Decision, GroupId, ProducerId, Record, Topics,
    group::{ClassicGroup, ConsumerGroup, Group},
    share_records::{ShareGroupChange, ShareRecord},
    timers::Timer,
};

/// How long consumer groups collect topic changes before they rebalance, in ms. Creating several
/// topics in quick succession then causes only one rebalance.
const TOPIC_CHANGES_DELAY_MS: i64 = 1_000;

impl Coordinator {
    /// Applies a log record while loading. Call this for all records outside of transactions, in
    /// log order. Do not replay the records of this coordinator's own decisions: they are already
    /// applied.
    pub fn replay(&mut self, record: Record) {
        match record {
            Record::OffsetCommit { group_id, topic, partition, value } => {
                self.ensure_group_of_offset(&group_id, value.as_ref().map(|value| value.commit_timestamp_ms));
                self.offsets.apply(group_id.clone(), topic, partition, value);
                self.remove_if_unused(&group_id);
            }
            Record::GroupMetadata { group_id, value: Some(value) } => {
                let group = ClassicGroup::from_value(group_id.clone(), value, &self.memory.pool);
                self.groups.insert(group_id, Group::Classic(group));
            }
            Record::GroupMetadata { group_id, value: None } => {
                if let Some(Group::Classic(_)) = self.groups.get(&group_id) {
                    self.replay_deletion(&group_id);
                }
            }
            record @ (Record::ConsumerGroupMetadata { .. }
            | Record::ConsumerGroupMemberMetadata { .. }
            | Record::ConsumerGroupTargetAssignmentMetadata { .. }
            | Record::ConsumerGroupTargetAssignmentMember { .. }
            | Record::ConsumerGroupCurrentMemberAssignment { .. }
            | Record::ConsumerGroupRegularExpression { .. }) => self.replay_consumer_group(record),
            Record::Share(record) => self.replay_share_group(record),
            Record::Streams(record) => self.replay_streams_group(record),
        }
    }

    /// Like [`replay`](Self::replay), for a record that was written at this Unix time in ms.
    ///
    /// The last record of a group without members shows since when it is unused. Without that time,
    /// each failover would restart the retention of the group.
    pub fn replay_at(&mut self, record: Record, written_unix_ms: i64) {
        let shows_use = !matches!(
            record,
            Record::OffsetCommit { .. }
                | Record::Share(ShareRecord { change: ShareGroupChange::States(_), .. })
        );
        let group_id = shows_use.then(|| record.group_id().clone());
        self.replay(record);
        match group_id.and_then(|id| self.groups.get_mut(&id)) {
            Some(Group::Consumer(group)) => group.since_unix_ms = written_unix_ms,
            Some(Group::Share(group)) => group.since_unix_ms = written_unix_ms,
            Some(Group::Streams(group)) => group.known_state.1 = written_unix_ms,
            // A classic group stores the time itself.
            Some(Group::Classic(_)) | None => {}
        }
    }

    fn replay_consumer_group(&mut self, record: Record) {
        let group_id = record.group_id().clone();
        let is_deletion = matches!(record, Record::ConsumerGroupMetadata { value: None, .. });
        let exists = matches!(self.groups.get(&group_id), Some(Group::Consumer(_)));
        if !exists && ConsumerGroup::is_live_record(&record) {
            let group = ConsumerGroup::new(group_id.clone(), -1, self.memory.charge(0));
            self.groups.insert(group_id.clone(), Group::Consumer(group));
        }
        if let Some(Group::Consumer(group)) = self.groups.get_mut(&group_id) {
            group.apply(record);
            if is_deletion {
                self.replay_deletion(&group_id);
            }
        }
    }

    /// Removes a group that was deleted. Its offsets may still belong to clients outside the group.
    pub(super) fn replay_deletion(&mut self, group_id: &GroupId) {
        if self.groups.remove(group_id).is_some() && self.offsets.has_group(group_id) {
            self.ensure_group(group_id, -1);
        }
    }

    /// Applies a record from a transactional batch while loading. Its offset becomes visible when
    /// the transaction commits.
    pub fn replay_transactional(&mut self, producer_id: ProducerId, record: Record) {
        match record {
            Record::OffsetCommit { group_id, topic, partition, value } => {
                self.ensure_group_of_offset(&group_id, value.as_ref().map(|value| value.commit_timestamp_ms));
                self.offsets.apply_transactional(producer_id, group_id.clone(), topic, partition, value);
                self.remove_if_unused(&group_id);
            }
            // Only offsets are written within transactions. Apply any other record immediately.
            other => self.replay(other),
        }
    }

    /// Ends a transaction. Call this for each marker, whether it is read during loading or written
    /// later.
    pub fn end_transaction(&mut self, producer_id: ProducerId, committed: bool) {
        let has_displaced = self.offsets.has_displaced(&self.topics, producer_id);
        for group_id in self.offsets.end_transaction(producer_id, committed) {
            self.remove_if_unused(&group_id);
        }
        if has_displaced || self.offsets.has_unretained() {
            self.timers.set(Timer::DisplacedOffsets, 0);
        }
    }

    fn ensure_group_of_offset(&mut self, group_id: &GroupId, committed_unix_ms: Option<i64>) {
        if let Some(unix_ms) = committed_unix_ms {
            self.ensure_group(group_id, unix_ms);
        }
    }

    /// Starts the coordinator after loading. Members get a full session timeout, and offsets of
    /// deleted topics are deleted.
    ///
    /// `topics` must be at least as recent as the metadata that made this broker the coordinator.
    pub fn activate(&mut self, topics: Arc<Topics>, now: Now) -> Decision {
        self.assign_owners();
        let group_ids: Vec<GroupId> = self.groups.keys().cloned().collect();
        let mut decision = self.set_topics(topics, now);
        for group_id in &group_ids {
            match self.group(&mut decision, group_id, now) {
                Some((Group::Classic(group), mut ctx)) => group.activate(&mut ctx),
                Some((Group::Consumer(group), mut ctx)) => group.activate(&mut ctx),
                Some((Group::Share(group), mut ctx)) => group.activate(&mut ctx),
                Some((Group::Streams(group), mut ctx)) => group.activate(&mut ctx),
                None => {}
            }
        }
        let interval_ms = self.config.offsets_retention_check_interval_ms;
        self.timers.set(Timer::Retention, now.monotonic_ms.saturating_add(interval_ms));
        decision
    }

    /// Updates the topics after topics were created, deleted or expanded. Offsets of deleted topics
    /// are deleted immediately. Consumer groups batch the changes that occur within one second.
    pub fn set_topics(&mut self, topics: Arc<Topics>, now: Now) -> Decision {
        let mut decision = Decision::default();
        let before = std::mem::replace(&mut self.topics, topics);
        self.topics_version += 1;
        self.restored.extend(before.restored_in(&self.topics).map(|id| (id, now.unix_ms)));
        self.restored.retain(|id, _| self.topics.name_of(*id).is_some());
        self.offsets.retain_committed(&mut decision, &self.topics);
        for group_id in self.offsets.delete_topics(&mut decision, &before, &self.topics) {
            self.remove_if_unused(&group_id);
        }
        let has_consumers = self.groups.values().any(|group| !matches!(group, Group::Classic(_)));
        if has_consumers && !self.timers.is_set(&Timer::Topics) {
            self.timers.set(Timer::Topics, now.monotonic_ms.saturating_add(TOPIC_CHANGES_DELAY_MS));
        }
        decision
    }

    /// Retains the offsets of ended transactions, and checks all others as after loading.
    pub(super) fn retain_displaced_offsets(&mut self, decision: &mut Decision) {
        self.offsets.retain_committed(decision, &self.topics);
        for group_id in self.offsets.delete_topics(decision, &Topics::default(), &self.topics) {
            self.remove_if_unused(&group_id);
        }
    }

    /// Computes new target assignments for the consumer groups whose topics have changed.
    pub(super) fn process_topic_changes(&mut self, decision: &mut Decision, now: Now) {
        let is_assigned = |group: &Group| !matches!(group, Group::Classic(_));
        let groups = self.groups.iter().filter(|(_, group)| is_assigned(group));
        let groups: Vec<GroupId> = groups.map(|(group_id, _)| group_id.clone()).collect();
        for group_id in groups {
            match self.group(decision, &group_id, now) {
                Some((Group::Consumer(group), mut ctx)) => {
                    group.topics_changed(&mut ctx);
                    group.track_state(now.unix_ms);
                }
                Some((Group::Share(group), mut ctx)) => group.topics_changed(&mut ctx),
                Some((Group::Streams(group), mut ctx)) => {
                    group.topics_changed(&mut ctx);
                    group.track_state(now.unix_ms);
                }
                Some((Group::Classic(_), _)) | None => {}
            }
        }
    }
}
