//! The memory allocator: that of the C library, with mimalloc for the small blocks of servers.
//!
//! mimalloc makes a controller faster, but keeps more free memory, above all in large blocks.
//! Brokers use it only with musl, whose allocator has one lock for all threads.
//!
//! A program that links this crate uses its allocator. It is not a module of `cli`, because that
//! crate is not optimized.

#![cfg(target_os = "linux")]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    ptr,
    sync::atomic::{AtomicBool, Ordering},
};

use mimalloc::{MiMalloc, sys::mi_any_heap_contains};
use nix::sys::prctl;

/// The largest block that mimalloc allocates. This includes the futures of most requests.
const SMALL_BYTES_MAX: usize = 8 << 10;

/// Never reset, because the blocks of mimalloc must return to it.
static IS_MIMALLOC_ENABLED: AtomicBool = AtomicBool::new(false);

#[global_allocator]
static ALLOCATOR: AllocatorBySize = AllocatorBySize;

struct AllocatorBySize;

fn is_for_mimalloc(bytes: usize) -> bool {
    bytes <= SMALL_BYTES_MAX && IS_MIMALLOC_ENABLED.load(Ordering::Relaxed)
}

#[expect(unsafe_code, reason = "each block returns to the allocator that it came from")]
unsafe impl GlobalAlloc for AllocatorBySize {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe { if is_for_mimalloc(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_for_mimalloc(layout.size()) {
                MiMalloc.alloc_zeroed(layout)
            } else {
                System.alloc_zeroed(layout)
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            // A small block can be from the time before mimalloc was enabled.
            if is_for_mimalloc(layout.size()) && mi_any_heap_contains(block.cast()) {
                MiMalloc.dealloc(block, layout);
            } else {
                System.dealloc(block, layout);
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        unsafe {
            if !is_for_mimalloc(layout.size()) {
                return System.realloc(block, layout, new_size);
            }
            let moved = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
            if !moved.is_null() {
                ptr::copy_nonoverlapping(block, moved, layout.size().min(new_size));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}

/// Takes small blocks from mimalloc for the rest of the process.
pub fn enable_mimalloc() {
    // mimalloc requests huge pages, which stay resident as long as one of their blocks is in use.
    if prctl::set_thp_disable(true).is_ok() {
        IS_MIMALLOC_ENABLED.store(true, Ordering::Relaxed);
    }
}

/// Gives glibc one arena for each core instead of eight, and fewer under a low memory limit; see
/// mallopt(3).
///
/// Each arena keeps up to 64 MiB of free blocks. The servers limit their large buffers, but
/// allocate them on many threads, so with more arenas the resident memory would exceed these
/// limits. Returning free blocks to the system instead makes reading a backlog 60 to 90 % more
/// expensive.
#[cfg(target_env = "gnu")]
pub fn limit_arenas(arenas_max: usize) {
    use std::{num::NonZero, thread};

    use nix::libc::{M_ARENA_MAX, c_int, mallopt};

    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let arenas = cores.min(arenas_max);
    #[expect(unsafe_code, reason = "takes only numbers, and is called before any thread starts")]
    unsafe {
        mallopt(M_ARENA_MAX, c_int::try_from(arenas).unwrap_or(c_int::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_keeps_its_content_when_it_changes_its_allocator() {
        let content = |length| (0..=250_u8).cycle().take(length);
        let mut block = vec![0, 1];
        enable_mimalloc();
        for length in [1, SMALL_BYTES_MAX, SMALL_BYTES_MAX + 1, 1 << 20, SMALL_BYTES_MAX, 1 << 20, 1] {
            block.truncate(length);
            block.shrink_to_fit();
            block.reserve_exact(length - block.len());
            block.extend(content(length).skip(block.len()));
            assert!(block.iter().copied().eq(content(length)), "{length}");
        }
    }
}
