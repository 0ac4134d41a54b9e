//! Static members that return under a new member id (KIP-345).

use std::collections::BTreeSet;

use common::Token;
use kafka_wire::consumer_protocol::{NamedPartitions, Subscription, parse_assignment};

use super::{
    group::{ClassicGroup, Phase},
    join::reject_join,
};
use crate::{GroupError, MemberId, Reply, api::JoinGroup, context::Context, sizes, timers::Timer};

impl ClassicGroup {
    /// Lets a static member replace its previous incarnation.
    pub(super) fn replace_static_member(
        &mut self,
        ctx: &mut Context<'_>,
        token: Token,
        request: JoinGroup,
        replaced: &MemberId,
        member_id: MemberId,
    ) {
        if self.phase == Phase::Stable
            && let Err(error) = ctx.config.check_record(self.size_with(&request))
        {
            return reject_join(ctx, token, request.member_id, error);
        }
        let supports_skip_assignment = request.supports_skip_assignment;
        self.replace(ctx, replaced, &member_id);
        match self.phase {
            // The leader may already have assigned partitions to the old id, and would miss the new
            // one.
            Phase::Empty | Phase::Preparing(_) | Phase::Completing => {
                self.update_member(ctx, token, &member_id, request);
                self.rebalance(ctx);
            }
            Phase::Stable => {
                let was_revoking = self.is_revoking(&member_id) == Some(true);
                self.update_member(ctx, token, &member_id, request);
                if was_revoking || self.select_protocol() != self.protocol_name {
                    return self.rebalance(ctx);
                }
                self.parked_joins.remove(&member_id);
                self.store(ctx);
                self.update_subscriptions();
                let joined = self.rejoined(&member_id, replaced, supports_skip_assignment);
                ctx.reply(token, Reply::JoinGroup(Ok(joined)));
            }
        }
    }

    /// Whether a cooperative consumer has lost a partition in this generation. Only its next join
    /// gives that partition a new owner (KIP-429), and its successor has no reason to send one.
    fn is_revoking(&self, member_id: &MemberId) -> Option<bool> {
        let member = self.members.get(member_id).filter(|_| self.has_consumers())?;
        let metadata = member.metadata(self.protocol_name.as_ref()?);
        let owned = Subscription::parse(&metadata)?.owned_partitions;
        let assigned = parse_assignment(&member.assignment).unwrap_or_default();
        Some(!partitions(&owned).is_subset(&partitions(&assigned)))
    }

    /// An upper bound on the size of the group's record once it includes this member's new
    /// metadata.
    fn size_with(&self, request: &JoinGroup) -> usize {
        let longest = request.protocols.iter().map(|protocol| protocol.metadata.len()).max().unwrap_or(0);
        sizes::of_group(&self.to_value()) + longest + request.client_id.len() + request.client_host.len()
    }

    /// The reply to a static member that returns to a stable group.
    ///
    /// The generation continues, so the leader must not compute assignments. If the client does not
    /// support `skip_assignment`, the reply names a different member as the leader.
    fn rejoined(
        &self,
        member_id: &MemberId,
        replaced: &MemberId,
        supports_skip_assignment: bool,
    ) -> crate::api::JoinedGeneration {
        let mut joined = self.joined(member_id);
        if !joined.is_leader() {
            return joined;
        }
        if supports_skip_assignment {
            joined.skip_assignment = true;
        } else {
            joined.members.clear();
            joined.leader = replaced.clone();
        }
        joined
    }

    /// Moves everything from the old member id to the new one. Requests still waiting under the old
    /// id are fenced.
    fn replace(&mut self, ctx: &mut Context<'_>, replaced: &MemberId, member_id: &MemberId) {
        let Some(member) = self.members.remove(replaced) else { return };
        ctx.timers.cancel(Timer::Session(self.id.clone(), replaced.clone()));
        if let Some(token) = self.parked_joins.remove(replaced) {
            reject_join(ctx, token, replaced.clone(), GroupError::FencedInstanceId);
        }
        if let Some(token) = self.parked_syncs.remove(replaced) {
            ctx.reply(token, Reply::SyncGroup(Err(GroupError::FencedInstanceId)));
        }
        if self.pending_syncs.remove(replaced) {
            self.pending_syncs.insert(member_id.clone());
        }
        if self.leader.as_ref() == Some(replaced) {
            self.leader = Some(member_id.clone());
        }
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member_id.clone());
            self.has_unwritten_ids = true;
        }
        self.members.insert(member_id.clone(), member);
    }
}

fn partitions<'a>(topics: &[NamedPartitions<'a>]) -> BTreeSet<(&'a str, i32)> {
    topics.iter().flat_map(|(topic, ids)| ids.iter().map(|id| (*topic, *id))).collect()
}
