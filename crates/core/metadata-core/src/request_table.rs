//! [`RequestTable`]: the results of applied requests, by idempotency key.
//!
//! The results are part of the replicated state, because a retry that reaches another controller
//! must get the same result. Their removal depends only on the applied commands. An entry is
//! removed when there are too many entries, when the results are too large, or when it is too old
//! according to the wall clock of the controllers. That clock can jump, but
//! [`RequestTable::now_ms`] never goes back, and a step forward counts at most [`STEP_MAX_MS`].
//!
//! A full table removes the oldest entry of the owner that holds the most. A busy owner therefore
//! displaces its own entries, and never those of an owner that holds less.

use std::sync::Arc;

use common::{
    CowMap, PrincipalName,
    pool::{Owner, PoolUsage, Shares},
};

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
    /// The sum of [`AppliedRequest::share_bytes`] in a full table, for metrics.
    pub(crate) share_bytes: usize,
}

/// A request with its result.
pub(crate) trait AppliedRequest: Clone + PartialEq {
    const LIMITS: TableLimits;

    fn key(&self) -> RequestKey;

    /// When the request was applied, according to the controller's wall clock.
    fn time_ms(&self) -> u64;

    fn set_time_ms(&mut self, time_ms: u64);

    fn size(&self) -> usize;

    fn owner(&self) -> &Owner;

    /// The memory that is charged to the owner. It is never 0.
    fn share_bytes(&self) -> usize;

    fn digest(&self) -> u64;
}

/// All remembered requests.
#[derive(Debug, Clone)]
pub(crate) struct RequestTable<R> {
    /// The entries, from the oldest to the newest. Their times never decrease.
    by_age: CowMap<u64, Arc<R>>,
    /// The key of each entry in `by_age`.
    by_key: CowMap<RequestKey, u64>,
    /// The keys in `by_age` of each owner's entries.
    by_owner: CowMap<(Owner, u64), ()>,
    shares: Shares,
    /// The owners by the size of their shares, because a full table often needs the largest.
    by_share: CowMap<(usize, Owner), ()>,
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
        Self {
            by_age: CowMap::default(),
            by_key: CowMap::default(),
            by_owner: CowMap::default(),
            shares: Shares::default(),
            by_share: CowMap::default(),
            next: 0,
            age_ms: 0,
            size: 0,
            digest: 0,
        }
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
        self.by_age.get(self.by_key.get(key)?).map(Arc::as_ref)
    }

    pub(crate) fn usage(&self) -> PoolUsage {
        self.shares.usage(R::LIMITS.share_bytes)
    }

    /// All entries, from the oldest to the newest.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &R> {
        self.by_age.values().map(Arc::as_ref)
    }

    /// Stores a result and removes old ones if necessary. Returns the keys of the removed ones. If
    /// the key is known, its first result is kept.
    pub(crate) fn remember(&mut self, mut entry: R) -> Vec<RequestKey> {
        if self.by_key.contains_key(&entry.key()) {
            return Vec::new();
        }
        let now_ms = entry.time_ms().max(self.now_ms());
        entry.set_time_ms(now_ms);
        self.age_ms += self.by_age.last().map_or(0, |(_, last)| step_ms(last.as_ref(), &entry));
        self.size += entry.size();
        self.digest = self.digest.wrapping_add(entry.digest());
        self.change_share(&entry, Shares::charge);
        self.by_owner.insert((entry.owner().clone(), self.next), ());
        self.by_key.insert(entry.key(), self.next);
        self.by_age.insert(self.next, Arc::new(entry));
        self.next += 1;
        std::iter::from_fn(|| self.remove_at(self.find_surplus()?)).collect()
    }

    /// Removes the entry with this key, if there is one.
    pub(crate) fn remove(&mut self, key: &RequestKey) {
        if let Some(position) = self.by_key.get(key).copied() {
            self.remove_at(position);
        }
    }

    /// Whether the indexes match the entries, and the entries are within the limits.
    pub(crate) fn indexes_hold(&self) -> bool {
        let mut rebuilt = Self::default();
        for entry in self.iter() {
            rebuilt.remember(entry.clone());
        }
        rebuilt.digest == self.digest
            && rebuilt.age_ms == self.age_ms
            && rebuilt.size == self.size
            && rebuilt.shares == self.shares
            && rebuilt.by_share == self.by_share
            && rebuilt.by_key.keys().eq(self.by_key.keys())
            && self.by_owner.len() == self.len()
            && rebuilt.by_age.values().eq(self.by_age.values())
    }

    /// The latest known wall-clock time of the controllers: the time of the newest entry.
    fn now_ms(&self) -> u64 {
        self.by_age.last().map_or(0, |(_, entry)| entry.time_ms())
    }

    /// Returns the position of the next entry to remove, if the table exceeds a limit.
    fn find_surplus(&self) -> Option<u64> {
        let limits = R::LIMITS;
        if self.age_ms > limits.age_ms {
            return self.by_age.first().map(|(position, _)| *position);
        }
        if self.len() <= limits.requests && self.size <= limits.size {
            return None;
        }
        let ((_, owner), ()) = self.by_share.last()?;
        let start = (owner.clone(), 0);
        self.by_owner.range_from(&start).next().map(|((_, position), ())| *position)
    }

    fn remove_at(&mut self, position: u64) -> Option<RequestKey> {
        let entry = self.by_age.remove(&position)?;
        let (entry, key) = (entry.as_ref(), entry.key());
        // The age must equal that of a table which a node builds from a snapshot.
        let earlier = self.by_age.floor(|other| *other > position).map(|(_, it)| it.as_ref());
        let later = self.by_age.range_from(&position).next().map(|(_, it)| it.as_ref());
        let step = |from: Option<&R>, to: Option<&R>| from.zip(to).map_or(0, |(from, to)| step_ms(from, to));
        self.age_ms += step(earlier, later);
        self.age_ms -= step(earlier, Some(entry)) + step(Some(entry), later);
        self.by_key.remove(&key);
        self.by_owner.remove(&(entry.owner().clone(), position));
        self.change_share(entry, Shares::refund);
        self.size -= entry.size();
        self.digest = self.digest.wrapping_sub(entry.digest());
        Some(key)
    }

    fn change_share(&mut self, entry: &R, change: fn(&mut Shares, &Owner, usize)) {
        let owner = entry.owner();
        self.by_share.remove(&(self.shares.held(owner), owner.clone()));
        change(&mut self.shares, owner, entry.share_bytes());
        let held = self.shares.held(owner);
        if held > 0 {
            self.by_share.insert((held, owner.clone()), ());
        }
    }
}

fn step_ms<R: AppliedRequest>(earlier: &R, later: &R) -> u64 {
    later.time_ms().saturating_sub(earlier.time_ms()).min(STEP_MAX_MS)
}
