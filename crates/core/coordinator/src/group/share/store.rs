//! The records of a share group. Each change to the group is a record, which is applied here both
//! when it is written and when it is replayed.

use super::group::ShareGroup;
use crate::{
    MemberId, Record,
    assignment::Assignment,
    context::Context,
    share_records::{ShareCurrentAssignment, ShareGroupChange, ShareGroupEpoch, ShareRecord, SharedTopics},
};

impl ShareGroupChange {
    /// Whether the record shows that a share group exists. Tombstones do not.
    pub(crate) fn is_live(&self) -> bool {
        match self {
            Self::Member(_, value) => value.is_some(),
            Self::Group(value) => value.is_some(),
            Self::TargetEpoch(value) => value.is_some(),
            Self::Target(_, value) => value.is_some(),
            Self::Current(_, value) => value.is_some(),
            Self::States(value) => value.is_some(),
        }
    }
}

impl ShareGroup {
    /// Changes the group: writes a record and applies it.
    pub(super) fn write(&mut self, ctx: &mut Context<'_>, change: ShareGroupChange) {
        let record = ShareRecord { group_id: self.id.clone(), change: change.clone() };
        ctx.decision.records.push(Record::Share(record));
        self.apply(change);
    }

    /// Applies a record of this group. After compaction, records with different keys can be in any
    /// order.
    pub(crate) fn apply(&mut self, change: ShareGroupChange) {
        self.is_stored = true;
        let member_id = match &change {
            ShareGroupChange::Member(id, _)
            | ShareGroupChange::Target(id, _)
            | ShareGroupChange::Current(id, _) => Some(id.clone()),
            ShareGroupChange::Group(_) | ShareGroupChange::TargetEpoch(_) | ShareGroupChange::States(_) => {
                None
            }
        };
        let before = self.measure(member_id.as_ref());
        match change {
            ShareGroupChange::Member(member_id, Some(metadata)) => {
                self.members.entry(member_id).or_default().metadata = metadata;
            }
            ShareGroupChange::Member(member_id, None) => {
                self.members.remove(&member_id);
            }
            ShareGroupChange::Group(value) => self.epoch = value.map_or(0, |value| value.epoch),
            ShareGroupChange::TargetEpoch(epoch) => self.assignment_epoch = epoch.unwrap_or(0),
            ShareGroupChange::Target(member_id, Some(partitions)) => {
                self.targets.insert(member_id, Assignment::from(partitions.as_slice()));
            }
            ShareGroupChange::Target(member_id, None) => {
                self.targets.remove(&member_id);
            }
            ShareGroupChange::Current(member_id, Some(value)) => {
                let member = self.members.entry(member_id).or_default();
                member.epoch = value.member_epoch;
                member.previous_epoch = value.previous_member_epoch;
                member.assigned = Assignment::from(value.partitions.as_slice());
            }
            ShareGroupChange::Current(member_id, None) => {
                if let Some(member) = self.members.get_mut(&member_id) {
                    member.assigned = Assignment::default();
                }
            }
            ShareGroupChange::States(value) => {
                let SharedTopics { topics, owner } = value.unwrap_or_default();
                (self.states, self.states_owner) = (topics, owner);
            }
        }
        let after = self.measure(member_id.as_ref());
        self.parts.replace(Some(before), Some(after));
    }

    /// Moves a member to its target assignment.
    pub(super) fn write_current(&mut self, ctx: &mut Context<'_>, member_id: &MemberId, previous_epoch: i32) {
        let target = self.targets.get(member_id).cloned().unwrap_or_default();
        let value = ShareCurrentAssignment {
            member_epoch: self.epoch,
            previous_member_epoch: previous_epoch,
            partitions: target.to_wire(),
        };
        self.write(ctx, ShareGroupChange::Current(member_id.clone(), Some(value)));
    }

    pub(super) fn write_epoch(&mut self, ctx: &mut Context<'_>, epoch: i32) {
        self.write(ctx, ShareGroupChange::Group(Some(ShareGroupEpoch { epoch })));
    }

    /// Writes a record whose time shows the next coordinator that the group was in use.
    pub(crate) fn store_use(&mut self, ctx: &mut Context<'_>) {
        if self.is_stored {
            self.write_epoch(ctx, self.epoch);
        }
    }

    pub(super) fn write_member_tombstones(&mut self, ctx: &mut Context<'_>, member_id: &MemberId) {
        self.write(ctx, ShareGroupChange::Current(member_id.clone(), None));
        self.write(ctx, ShareGroupChange::Target(member_id.clone(), None));
        self.write(ctx, ShareGroupChange::Member(member_id.clone(), None));
    }

    pub(crate) fn write_tombstones(&mut self, ctx: &mut Context<'_>) {
        let members: Vec<MemberId> = self.members.keys().cloned().collect();
        for member_id in members {
            self.write_member_tombstones(ctx, &member_id);
        }
        self.write(ctx, ShareGroupChange::States(None));
        self.write(ctx, ShareGroupChange::TargetEpoch(None));
        self.write(ctx, ShareGroupChange::Group(None));
    }
}
