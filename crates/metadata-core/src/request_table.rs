//! [`RequestTable`]: the results of applied requests, by idempotency key.
//!
//! The results are part of the replicated state, because a retry that reaches another controller
//! must get the same result. Their removal depends only on the applied commands. An entry is
//! removed when there are too many entries, when the results are too large, or when it is too old
//! according to the wall clock of the controllers. That clock can jump, but
//! [`RequestTable::now_ms`] never goes back, and a step forward counts at most [`STEP_MAX_MS`].

use std::sync::Arc;

use common::{CowMap, PrincipalName};

use crate::RequestId;

/// The most by which the time between two requests ages the earlier ones. A longer time can be a
/// jump of the clock, which must not remove a request that its client is still repeating.
const STEP_MAX_MS: u64 = 60_000;

/// A request id and its user. Different users can use the same id.
pub(crate) type RequestKey = (RequestId, Option<PrincipalName>);

/// The limits of a table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TableLimits {
    pub(crate) requests: usize,
    /// The maximum sum of [`AppliedRequest::size`].
    pub(crate) size: usize,
    pub(crate) age_ms: u64,
}

/// A request with its result.
pub(crate) trait AppliedRequest: Clone + PartialEq {
    const LIMITS: TableLimits;

    fn key(&self) -> RequestKey;

    /// When the request was applied, according to the controller's wall clock.
    fn time_ms(&self) -> u64;

    fn set_time_ms(&mut self, time_ms: u64);

    /// The size of the result.
    fn size(&self) -> usize;

    fn digest(&self) -> u64;
}

/// All remembered requests.
#[derive(Debug, Clone)]
pub(crate) struct RequestTable<R> {
    by_key: CowMap<RequestKey, Arc<R>>,
    /// The same entries, from the oldest to the newest. Their times never decrease.
    by_age: CowMap<u64, Arc<R>>,
    /// The key of the next entry in `by_age`. It can differ between nodes after a restart; only the
    /// order matters.
    next: u64,
    /// The age of the oldest entry: the sum of the steps between all entries.
    age_ms: u64,
    /// The sum of the entries' sizes.
    size: usize,
    /// The sum of the entries' digests.
    digest: u64,
}

impl<R> Default for RequestTable<R> {
    fn default() -> Self {
        Self { by_key: CowMap::default(), by_age: CowMap::default(), next: 0, age_ms: 0, size: 0, digest: 0 }
    }
}

impl<R: AppliedRequest> RequestTable<R> {
    pub(crate) fn len(&self) -> usize {
        self.by_age.len()
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn find(&self, key: &RequestKey) -> Option<&R> {
        self.by_key.get(key).map(Arc::as_ref)
    }

    /// All entries, from the oldest to the newest.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &R> {
        self.by_age.values().map(Arc::as_ref)
    }

    /// Stores a result and removes old ones if necessary. If the key is known, its first result is
    /// kept.
    pub(crate) fn remember(&mut self, mut entry: R) {
        if self.by_key.contains_key(&entry.key()) {
            return;
        }
        let now_ms = entry.time_ms().max(self.now_ms());
        entry.set_time_ms(now_ms);
        self.age_ms += self.by_age.last().map_or(0, |(_, last)| step_ms(last.as_ref(), &entry));
        self.size += entry.size();
        self.digest = self.digest.wrapping_add(entry.digest());
        let entry = Arc::new(entry);
        self.by_key.insert(entry.key(), Arc::clone(&entry));
        self.by_age.insert(self.next, entry);
        self.next += 1;
        while self.exceeds() {
            self.remove_oldest();
        }
    }

    /// Whether the indexes match the entries, and the entries are within the limits.
    pub(crate) fn indexes_hold(&self) -> bool {
        let mut rebuilt = Self::default();
        self.iter().for_each(|entry| rebuilt.remember(entry.clone()));
        rebuilt.digest == self.digest
            && rebuilt.age_ms == self.age_ms
            && rebuilt.size == self.size
            && rebuilt.by_key == self.by_key
            && rebuilt.by_age.values().eq(self.by_age.values())
    }

    /// The latest known wall-clock time of the controllers: the time of the newest entry.
    fn now_ms(&self) -> u64 {
        self.by_age.last().map_or(0, |(_, entry)| entry.time_ms())
    }

    fn exceeds(&self) -> bool {
        let limits = R::LIMITS;
        self.len() > limits.requests || self.size > limits.size || self.age_ms > limits.age_ms
    }

    pub(crate) fn remove_oldest(&mut self) {
        let Some((_, entry)) = self.by_age.pop_first() else { return };
        self.by_key.remove(&entry.key());
        self.age_ms -= self.by_age.first().map_or(0, |(_, next)| step_ms(entry.as_ref(), next.as_ref()));
        self.size -= entry.size();
        self.digest = self.digest.wrapping_sub(entry.digest());
    }
}

fn step_ms<R: AppliedRequest>(earlier: &R, later: &R) -> u64 {
    later.time_ms().saturating_sub(earlier.time_ms()).min(STEP_MAX_MS)
}
