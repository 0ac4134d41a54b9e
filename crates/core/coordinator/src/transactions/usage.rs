//! The memory that each user's transactional ids use in one partition, and the order of eviction.
//!
//! Among the ids of a user, the largest series loses its oldest id. A series consists of ids that
//! differ only in numbers, such as those of one Flink job. A running job therefore does not evict
//! the last ids of a stopped job, which commits them again after its restore.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use common::pool::Owner;

use crate::TransactionalId;

/// Series with up to this many idle ids count as equally large, so only their age matters.
/// Otherwise, old ids with random names would displace the current ids of each series.
const SMALL_SERIES_IDS: usize = 64;

/// The memory that an id is charged with.
#[derive(Debug, Clone)]
pub(super) struct Charge {
    pub(super) owner: Owner,
    pub(super) bytes: usize,
    /// The last use on the wall clock, in ms. `None` if the id cannot be evicted.
    pub(super) idle_since_ms: Option<i64>,
}

/// An amount of memory, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct UsedBytes {
    pub(super) all: usize,
    /// The part that cannot be evicted.
    pub(super) open: usize,
}

impl UsedBytes {
    fn apply(&mut self, charge: &Charge, operation: fn(usize, usize) -> usize) {
        self.all = operation(self.all, charge.bytes);
        if charge.idle_since_ms.is_none() {
            self.open = operation(self.open, charge.bytes);
        }
    }
}

/// The charges of all ids of a partition. Each operation takes logarithmic time.
#[derive(Debug, Default)]
pub(super) struct Usage {
    total: UsedBytes,
    owners: BTreeMap<Owner, (UsedBytes, IdleIds)>,
    /// The users that have idle ids, sorted by their memory.
    ranking: BTreeSet<(usize, Owner)>,
}

impl Usage {
    pub(super) fn total(&self) -> UsedBytes {
        self.total
    }

    pub(super) fn of(&self, owner: &Owner) -> UsedBytes {
        self.owners.get(owner).map(|(used, _)| *used).unwrap_or_default()
    }

    pub(super) fn add(&mut self, id: &TransactionalId, charge: &Charge) {
        self.change(id, charge, true);
    }

    pub(super) fn remove(&mut self, id: &TransactionalId, charge: &Charge) {
        self.change(id, charge, false);
    }

    /// Of the users that have idle ids, returns the one with the most memory.
    pub(super) fn largest_with_idle_ids(&self) -> Option<&Owner> {
        self.ranking.last().map(|(_, owner)| owner)
    }

    /// Returns the id that a user loses next.
    pub(super) fn next_victim(&self, owner: &Owner) -> Option<&TransactionalId> {
        let (_, idle) = self.owners.get(owner)?;
        let (.., series) = idle.ranking.last()?;
        idle.oldest(*series)?.2.as_ref()
    }

    fn change(&mut self, id: &TransactionalId, charge: &Charge, is_added: bool) {
        let owner = &charge.owner;
        let (used, idle) = self.owners.entry(owner.clone()).or_default();
        self.ranking.remove(&(used.all, owner.clone()));
        let operation = if is_added { usize::saturating_add } else { usize::saturating_sub };
        used.apply(charge, operation);
        self.total.apply(charge, operation);
        if let Some(since_ms) = charge.idle_since_ms {
            idle.change(id, since_ms, is_added);
        }
        if !idle.ids.is_empty() {
            self.ranking.insert((used.all, owner.clone()));
        } else if used.all == 0 {
            self.owners.remove(owner);
        }
    }
}

/// The hash of an id without its numbers. A collision only merges two series of the same user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Series(u64);

impl Series {
    /// Hexadecimal numbers are omitted too, because many applications append a UUID.
    fn of(id: &str) -> Self {
        let id = id.trim_end_matches(|letter: char| letter.is_ascii_digit());
        let words = id.split(|letter: char| !letter.is_alphanumeric());
        let names = words.filter(|word| !word.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let mix = |hash: u64, byte: u8| hash.wrapping_mul(257).wrapping_add(byte.into());
        Self(names.flat_map(str::bytes).fold(0, mix))
    }
}

/// An id with its series and its last use. The id is `None` only in the bound of a search.
type IdleId = (Series, i64, Option<TransactionalId>);

/// The size of a series and the last use of its oldest id.
type SeriesRank = (usize, Reverse<i64>, Series);

/// The idle ids of one user.
#[derive(Debug, Default)]
struct IdleIds {
    ids: BTreeSet<IdleId>,
    counts: BTreeMap<Series, usize>,
    ranking: BTreeSet<SeriesRank>,
}

impl IdleIds {
    fn change(&mut self, id: &TransactionalId, since_ms: i64, is_added: bool) {
        let series = Series::of(id.as_str());
        if let Some(rank) = self.rank(series) {
            self.ranking.remove(&rank);
        }
        let entry = (series, since_ms, Some(id.clone()));
        let count = self.counts.entry(series).or_default();
        if is_added {
            *count += usize::from(self.ids.insert(entry));
        } else {
            *count -= usize::from(self.ids.remove(&entry));
        }
        if *count == 0 {
            self.counts.remove(&series);
        }
        self.ranking.extend(self.rank(series));
    }

    fn rank(&self, series: Series) -> Option<SeriesRank> {
        let count = *self.counts.get(&series)?;
        let (_, since_ms, _) = self.oldest(series)?;
        Some((count.max(SMALL_SERIES_IDS), Reverse(*since_ms), series))
    }

    /// The series must have ids.
    fn oldest(&self, series: Series) -> Option<&IdleId> {
        self.ids.range((series, i64::MIN, None)..).next()
    }
}
