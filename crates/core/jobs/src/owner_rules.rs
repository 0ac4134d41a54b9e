//! The interface through which the broker supplies the permissions and quotas of users.

use std::{fmt::Debug, time::Duration};

use access::{Operation, WorkOwner, quota::QuotaKey};
use common::{TopicName, pool::Class};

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
