//! The permissions and quotas of the users for whom queues work.
//!
//! They are checked in the decision that does the work, so no change of a queue comes in between.

use std::{fmt::Debug, sync::Arc, time::Duration};

use access::{Operation, WorkOwner, quota::QuotaKey};
use common::{
    TopicName,
    pool::{Class, Owner, fair_room},
};

use super::{JobRecord, Jobs, JobsError, context::QueueContext, queue::Queue};

/// The most memory that the job of a delayed record uses, in bytes. Larger bodies stay in the log.
const DELAYED_JOB_BYTES_MAX: usize = 66 << 10;

/// How much some requests can still write after their sender has exhausted its quota, in bytes. A
/// user must be able to correct the schedules that exhaust it, and a worker to report failures.
pub(super) const OVERDRAFT_BYTES: usize = 4 << 20;

/// The current permissions and quotas of users.
pub trait OwnerRules: Debug + Send + Sync {
    /// Checks that an owner exists and may perform `operation` on a topic.
    ///
    /// # Errors
    /// Returns the reason.
    fn check_permission(
        &self,
        owner: &WorkOwner,
        operation: Operation,
        topic: &TopicName,
    ) -> Result<(), String>;

    /// Checks that the work of an owner need not wait for a quota.
    fn check_quota(&self, owner: &WorkOwner, key: QuotaKey) -> Result<(), Throttled>;

    /// Charges bytes to the `producer_byte_rate` of an owner.
    fn charge_written(&self, owner: &WorkOwner, bytes: usize);

    /// Returns the class of an owner in pools.
    fn class(&self, owner: &WorkOwner) -> Class;
}

/// An exhausted quota.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Throttled {
    /// The time until the work can continue.
    pub wait: Duration,
    /// The reason, for people.
    pub reason: String,
}

/// Returns the party that is charged for the memory of a stored owner.
pub(super) fn pool_owner(owner: Option<&WorkOwner>) -> Owner {
    owner.map_or(Owner::Cluster, WorkOwner::pool_owner)
}

impl QueueContext {
    /// Returns the party that is charged for what the current request creates.
    pub(super) fn sender_share(&self) -> Owner {
        pool_owner(self.sender.as_deref())
    }

    /// Checks that `bytes` more fit into the share of the current request's sender.
    pub(super) fn admit(&mut self, owner: &Owner, bytes: usize) -> Result<(), JobsError> {
        if bytes <= self.memory.room(owner) {
            return Ok(());
        }
        let sender = self.rules.as_ref().zip(self.sender.as_deref());
        let class = sender.map_or(Class::Ordinary, |(rules, sender)| rules.class(sender));
        self.memory.admit(owner, class, bytes)
    }

    /// Checks that the sender has room for `bytes` that replace `before` bytes of `previous`.
    pub(super) fn admit_replacement(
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
    pub(super) fn check_permission(
        &self,
        owner: Option<&WorkOwner>,
        (operation, topic): (Operation, &TopicName),
        takeover: &str,
    ) -> Result<(), JobsError> {
        let Some((rules, owner)) = self.rules.as_ref().zip(owner) else { return Ok(()) };
        let checked = rules.check_permission(owner, operation, topic);
        checked.map_err(|reason| JobsError::Paused(format!("{reason}; to take it over, {takeover}")))
    }

    pub(super) fn check_quota(&self, owner: Option<&WorkOwner>, key: QuotaKey) -> Result<(), JobsError> {
        let Some((rules, owner)) = self.rules.as_ref().zip(owner) else { return Ok(()) };
        rules.check_quota(owner, key).map_err(|throttled| JobsError::Paused(throttled.reason))
    }

    pub(super) fn charge_written(&self, owner: Option<&WorkOwner>, bytes: usize) {
        if let Some((rules, owner)) = self.rules.as_ref().zip(owner).filter(|_| bytes > 0) {
            rules.charge_written(owner, bytes);
        }
    }
}

impl Jobs {
    /// Runs a request that can write much more than its own size, and charges its sender for
    /// `size` of each record. With an exhausted quota, the sender can write `overdraft` more bytes.
    pub(super) fn metered<T>(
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
    pub(super) fn check_owner(&self, context: &QueueContext) -> Result<(), JobsError> {
        let Some(target) = &self.settings.deliver_to else { return Ok(()) };
        let check = |needed| context.check_permission(self.owner.as_deref(), needed, "set the target again");
        check((Operation::Read, &self.name))?;
        check((Operation::Write, target))
    }

    /// Checks that more records of a delay topic can be delivered.
    pub(super) fn check_delivery(&self, context: &QueueContext) -> Result<(), JobsError> {
        self.check_owner(context)?;
        let owner = self.settings.deliver_to.as_ref().and(self.owner.as_deref());
        context.check_quota(owner, QuotaKey::ProducerByteRate)
    }

    /// Returns how many records of a delay topic the queue can certainly accept now, at least one.
    ///
    /// All users with Write on the topic fill the share of its owner. The queue therefore gets only
    /// a share of that share, which leaves room for the owner's other queues.
    pub(super) fn readable_records(&self, context: &mut QueueContext) -> Result<usize, JobsError> {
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
    pub(super) fn take_over(&mut self, context: &mut QueueContext) {
        context.memory.remove(&pool_owner(self.owner.as_deref()), self.memory_bytes());
        self.owner = context.sender.as_ref().map(Arc::clone);
        context.memory.add(&pool_owner(self.owner.as_deref()), self.memory_bytes());
    }
}
