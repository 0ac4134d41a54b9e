//! The memory that the queues of one partition use of the broker's pool.
//!
//! Jobs, schedules and waiting workers are charged to the user who sent them, and a queue to its
//! creator. Write on a queue therefore does not give access to the share of another user.

use std::collections::BTreeMap;

use common::pool::{Charge, Class, Owner, Pool};

use crate::JobsError;

/// The accounts of all owners in a partition.
///
/// Each change of a job removes and inserts it. The pool is therefore updated only before a
/// decision about memory, and at the end of a request.
#[derive(Debug)]
pub(crate) struct JobMemory {
    pub(crate) pool: Pool,
    /// The size of the pool, in bytes.
    pub(crate) max_bytes: usize,
    accounts: BTreeMap<Owner, Account>,
    /// The owners whose charges are not up to date.
    changed: Vec<Owner>,
}

#[derive(Debug)]
struct Account {
    charge: Charge,
    bytes: usize,
    is_changed: bool,
}

impl JobMemory {
    pub(crate) fn new(pool: &Pool, max_bytes: usize) -> Self {
        Self { pool: pool.clone(), max_bytes, accounts: BTreeMap::new(), changed: Vec::new() }
    }

    /// Charges an owner, even if it has no room. Returns an equal owner whose name all its jobs can
    /// share.
    pub(crate) fn add(&mut self, owner: &Owner, bytes: usize) -> Owner {
        let account = self.account(owner);
        account.bytes = account.bytes.saturating_add(bytes);
        account.charge.owner().clone()
    }

    pub(crate) fn remove(&mut self, owner: &Owner, bytes: usize) {
        let account = self.account(owner);
        account.bytes = account.bytes.saturating_sub(bytes);
    }

    fn account(&mut self, owner: &Owner) -> &mut Account {
        let empty = || Account { charge: self.pool.charge(owner, 0), bytes: 0, is_changed: false };
        let account = self.accounts.entry(owner.clone()).or_insert_with(empty);
        if !std::mem::replace(&mut account.is_changed, true) {
            self.changed.push(owner.clone());
        }
        account
    }

    /// Applies all changes to the pool.
    pub(crate) fn flush(&mut self) {
        for owner in self.changed.drain(..) {
            let Some(account) = self.accounts.get_mut(&owner) else { continue };
            account.charge.resize(account.bytes);
            account.is_changed = false;
            if account.bytes == 0 {
                self.accounts.remove(&owner);
            }
        }
    }

    /// Returns how many more bytes an owner can get without a reserve.
    pub(crate) fn room(&mut self, owner: &Owner) -> usize {
        self.flush();
        self.pool.read(|shares| shares.room(owner, Class::Ordinary, self.max_bytes))
    }

    /// Checks that `bytes` more fit into the share of an owner.
    pub(crate) fn admit(&mut self, owner: &Owner, class: Class, bytes: usize) -> Result<(), JobsError> {
        self.flush();
        if self.pool.admits(owner, class, bytes, self.max_bytes) {
            return Ok(());
        }
        let held = self.pool.read(|shares| shares.held(owner));
        Err(JobsError::MemoryExhausted { owner: owner.clone(), held, max: self.max_bytes })
    }
}
