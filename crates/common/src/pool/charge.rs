//! [`Pool`] and [`Charge`]: shares that several tasks use, and that are returned on drop.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{Class, Owner, PoolUsage, Shares};

/// Memory for state that clients create. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Pool(Arc<Mutex<PoolState>>);

#[derive(Debug, Default)]
struct PoolState {
    shares: Shares,
    refusals: u64,
}

impl PoolState {
    fn admits(&mut self, owner: &Owner, class: Class, bytes: usize, max_bytes: usize) -> bool {
        let has_room = bytes <= self.shares.room(owner, class, max_bytes);
        self.refusals += u64::from(!has_room);
        has_room
    }
}

impl Pool {
    /// Charges `bytes` to `owner` if they fit into its share of `max_bytes`. Otherwise, counts a
    /// refusal.
    pub fn try_charge(&self, owner: &Owner, class: Class, bytes: usize, max_bytes: usize) -> Option<Charge> {
        let mut charge = self.charge(owner, 0);
        charge.try_resize(class, bytes, max_bytes).then_some(charge)
    }

    /// Charges `bytes` to `owner`, even if it has no room. Use it for state that already exists.
    pub fn charge(&self, owner: &Owner, bytes: usize) -> Charge {
        let mut charge = Charge { pool: self.clone(), owner: owner.clone(), bytes: 0 };
        charge.resize(bytes);
        charge
    }

    /// Whether `bytes` more fit into the share of `owner`. Counts a refusal if they do not.
    ///
    /// This reserves nothing. Tasks that check at the same time can exceed the share by one request
    /// each.
    pub fn admits(&self, owner: &Owner, class: Class, bytes: usize, max_bytes: usize) -> bool {
        self.lock().admits(owner, class, bytes, max_bytes)
    }

    /// Like [`admits`](Self::admits), for a [new entry](Shares::room_for_new).
    pub fn admits_new(&self, owner: &Owner, class: Class, bytes: usize, max_bytes: usize) -> bool {
        let mut state = self.lock();
        let has_room = bytes <= state.shares.room_for_new(owner, class, max_bytes);
        state.refusals += u64::from(!has_room);
        has_room
    }

    /// Whether unused state should be removed early. This begins before a single owner is refused.
    pub fn is_scarce(&self, max_bytes: usize) -> bool {
        self.used() > max_bytes / 2
    }

    /// Reads the shares. `read` must not use this pool.
    pub fn read<T>(&self, read: impl FnOnce(&Shares) -> T) -> T {
        read(&self.lock().shares)
    }

    /// Returns the bytes of all owners.
    pub fn used(&self) -> usize {
        self.read(Shares::used)
    }

    /// Returns the number of refused requests.
    pub fn refusals(&self) -> u64 {
        self.lock().refusals
    }

    /// Returns the usage, given a size of `max_bytes`.
    pub fn usage(&self, max_bytes: usize) -> PoolUsage {
        let state = self.lock();
        PoolUsage { refusals: state.refusals, ..state.shares.usage(max_bytes) }
    }

    /// Ignores poisoning, because only [`Pool::read`] runs other code under the lock.
    fn lock(&self) -> MutexGuard<'_, PoolState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The memory of one part of the state. It returns to the pool when this is dropped.
#[derive(Debug)]
pub struct Charge {
    pool: Pool,
    owner: Owner,
    bytes: usize,
}

impl Charge {
    /// Returns the pool that the memory belongs to.
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    pub fn owner(&self) -> &Owner {
        &self.owner
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size, even if the owner has no room.
    pub fn resize(&mut self, bytes: usize) {
        if bytes != self.bytes {
            let shares = &mut self.pool.lock().shares;
            shares.charge(&self.owner, bytes);
            shares.refund(&self.owner, std::mem::replace(&mut self.bytes, bytes));
        }
    }

    /// Changes the size, unless the growth does not fit into the owner's share of `max_bytes`. It
    /// then counts a refusal and returns `false`.
    #[must_use]
    pub fn try_resize(&mut self, class: Class, bytes: usize, max_bytes: usize) -> bool {
        let Some(growth) = bytes.checked_sub(self.bytes).filter(|growth| *growth > 0) else {
            self.resize(bytes);
            return true;
        };
        let mut state = self.pool.lock();
        let has_room = state.admits(&self.owner, class, growth, max_bytes);
        if has_room {
            state.shares.charge(&self.owner, growth);
            self.bytes = bytes;
        }
        has_room
    }

    /// Changes the size after a part of `before` bytes was replaced by one of `after` bytes.
    pub fn replace(&mut self, before: usize, after: usize) {
        self.resize(self.bytes.saturating_add(after).saturating_sub(before));
    }

    /// Moves the charge to another owner, even if that one has no room.
    pub fn transfer(&mut self, owner: &Owner) {
        if *owner != self.owner {
            *self = self.pool.charge(owner, self.bytes);
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn charges_follow_their_size_and_owner_and_end_on_drop() {
        let pool = Pool::default();
        let alice = "User:alice".parse().unwrap();
        let bob = "User:bob".parse().unwrap();
        let held = || pool.read(|shares| (shares.held(&alice), shares.held(&bob)));
        let mut charge = pool.try_charge(&alice, Class::Ordinary, 1_000, 1_600).unwrap();
        assert!(!charge.try_resize(Class::Ordinary, 1_200, 1_600));
        assert!(pool.try_charge(&alice, Class::Ordinary, 200, 1_600).is_none());
        let other = pool.try_charge(&bob, Class::Ordinary, 200, 1_600).unwrap();
        assert_eq!((held(), pool.refusals()), ((1_000, 200), 2));
        assert!(charge.try_resize(Class::Ordinary, 900, 0), "shrinking needs no room");
        charge.transfer(&bob);
        assert_eq!(held(), (0, 1_100));
        drop((charge, other));
        assert_eq!(pool.used(), 0);
    }
}
