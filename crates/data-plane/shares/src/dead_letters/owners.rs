//! The users to whom the dead letters of a partition belong.
//!
//! | topic | needs the permissions of | counts against the quotas of |
//! |---|---|---|
//! | default | the reader | the reader |
//! | configured | the user who has configured it | this user and the reader |
//!
//! The reader always pays, because it can reset the group and reject the same records again.

use std::{sync::Arc, time::Duration};

use access::{WorkOwner, quota::QuotaKey};
use auth::{Authorizer, QuotaLimiter, quotas::owner_throttled};
use common::{PrincipalName, pool::Owner};
use replica_manager::RequestKind;
use runtime::{budget::KeyedSemaphore, memory::MemoryShare};
use tokio::sync::OwnedSemaphorePermit;

/// The part of `LetterSources` that lets a user hold one more source batch, in bytes.
const BYTES_PER_SOURCE: usize = 8 << 20;

/// The number of source batches that a user can hold without a memory limit.
const SOURCES_MAX: u16 = 32;

/// Returns the turns for holding the batch from which a dead letter is built.
fn source_turns(share_bytes: usize) -> KeyedSemaphore<Owner> {
    let count = u16::try_from(share_bytes / BYTES_PER_SOURCE).unwrap_or(u16::MAX);
    KeyedSemaphore::new(count.clamp(1, SOURCES_MAX))
}

/// The current permissions and quotas of all users.
#[derive(Debug)]
pub struct OwnerRules {
    pub(super) authorizer: Arc<Authorizer>,
    quotas: Arc<QuotaLimiter>,
    turns: KeyedSemaphore<PrincipalName>,
    sources: KeyedSemaphore<Owner>,
}

impl OwnerRules {
    pub fn new(authorizer: Arc<Authorizer>, quotas: Arc<QuotaLimiter>) -> Self {
        Self {
            authorizer,
            quotas,
            turns: KeyedSemaphore::new(1),
            sources: source_turns(MemoryShare::LetterSources.bytes()),
        }
    }
}

/// The users who pay for dead letters.
#[derive(Debug)]
pub(super) struct LetterOwners<'a> {
    pub(super) rules: &'a OwnerRules,
    pub(super) users: Vec<Arc<WorkOwner>>,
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

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_source_batches_of_a_user_follow_the_memory_limit() {
        for (share_bytes, count) in [(8 << 20, 1), (usize::MAX, 32)] {
            let turns = source_turns(share_bytes);
            let take = |user: &str| turns.acquire(user.parse().unwrap(), 1).now_or_never();
            let held: Vec<_> = (0..100).filter_map(|_| take("User:busy")).collect();
            assert!(take("User:other").is_some());
            assert_eq!(held.len(), count);
        }
    }
}
