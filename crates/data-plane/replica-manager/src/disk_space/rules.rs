//! Decides what a broker may do with the remaining bytes and inodes of a disk. No I/O.
//!
//! | less is free than | consequence |
//! |---|---|
//! | the warning | retention runs each second, and deleted data is removed without a delay |
//! | the reserve | producers are refused, and so are followers that the ISR does not need |
//! | half of the reserve | all followers are refused |
//! | half of the ballast | the ballast is released |
//!
//! Transaction markers, deletions and topics without payloads are never refused.

use super::sample::DiskSpace;

/// By default, a disk with this much free space is never almost full, regardless of its size.
pub const MIN_FREE_BYTES_DEFAULT: u64 = 10_000_000_000;

/// The bounds of the reserve, which is 2.5% of the disk.
const RESERVE_BYTES_MIN: u64 = 16 << 20;
const RESERVE_BYTES_MAX: u64 = 1 << 30;
const RESERVE_INODES_MIN: u64 = 256;
const RESERVE_INODES_MAX: u64 = 10_000;

/// Enough for a metadata node to resume, and for logs to write the batches in memory, reopen and
/// store their new starts.
const BALLAST_BYTES_MAX: u64 = 32 << 20;
const BALLAST_INODES_MAX: u64 = 32;

/// The space that a new replica takes after its directory was created, up to its first record.
const REPLICA_BYTES: u64 = 16 << 10;
const REPLICA_INODES: u64 = 3;

/// Appends may take only a part of the usable space before the next sample. Indexes, the journal
/// and other brokers on the same disk grow with them.
const ALLOWANCE_DIVISOR: u64 = 4;

/// How scarce the space of a disk is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SpaceLevel {
    Plenty,
    AlmostFull,
    /// Only the reserve is left.
    Full,
}

/// The free amount and the thresholds of either bytes or inodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Supply {
    pub(super) free: u64,
    pub(super) warning: u64,
    pub(super) reserve: u64,
    pub(super) ballast: u64,
}

impl Supply {
    const UNLIMITED: Self = Self { free: u64::MAX, warning: 0, reserve: 0, ballast: 0 };

    fn of_bytes(disk: DiskSpace, min_free_bytes: u64) -> Self {
        let total = disk.total_bytes;
        let reserve = reserve_of(total, RESERVE_BYTES_MIN, RESERVE_BYTES_MAX).min(min_free_bytes / 2);
        let warning = (total / 20).min(min_free_bytes).max(2 * reserve);
        Self { free: disk.free_bytes, warning, reserve, ballast: BALLAST_BYTES_MAX.min(reserve / 2) }
    }

    fn of_inodes(disk: DiskSpace) -> Self {
        let reserve = reserve_of(disk.total_inodes, RESERVE_INODES_MIN, RESERVE_INODES_MAX);
        let ballast = BALLAST_INODES_MAX.min(reserve / 2);
        Self { free: disk.free_inodes, warning: 2 * reserve, reserve, ballast }
    }

    pub(super) fn level(self) -> SpaceLevel {
        if self.free < self.reserve {
            SpaceLevel::Full
        } else if self.free < self.warning {
            SpaceLevel::AlmostFull
        } else {
            SpaceLevel::Plenty
        }
    }
}

/// Even a tiny disk keeps most of its space for records.
fn reserve_of(total: u64, min: u64, max: u64) -> u64 {
    (total / 40).clamp(min, max).min(total / 8)
}

/// How much of the reserve an append may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReserveAccess {
    None,
    /// For a follower without which the ISR is too small. Its leader now refuses producers, and
    /// retention cannot delete the leader's last segment until its records are committed.
    Half,
}

/// The decision about a disk.
#[derive(Debug, Clone, Copy)]
pub(super) struct SpaceVerdict {
    pub(super) bytes: Supply,
    pub(super) inodes: Supply,
}

impl SpaceVerdict {
    /// The verdict while the space is unknown. A write that fails still fences its log.
    pub(super) const UNLIMITED: Self = Self { bytes: Supply::UNLIMITED, inodes: Supply::UNLIMITED };

    /// A `min_free_bytes` of 0 turns all limits off.
    pub(super) fn decide(disk: DiskSpace, min_free_bytes: u64) -> Self {
        let if_limited =
            |total, supply| if total > 0 && min_free_bytes > 0 { supply } else { Supply::UNLIMITED };
        Self {
            bytes: if_limited(disk.total_bytes, Supply::of_bytes(disk, min_free_bytes)),
            inodes: if_limited(disk.total_inodes, Supply::of_inodes(disk)),
        }
    }

    pub(super) fn level(self) -> SpaceLevel {
        self.bytes.level().max(self.inodes.level())
    }

    /// Returns the bytes after which appends need a new sample, or `None` if they are refused.
    pub(super) fn allowance(self, access: ReserveAccess) -> Option<u64> {
        let usable = |supply: Supply| match access {
            ReserveAccess::None => supply.free.checked_sub(supply.reserve),
            ReserveAccess::Half => supply.free.checked_sub(supply.reserve / 2),
        };
        usable(self.inodes)?;
        // Never 0, so that a disk that refuses all appends is also reported as full.
        Some(usable(self.bytes)? / ALLOWANCE_DIVISOR + 1)
    }

    /// Returns the maximum size of one append, or of a segment that compaction writes. Compaction
    /// may use a part of the reserve, because nothing else frees a compacted topic.
    pub(super) fn write_bytes_max(self) -> u64 {
        self.bytes.free.saturating_sub(self.bytes.reserve).max(self.bytes.free / 2)
    }

    pub(super) fn releases_ballast(self) -> bool {
        [self.bytes, self.inodes].iter().any(|supply| supply.free < supply.ballast / 2)
    }

    pub(super) fn restores_ballast(self) -> bool {
        let fits = |supply: &Supply| supply.free >= supply.reserve + supply.ballast;
        self.bytes.ballast > 0 && [self.bytes, self.inodes].iter().all(fits)
    }
}

/// Whether `count` new replicas leave half of the smallest reserve. They are refused later than
/// producers, because a replica must exist to hand over its leadership.
pub(super) fn fits_new_replicas(disk: DiskSpace, count: u64) -> bool {
    let free_bytes = disk.free_bytes.saturating_sub(count.saturating_mul(REPLICA_BYTES));
    let free_inodes = disk.free_inodes.saturating_sub(count.saturating_mul(REPLICA_INODES));
    let after = SpaceVerdict::decide(DiskSpace { free_bytes, free_inodes, ..disk }, 2 * RESERVE_BYTES_MIN);
    after.allowance(ReserveAccess::Half).is_some()
}
