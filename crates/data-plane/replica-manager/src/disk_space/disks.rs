//! The latest verdict about each disk, in a form that appends read without a lock.

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use tokio::sync::Notify;

use super::{
    full_replicas::FullReplicas,
    rules::{ReserveAccess, SpaceLevel, SpaceVerdict},
    trend::SpaceTrend,
    withdrawals::Withdrawals,
};

/// The limit of a disk that refuses appends.
const CLOSED: u64 = 0;

/// The disks of all data directories. A simulated disk is not listed, and has no limits.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    pub(super) all: OnceLock<Vec<Arc<DiskBudget>>>,
    pub(crate) withdrawals: Withdrawals,
    pub(super) full_replicas: FullReplicas,
}

impl Disks {
    /// Finds the disk of a data directory, or of a replica's directory.
    pub(super) fn of(&self, dir: &Path) -> Option<&Arc<DiskBudget>> {
        match self.all.get()?.as_slice() {
            [only] => Some(only),
            all => all.iter().filter(|it| dir.starts_with(&it.data_dir)).max_by_key(|it| &it.data_dir),
        }
    }

    /// Whether the disk of `dir` is almost full or full.
    pub(crate) fn is_short(&self, dir: &Path) -> bool {
        self.of(dir).is_some_and(|disk| disk.is_short.load(Relaxed))
    }

    pub(crate) fn is_any_short(&self) -> bool {
        self.all.get().into_iter().flatten().any(|disk| disk.is_short.load(Relaxed))
    }

    /// Whether only the reserve is left on the disk of `dir`.
    pub(crate) fn is_full(&self, dir: &Path) -> bool {
        self.of(dir).is_some_and(|disk| disk.limit.load(Relaxed) == CLOSED)
    }

    pub(super) fn write_bytes_max(&self, dir: &Path) -> u64 {
        self.of(dir).map_or(u64::MAX, |disk| disk.write_bytes_max.load(Relaxed))
    }
}

/// The reason why a disk refuses an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SpaceRefusal {
    Full,
    /// The allowance is used up. The next sample may grant another one.
    AwaitsSample,
}

/// Counts the appends to one data directory against the allowance of the latest sample.
#[derive(Debug, Default)]
pub(super) struct DiskBudget {
    pub(super) data_dir: PathBuf,
    /// Notified when half of an allowance is used, so that appends rarely exhaust it.
    pub(super) sample_needed: Notify,
    pub(super) trend: Mutex<SpaceTrend>,
    /// All admitted bytes. It is never reset, so that appends during a sample still count.
    admitted: AtomicU64,
    /// The following three are values of `admitted`.
    sample_at: AtomicU64,
    limit: AtomicU64,
    limit_with_reserve: AtomicU64,
    write_bytes_max: AtomicU64,
    is_short: AtomicBool,
}

impl DiskBudget {
    pub(super) fn new(data_dir: PathBuf) -> Self {
        let budget = Self { data_dir, ..Self::default() };
        budget.update(|| SpaceVerdict::UNLIMITED);
        budget
    }

    /// Takes a sample, publishes its verdict, and returns it.
    pub(super) fn update(&self, sample: impl FnOnce() -> SpaceVerdict) -> SpaceVerdict {
        let admitted = self.admitted.load(Relaxed);
        let verdict = sample();
        let without_reserve = verdict.allowance(ReserveAccess::None);
        let with_reserve = verdict.allowance(ReserveAccess::Half);
        let limit = |allowance: Option<u64>| allowance.map_or(CLOSED, |it| admitted.saturating_add(it));
        self.sample_at.store(limit(without_reserve.or(with_reserve).map(|it| it / 2)), Relaxed);
        self.limit.store(limit(without_reserve), Relaxed);
        self.limit_with_reserve.store(limit(with_reserve), Relaxed);
        self.write_bytes_max.store(verdict.write_bytes_max(), Relaxed);
        self.is_short.store(verdict.level() > SpaceLevel::Plenty, Relaxed);
        verdict
    }

    /// Counts an append. The last one of an allowance may exceed it.
    pub(super) fn admit(&self, bytes: usize, access: ReserveAccess) -> Result<(), SpaceRefusal> {
        let bytes = bytes as u64;
        let limit = match access {
            ReserveAccess::None => self.limit.load(Relaxed),
            ReserveAccess::Half => self.limit_with_reserve.load(Relaxed),
        };
        if limit == CLOSED || bytes > self.write_bytes_max.load(Relaxed) {
            return Err(SpaceRefusal::Full);
        }
        let add = |admitted: u64| (admitted < limit).then(|| admitted.saturating_add(bytes));
        let Ok(before) = self.admitted.try_update(Relaxed, Relaxed, add) else {
            self.sample_needed.notify_one();
            return Err(SpaceRefusal::AwaitsSample);
        };
        if (before..before.saturating_add(bytes)).contains(&self.sample_at.load(Relaxed)) {
            self.sample_needed.notify_one();
        }
        Ok(())
    }
}
