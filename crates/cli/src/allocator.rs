//! Settings of glibc's allocator; see mallopt(3).

use nix::libc::{M_MMAP_THRESHOLD, M_TRIM_THRESHOLD, c_int, mallopt};

/// Size from which free memory is returned to the system, in bytes. By default, Kafka clients send
/// and fetch at most 1 MiB for each partition, and blocks of that size are still reused.
const RELEASE_BYTES: c_int = 4 << 20;

/// Limits the free memory that each thread keeps.
///
/// After the first large block is freed, glibc would keep up to 64 MiB in the arena of each thread.
/// The servers limit their large buffers, but allocate them on many threads, so the resident memory
/// would exceed these limits.
pub(crate) fn release_large_blocks() {
    for parameter in [M_MMAP_THRESHOLD, M_TRIM_THRESHOLD] {
        #[expect(unsafe_code, reason = "takes only numbers, and is called before any thread starts")]
        unsafe {
            mallopt(parameter, RELEASE_BYTES);
        }
    }
}
