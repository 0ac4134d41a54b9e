//! Computes the size of a share from its row and the limit.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{
    limit::memory_limit,
    table::{MemoryShare, Role, Row, TABLE},
};

pub(super) const MIB: usize = 1 << 20;

/// The limits of the second and the third size in a row, in MiB.
const SMALL_LIMIT_MIB: usize = 512;
const USUAL_LIMIT_MIB: usize = 2048;

/// Whether this process is both a broker and a metadata node.
static IS_DIVIDED: AtomicBool = AtomicBool::new(false);

impl Role {
    /// Returns the limit below which the shares do not shrink, because ordinary requests must fit.
    pub(super) fn lowest_limit_mib(self) -> usize {
        match self {
            Self::Any | Self::Broker => 384,
            Self::Node | Self::Console => 256,
        }
    }
}

impl MemoryShare {
    /// Returns the size of the share in this process, in bytes.
    pub fn bytes(self) -> usize {
        let divided = IS_DIVIDED.load(Ordering::Relaxed).then(DividedLimit::of_process).flatten();
        self.bytes_at(match (divided, self.row().1) {
            (None, _) => memory_limit(),
            (Some(limit), Role::Node) => limit.node_bytes,
            (Some(limit), _) => limit.broker_bytes,
        })
    }

    /// Returns how many items of this size fit into the share, but at least 1.
    pub fn count(self, item_bytes: usize) -> usize {
        (self.bytes() / item_bytes.max(1)).max(1)
    }

    /// Returns the size under a limit, in bytes. `usize::MAX` stands for no limit.
    ///
    /// Sizes are linear between the limits of the table and above them, so their sum is, too.
    pub fn bytes_at(self, limit_bytes: usize) -> usize {
        let (_, role, [lowest, small, usual, max], _) = *self.row();
        let max_bytes = max.saturating_mul(MIB);
        if limit_bytes == usize::MAX {
            return max_bytes;
        }
        let (limits, sizes) = if limit_bytes < SMALL_LIMIT_MIB * MIB {
            (role.lowest_limit_mib()..SMALL_LIMIT_MIB, lowest..small)
        } else {
            (SMALL_LIMIT_MIB..USUAL_LIMIT_MIB, small..usual)
        };
        let growth = limit_bytes.saturating_sub(limits.start * MIB) / limits.len() * sizes.len();
        (sizes.start * MIB + growth).min(max_bytes)
    }

    /// Returns the share of the pool that this kind of server reports under `name` in its metrics.
    pub fn of_pool(role: Role, name: &str) -> Option<Self> {
        TABLE.iter().find(|row| row.1 == role && row.3.split('`').nth(1) == Some(name)).map(|row| row.0)
    }

    #[expect(clippy::indexing_slicing, reason = "the type of the table has a row for each share")]
    fn row(self) -> &'static Row {
        &TABLE[self as usize]
    }
}

/// The parts of one limit for a broker and its metadata node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DividedLimit {
    pub broker_bytes: usize,
    pub node_bytes: usize,
}

impl DividedLimit {
    /// Divides the limit of this process, if it has one.
    pub fn of_process() -> Option<Self> {
        Some(memory_limit()).filter(|bytes| *bytes < usize::MAX).map(Self::new)
    }

    pub(super) fn new(limit_bytes: usize) -> Self {
        let node_bytes = (limit_bytes / 4).max(Role::Node.lowest_limit_mib() * MIB).min(limit_bytes / 2);
        Self { broker_bytes: limit_bytes - node_bytes, node_bytes }
    }
}

/// Gives the broker and the metadata node in this process their [`DividedLimit`]. Call it before
/// they start.
pub fn divide_limit_in_process() {
    IS_DIVIDED.store(true, Ordering::Relaxed);
}
