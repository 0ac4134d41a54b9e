//! `memcpy` and `memmove` for the static program on amd64.
//!
//! musl copies each block with `rep movs`, which is slow to start, and very slow backwards. Most
//! blocks of a broker are short, and each insertion into a B-tree moves one backwards.

#![expect(unsafe_code, reason = "implements functions of the C library")]

use std::arch::{asm, x86_64::__m128i};

/// From this size on, `rep movsb` is faster than a loop.
const LARGE_BYTES: usize = 2_048;

/// The step of the loops.
type Chunk = [__m128i; 2];

const CHUNK_BYTES: usize = size_of::<Chunk>();

// Without optimization, this module would itself call `memcpy`.
#[cfg(all(target_env = "musl", not(debug_assertions)))]
mod exports {
    use std::ffi::c_void;

    #[unsafe(no_mangle)]
    unsafe extern "C" fn memcpy(to: *mut c_void, from: *const c_void, bytes: usize) -> *mut c_void {
        unsafe { super::copy(to.cast(), from.cast(), bytes) };
        to
    }

    #[unsafe(no_mangle)]
    unsafe extern "C" fn memmove(to: *mut c_void, from: *const c_void, bytes: usize) -> *mut c_void {
        unsafe { super::copy(to.cast(), from.cast(), bytes) };
        to
    }
}

/// # Safety
/// Both blocks must have `bytes` bytes. They may overlap.
#[cfg_attr(any(not(target_env = "musl"), debug_assertions), allow(dead_code, reason = "only tested"))]
#[inline]
unsafe fn copy(to: *mut u8, from: *const u8, bytes: usize) {
    let forward_distance = to.addr().wrapping_sub(from.addr());
    let last = bytes.wrapping_sub(CHUNK_BYTES);
    unsafe {
        match bytes {
            0 => {}
            1 => to.write(from.read()),
            2..4 => copy_ends::<u16>(to, from, bytes),
            4..8 => copy_ends::<u32>(to, from, bytes),
            8..16 => copy_ends::<u64>(to, from, bytes),
            16..=32 => copy_ends::<__m128i>(to, from, bytes),
            33..=64 => copy_ends::<Chunk>(to, from, bytes),
            _ if forward_distance < bytes => copy_chunks(to, from, bytes, |done| last.wrapping_sub(done)),
            LARGE_BYTES.. if forward_distance.wrapping_neg() >= bytes => asm!(
                "rep movsb",
                inout("rdi") to => _,
                inout("rsi") from => _,
                inout("rcx") bytes => _,
                options(nostack, preserves_flags),
            ),
            _ => copy_chunks(to, from, bytes, |done| done),
        }
    }
}

/// Copies a block whose size is between one and two times that of `T`.
#[inline]
unsafe fn copy_ends<T>(to: *mut u8, from: *const u8, bytes: usize) {
    let last = bytes.wrapping_sub(size_of::<T>());
    unsafe {
        let ends = (from.cast::<T>().read_unaligned(), from.add(last).cast::<T>().read_unaligned());
        to.cast::<T>().write_unaligned(ends.0);
        to.add(last).cast::<T>().write_unaligned(ends.1);
    }
}

/// Copies at least one chunk. `position` maps the number of copied bytes to the next chunk.
#[inline]
unsafe fn copy_chunks(to: *mut u8, from: *const u8, bytes: usize, position: impl Fn(usize) -> usize) {
    let last = bytes.wrapping_sub(CHUNK_BYTES);
    unsafe {
        let read = |done| from.add(position(done)).cast::<Chunk>().read_unaligned();
        let write = |done, chunk| to.add(position(done)).cast::<Chunk>().write_unaligned(chunk);
        // The final chunk overlaps the previous one, and the loop can overwrite its source.
        let final_chunk = read(last);
        let mut done = 0;
        while done < last {
            write(done, read(done));
            done = done.wrapping_add(CHUNK_BYTES);
        }
        write(last, final_chunk);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_sizes_and_overlaps_are_copied() {
        for bytes in (0..200).chain(LARGE_BYTES - 2..LARGE_BYTES + 40) {
            let original: Vec<u8> = (0..=250).cycle().take(3 * bytes + 140).collect();
            let from = bytes + 70;
            let near = |at: usize| at - 70..=at + 70;
            for to in [(0..=140), near(from), near(from + bytes)].into_iter().flatten() {
                let (mut expected, mut found) = (original.clone(), original.clone());
                expected.copy_within(from..from + bytes, to);
                let block = found.as_mut_ptr();
                unsafe { copy(block.add(to), block.add(from), bytes) };
                assert!(found == expected, "{bytes} bytes from {from} to {to}");
            }
        }
    }
}
