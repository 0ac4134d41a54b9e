//! ShareGroupHeartbeat: members join, receive their assignment and leave.

use std::collections::{BTreeMap, BTreeSet};

use common::{CollectTree, TopicId, pool::Owner};

use super::{
    assignor::{ShareMemberSpec, assign},
    group::ShareGroup,
};
use crate::{
    CoordinatorConfig, GroupError, MemberId, Topics,
    api::{MemberUpdate, ShareGroupHeartbeat, ShareGroupHeartbeatReply},
    context::Context,
    memory::of_share_member,
    share_records::{ShareGroupChange, ShareMemberMetadata, SharedTopic, SharedTopics},
    sizes,
    timers::Timer,
};

/// The member epoch that a member sends to leave the group.
const LEAVE_EPOCH: i32 = -1;

/// The maximum length of a member id, as in Kafka.
const MEMBER_ID_CHARS_MAX: usize = 36;

/// The heartbeat interval after the group changes, in ms. More changes often follow.
const BUSY_INTERVAL_MS: i32 = 200;

/// Checks the fields of a heartbeat that do not depend on the group.
pub(crate) fn check(request: &ShareGroupHeartbeat, config: &CoordinatorConfig) -> Result<(), GroupError> {
    let reject = |reason| Err(GroupError::InvalidRequest { reason });
    if request.group_id.is_empty() {
        return reject("the group id is empty");
    }
    request.group_id.check()?;
    let characters = request.member_id.as_str().chars().count();
    if characters == 0 || characters > MEMBER_ID_CHARS_MAX {
        return reject("the member id must have 1 to 36 characters");
    }
    if request.member_epoch < LEAVE_EPOCH {
        return reject("the member epoch must be at least -1");
    }
    if request.rack_id.as_deref().is_some_and(str::is_empty) {
        return reject("the rack id is empty");
    }
    if request.member_epoch == 0 && request.subscribed_topic_names.as_ref().is_none_or(Vec::is_empty) {
        return reject("a joining member must send its subscribed topic names");
    }
    config.check_record(sizes::of_share_member(request))
}

/// The memory that a new member sending this heartbeat would use.
pub(crate) fn memory_of(request: &ShareGroupHeartbeat) -> usize {
    of_share_member(&describe(ShareMemberMetadata::default(), request))
}

/// Returns the metadata of a member after a heartbeat.
fn describe(before: ShareMemberMetadata, request: &ShareGroupHeartbeat) -> ShareMemberMetadata {
    let names = request.subscribed_topic_names.as_ref().map(|names| {
        let names: BTreeSet<String> = names.iter().cloned().collect_tree();
        names.into_iter().collect()
    });
    ShareMemberMetadata {
        rack_id: request.rack_id.clone().or(before.rack_id),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        subscribed_topic_names: names.unwrap_or(before.subscribed_topic_names),
        owner: before.owner,
    }
}

impl ShareGroup {
    /// Handles a heartbeat that [`check`] has accepted.
    pub(crate) fn heartbeat(
        &mut self,
        ctx: &mut Context<'_>,
        request: &ShareGroupHeartbeat,
    ) -> ShareGroupHeartbeatReply {
        let member_id = &request.member_id;
        if request.member_epoch == LEAVE_EPOCH {
            return self.leave(ctx, member_id);
        }
        self.check_member(ctx, request)?;
        let known = self.members.get(member_id).map(|member| &member.metadata);
        let mut metadata = describe(known.cloned().unwrap_or_default(), request);
        if known != Some(&metadata) || !ctx.is_requester(&metadata.owner) {
            let before = known.map(|known| (&known.owner, of_share_member(known)));
            metadata.owner = ctx.claim_member(before, of_share_member(&metadata))?;
            let is_same_subscription =
                known.is_some_and(|known| known.subscribed_topic_names == metadata.subscribed_topic_names);
            if !is_same_subscription {
                // Other topics can have more partitions.
                ctx.check_memory(0)?;
                metadata.owner = ctx.memory.owner();
                self.assigned_partitions = None;
            }
            self.write(ctx, ShareGroupChange::Member(member_id.clone(), Some(metadata)));
            if !is_same_subscription {
                self.reassign(ctx);
            }
        }
        self.restart_session(ctx, member_id);
        let current_epoch = self.members.get(member_id).map_or(0, |member| member.epoch);
        let has_changed = current_epoch != self.epoch || request.member_epoch == 0;
        if has_changed {
            // The response may be lost, so the epoch that the member currently knows must stay
            // valid.
            self.write_current(ctx, member_id, request.member_epoch);
        }
        let is_outdated = request.member_epoch != self.epoch;
        let is_complete = is_outdated || request.subscribed_topic_names.is_some();
        let member = self.members.get(member_id).ok_or(GroupError::UnknownMemberId)?;
        Ok(MemberUpdate {
            member_id: member_id.clone(),
            member_epoch: member.epoch,
            heartbeat_interval_ms: self.interval_ms(ctx),
            assignment: is_complete.then(|| member.assigned.to_wire()),
        })
    }

