//! Settings of glibc's allocator; see mallopt(3).

use std::{num::NonZero, thread};

use nix::libc::{M_ARENA_MAX, c_int, mallopt};

/// The part of the memory limit that allows one arena.
const BYTES_PER_ARENA: usize = 256 << 20;

/// Uses one arena for each core instead of eight, and fewer under a low memory limit.
///
/// Each arena keeps up to 64 MiB of free blocks. The servers limit their large buffers, but
/// allocate them on many threads, so with more arenas the resident memory would exceed these
/// limits. Returning free blocks to the system instead makes reading a backlog 60 to 90 % more
/// expensive.
pub(crate) fn limit_arenas() {
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    let arenas = cores.min(runtime::budget::memory_limit() / BYTES_PER_ARENA).max(1);
    #[expect(unsafe_code, reason = "takes only numbers, and is called before any thread starts")]
    unsafe {
        mallopt(M_ARENA_MAX, c_int::try_from(arenas).unwrap_or(c_int::MAX));
    }
}
