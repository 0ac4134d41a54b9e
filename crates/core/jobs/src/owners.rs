//! The permissions and quotas of the users for whom queues work.
//!
//! They are checked in the decision that does the work, so no change of a queue comes in between.

use std::sync::Arc;

use access::{Operation, WorkOwner, quota::QuotaKey};
use common::{
    TopicName,
    pool::{Class, Owner, fair_room},
};

use crate::{JobRecord, Jobs, JobsError, Throttled, context::QueueContext, queue::Queue};

/// The most memory that the job of a delayed record uses, in bytes. Larger bodies stay in the log.
const DELAYED_JOB_BYTES_MAX: usize = 66 << 10;

/// How much some requests can still write after their sender has exhausted its quota, in bytes. A
/// user must be able to correct the schedules that exhaust it, and a worker to report failures.
pub(crate) const OVERDRAFT_BYTES: usize = 4 << 20;

/// Returns the party that is charged for the memory of a stored owner.
pub(crate) fn pool_owner(owner: Option<&WorkOwner>) -> Owner {
    owner.map_or(Owner::Cluster, WorkOwner::pool_owner)
}

impl QueueContext {
    /// Returns the party that is charged for what the current request creates.
    pub(crate) fn sender_share(&self) -> Owner {
        pool_owner(self.sender.as_deref())
    }

    /// Checks that `bytes` more fit into the share of the current request's sender.
    pub(crate) fn admit(&mut self, owner: &Owner, bytes: usize) -> Result<(), JobsError> {
        if bytes <= self.memory.room(owner) {
            return Ok(());
        }
        let sender = self.rules.as_ref().zip(self.sender.as_deref());
        let class = sender.map_or(Class::Ordinary, |(rules, sender)| rules.class(sender));
        self.memory.admit(owner, class, bytes)
    }

    /// Checks that the sender has room for `bytes` that replace `before` bytes of `previous`.
    pub(crate) fn admit_replacement(
        &mut self,
        previous: Option<&WorkOwner>,
        before: usize,
        bytes: usize,
    ) -> Result<(), JobsError> {
        let owner = self.sender_share();
        let returned = if pool_owner(previous) == owner { before } else { 0 };
        self.admit(&owner, bytes.saturating_sub(returned))
    }

    /// Checks a permission of a stored owner. `takeover` tells how another user gets the work.
    pub(crate) fn check_permission(
        &self,
        owner: Option<&WorkOwner>,
        (operation, topic): (Operation, &TopicName),
        takeover: &str,
    ) -> Result<(), JobsError> {
        let Some((rules, owner)) = self.rules.as_ref().zip(owner) else { return Ok(()) };
        let checked = rules.check_permission(owner, operation, topic);
        checked.map_err(|reason| JobsError::Paused(format!("{reason}; to take it over, {takeover}")))
    }

    pub(crate) fn check_quota(&self, owner: Option<&WorkOwner>, key: QuotaKey) -> Result<(), JobsError> {
        let Some((rules, owner)) = self.rules.as_ref().zip(owner) else { return Ok(()) };
        rules.check_quota(owner, key).map_err(|throttled| JobsError::Paused(throttled.reason))
    }

    pub(crate) fn charge_written(&self, owner: Option<&WorkOwner>, bytes: usize) {
        if let Some((rules, owner)) = self.rules.as_ref().zip(owner).filter(|_| bytes > 0) {
            rules.charge_written(owner, bytes);
        }
    }
}

impl Jobs {
    /// Runs a request that can write much more than its own size, and charges its sender for
    /// `size` of each record. With an exhausted quota, the sender can write `overdraft` more bytes.
    pub(crate) fn metered<T>(
        &mut self,
        overdraft: usize,
        size: fn(&JobRecord) -> usize,
        change: impl FnOnce(&mut Self) -> Result<T, JobsError>,
    ) -> Result<T, JobsError> {
        let (Some(sender), Some(rules)) = (self.context.sender.clone(), &self.context.rules) else {
            return change(self);
        };
        match rules.check_quota(&sender, QuotaKey::ProducerByteRate) {
            Ok(()) => {
                self.overdrafts.remove(&sender.principal);
            }
            Err(Throttled { wait, .. }) => {
                if *self.overdrafts.entry(sender.principal.clone()).or_default() >= overdraft {
                    return Err(JobsError::QuotaExceeded { wait });
                }
            }
        }
        let result = change(self);
        let bytes = self.context.decision.records.iter().map(size).sum();
        self.context.charge_written(Some(&sender), bytes);
        if let Some(used) = self.overdrafts.get_mut(&sender.principal) {
            *used = used.saturating_add(bytes);
        }
        result
    }
}

impl Queue {
    /// Checks that the owner of a delay topic may read it and write to its target.
    pub(crate) fn check_owner(&self, context: &QueueContext) -> Result<(), JobsError> {
        let Some(target) = &self.settings.deliver_to else { return Ok(()) };
        let check = |needed| context.check_permission(self.owner.as_deref(), needed, "set the target again");
        check((Operation::Read, &self.name))?;
        check((Operation::Write, target))
    }

    /// Checks that more records of a delay topic can be delivered.
    pub(crate) fn check_delivery(&self, context: &QueueContext) -> Result<(), JobsError> {
        self.check_owner(context)?;
        let owner = self.settings.deliver_to.as_ref().and(self.owner.as_deref());
        context.check_quota(owner, QuotaKey::ProducerByteRate)
    }

    /// Returns how many records of a delay topic the queue can certainly accept now, at least one.
    ///
    /// All users with Write on the topic fill the share of its owner. The queue therefore gets only
    /// a share of that share, which leaves room for the owner's other queues.
    pub(crate) fn readable_records(&self, context: &mut QueueContext) -> Result<usize, JobsError> {
        self.check_delivery(context)?;
        context.check_quota(self.owner.as_deref(), QuotaKey::ConsumerByteRate)?;
        let owner = pool_owner(self.owner.as_deref());
        match fair_room(context.memory.room(&owner), self.job_bytes) / DELAYED_JOB_BYTES_MAX {
            // No share is as large as this, so the pool counts and explains the refusal.
            0 => context.memory.admit(&owner, Class::Ordinary, usize::MAX).map(|()| 1),
            records => Ok(records),
        }
    }

    /// Makes the sender of the current request the owner of the queue.
    pub(crate) fn take_over(&mut self, context: &mut QueueContext) {
        context.memory.remove(&pool_owner(self.owner.as_deref()), self.memory_bytes());
        self.owner = context.sender.as_ref().map(Arc::clone);
        context.memory.add(&pool_owner(self.owner.as_deref()), self.memory_bytes());
    }
}
