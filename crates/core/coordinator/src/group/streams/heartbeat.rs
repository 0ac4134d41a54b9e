//! StreamsGroupHeartbeat: members join, report their tasks and receive their assignment.

use std::sync::Arc;

use super::{
    assignor::MemberTasks,
    group::{Delay, StreamsGroup},
    member::{Member, described},
    memory::of_metadata,
    tasks::CurrentTasks,
    topology::{TopicProblem, Topology},
};
use crate::{
    GroupError, MemberId,
    api::{
        StatusCode, StreamsGroupHeartbeat, StreamsGroupHeartbeatReply, StreamsMemberUpdate, StreamsStatus,
    },
    context::Context,
    group::members::{GroupActivity, TEMPORARY_LEAVE_EPOCH},
    streams_records::{StreamsGroupChange, StreamsMemberMetadata, StreamsTopology},
    timers::Timer,
};

impl StreamsGroup {
    /// Handles a heartbeat that [`check`](super::check::check) has accepted.
    pub(crate) fn heartbeat(
        &mut self,
        ctx: &mut Context<'_>,
        request: &StreamsGroupHeartbeat,
    ) -> StreamsGroupHeartbeatReply {
        if request.member_epoch < 0 {
            return self.leave(ctx, request);
        }
        let member_id = &request.member_id;
        let owned = match (&request.active_tasks, &request.standby_tasks, &request.warmup_tasks) {
            (Some(active), Some(standby), Some(warmup)) => {
                Some(MemberTasks::from_lists(active, standby, warmup))
            }
            _ => None,
        };
        let has_changed = match &request.topology {
            Some(topology) => self.join(ctx, request, topology)?,
            None => self.renew(ctx, request, owned.as_ref())?,
        };
        self.store_offsets(ctx, request);
        self.note_shutdown(ctx, request);
        self.update_epoch(ctx, has_changed);
        self.assign_if_due(ctx);
        if request.member_epoch == 0 {
            ctx.departures.note_join(&self.id, member_id, ctx.now);
        }
        let is_new = self.reconcile(ctx, member_id, owned.as_ref()) || request.member_epoch == 0;
        self.restart_session(ctx, member_id);
        self.reply(ctx, request, owned.as_ref(), is_new)
    }

    /// Adds a member, which has no tasks even if the group knows its id. A static member takes over
    /// the target of its previous incarnation. Returns whether a new assignment is needed.
    fn join(
        &mut self,
        ctx: &mut Context<'_>,
        request: &StreamsGroupHeartbeat,
        topology: &Arc<Topology>,
    ) -> Result<bool, GroupError> {
        let member_id = &request.member_id;
        self.check_topology(topology)?;
        let former_id = self.former_incarnation(request)?;
        let known = self.members.get(former_id.as_ref().unwrap_or(member_id));
        let max = ctx.config.streams.max_size;
        if known.is_none() && self.members.len() >= max {
            return Err(GroupError::GroupMaxSizeReached { max });
        }
        let metadata = claim(ctx, known, described(StreamsMemberMetadata::default(), request))?;
        let has_changed = known.is_none_or(|known| affects_assignment(&known.metadata, &metadata))
            || former_id.is_some() && self.members.contains_key(member_id);
        let inherited = former_id.zip(known.map(|former| former.target.to_lists()));

        if self.topology.is_none() {
            let stored = StreamsTopology { topology: Arc::clone(topology), owner: ctx.memory.owner() };
            self.write(ctx, StreamsGroupChange::Topology(Some(stored)));
        }
        if self.is_empty() {
            self.start_initial_delay(ctx);
        }
        if let Some((former_id, _)) = &inherited {
            self.write_member_tombstones(ctx, former_id);
        }
        self.write_metadata(ctx, member_id, metadata);
        if let Some((_, target)) = inherited {
            self.write(ctx, StreamsGroupChange::Target(member_id.clone(), Some(target)));
        }
        self.write_current(ctx, member_id, &CurrentTasks::default());
        Ok(has_changed)
    }

