//! ConsumerGroupHeartbeat: members join, report their partitions and receive their assignment.

use super::{
    assignor::Assignor,
    group::ConsumerGroup,
    member::{CurrentAssignment, Member, no_metadata},
};
use crate::{
    CoordinatorConfig, GroupError, MemberId,
    api::{ConsumerGroupHeartbeat, ConsumerGroupHeartbeatReply, MemberUpdate},
    assignment::Assignment,
    context::Context,
    group::members::{GroupActivity, LEAVE_EPOCH, TEMPORARY_LEAVE_EPOCH},
    memory::of_consumer_metadata,
    records::ConsumerGroupMemberMetadataValue,
    sizes,
};

/// The default of `max.poll.interval.ms`, which clients send as their rebalance timeout.
const DEFAULT_REBALANCE_TIMEOUT_MS: i32 = 300_000;

/// Adds the missing fields to a join that contains only a subscription.
///
/// librdkafka 2.12 sends such a join if it subscribes again right after it has left during a
/// rebalance. Kafka refuses it, which ends the consumer. Short rebalances make this case common.
pub(crate) fn complete_join(request: &mut ConsumerGroupHeartbeat) {
    let is_rejoining = request.member_epoch == 0 && !request.member_id.is_empty();
    if is_rejoining && request.rebalance_timeout_ms.is_none() && request.topic_partitions.is_none() {
        request.rebalance_timeout_ms = Some(DEFAULT_REBALANCE_TIMEOUT_MS);
        request.topic_partitions = Some(Vec::new());
    }
}

/// Checks the fields of a heartbeat that do not depend on the group. This happens before a classic
/// group is converted, so an invalid heartbeat does not convert it.
pub(crate) fn check(request: &ConsumerGroupHeartbeat, config: &CoordinatorConfig) -> Result<(), GroupError> {
    let reject = |reason| Err(GroupError::InvalidRequest { reason });
    let is_empty = |id: Option<&str>| id.is_some_and(str::is_empty);
    if request.group_id.is_empty() {
        return reject("the group id is empty");
    }
    request.group_id.check()?;
    config.check_record(sizes::of_consumer(request))?;
    if is_empty(request.instance_id.as_ref().map(crate::InstanceId::as_str)) {
        return reject("the instance id is empty");
    }
    if is_empty(request.rack_id.as_deref()) {
        return reject("the rack id is empty");
    }
    match request.member_epoch {
        0 => check_join(request)?,
        TEMPORARY_LEAVE_EPOCH if request.instance_id.is_none() => {
            return reject("member epoch -2 requires an instance id");
        }
        LEAVE_EPOCH | TEMPORARY_LEAVE_EPOCH | 1.. if request.member_id.is_empty() => {
            return reject("the member id is empty");
        }
        LEAVE_EPOCH | TEMPORARY_LEAVE_EPOCH | 1.. => {}
        _ => return reject("the member epoch must be at least -2"),
    }
    if let Some(name) = &request.server_assignor
        && Assignor::parse(name).is_none()
    {
        return Err(GroupError::UnsupportedAssignor { name: name.clone() });
    }
    Ok(())
}

fn check_join(request: &ConsumerGroupHeartbeat) -> Result<(), GroupError> {
    let reject = |reason| Err(GroupError::InvalidRequest { reason });
    if request.rebalance_timeout_ms.is_none() {
        return reject("a joining member must send its rebalance timeout");
    }
    if request.topic_partitions.as_ref().is_none_or(|partitions| !partitions.is_empty()) {
        return reject("a joining member must send an empty list of partitions");
    }
    if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() {
        return reject("a joining member must send its subscription");
    }
    Ok(())
}

