//! SyncGroup: the leader sends the assignments, and each member fetches its own.

use std::{collections::BTreeMap, mem};

use bytes::Bytes;
use common::{CollectTree, Token};

use super::group::{ClassicGroup, Phase};
use crate::{
    GroupError, MemberId, Reply,
    api::{SyncGroup, SyncedAssignment},
    context::Context,
    sizes,
    timers::Timer,
};

impl ClassicGroup {
    /// Handles a sync. The reply is sent now, or when the leader has sent the assignments.
    pub(crate) fn sync(&mut self, ctx: &mut Context<'_>, token: Token, request: SyncGroup) {
        if let Err(error) = self.check_sync(&request) {
            return ctx.reply(token, Reply::SyncGroup(Err(error)));
        }
        let member_id = request.member_id;
        self.pending_syncs.remove(&member_id);
        self.restart_session(ctx, &member_id);
        match self.phase {
            Phase::Empty | Phase::Preparing(_) => {
                ctx.reply(token, Reply::SyncGroup(Err(GroupError::RebalanceInProgress)));
            }
            Phase::Completing => {
                if let Some(earlier) = self.parked_syncs.insert(member_id.clone(), token) {
                    ctx.reply(earlier, Reply::SyncGroup(Err(GroupError::RebalanceInProgress)));
                }
                if self.leader.as_ref() == Some(&member_id) {
                    self.assign(ctx, request.assignments);
                }
            }
            Phase::Stable => {
                let synced = self.synced(&member_id);
                ctx.reply(token, Reply::SyncGroup(Ok(synced)));
            }
        }
        if self.phase == Phase::Stable && self.pending_syncs.is_empty() {
            ctx.timers.cancel(Timer::Sync(self.id.clone()));
        }
    }

    fn check_sync(&self, request: &SyncGroup) -> Result<(), GroupError> {
        self.check_member(&request.member_id, request.group_instance_id.as_ref())?;
        self.check_generation(request.generation_id)?;
        // REBALANCE_IN_PROGRESS takes precedence, because consumers cannot recover from the other
        // error. The protocol can differ if the member joined while this was a consumer group.
        if matches!(self.phase, Phase::Empty | Phase::Preparing(_)) {
            return Ok(());
        }
        let differs = |given: &Option<String>, own: &Option<String>| given.is_some() && given != own;
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol_name, &self.protocol_name)
        {
            return Err(GroupError::InconsistentGroupProtocol);
        }
        Ok(())
    }

    /// Stores the assignments of the generation. Members without one get an empty assignment.
    fn assign(&mut self, ctx: &mut Context<'_>, assignments: Vec<(MemberId, Bytes)>) {
        let mut assignments: BTreeMap<MemberId, Bytes> = assignments.into_iter().collect_tree();
        let has_memory = self.check_assignments(ctx, &assignments);
        if has_memory.is_ok() {
            for (member_id, member) in &mut self.members {
                member.assignment = assignments.remove(member_id).unwrap_or_default();
                member.update_memory_for(ctx);
            }
        }
        let has_room = has_memory.and_then(|()| ctx.config.check_record(sizes::of_group(&self.to_value())));
        if let Err(error) = has_room {
            return self.reject_assignment(ctx, &error);
        }
        self.enter(Phase::Stable, ctx.now);
        self.store(ctx);
        for (member_id, token) in mem::take(&mut self.parked_syncs) {
            self.restart_session(ctx, &member_id);
            let synced = self.synced(&member_id);
            ctx.reply(token, Reply::SyncGroup(Ok(synced)));
        }
    }

    /// Checks that the leader has room for the assignments. It takes over the members that grow.
    fn check_assignments(
        &self,
        ctx: &Context<'_>,
        assignments: &BTreeMap<MemberId, Bytes>,
    ) -> Result<(), GroupError> {
        let leader = ctx.memory.owner();
        let mut before = 0;
        let mut after = 0;
        for (member_id, member) in &self.members {
            let bytes = member.measure_with(assignments.get(member_id).map_or(0, Bytes::len));
            if *member.memory.owner() == leader {
                before += member.memory.bytes();
                after += bytes;
            } else if bytes > member.memory.bytes() {
                after += bytes;
            }
        }
        if after > before { ctx.check_memory(after - before) } else { Ok(()) }
    }

    /// Rejects assignments that exceed the record size limit or the memory limit. As in Kafka, all
    /// members receive the error and can rejoin.
    fn reject_assignment(&mut self, ctx: &mut Context<'_>, error: &GroupError) {
        for member in self.members.values_mut() {
            member.assignment = Bytes::new();
            member.update_memory();
        }
        for (member_id, token) in mem::take(&mut self.parked_syncs) {
            self.restart_session(ctx, &member_id);
            ctx.reply(token, Reply::SyncGroup(Err(error.clone())));
        }
        self.rebalance(ctx);
    }

    fn synced(&self, member_id: &MemberId) -> SyncedAssignment {
        SyncedAssignment {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol_name: self.protocol_name.clone().unwrap_or_default(),
            assignment: self
                .members
                .get(member_id)
                .map(|member| member.assignment.clone())
                .unwrap_or_default(),
        }
    }
}
