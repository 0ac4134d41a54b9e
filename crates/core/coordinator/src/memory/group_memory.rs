//! [`GroupMemory`]: decides whether a request gets more memory, and who is charged for it.

use std::sync::atomic::{AtomicBool, Ordering};

use common::pool::{Charge, Class, Owner, Pool, Requester};

use super::GROUP_BYTES;
use crate::GroupError;

/// The pool of groups, as the current request sees it. Its owners are digests.
#[derive(Debug)]
pub(crate) struct GroupMemory {
    pub(crate) pool: Pool,
    /// The cluster while no request is being handled.
    pub(crate) requester: Requester,
    /// Set by each refusal.
    pub(crate) has_refused: AtomicBool,
}

impl GroupMemory {
    pub(crate) fn new(pool: Pool) -> Self {
        Self { pool, requester: Requester::CLUSTER, has_refused: AtomicBool::new(false) }
    }

    /// The owner of what the request adds.
    pub(crate) fn owner(&self) -> Owner {
        self.requester.digest_owner()
    }

    /// Whether the requester has no login.
    pub(crate) fn is_anonymous(&self) -> bool {
        matches!(self.requester.owner, Owner::Network(_))
    }

    /// Charges `bytes` to the requester, even if it has no room.
    pub(crate) fn charge(&self, bytes: usize) -> Charge {
        self.pool.charge(&self.owner(), bytes)
    }

    /// Checks that the requester has room for `more` bytes, and is not above its share already.
    pub(crate) fn check(&self, more: usize, max: usize) -> Result<(), GroupError> {
        self.verdict(self.pool.admits(&self.owner(), self.requester.class, more.max(1), max), max)
    }

    /// Checks that the requester can create another group.
    pub(crate) fn check_new_group(&self, max: usize) -> Result<(), GroupError> {
        self.verdict(self.pool.admits_new(&self.owner(), self.requester.class, GROUP_BYTES, max), max)
    }

    /// Returns the owner of an entry after the request has changed its size to `bytes`. `known` is
    /// its current owner and size. A requester that enlarges an entry takes over all of it.
    pub(crate) fn claim(
        &self,
        known: Option<(&Owner, usize)>,
        bytes: usize,
        max: usize,
    ) -> Result<Owner, GroupError> {
        if let Some((owner, _)) = known.filter(|(_, before)| bytes <= *before) {
            return Ok(owner.clone());
        }
        let requester = self.owner();
        let paid = known.filter(|(owner, _)| **owner == requester).map_or(0, |(_, before)| before);
        self.check(bytes - paid, max).map(|()| requester)
    }

    /// Whether one of these owners has no room, in a pool that is fuller than one owner's requests
    /// can make it. Assignments grow with their topics without any request, so they then must wait.
    pub(crate) fn is_overdrawn<'a>(&self, owners: impl IntoIterator<Item = &'a Owner>, max: usize) -> bool {
        self.pool.used() > max / 16 * 13
            && owners
                .into_iter()
                .any(|owner| *owner != Owner::Cluster && !self.pool.admits(owner, Class::Ordinary, 1, max))
    }

    fn verdict(&self, has_room: bool, max: usize) -> Result<(), GroupError> {
        self.has_refused.fetch_or(!has_room, Ordering::Relaxed);
        if has_room { Ok(()) } else { Err(GroupError::GroupMemoryExhausted { max }) }
    }
}

/// Whether a pool of `max` bytes refuses new groups of at least one ordinary user.
pub fn refuses_groups(pool: &Pool, max: usize) -> bool {
    pool.read(|shares| {
        shares
            .largest()
            .is_some_and(|(owner, _)| shares.room_for_new(owner, Class::Ordinary, max) < GROUP_BYTES)
    })
}