    /// A member with an older topology can join, and gets a status.
    fn check_topology(&self, sent: &Topology) -> Result<(), GroupError> {
        match self.topology.as_ref().map(|stored| &stored.topology) {
            Some(known) if sent.epoch >= known.epoch && !known.is_same_as(sent) => {
                let reason = "Topology updates are not supported yet. Stop the application and delete its \
                              group, or use another `application.id`.";
                Err(GroupError::InvalidStreamsRequest { reason: reason.to_owned() })
            }
            _ => Ok(()),
        }
    }

    /// Returns the member that a joining static member replaces.
    fn former_incarnation(&self, request: &StreamsGroupHeartbeat) -> Result<Option<MemberId>, GroupError> {
        let former_id = request.instance_id.as_ref().and_then(|id| self.static_members.get(id));
        let Some(former_id) = former_id.filter(|id| **id != request.member_id) else { return Ok(None) };
        if self.member(former_id, None)?.current.epochs.current != TEMPORARY_LEAVE_EPOCH {
            return Err(GroupError::UnreleasedInstanceId);
        }
        Ok(Some(former_id.clone()))
    }

    /// Checks the heartbeat of a known member and updates its metadata. Returns whether a new
    /// assignment is needed.
    fn renew(
        &mut self,
        ctx: &mut Context<'_>,
        request: &StreamsGroupHeartbeat,
        owned: Option<&MemberTasks>,
    ) -> Result<bool, GroupError> {
        let member = self.member(&request.member_id, request.instance_id.as_ref())?;
        // Even an anonymous client must not continue with the topology that another one has sent.
        if !ctx.is_requester(&member.metadata.owner) {
            return Err(GroupError::UnknownMemberId);
        }
        let CurrentTasks { epochs, assigned, revoking, .. } = &*member.current;
        // A standby can have become active in the response that was lost.
        let is_assigned = |owned: &MemberTasks| {
            owned.active.is_subset(&assigned.active) && owned.standby.iter().all(|task| assigned.has(task))
        };
        if !epochs.accepts(request.member_epoch, || owned.is_some_and(is_assigned)) {
            let requested = request.member_epoch;
            let current = epochs.current;
            return Err(GroupError::FencedStreamsMember { requested, current });
        }
        let configured = &self.layout.configured;
        if let Some(owned) = owned.filter(|_| configured.is_ready()) {
            // The member's own tasks are valid even if their topic was replaced by a smaller one.
            owned
                .all()
                .filter(|task| !assigned.has(task) && !revoking.has(task))
                .try_for_each(|task| configured.check_task(&task.subtopology, task.partition))
                .map_err(|reason| GroupError::InvalidStreamsRequest { reason })?;
        }
        let metadata = claim(ctx, Some(member), described((*member.metadata).clone(), request))?;
        let has_changed = affects_assignment(&member.metadata, &metadata);
        self.write_metadata(ctx, &request.member_id, metadata);
        Ok(has_changed)
    }

    fn reply(
        &mut self,
        ctx: &Context<'_>,
        request: &StreamsGroupHeartbeat,
        owned: Option<&MemberTasks>,
        is_new_assignment: bool,
    ) -> StreamsGroupHeartbeatReply {
        let config = ctx.config.streams_group(&self.id);
        let topology = self.topology.as_ref().map(|stored| Arc::clone(&stored.topology)).unwrap_or_default();
        let (endpoint_information_epoch, endpoints) = self.endpoints_for(request);
        let members = self.members.len();
        let group_statuses = self.statuses();
        let fixed_interval_ms = self.interval_without_tasks_ms(ctx);
        let member = self.members.get_mut(&request.member_id).ok_or(GroupError::UnknownMemberId)?;
        let current = &member.current;
        let is_due = member.delivery.advance(ctx.now, is_new_assignment, owned == Some(&current.assigned));
        // The response with the new epoch may have been lost, and with it the assignment.
        let is_behind = owned != Some(&current.assigned) && request.member_epoch != current.epochs.current;
        let is_waiting = self.delay.is_some() || !current.is_reconciled_to(self.assignment_epoch);
        let activity = GroupActivity { members, raised_ms: self.raised_ms, is_waiting };
        let required_tags = if request.supports_missing_client_tags { config.required_tags() } else { &[] };
        let stale = stale_topology(&member.metadata, &topology);
        // Otherwise another user could have topics created with this member's permissions.
        let may_create = stale.is_none();
        let statuses: Vec<_> = stale
            .into_iter()
            .chain(group_statuses)
            .chain(missing_tags(&member.metadata, required_tags))
            .collect();
        Ok(StreamsMemberUpdate {
            member_id: request.member_id.clone(),
            member_epoch: current.epochs.current,
            heartbeat_interval_ms: fixed_interval_ms
                .unwrap_or_else(|| activity.heartbeat_interval_ms(ctx, config.heartbeat_interval_ms())),
            task_offset_interval_ms: config.task_offset_interval_ms(),
            acceptable_recovery_lag: config.acceptable_recovery_lag(),
            statuses,
            tasks: (is_due || is_behind).then(|| current.assigned.to_lists()),
            endpoint_information_epoch,
            endpoints,
            topology,
            missing_topics: Arc::clone(&self.layout.missing_topics),
            creates_topics: may_create && self.start_creation(ctx.now),
        })
    }

