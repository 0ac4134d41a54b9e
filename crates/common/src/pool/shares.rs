//! [`Shares`]: how much of a pool each owner holds, and how much more it can get.

use super::{Class, Owner};
use crate::CowMap;

/// An owner can hold this multiple of what remains free.
const HELD_PER_FREE: usize = 3;

/// The fraction of a pool (1/n) that only administrators and followers can use.
const RESERVED_FRACTION: usize = 16;

/// The fraction of its memory (1/n) that an owner keeps free for the growth of its state.
const GROWTH_FRACTION: usize = 10;

/// Returns how much more an owner can take, which is the largest `n` with
/// `held + n <= 3 * (free - n)`.
pub fn fair_room(free: usize, held: usize) -> usize {
    free.saturating_mul(HELD_PER_FREE).saturating_sub(held) / (HELD_PER_FREE + 1)
}

/// Returns the part of a pool of `max_bytes` that clients of this class can use together.
pub fn usable_bytes(class: Class, max_bytes: usize) -> usize {
    match class {
        Class::Guest | Class::Ordinary => max_bytes - max_bytes / RESERVED_FRACTION,
        Class::Administrator | Class::Replication => max_bytes,
    }
}

/// The bytes that each owner holds of a pool. Cheap to clone.
///
/// The size of the pool is a parameter of each decision, because settings can change it. Only
/// growth needs a decision: state that exists is always charged, even above the size.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Shares {
    used: usize,
    /// Contains only owners that hold memory.
    owners: CowMap<Owner, usize>,
}

/// The state of a pool, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolUsage {
    /// The memory in use.
    pub bytes: usize,
    pub max_bytes: usize,
    /// The memory of the owner that holds the most.
    pub largest_share_bytes: usize,
    /// The number of requests that wait for memory now.
    pub waiting: usize,
    /// The number of requests that have had to wait since the process started.
    pub waits: u64,
    /// The number of requests that were refused since the process started.
    pub refusals: u64,
}

impl Shares {
    /// Returns the bytes of all owners.
    pub fn used(&self) -> usize {
        self.used
    }

    /// Returns the bytes of one owner.
    pub fn held(&self, owner: &Owner) -> usize {
        self.owners.get(owner).copied().unwrap_or(0)
    }

    /// Returns the owners that hold memory.
    pub fn owners(&self) -> impl Iterator<Item = &Owner> {
        self.owners.keys()
    }

    /// Returns the owner that holds the most, with its bytes. Takes time linear in the owners.
    pub fn largest(&self) -> Option<(&Owner, usize)> {
        self.owners.iter().map(|(owner, bytes)| (owner, *bytes)).max_by_key(|(_, bytes)| *bytes)
    }

    /// Returns how many more bytes `owner` can get from a pool of `max_bytes`. The cluster itself
    /// can use all that is free.
    pub fn room(&self, owner: &Owner, class: Class, max_bytes: usize) -> usize {
        let free = usable_bytes(class, max_bytes).saturating_sub(self.used);
        if *owner == Owner::Cluster { free } else { fair_room(free, self.held(owner)) }
    }

    /// Like [`room`](Self::room), for a new entry such as a group. The result is smaller, so that
    /// the owner's existing entries can still grow. The cluster as an administrator can fill the
    /// pool, because it restores entries that have already grown.
    pub fn room_for_new(&self, owner: &Owner, class: Class, max_bytes: usize) -> usize {
        let can_fill = *owner == Owner::Cluster && class == Class::Administrator;
        let kept_free = if can_fill { 0 } else { self.held(owner) / GROWTH_FRACTION };
        self.room(owner, class, max_bytes).saturating_sub(kept_free)
    }

    /// Adds `bytes` to the share of `owner`, even if it has no room.
    pub fn charge(&mut self, owner: &Owner, bytes: usize) {
        self.set(owner, self.held(owner).saturating_add(bytes));
    }

    /// Subtracts `bytes` from the share of `owner`, but no more than it holds.
    pub fn refund(&mut self, owner: &Owner, bytes: usize) {
        self.set(owner, self.held(owner).saturating_sub(bytes));
    }

    /// Returns the usage of a pool of `max_bytes`, without counts of requests.
    pub fn usage(&self, max_bytes: usize) -> PoolUsage {
        let largest_share_bytes = self.largest().map_or(0, |(_, bytes)| bytes);
        PoolUsage { bytes: self.used, max_bytes, largest_share_bytes, ..PoolUsage::default() }
    }

    fn set(&mut self, owner: &Owner, bytes: usize) {
        let before =
            if bytes == 0 { self.owners.remove(owner) } else { self.owners.insert(owner.clone(), bytes) };
        self.used = self.used.saturating_sub(before.unwrap_or(0)).saturating_add(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_BYTES: usize = 1_600_000;

    fn user(number: usize) -> Owner {
        format!("User:{number}").parse().unwrap()
    }

    /// Takes all that the owner can get, and returns what it then holds.
    fn fill(shares: &mut Shares, owner: &Owner, class: Class) -> usize {
        shares.charge(owner, shares.room(owner, class, MAX_BYTES));
        assert_eq!(shares.room(owner, class, MAX_BYTES), 0);
        shares.held(owner)
    }

    #[test]
    fn a_greedy_owner_leaves_room_for_others() {
        let mut shares = Shares::default();
        assert_eq!(fill(&mut shares, &user(1), Class::Ordinary), 1_125_000);
        assert_eq!(fill(&mut shares, &user(2), Class::Ordinary), 281_250);
        assert_eq!(shares.largest(), Some((&user(1), 1_125_000)));
        shares.refund(&user(1), usize::MAX);
        assert_eq!((shares.used(), shares.largest()), (281_250, Some((&user(2), 281_250))));
    }

    #[test]
    fn the_cluster_can_fill_the_pool_with_new_entries() {
        let mut shares = Shares::default();
        shares.charge(&Owner::Cluster, MAX_BYTES - 1);
        assert_eq!(shares.room_for_new(&Owner::Cluster, Class::Administrator, MAX_BYTES), 1);
        assert_eq!(shares.room_for_new(&user(1), Class::Administrator, MAX_BYTES), 0);
    }

    #[test]
    fn busy_owners_get_equal_shares() {
        let mut shares = Shares::default();
        for owner in (0..4).cycle().take(8_000).map(user) {
            if shares.room(&owner, Class::Ordinary, MAX_BYTES) >= 1_000 {
                shares.charge(&owner, 1_000);
            }
        }
        assert!((0..4).all(|number| (345_000..=347_000).contains(&shares.held(&user(number)))), "{shares:?}");
    }

    #[test]
    fn any_number_of_users_leaves_the_reserve_of_administrators() {
        let mut shares = Shares::default();
        for number in 0..100 {
            fill(&mut shares, &user(number), Class::Ordinary);
        }
        assert!(fill(&mut shares, &user(100), Class::Administrator) >= 75_000);
        fill(&mut shares, &Owner::Cluster, Class::Administrator);
        assert_eq!(shares.used(), MAX_BYTES);
    }
}
