//! Keeps the buffers and zstd contexts of finished batches for the next ones.
//!
//! The pool belongs to the process, so that its size does not depend on the number of threads.

use std::{
    collections::VecDeque,
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
};

use zstd::zstd_safe::DCtx;

use crate::{Compression, buffer_bytes_max, decompressor::WINDOW_BYTES};

/// The limit of all reused memory, unless [`buffer_bytes_max`] is lower.
const POOL_BYTES_MAX: usize = 32 << 20;

static POOL: Mutex<ScratchPool> = Mutex::new(ScratchPool { idle: VecDeque::new(), bytes: 0 });

/// The batches that can share memory: their codec, and the window descriptor of a zstd frame.
///
/// zstd checks a match against its buffer, not against the frame's window. With the buffer of a
/// larger window, it would accept frames that consumers cannot read.
pub(super) type ScratchKey = (Compression, Option<u8>);

/// The memory for decompressing one batch. The buffers contain bytes of earlier batches, so read
/// only the part that a decoder has written.
#[derive(Default)]
pub(super) struct Scratch {
    pub(super) window: Vec<u8>,
    pub(super) block: BlockBuffer,
    pub(super) zstd: Option<DCtx<'static>>,
    key: ScratchKey,
    /// Its part of [`ScratchPool::bytes`].
    pooled_bytes: usize,
}

/// Holds one decompressed block of LZ4 or snappy.
#[derive(Default)]
pub(super) struct BlockBuffer(Vec<u8>);

struct ScratchPool {
    /// The most recently used entry is the last one.
    idle: VecDeque<Scratch>,
    /// Includes the entries that are in use, because a small batch can get a large entry.
    bytes: usize,
}

fn pool() -> MutexGuard<'static, ScratchPool> {
    POOL.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Scratch {
    /// Returns reused or new memory. The caller must [`release`](Self::release) it.
    pub(super) fn acquire(key: ScratchKey) -> Self {
        let mut pool = pool();
        let reused = pool.idle.iter().rposition(|it| it.key == key).and_then(|at| pool.idle.remove(at));
        drop(pool);
        reused.unwrap_or_else(|| Self { window: vec![0; WINDOW_BYTES], key, ..Self::default() })
    }

    /// Moves the memory to the pool, which evicts its oldest entries to stay within its limit.
    pub(super) fn release(&mut self) {
        self.window.resize(WINDOW_BYTES, 0);
        self.window.shrink_to_fit();
        let bytes = WINDOW_BYTES + self.block.0.capacity() + self.zstd.as_ref().map_or(0, DCtx::sizeof);
        let bytes_max = POOL_BYTES_MAX.min(buffer_bytes_max());
        // Declared first, so that the entries are freed without the lock.
        let mut evicted = Vec::new();
        let mut pool = pool();
        pool.bytes -= mem::take(&mut self.pooled_bytes);
        if bytes <= bytes_max {
            pool.bytes += bytes;
            pool.idle.push_back(Self { pooled_bytes: bytes, ..mem::take(self) });
        }
        while pool.bytes > bytes_max
            && let Some(oldest) = pool.idle.pop_front()
        {
            pool.bytes -= oldest.pooled_bytes;
            evicted.push(oldest);
        }
    }
}

impl BlockBuffer {
    /// Returns the first `len` bytes. The content is lost if the buffer must grow.
    pub(super) fn first(&mut self, len: usize) -> &mut [u8] {
        if self.0.len() < len {
            // Frees the old buffer first.
            self.0 = Vec::new();
            self.0 = vec![0; len];
        }
        self.0.get_mut(..len).unwrap_or_default()
    }
}
