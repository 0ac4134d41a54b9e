//! The users to whom the dead letters of a partition belong.
//!
//! | topic | needs the permissions of | counts against the quotas of |
//! |---|---|---|
//! | default | the reader | the reader |
//! | configured | the user who has configured it | this user and the reader |
//!
//! The reader always pays, because it can reset the group and reject the same records again.

use std::{sync::Arc, time::Duration};

use access::{Operation, ResourceType, WorkOwner, quota::QuotaKey};
use auth::{Authorizer, QuotaLimiter, quotas::owner_throttled};
use common::{PrincipalName, pool::Owner};
use replica_manager::RequestKind;
use runtime::budget::{KeyedSemaphore, memory_headroom};
use settings::group_config::{DEAD_LETTER_OWNER, ERRORS_DEADLETTERQUEUE_TOPIC_NAME};
use tokio::sync::OwnedSemaphorePermit;

use super::topic_name;
use crate::GroupPartition;

/// The part of the headroom that lets a user hold one more source batch, in bytes.
const HEADROOM_BYTES_PER_SOURCE: usize = 256 << 20;

/// The number of source batches that a user can hold without a memory limit.
const SOURCES_MAX: u16 = 32;

/// Returns the turns for holding the batch from which a dead letter is built.
fn source_turns(headroom_bytes: usize) -> KeyedSemaphore<Owner> {
    let count = u16::try_from(headroom_bytes / HEADROOM_BYTES_PER_SOURCE).unwrap_or(u16::MAX);
    KeyedSemaphore::new(count.clamp(1, SOURCES_MAX))
}

/// The current permissions and quotas of all users.
#[derive(Debug)]
pub struct OwnerRules {
    authorizer: Arc<Authorizer>,
    quotas: Arc<QuotaLimiter>,
    turns: KeyedSemaphore<PrincipalName>,
    sources: KeyedSemaphore<Owner>,
}

impl OwnerRules {
    pub fn new(authorizer: Arc<Authorizer>, quotas: Arc<QuotaLimiter>) -> Self {
        Self { authorizer, quotas, turns: KeyedSemaphore::new(1), sources: source_turns(memory_headroom()) }
    }
}

/// The users who pay for dead letters.
#[derive(Debug)]
pub(super) struct LetterOwners<'a> {
    rules: &'a OwnerRules,
    users: Vec<Arc<WorkOwner>>,
}

impl LetterOwners<'_> {
    /// Returns the user whose share contains a new topic: the one who has configured it, or else
    /// the reader.
    pub(super) fn topic_owner(&self) -> Option<&WorkOwner> {
        self.users.last().map(Arc::as_ref)
    }

    /// Returns how long the dead letters must wait for a quota, and the reason.
    pub(super) fn throttle(&self, key: QuotaKey) -> Option<(Duration, String)> {
        self.users.iter().find_map(|user| {
            let wait = self.rules.quotas.owner_wait(key, user);
            (!wait.is_zero()).then(|| (wait, owner_throttled(key, user)))
        })
    }

    /// Returns the source that the producers of the dead letters count against.
    pub(super) fn request_source(&self) -> i16 {
        RequestKind::Copy.source(&self.pool_owner())
    }

    fn pool_owner(&self) -> Owner {
        self.users.first().map_or(Owner::Cluster, |user| user.pool_owner())
    }

    /// Waits until the user may read another batch. Even a tiny record needs its whole batch.
    pub(super) async fn take_source_turn(&self) -> OwnedSemaphorePermit {
        self.rules.sources.acquire(self.pool_owner(), 1).await
    }

    /// Charges all owners. Negative units are a refund.
    pub(super) fn charge(&self, key: QuotaKey, units: f64) {
        for user in &self.users {
            self.rules.quotas.charge_owner(key, user, units);
        }
    }

    /// Waits until no other dead letter of the user is between its check and its charge. Otherwise,
    /// the dead letters of all groups would pass the check together.
    pub(super) async fn take_turn(&self) -> Option<OwnedSemaphorePermit> {
        let is_limited = self.rules.quotas.limited_keys().contains(QuotaKey::ProducerByteRate);
        let user = self.users.first().filter(|_| is_limited)?;
        Some(self.rules.turns.acquire(user.principal.clone(), 1).await)
    }
}

impl GroupPartition {
    /// Returns the users who pay for the pending dead letters.
    ///
    /// # Errors
    /// Returns the reason if the owner is deleted or lacks a permission.
    pub(super) fn letter_owners(&self) -> Result<LetterOwners<'_>, String> {
        let services = &*self.services;
        let group_id = &*self.key.group_id;
        let rules = &services.owner_rules;
        let Some(topic) = topic_name(group_id, &services.config, &services.image) else {
            return Ok(LetterOwners { rules, users: Vec::new() });
        };
        let configurer = services.image.read(|state| {
            let stored = state.group_configs().get(group_id)?.get(DEAD_LETTER_OWNER)?;
            serde_json::from_str::<WorkOwner>(stored).ok()
        });
        let reader = self.lock().leader_data.reader.clone();
        let check = |user: &WorkOwner, on_group, on_topic, topic: &str| {
            rules.authorizer.check_owner(user, on_group, ResourceType::Group, group_id)?;
            rules.authorizer.check_owner(user, on_topic, ResourceType::Topic, topic)
        };
        if let Some(configurer) = &configurer {
            let setting = ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name();
            check(configurer, Operation::AlterConfigs, Operation::Write, &topic)
                .map_err(|reason| format!("{reason}; to take them over, set `{setting}` again"))?;
        } else if let Some(user) = &reader {
            let checked = check(user, Operation::Read, Operation::Read, self.partition.name().topic.as_str());
            let mut state = self.lock();
            state.is_reader_refused = checked.is_err() && state.leader_data.reader == reader;
            checked
                .map_err(|reason| format!("{reason}; the next user who polls the group takes them over"))?;
        }
        let mut users: Vec<_> = reader.into_iter().chain(configurer.map(Arc::new)).collect();
        users.dedup_by(|one, other| one.principal == other.principal);
        Ok(LetterOwners { rules, users })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_source_batches_of_a_user_follow_the_memory_limit() {
        for (headroom_bytes, count) in [(256 << 20, 1), (usize::MAX, 32)] {
            let turns = source_turns(headroom_bytes);
            let take = |user: &str| turns.acquire(user.parse().unwrap(), 1).now_or_never();
            let held: Vec<_> = (0..100).filter_map(|_| take("User:busy")).collect();
            assert!(take("User:other").is_some());
            assert_eq!(held.len(), count);
        }
    }
}