    /// Checks that the member can join, or that it has a valid epoch.
    fn check_member(&self, ctx: &Context<'_>, request: &ShareGroupHeartbeat) -> Result<(), GroupError> {
        let known = self.members.get(&request.member_id);
        if request.member_epoch == 0 {
            let max = ctx.config.group_share_max_size;
            let has_room = known.is_some() || self.members.len() < max;
            return if has_room { Ok(()) } else { Err(GroupError::GroupMaxSizeReached { max }) };
        }
        let member = known.ok_or(GroupError::UnknownMemberId)?;
        ctx.check_member_owner(&member.metadata.owner)?;
        let requested = request.member_epoch;
        let current = member.epoch;
        let is_valid = requested == current || requested == member.previous_epoch;
        if is_valid { Ok(()) } else { Err(GroupError::FencedMemberEpoch { requested, current }) }
    }

    fn leave(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) -> ShareGroupHeartbeatReply {
        if !self.members.contains_key(member_id) {
            return Err(GroupError::UnknownMemberId);
        }
        self.remove(ctx, std::slice::from_ref(member_id));
        Ok(MemberUpdate {
            member_id: member_id.clone(),
            member_epoch: LEAVE_EPOCH,
            heartbeat_interval_ms: 0,
            assignment: None,
        })
    }

    fn remove(&mut self, ctx: &mut Context<'_>, member_ids: &[MemberId]) {
        for member_id in member_ids {
            ctx.timers.cancel(Timer::Session(self.id.clone(), member_id.clone()));
            self.write_member_tombstones(ctx, member_id);
        }
        self.reassign(ctx);
        if self.is_empty() {
            self.since_unix_ms = ctx.now.unix_ms;
        }
    }

    /// Removes all members whose sessions have ended.
    pub(crate) fn session_timed_out(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) {
        if !self.members.contains_key(member_id) {
            return;
        }
        let has_ended = |id: &&MemberId| {
            let session = Timer::Session(self.id.clone(), (*id).clone());
            *id == member_id || ctx.timers.is_due(&session, ctx.now.monotonic_ms)
        };
        let gone: Vec<MemberId> = self.members.keys().filter(has_ended).cloned().collect();
        self.remove(ctx, &gone);
    }

    /// Gives all members a full session timeout after the group is loaded.
    pub(crate) fn activate(&mut self, ctx: &mut Context<'_>) {
        self.since_unix_ms = ctx.loaded_state_since(self.is_empty(), self.since_unix_ms);
        self.assigned_partitions = Some(self.targets.values().map(|target| target.iter().count()).sum());
        let members: Vec<MemberId> = self.members.keys().cloned().collect();
        for member_id in &members {
            self.restart_session(ctx, member_id);
        }
    }

    fn restart_session(&self, ctx: &mut Context<'_>, member_id: &MemberId) {
        let (timeout_ms, _) = ctx.config.share_intervals_ms(&self.id);
        ctx.restart_session(&self.id, member_id, timeout_ms);
    }

    fn interval_ms(&self, ctx: &Context<'_>) -> i32 {
        let (_, interval_ms) = ctx.config.share_intervals_ms(&self.id);
        let age_ms = self.raised_ms.map(|raised_ms| ctx.now.monotonic_ms.saturating_sub(raised_ms));
        let has_changed = age_ms.is_some_and(|age_ms| age_ms < i64::from(interval_ms));
        if has_changed { BUSY_INTERVAL_MS.min(interval_ms) } else { interval_ms }
    }

    /// Recomputes the assignments if the group's topics have changed.
    pub(crate) fn topics_changed(&mut self, ctx: &mut Context<'_>) {
        let is_outdated = self
            .members
            .keys()
            .zip(self.compute(ctx.topics))
            .any(|(member_id, target)| self.targets.get(member_id) != Some(&target));
        if is_outdated {
            self.reassign(ctx);
        }
    }

