//! The records of a streams group. Each change to the group is a record, which is applied here both
//! when it is written and when it is replayed.

use std::{collections::btree_map::Entry, sync::Arc};

use super::{
    assignor::MemberTasks,
    group::{INITIAL_EPOCH, Layout, StreamsGroup},
    member::Member,
    tasks::CurrentTasks,
};
use crate::{
    MemberId, Record,
    context::Context,
    group::members::MemberState,
    streams_records::{StreamsGroupChange, StreamsMemberMetadata, StreamsRecord, StreamsTopology},
};

impl StreamsGroup {
    /// Changes the group: writes a record and applies it.
    pub(super) fn write(&mut self, ctx: &mut Context<'_>, change: StreamsGroupChange) {
        let record = StreamsRecord { group_id: self.id.clone(), change: change.clone() };
        ctx.decision.records.push(Record::Streams(record));
        self.apply(change);
    }

    /// Applies a record of this group. After compaction, records with different keys can be in any
    /// order, so this checks nothing.
    pub(crate) fn apply(&mut self, change: StreamsGroupChange) {
        self.is_stored = true;
        let is_live = change.is_live();
        match change {
            StreamsGroupChange::Group(metadata) => self.metadata = metadata.unwrap_or_default(),
            StreamsGroupChange::TargetEpoch(epoch) => self.assignment_epoch = epoch.unwrap_or(INITIAL_EPOCH),
            StreamsGroupChange::Topology(topology) => self.set_topology(topology),
            StreamsGroupChange::Member(member_id, None) => drop(self.take_member(&member_id)),
            StreamsGroupChange::Member(member_id, Some(metadata)) => {
                self.change_member(member_id, is_live, |member| member.metadata = metadata);
            }
            StreamsGroupChange::Target(member_id, lists) => {
                let target = lists.as_ref().map(MemberTasks::from).unwrap_or_default();
                self.change_member(member_id, is_live, |member| member.target = target);
            }
            StreamsGroupChange::Current(member_id, value) => {
                let current = value.as_deref().map(CurrentTasks::from_value).unwrap_or_default();
                self.change_member(member_id, is_live, |member| member.current = Arc::new(current));
            }
        }
    }

    fn set_topology(&mut self, topology: Option<StreamsTopology>) {
        let before = self.measure_topology();
        let subtopologies = topology.iter().flat_map(|stored| &stored.topology.subtopologies);
        let readers =
            subtopologies.flat_map(|it| it.sources().map(|topic| (topic.to_owned(), it.id.clone())));
        self.readers = readers.collect();
        (self.topology, self.layout) = (topology, Layout::default());
        let after = self.measure_topology();
        self.parts.replace(before, after);
    }

    /// Changes a member and all indexes. A tombstone does not create the member.
    fn change_member(&mut self, member_id: MemberId, is_live: bool, change: impl FnOnce(&mut Member)) {
        if let Some(mut member) = self.take_member(&member_id).or_else(|| is_live.then(Member::default)) {
            change(&mut member);
            self.insert_member(member_id, member);
        }
    }

    fn insert_member(&mut self, member_id: MemberId, member: Member) {
        self.static_members.update(&member_id, None, member.metadata.instance_id.as_ref());
        for task in member.current.held() {
            self.holders.entry(task.clone()).or_default().push(member_id.clone());
        }
        if member.current.state == MemberState::Stable {
            *self.reconciled.entry(member.current.epochs.current).or_default() += 1;
        }
        self.endpoints_hash = self.endpoints_hash.wrapping_add(member.endpoint_hash());
        self.parts.replace(None, Some(member.measure(&member_id)));
        self.members.insert(member_id, member);
    }

    /// Reverses [`insert_member`](Self::insert_member).
    fn take_member(&mut self, member_id: &MemberId) -> Option<Member> {
        let member = self.members.remove(member_id)?;
        self.static_members.update(member_id, member.metadata.instance_id.as_ref(), None);
        for task in member.current.held() {
            if let Entry::Occupied(mut holders) = self.holders.entry(task.clone()) {
                holders.get_mut().retain(|holder| holder != member_id);
                if holders.get().is_empty() {
                    holders.remove();
                }
            }
        }
        if member.current.state == MemberState::Stable
            && let Entry::Occupied(mut count) = self.reconciled.entry(member.current.epochs.current)
        {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        self.endpoints_hash = self.endpoints_hash.wrapping_sub(member.endpoint_hash());
        self.parts.replace(Some(member.measure(member_id)), None);
        Some(member)
    }

    /// Writes the metadata of a member if it has changed.
    pub(super) fn write_metadata(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        metadata: StreamsMemberMetadata,
    ) {
        if self.members.get(member_id).is_none_or(|member| *member.metadata != metadata) {
            self.write(ctx, StreamsGroupChange::Member(member_id.clone(), Some(Arc::new(metadata))));
        }
    }

    /// Writes the current assignment of a member if it has changed.
    pub(super) fn write_current(
        &mut self,
        ctx: &mut Context<'_>,
        member_id: &MemberId,
        current: &CurrentTasks,
    ) {
        if self.members.get(member_id).is_some_and(|member| *member.current != *current) {
            self.write(
                ctx,
                StreamsGroupChange::Current(member_id.clone(), Some(Box::new(current.to_value()))),
            );
            self.restart_revocation_timer(ctx, member_id);
        }
    }

    /// Removes a member, so that its tasks become free.
    pub(super) fn write_member_tombstones(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) {
        ctx.cancel_member_timers(&self.id, member_id);
        self.write(ctx, StreamsGroupChange::Current(member_id.clone(), None));
        self.write(ctx, StreamsGroupChange::Target(member_id.clone(), None));
        self.write(ctx, StreamsGroupChange::Member(member_id.clone(), None));
    }

    /// Deletes the records of an empty group. A replay removes the group at the last one.
    pub(crate) fn write_tombstones(&mut self, ctx: &mut Context<'_>) {
        self.write(ctx, StreamsGroupChange::TargetEpoch(None));
        self.write(ctx, StreamsGroupChange::Topology(None));
        self.write(ctx, StreamsGroupChange::Group(None));
    }
}
