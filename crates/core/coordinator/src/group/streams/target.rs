//! The group epoch and the target assignment of a streams group.

use std::collections::BTreeSet;

use common::CollectTree;

use super::{
    assignor::{self, MemberSpec, MemberTasks},
    group::{Delay, StreamsGroup, TopicCreation},
};
use crate::{
    MemberId,
    context::Context,
    streams_records::{StreamsGroupChange, StreamsGroupMetadata},
    timers::Timer,
};

/// After an assignment, a group pauses for 1 ms per this number of members, tasks and reported
/// offsets. Otherwise, many members that join together would cause quadratic work.
const ASSIGNED_PER_MS: usize = 50;

/// Groups whose pause would be shorter than this do not pause, in ms.
const PAUSE_MIN_MS: usize = 20;

impl StreamsGroup {
    /// Starts the group after loading and restarts the timeouts of all members.
    pub(crate) fn activate(&mut self, ctx: &mut Context<'_>) {
        for member_id in self.members.keys() {
            self.restart_session(ctx, member_id);
            self.restart_revocation_timer(ctx, member_id);
        }
        self.assigned_tasks = self.members.values().map(|member| member.target.count()).sum();
        if !self.is_empty() {
            self.update_epoch(ctx, false);
            if self.members.values().all(|member| member.target.count() == 0)
                && self.assignment_epoch < self.metadata.epoch
            {
                // The members have to report their task offsets to this coordinator first.
                self.start_initial_delay(ctx);
            }
            self.assign_if_due(ctx);
        }
        self.known_state = (self.state(), ctx.loaded_state_since(self.is_empty(), self.known_state.1));
    }

    /// Handles changed topics. Also retries an assignment that waits for memory.
    pub(crate) fn topics_changed(&mut self, ctx: &mut Context<'_>) {
        if !self.is_empty() {
            self.delay.take_if(|delay| *delay == Delay::Memory);
            self.update_epoch(ctx, false);
            self.assign_if_due(ctx);
        }
    }

    /// Lets an empty group wait for more members. Each of them may have local state.
    pub(super) fn start_initial_delay(&mut self, ctx: &mut Context<'_>) {
        let delay_ms = ctx.config.streams_group(&self.id).initial_rebalance_delay_ms();
        if delay_ms > 0 {
            self.delay = Some(Delay::Initial);
            ctx.set_timer(Timer::Assignment(self.id.clone()), delay_ms);
        }
    }

    /// Ends the initial delay, or the pause after an assignment.
    pub(crate) fn assignment_timer_fired(&mut self, ctx: &mut Context<'_>) {
        self.delay = None;
        self.topics_changed(ctx);
    }

    /// Bumps the group epoch if members, topics or the number of standbys have changed.
    pub(super) fn update_epoch(&mut self, ctx: &mut Context<'_>, have_members_changed: bool) {
        self.update_layout(ctx);
        let validated = self.topology.as_ref().filter(|_| self.layout.configured.is_ready());
        let mut next = StreamsGroupMetadata {
            epoch: self.metadata.epoch,
            metadata_hash: self.layout.hash,
            validated_topology_epoch: validated.map_or(-1, |stored| stored.topology.epoch),
            standby_replicas: ctx.config.streams_group(&self.id).num_standby_replicas(),
            shutdown_requested_by: self.metadata.shutdown_requested_by.clone().filter(|_| !self.is_empty()),
        };
        if !have_members_changed && next == self.metadata {
            return;
        }
        next.epoch = next.epoch.saturating_add(1);
        self.write(ctx, StreamsGroupChange::Group(Some(next)));
        self.raised_ms = Some(ctx.now.monotonic_ms);
        if self.is_empty() {
            ctx.timers.cancel(Timer::Assignment(self.id.clone()));
            (self.delay, self.creation, self.assigned_tasks) = (None, TopicCreation::default(), 0);
            self.write(ctx, StreamsGroupChange::TargetEpoch(Some(self.metadata.epoch)));
        }
        self.delay.take_if(|delay| *delay == Delay::Memory);
    }

    /// Computes the target assignment if it is outdated and the group does not have to wait.
    pub(super) fn assign_if_due(&mut self, ctx: &mut Context<'_>) {
        let timer = Timer::Assignment(self.id.clone());
        if self.assignment_epoch >= self.metadata.epoch || self.delay.is_some() || ctx.timers.is_set(&timer) {
            return;
        }
        // This precedes the assignor and the pause, so that a waiting group uses no CPU time.
        let tasks = self.count_target_tasks();
        let owners = self.members.values().map(|member| &member.metadata.owner);
        if tasks > self.assigned_tasks && ctx.defers_growth(owners) {
            self.delay = Some(Delay::Memory);
            return;
        }
        let targets = self.compute_targets();
        let inputs: usize = self.members.values().map(|member| 1 + member.offsets.by_task.len()).sum();
        let pause_ms = (inputs + tasks) / ASSIGNED_PER_MS;
        if pause_ms >= PAUSE_MIN_MS {
            ctx.set_timer(timer, i32::try_from(pause_ms).unwrap_or(i32::MAX));
        }
        self.assigned_tasks = tasks;
        let changed =
            self.members.iter().zip(targets).filter(|((_, member), target)| member.target != *target);
        let changed: Vec<(MemberId, MemberTasks)> =
            changed.map(|((id, _), target)| (id.clone(), target)).collect();
        for (member_id, target) in changed {
            self.write(ctx, StreamsGroupChange::Target(member_id, Some(target.to_lists())));
        }
        self.write(ctx, StreamsGroupChange::TargetEpoch(Some(self.metadata.epoch)));
    }

    /// Returns the number of active and standby tasks that the assignor would assign.
    fn count_target_tasks(&self) -> usize {
        let configured = &self.layout.configured;
        if !configured.is_ready() || self.is_empty() {
            return 0;
        }
        let processes: BTreeSet<_> = self.members.values().map(|it| &it.metadata.process_id).collect_tree();
        let replicas = self.metadata.standby_replicas.min(processes.len() - 1);
        let stateful = configured.subtopologies.values().filter(|it| it.is_stateful);
        let stateful: usize = stateful.map(|it| usize::try_from(it.tasks).unwrap_or(0)).sum();
        configured.task_count() + stateful * replicas
    }

    /// Returns the target of each member, in the order of their ids.
    fn compute_targets(&self) -> Vec<MemberTasks> {
        let configured = &self.layout.configured;
        if !configured.is_ready() {
            return self.members.values().map(|_| MemberTasks::default()).collect();
        }
        let members = self.members.values().map(|member| MemberSpec {
            process_id: &member.metadata.process_id,
            active: &member.target.active,
            standby: &member.target.standby,
            offsets: &member.offsets.by_task,
        });
        assignor::assign(
            &configured.subtopologies,
            &members.collect::<Vec<_>>(),
            self.metadata.standby_replicas,
        )
    }
}
