//! Removes the code of the start from the resident memory of this process.
//!
//! The kernel maps 64 KiB of the program around each page that is used. Most of the code that has
//! run so far does not run again: the parser of the command line, the migrations and the wiring.

use std::{fs, ops::Range, ptr};

use nix::libc::{MADV_DONTNEED, madvise};

/// Unmaps the pages of the program's code. They stay in the page cache, from which the kernel maps
/// those that are used again.
pub(super) fn unmap_code() {
    // The breakpoints of a debugger are changed pages, which would be lost.
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    if !status.lines().any(|line| line == "TracerPid:\t0") {
        return;
    }
    let maps = fs::read_to_string("/proc/self/maps").unwrap_or_default();
    let own_address = (unmap_code as *const ()).addr();
    let Some(code) = maps.lines().filter_map(code_of_file).find(|code| code.contains(&own_address)) else {
        return;
    };
    #[expect(unsafe_code, reason = "a read-only mapping of a file has the same content afterwards")]
    unsafe {
        madvise(ptr::without_provenance_mut(code.start), code.len(), MADV_DONTNEED);
    }
}

/// Parses a line of `proc_pid_maps(5)`. Returns its addresses if it maps code from a file.
fn code_of_file(line: &str) -> Option<Range<usize>> {
    let mut fields = line.split_whitespace();
    let (addresses, permissions, inode) = (fields.next()?, fields.next()?, fields.nth(2)?);
    let (start, end) = addresses.split_once('-').filter(|_| permissions == "r-xp" && inode != "0")?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_read_only_code_of_files_is_unmapped() {
        assert_eq!(code_of_file("1000-3000 r-xp 00001000 fe:00 99 /usr/bin/dmq"), Some(0x1000..0x3000));
        assert_eq!(code_of_file("1000-3000 rw-p 00001000 fe:00 99 /usr/bin/dmq"), None);
        assert_eq!(code_of_file("1000-3000 r-xp 00000000 00:00 0"), None);
    }
}