impl ConsumerGroup {
    /// Handles a heartbeat that [`check`] has accepted.
    pub(crate) fn heartbeat(
        &mut self,
        ctx: &mut Context<'_>,
        request: ConsumerGroupHeartbeat,
    ) -> ConsumerGroupHeartbeatReply {
        if request.member_epoch < 0 {
            return self.leave_by_heartbeat(ctx, &request);
        }
        let member_id = if request.member_id.is_empty() {
            request.fresh_id.to_string().into()
        } else {
            request.member_id.clone()
        };
        let owned = request.topic_partitions.as_deref().map(Assignment::from);
        self.find_or_add(ctx, &request, &member_id, owned.as_ref())?;
        if request.member_epoch == 0 {
            ctx.departures.note_join(&self.id, &member_id, ctx.now);
        }
        // Counting the preferences visits all members, so it is done only if one of them changes.
        let is_new_preference = self.members.get(&member_id).is_some_and(|member| {
            request.server_assignor.is_some() && request.server_assignor != member.metadata.server_assignor
        });
        let assignor = is_new_preference.then(|| self.preferred_assignor());
        let is_takeover = request.member_epoch == 0
            && self.members.get(&member_id).is_some_and(|member| !ctx.is_requester(&member.metadata.owner));
        let is_new_subscription = self.update(ctx, &member_id, |metadata| {
            if is_takeover {
                // A join can omit one of the two.
                metadata.subscribed_topic_names.clear();
                metadata.subscribed_topic_regex = None;
            }
            describe(metadata, &request);
        })?;
        let is_new_assignor = assignor.is_some_and(|before| before != self.preferred_assignor());
        let has_new_matches = request.matches.is_some_and(|it| self.store_matches(ctx, &member_id, *it));
        if is_new_subscription || is_new_assignor || has_new_matches || self.needs_new_target {
            self.members_changed(ctx);
        }
        let is_new_assignment = self.reconcile(ctx, &member_id, owned.as_ref());
        self.restart_session(ctx, &member_id);
        let is_complete = request.member_epoch == 0
            || request.rebalance_timeout_ms.is_some()
                && (request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some())
                && request.topic_partitions.is_some();
        let members = self.members.len();
        let Member { current, delivery, .. } =
            self.members.get_mut(&member_id).ok_or(GroupError::UnknownMemberId)?;
        let is_due = delivery.advance(ctx.now, is_new_assignment, owned.as_ref() == Some(&current.assigned));
        let is_waiting = !current.is_reconciled_to(self.assignment_epoch);
        let heartbeat_interval_ms = GroupActivity { members, raised_ms: self.raised_ms, is_waiting }
            .heartbeat_interval_ms(ctx, ctx.config.consumer_heartbeat_interval_ms(&self.id));
        let assignment = (is_complete || is_due).then(|| current.assigned.to_wire());
        Ok(MemberUpdate { member_id, member_epoch: current.epoch, heartbeat_interval_ms, assignment })
    }

    /// Adds or finds the member. A static member that returns replaces its previous incarnation.
    fn find_or_add(
        &mut self,
        ctx: &mut Context<'_>,
        request: &ConsumerGroupHeartbeat,
        member_id: &MemberId,
        owned: Option<&Assignment>,
    ) -> Result<(), GroupError> {
        if request.member_epoch > 0 {
            let member = self.member(member_id, request.instance_id.as_ref())?;
            ctx.check_member_owner(&member.metadata.owner)?;
            return check_epoch(&member.current, request.member_epoch, owned);
        }
        let former = request.instance_id.as_ref().and_then(|id| self.static_members.get(id)).cloned();
        match former {
            // A fenced member joins again with the same id and without partitions.
            Some(former) if former == *member_id => Ok(()),
            Some(former) => {
                let has_left = self.members.get(&former).is_some_and(|member| {
                    member.is_classic() || member.current.epoch == TEMPORARY_LEAVE_EPOCH
                });
                if !has_left {
                    return Err(GroupError::UnreleasedInstanceId);
                }
                self.replace(ctx, &former, member_id);
                Ok(())
            }
            None => self.check_room(member_id, ctx.config.group_consumer_max_size),
        }
    }

    pub(super) fn check_room(&self, member_id: &MemberId, max: usize) -> Result<(), GroupError> {
        if self.members.contains_key(member_id) || self.members.len() < max {
            return Ok(());
        }
        Err(GroupError::GroupMaxSizeReached { max })
    }

