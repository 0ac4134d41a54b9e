//! The memory allocator: mimalloc for small blocks, and that of the C library for large ones.
//!
//! With mimalloc for all blocks, large requests take a broker beyond a memory limit of 512 MiB.
//!
//! A program that links this crate uses its allocator. It is not a module of `cli`, because that
//! crate is not optimized.

#![cfg(target_os = "linux")]

#[cfg(target_arch = "x86_64")]
mod copy;

use std::{
    alloc::{GlobalAlloc, Layout, System},
    ffi::c_long,
    ptr,
};

use mimalloc::{MiMalloc, sys};
use nix::sys::prctl;

/// The largest block that mimalloc allocates. This includes the futures of most requests.
#[cfg(not(target_env = "musl"))]
const SMALL_BYTES_MAX: usize = 8 << 10;

/// The largest block that mimalloc allocates. This includes a batch of the default maximum size:
/// musl unmaps such blocks at once, and their page faults cost a third more CPU time.
#[cfg(target_env = "musl")]
const SMALL_BYTES_MAX: usize = 1_100 << 10;

/// How long free memory stays resident. mimalloc's default is too long under a memory limit.
const PURGE_DELAY_MS: c_long = 100;

#[global_allocator]
static ALLOCATOR: AllocatorBySize = AllocatorBySize;

struct AllocatorBySize;

#[inline]
fn allocator_for(bytes: usize) -> &'static dyn GlobalAlloc {
    if bytes <= SMALL_BYTES_MAX { &MiMalloc } else { &System }
}

#[expect(unsafe_code, reason = "the size of a block determines the allocator that it came from")]
unsafe impl GlobalAlloc for AllocatorBySize {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe { allocator_for(layout.size()).alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { allocator_for(layout.size()).alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { allocator_for(layout.size()).dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        unsafe {
            if (layout.size() <= SMALL_BYTES_MAX) == (new_size <= SMALL_BYTES_MAX) {
                return allocator_for(new_size).realloc(block, layout, new_size);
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

/// Limits the free memory that stays resident. Call it before any thread starts.
pub fn limit_free_memory() {
    // mimalloc requests huge pages, which stay resident as long as one of their blocks is in use.
    // If a sandbox refuses the call, the process only needs more memory.
    let _ = prctl::set_thp_disable(true);
    mimalloc::option_set(sys::mi_option_allow_thp, 0);
    mimalloc::option_set(sys::mi_option_purge_delay, PURGE_DELAY_MS);
    mimalloc::option_set(sys::mi_option_arena_purge_mult, 1);
    // One thread allocates a batch and another one frees it. With the defaults, the pages stay with
    // the first, and a busy broker needs about 100 MiB more.
    mimalloc::option_set(sys::mi_option_page_full_retain, 0);
    mimalloc::option_set(sys::mi_option_page_reclaim_on_free, -1);
    mimalloc::option_set(sys::mi_option_generic_collect, 200);
}

/// Gives glibc one arena for each core instead of eight, and fewer under a low memory limit; see
/// mallopt(3).
///
/// Each arena keeps up to 64 MiB of free blocks, and large buffers are allocated on many threads.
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
        for length in [1, SMALL_BYTES_MAX, SMALL_BYTES_MAX + 1, 2 << 20, SMALL_BYTES_MAX, 2 << 20, 1] {
            block.truncate(length);
            block.shrink_to_fit();
            block.reserve_exact(length - block.len());
            block.extend(content(length).skip(block.len()));
            assert!(block.iter().copied().eq(content(length)), "{length}");
        }
    }
}
