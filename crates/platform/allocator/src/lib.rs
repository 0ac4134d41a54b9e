//! The memory allocator: mimalloc. C libraries, such as zstd and SQLite, still use `malloc`.
//!
//! A program that links this crate uses its allocator. It is not a module of `cli`, because that
//! crate is not optimized.

#![cfg(target_os = "linux")]

use std::ffi::c_long;

use mimalloc::{MiMalloc, sys};
use nix::sys::prctl;

/// How long free memory stays resident. mimalloc's default of four seconds is too long under a
/// memory limit. Without a delay, each large response would fault its pages in again.
const PURGE_DELAY_MS: c_long = 100;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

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
/// Each arena keeps up to 64 MiB of free blocks, and zstd allocates its windows on many threads.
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