    /// The heartbeat interval while frequent heartbeats would bring no tasks sooner. Kafka Streams
    /// logs a warning for each response with a status, and it ends if a source topic is still
    /// missing after two intervals.
    fn interval_without_tasks_ms(&self, ctx: &Context<'_>) -> Option<i32> {
        let (shortest_ms, longest_ms) = ctx.config.streams_group(&self.id).heartbeat_interval_ms();
        let problem = self.layout.configured.status.as_ref().map(|status| status.problem);
        if problem == Some(TopicProblem::MissingSourceTopics) || self.creation.error.is_some() {
            return Some(longest_ms);
        }
        // Internal topics are created in heartbeats, so they must continue during the delay.
        if problem.is_some() || self.delay != Some(Delay::Initial) {
            return None;
        }
        let end_ms = ctx.timers.deadline(&Timer::Assignment(self.id.clone()))?;
        let left_ms = i32::try_from(end_ms.saturating_sub(ctx.now.monotonic_ms)).unwrap_or(i32::MAX);
        (left_ms >= shortest_ms).then_some(left_ms.min(longest_ms))
    }
}

/// Checks that there is memory for the metadata, and sets its owner.
fn claim(
    ctx: &Context<'_>,
    known: Option<&Member>,
    metadata: StreamsMemberMetadata,
) -> Result<StreamsMemberMetadata, GroupError> {
    let before = known.map(|known| (&known.metadata.owner, of_metadata(&known.metadata)));
    Ok(StreamsMemberMetadata { owner: ctx.claim_member(before, of_metadata(&metadata))?, ..metadata })
}

fn affects_assignment(before: &StreamsMemberMetadata, after: &StreamsMemberMetadata) -> bool {
    before.process_id != after.process_id
        || before.rack_id != after.rack_id
        || before.client_tags != after.client_tags
        || before.topology_epoch != after.topology_epoch
}

fn stale_topology(metadata: &StreamsMemberMetadata, topology: &Topology) -> Option<StreamsStatus> {
    let own = metadata.topology_epoch;
    let current = topology.epoch;
    (own < current).then(|| StreamsStatus {
        code: StatusCode::StaleTopology,
        detail: format!("The member's topology epoch {own} is behind the group's topology epoch {current}."),
    })
}

fn missing_tags(metadata: &StreamsMemberMetadata, required: &[String]) -> Option<StreamsStatus> {
    let is_missing = |key: &&str| metadata.client_tags.iter().all(|(own, _)| own != key);
    let missing: Vec<&str> = required.iter().map(String::as_str).filter(is_missing).collect();
    (!missing.is_empty()).then(|| StreamsStatus {
        code: StatusCode::MissingClientTags,
        detail: format!(
            "Missing required client tags for rack-aware standby assignment: [{}]. Set \
             `client.tag.KEY` for each of them in the application.",
            missing.join(", ")
        ),
    })
}
