//! Applies the ACLs and quotas of this broker to the work of its queues.

use std::sync::Arc;

use access::{Operation, ResourceType, WorkOwner, quota::QuotaKey};
use auth::{Authorizer, QuotaLimiter, quotas::owner_throttled};
use common::{TopicName, pool::Class};
use jobs::{OwnerRules, Throttled};

/// Checks the owners of schedules and delay topics.
#[derive(Debug)]
pub struct JobOwnerRules {
    pub authorizer: Arc<Authorizer>,
    pub quotas: Arc<QuotaLimiter>,
}

impl OwnerRules for JobOwnerRules {
    fn check_permission(
        &self,
        owner: &WorkOwner,
        operation: Operation,
        topic: &TopicName,
    ) -> Result<(), String> {
        self.authorizer.check_owner(owner, operation, ResourceType::Topic, topic.as_str())
    }

    fn check_quota(&self, owner: &WorkOwner, key: QuotaKey) -> Result<(), Throttled> {
        let wait = self.quotas.owner_wait(key, owner);
        if wait.is_zero() { Ok(()) } else { Err(Throttled { wait, reason: owner_throttled(key, owner) }) }
    }

    fn charge_written(&self, owner: &WorkOwner, bytes: usize) {
        charge(&self.quotas, Some(owner), QuotaKey::ProducerByteRate, bytes);
    }

    fn class(&self, owner: &WorkOwner) -> Class {
        self.authorizer.owner_permissions(owner).budget_class()
    }
}

/// Charges bytes to a quota of an owner, if the work has one.
pub(crate) fn charge(quotas: &QuotaLimiter, owner: Option<&WorkOwner>, key: QuotaKey, bytes: usize) {
    if let Some(owner) = owner {
        quotas.charge_owner(key, owner, bytes as f64);
    }
}