    /// Moves everything from the former member to its replacement, which has yet to receive the
    /// assignment.
    pub(super) fn replace(&mut self, ctx: &mut Context<'_>, former: &MemberId, member_id: &MemberId) {
        let Some(Member { metadata, current, .. }) = self.members.get(former).cloned() else { return };
        let target = self.target(former);
        ctx.cancel_member_timers(&self.id, former);
        self.write_member_tombstones(ctx, former);
        self.write_metadata(ctx, member_id, metadata);
        self.write_target(ctx, member_id, &target);
        let current = CurrentAssignment { epoch: 0, previous_epoch: 0, ..current }.with_epochs(|_| 0);
        self.write_current(ctx, member_id, &current);
    }

    /// Updates the metadata of a member. Returns whether the member is new or its subscription has
    /// changed. Both cases require free memory, because a different subscription can match more
    /// topics.
    pub(super) fn update(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        describe: impl Fn(&mut ConsumerGroupMemberMetadataValue),
    ) -> Result<bool, GroupError> {
        let known = self.members.get(member_id).map(|member| &member.metadata);
        let mut metadata = known.cloned().unwrap_or_else(no_metadata);
        describe(&mut metadata);
        if known == Some(&metadata) && ctx.is_requester(&metadata.owner) {
            return Ok(false);
        }
        let is_same_subscription = known.is_some_and(|known| {
            known.subscribed_topic_names == metadata.subscribed_topic_names
                && known.subscribed_topic_regex == metadata.subscribed_topic_regex
        });
        let before = known.map(|known| (&known.owner, of_consumer_metadata(known)));
        metadata.owner = ctx.claim_member(before, of_consumer_metadata(&metadata))?;
        if !is_same_subscription {
            ctx.check_memory(0)?;
            metadata.owner = ctx.memory.owner();
            self.assigned_partitions = None;
        }
        self.write_metadata(ctx, member_id, metadata);
        Ok(!is_same_subscription)
    }
}

/// The memory that a new member sending this heartbeat would use.
pub(crate) fn memory_of_consumer(request: &ConsumerGroupHeartbeat) -> usize {
    let mut metadata = no_metadata();
    describe(&mut metadata, request);
    of_consumer_metadata(&metadata)
}

fn describe(metadata: &mut ConsumerGroupMemberMetadataValue, request: &ConsumerGroupHeartbeat) {
    metadata.instance_id.clone_from(&request.instance_id.clone().or_else(|| metadata.instance_id.clone()));
    if request.rack_id.is_some() {
        metadata.rack_id.clone_from(&request.rack_id);
    }
    if let Some(timeout_ms) = request.rebalance_timeout_ms {
        metadata.rebalance_timeout_ms = timeout_ms;
    }
    if let Some(names) = &request.subscribed_topic_names {
        metadata.subscribed_topic_names = distinct(names.clone());
    }
    if let Some(expression) = &request.subscribed_topic_regex {
        metadata.subscribed_topic_regex =
            Some(expression.clone()).filter(|expression| !expression.is_empty());
    }
    if request.server_assignor.is_some() {
        metadata.server_assignor.clone_from(&request.server_assignor);
    }
    metadata.client_id.clone_from(&request.client_id);
    metadata.client_host.clone_from(&request.client_host);
    metadata.classic_member_metadata = None;
}

/// Sorts names and removes duplicates.
pub(super) fn distinct(mut names: Vec<String>) -> Vec<String> {
    names.sort_unstable();
    names.dedup();
    names
}

fn check_epoch(
    current: &CurrentAssignment,
    requested: i32,
    owned: Option<&Assignment>,
) -> Result<(), GroupError> {
    if current
        .epochs()
        .accepts(requested, || owned.is_some_and(|owned| owned.is_subset_of(&current.assigned)))
    {
        return Ok(());
    }
    Err(GroupError::FencedMemberEpoch { requested, current: current.epoch })
}
