//! [`Charges`]: the memory of a collection whose entries have different owners.

use std::collections::BTreeMap;

use super::{Charge, Owner, Pool};

/// One [`Charge`] for each owner, so that small entries need none of their own.
#[derive(Debug, Default)]
pub struct Charges {
    pool: Pool,
    owners: BTreeMap<Owner, Charge>,
}

impl Charges {
    /// Creates charges that hold no memory.
    pub fn new(pool: &Pool) -> Self {
        Self { pool: pool.clone(), owners: BTreeMap::new() }
    }

    /// Records that an entry was added, changed or removed, even if its owner has no room. Each
    /// side is the entry's owner and its size in bytes.
    pub fn replace(&mut self, before: Option<(Owner, usize)>, after: Option<(Owner, usize)>) {
        if before == after {
            return;
        }
        if let Some((owner, bytes)) = after.filter(|(_, bytes)| *bytes > 0) {
            self.owners.entry(owner).or_insert_with_key(|owner| self.pool.charge(owner, 0)).replace(0, bytes);
        }
        if let Some((owner, bytes)) = before
            && let Some(charge) = self.owners.get_mut(&owner)
        {
            charge.replace(bytes, 0);
            if charge.bytes() == 0 {
                self.owners.remove(&owner);
            }
        }
    }
}