    fn compute(&self, topics: &Topics) -> Vec<crate::assignment::Assignment> {
        let empty = crate::assignment::Assignment::none();
        let specs = self.members.iter().map(|(member_id, member)| {
            let known = member.metadata.subscribed_topic_names.iter().filter_map(|name| topics.get(name));
            let subscribed =
                known.flat_map(|topic| (0..topic.partitions).map(move |index| (topic.id, index)));
            let current = self.targets.get(member_id).unwrap_or(&empty);
            ShareMemberSpec { subscribed: subscribed.collect_tree(), current }
        });
        assign(&specs.collect::<Vec<_>>())
    }

    /// Increments the epoch and computes the assignments of all members.
    fn reassign(&mut self, ctx: &mut Context<'_>) {
        let targets = self.compute(ctx.topics);
        let partitions = targets.iter().map(|target| target.iter().count()).sum();
        let owners = self.members.values().map(|member| &member.metadata.owner);
        if self.assigned_partitions.is_some_and(|before| partitions > before) && ctx.defers_growth(owners) {
            return;
        }
        self.assigned_partitions = Some(partitions);
        let epoch = self.epoch.saturating_add(1);
        self.write_epoch(ctx, epoch);
        self.raised_ms = Some(ctx.now.monotonic_ms);
        let members: Vec<MemberId> = self.members.keys().cloned().collect();
        for (member_id, target) in members.into_iter().zip(targets) {
            if self.targets.get(&member_id) != Some(&target) {
                self.write(ctx, ShareGroupChange::Target(member_id, Some(target.to_wire())));
            }
        }
        self.write(ctx, ShareGroupChange::TargetEpoch(Some(epoch)));
        self.store_states(ctx);
    }

    /// Applies an administrator's change to the list of partitions that may have state.
    pub(crate) fn change_states(
        &mut self,
        ctx: &mut Context<'_>,
        added: Vec<SharedTopic>,
        removed: &[TopicId],
    ) -> Result<(), GroupError> {
        if !self.is_empty() {
            return Err(GroupError::NonEmptyGroup);
        }
        self.update_states(ctx, added, removed);
        self.store_use(ctx);
        Ok(())
    }

    /// Adds partitions to the list of those that may have state, and removes topics from it.
    pub(crate) fn update_states(
        &mut self,
        ctx: &mut Context<'_>,
        added: Vec<SharedTopic>,
        removed: &[TopicId],
    ) {
        self.used_unix_ms = ctx.now.unix_ms;
        let owner = match ctx.memory.owner() {
            _ if added.iter().all(|topic| self.has_states_of(topic)) => self.states_owner.clone(),
            // A timer has found new partitions.
            Owner::Cluster => self.owner_of_a_part().cloned().unwrap_or_default(),
            requester => requester,
        };
        let mut topics: BTreeMap<TopicId, SharedTopic> =
            self.states.iter().map(|topic| (topic.topic_id, topic.clone())).collect_tree();
        for topic in added {
            let SharedTopic { topic_id, name, partitions, .. } = topic;
            let none = SharedTopic { topic_id, name, partitions: Vec::new(), added: Vec::new() };
            topics.entry(topic_id).or_insert(none).extend(&partitions);
        }
        topics.retain(|topic_id, _| !removed.contains(topic_id));
        let topics: Vec<SharedTopic> = topics.into_values().collect();
        if topics != self.states {
            self.write(ctx, ShareGroupChange::States(Some(SharedTopics { topics, owner })));
        }
    }

    /// Stores which partitions may have state, so that administrators can list and delete that
    /// state.
    fn store_states(&mut self, ctx: &mut Context<'_>) {
        let mut assigned: BTreeMap<TopicId, BTreeSet<i32>> = BTreeMap::new();
        for (topic_id, partition) in self.targets.values().flat_map(|target| target.iter()) {
            assigned.entry(topic_id).or_default().insert(partition);
        }
        let topics = assigned.into_iter().filter_map(|(topic_id, partitions)| {
            let name = ctx.topics.name_of(topic_id)?.clone();
            let partitions = partitions.into_iter().collect();
            Some(SharedTopic { topic_id, name, partitions, added: Vec::new() })
        });
        let topics: Vec<SharedTopic> = topics.collect();
        // The states of deleted topics are deleted with their records.
        let known = self.states.iter().map(|topic| topic.topic_id);
        let deleted: Vec<TopicId> = known.filter(|id| !ctx.topics.has_records(*id)).collect();
        self.update_states(ctx, topics, &deleted);
    }
}
