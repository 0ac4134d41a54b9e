//! Derives all of the process's random numbers from one seed.
//!
//! `std`, tokio, `uuid` and `rand` take their entropy from libc's `getrandom`. The linker resolves
//! it to the function in this file.
#![expect(unsafe_code, reason = "only an exported C function can replace `getrandom`")]

use std::sync::atomic::{AtomicU64, Ordering};

use common::SplitMix64;

/// The seed of the next random number.
static STATE: AtomicU64 = AtomicU64::new(0);

/// Seeds all random numbers that this process requests from now on. Call this first on the
/// simulation thread, because `std` requests entropy only once per thread.
pub(crate) fn seed(seed: u64) {
    STATE.store(seed, Ordering::Relaxed);
    fastrand::seed(seed);
}

fn next() -> u64 {
    SplitMix64::new(STATE.fetch_add(SplitMix64::INCREMENT, Ordering::Relaxed)).next_u64()
}

/// Fills a buffer with random bytes, see `man 2 getrandom`.
///
/// # Safety
/// `buffer` must be valid for writes of `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
    let mut word = [0; 8];
    for offset in 0..length {
        let position = offset % word.len();
        if position == 0 {
            word = next().to_ne_bytes();
        }
        let byte = word.get(position).copied().unwrap_or_default();
        // SAFETY: the caller guarantees that all offsets below `length` are valid.
        unsafe { buffer.add(offset).write(byte) };
    }
    isize::try_from(length).unwrap_or(isize::MAX)
}
