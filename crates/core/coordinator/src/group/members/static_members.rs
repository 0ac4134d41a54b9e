//! Static members (KIP-345): members that keep their assignment when they restart.

use std::collections::BTreeMap;

use crate::{GroupError, InstanceId, MemberId};

/// The members that have an instance id.
#[derive(Debug, Default)]
pub(in crate::group) struct StaticMembers(BTreeMap<InstanceId, MemberId>);

impl StaticMembers {
    pub(in crate::group) fn get(&self, instance_id: &InstanceId) -> Option<&MemberId> {
        self.0.get(instance_id)
    }

    /// Fences a member that another one with the same instance id has replaced.
    pub(in crate::group) fn check(
        &self,
        member_id: &MemberId,
        instance_id: Option<&InstanceId>,
    ) -> Result<(), GroupError> {
        match instance_id.map(|instance_id| self.get(instance_id)) {
            Some(None) => Err(GroupError::UnknownMemberId),
            Some(Some(current)) if current != member_id => Err(GroupError::FencedInstanceId),
            Some(Some(_)) | None => Ok(()),
        }
    }

    /// Changes the instance id of a member. During a replay, another member can already have the
    /// former id, and keeps it.
    pub(in crate::group) fn update(
        &mut self,
        member_id: &MemberId,
        before: Option<&InstanceId>,
        after: Option<&InstanceId>,
    ) {
        if let Some(instance_id) = before.filter(|id| self.get(id) == Some(member_id)) {
            self.0.remove(instance_id);
        }
        if let Some(instance_id) = after {
            self.0.insert(instance_id.clone(), member_id.clone());
        }
    }
}
