//! A member belongs to the user who joined with its id.
//!
//! Clients choose member ids, and others can read them. A client acts on its member's subscription
//! or topology with its own permissions, so changes by other users must be detected:
//!
//! - A join makes its user the owner, and replaces the subscription or topology.
//! - In heartbeats of other users, the member is unknown. A client that has lost it joins again.
//! - As in Kafka, each user of a group can remove any member, and commit its offsets.
//!
//! Classic groups have no such owners: one of the members computes all assignments.

use common::pool::Owner;

use crate::{GroupError, context::Context};

impl Context<'_> {
    /// Checks that the requester can send a heartbeat for a member with this owner.
    ///
    /// The address of an anonymous client can change, so it takes over the member instead.
    pub(crate) fn check_member_owner(&self, owner: &Owner) -> Result<(), GroupError> {
        let may_continue = self.memory.is_anonymous() || self.is_requester(owner);
        if may_continue { Ok(()) } else { Err(GroupError::UnknownMemberId) }
    }

    /// Like [`claim`](Self::claim), but the requester always becomes the owner.
    pub(crate) fn claim_member(
        &self,
        known: Option<(&Owner, usize)>,
        bytes: usize,
    ) -> Result<Owner, GroupError> {
        self.claim(known.filter(|(owner, _)| self.is_requester(owner)), bytes)
    }

    pub(crate) fn is_requester(&self, owner: &Owner) -> bool {
        *owner == self.memory.owner()
    }
}
