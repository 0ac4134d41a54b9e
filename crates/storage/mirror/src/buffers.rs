//! Divides [`MemoryShare::Mirrors`] equally among the mirrors that this process copies.

use std::sync::atomic::{AtomicUsize, Ordering};

use runtime::memory::MemoryShare;

/// The smallest part of a mirror, in bytes.
const PART_BYTES_MIN: usize = 1 << 20;

/// The memory of a key in a comparison, in bytes.
const KEY_BYTES: usize = 50;

static RUNNING: AtomicUsize = AtomicUsize::new(0);

/// Counts a mirror until it is dropped.
pub(crate) struct RunningMirror(());

impl RunningMirror {
    pub(crate) fn start() -> Self {
        RUNNING.fetch_add(1, Ordering::Relaxed);
        Self(())
    }
}

impl Drop for RunningMirror {
    fn drop(&mut self) {
        RUNNING.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The sizes for one mirror. They limit only its speed, because a larger batch is still fetched.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct BufferSizes {
    /// The size of buffered records at which the copier stops fetching.
    pub(crate) queue_bytes: usize,
    pub(crate) fetch_bytes: usize,
    /// The number of keys in memory. More keys are compared in several passes.
    pub(crate) keys: usize,
}

impl BufferSizes {
    /// Returns the current sizes. They change when another mirror starts or ends.
    pub(crate) fn current() -> Self {
        Self::within(MemoryShare::Mirrors.bytes(), RUNNING.load(Ordering::Relaxed))
    }

    fn within(share_bytes: usize, mirrors: usize) -> Self {
        let bytes = (share_bytes / mirrors.max(1)).max(PART_BYTES_MIN);
        Self {
            queue_bytes: (bytes / 2).min(32 << 20),
            fetch_bytes: (bytes / 4).min(16 << 20),
            keys: (bytes / 4 / KEY_BYTES).min(1_000_000),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrors_divide_their_share() {
        let sizes = |limit, mirrors| {
            let sizes = BufferSizes::within(MemoryShare::Mirrors.bytes_at(limit), mirrors);
            (sizes.queue_bytes, sizes.fetch_bytes)
        };
        assert_eq!(sizes(usize::MAX, 100), (32 << 20, 16 << 20));
        assert_eq!(sizes(2 << 30, 1), (32 << 20, 16 << 20));
        assert_eq!(sizes(2 << 30, 4), (8 << 20, 4 << 20));
        assert_eq!(sizes(512 << 20, 100), (512 << 10, 256 << 10));
    }
}
