//! The memory limit for large buffers, shared by all encrypted connections of the process.
//!
//! Without this limit, clients that do not read their responses could use 256 kB per connection.
//! Connections that cannot reserve memory use small buffers, which are slower.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The maximum combined size of all large buffers.
static BYTES_MAX: AtomicUsize = AtomicUsize::new(128 * 1024 * 1024);

static USED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// Lowers the combined size of the large TLS buffers of this process to at most `bytes`.
pub fn limit_buffer_memory(bytes: usize) {
    BYTES_MAX.fetch_min(bytes, Ordering::Relaxed);
}

/// Reserved memory, which is released on drop.
#[derive(Debug)]
pub(crate) struct BufferMemory(usize);

impl BufferMemory {
    /// Reserves memory for a buffer. `None` if too much is in use.
    pub(crate) fn reserve(bytes: usize) -> Option<Self> {
        let reserved = USED_BYTES.try_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
            used.checked_add(bytes).filter(|used| *used <= BYTES_MAX.load(Ordering::Relaxed))
        });
        reserved.is_ok().then_some(Self(bytes))
    }

    /// Reserves all remaining memory.
    #[cfg(test)]
    pub(crate) fn exhaust() -> Vec<Self> {
        std::iter::from_fn(|| Self::reserve(16 * 1024)).collect()
    }
}

impl Drop for BufferMemory {
    fn drop(&mut self) {
        USED_BYTES.fetch_sub(self.0, Ordering::Relaxed);
    }
}
