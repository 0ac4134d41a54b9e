//! The record of a classic group.
//!
//! It is written when a generation has its assignments, when the last member has left, and when a
//! static member returns. A rebalance in progress is not written: after a failover, the members of
//! the last generation have to join again.
//!
//! There is one exception. If static members receive new ids during a rebalance, the ids are
//! written before the members receive them, in a record without a leader. Otherwise the next
//! coordinator would fence these members because of their previous ids, and a fenced client stops.

use common::pool::{Owner, Pool};

use super::{
    group::{ClassicGroup, Phase},
    member::Member,
};
use crate::{
    GroupId, Record,
    api::Protocol,
    context::Context,
    records::{GroupMetadataMember, GroupMetadataValue},
    sizes,
};

impl ClassicGroup {
    /// Writes the current state of the group.
    pub(in crate::group) fn store(&mut self, ctx: &mut Context<'_>) {
        self.is_stored = true;
        self.has_unwritten_ids = false;
        let value = self.to_value();
        ctx.decision.records.push(Record::GroupMetadata { group_id: self.id.clone(), value: Some(value) });
    }

    /// Writes the new ids of static members while their rebalance is in progress. If the record
    /// would be too large, nothing is written; the assignments of this generation will then be
    /// rejected as well.
    pub(super) fn store_new_ids(&mut self, ctx: &mut Context<'_>) {
        let value = GroupMetadataValue { leader: None, ..self.to_value() };
        if self.has_unwritten_ids && ctx.config.check_record(sizes::of_group(&value)).is_ok() {
            self.is_stored = true;
            self.has_unwritten_ids = false;
            ctx.decision
                .records
                .push(Record::GroupMetadata { group_id: self.id.clone(), value: Some(value) });
        }
    }

    /// Whether the record was written during a rebalance.
    pub(super) fn was_rebalancing(&self) -> bool {
        self.leader.is_none() && !self.members.is_empty()
    }

    pub(crate) fn to_value(&self) -> GroupMetadataValue {
        let protocol = self.protocol_name.as_deref().unwrap_or_default();
        let members = self.members.iter().map(|(member_id, member)| GroupMetadataMember {
            member_id: member_id.clone(),
            group_instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            subscription: member.metadata(protocol),
            assignment: member.assignment.clone(),
            owner: member.memory.owner().clone(),
        });
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation_id,
            protocol: self.protocol_name.clone(),
            leader: self.leader.clone(),
            current_state_timestamp_ms: self.phase_since_unix_ms,
            members: members.collect(),
        }
    }

    /// Restores a group from its record, which contains only the selected protocol of each member.
    pub(crate) fn from_value(id: GroupId, value: GroupMetadataValue, pool: &Pool) -> Self {
        let mut group = Self::new(id, value.current_state_timestamp_ms, pool.charge(&Owner::Cluster, 0));
        group.phase = if value.members.is_empty() { Phase::Empty } else { Phase::Stable };
        group.protocol_type = Some(value.protocol_type).filter(|protocol_type| !protocol_type.is_empty());
        group.generation_id = value.generation;
        group.leader = value.leader;
        group.is_stored = true;
        for stored in value.members {
            let name = value.protocol.clone().unwrap_or_default();
            let mut member = Member {
                instance_id: stored.group_instance_id,
                client_id: stored.client_id,
                client_host: stored.client_host,
                session_timeout_ms: stored.session_timeout_ms,
                rebalance_timeout_ms: stored.rebalance_timeout_ms,
                protocols: vec![Protocol { name, metadata: stored.subscription }],
                assignment: stored.assignment,
                is_new: false,
                memory: pool.charge(&stored.owner, 0),
            };
            member.update_memory();
            if let Some(instance_id) = &member.instance_id {
                group.static_members.insert(instance_id.clone(), stored.member_id.clone());
            }
            group.protocols.add(&member);
            group.members.insert(stored.member_id, member);
        }
        group.protocol_name = value.protocol;
        group.update_subscriptions();
        group
    }
}
