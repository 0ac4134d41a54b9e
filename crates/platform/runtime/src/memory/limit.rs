//! The memory limit of the process, which default sizes follow. It is that of its cgroup, see
//! cgroups(7), unless `DMQ_MEMORY_LIMIT_BYTES` is set.

use std::{env, fs, num::NonZero, path::Path, sync::LazyLock};

use transport::simulation;

/// The variable that replaces the memory limit of the cgroup.
pub const LIMIT_VARIABLE: &str = "DMQ_MEMORY_LIMIT_BYTES";

/// The part of the limit that allows one worker thread, and one arena of the allocator.
const BYTES_PER_THREAD: usize = 256 << 20;

/// Version 1 of cgroups reports a number near `i64::MAX` for unlimited memory.
const UNLIMITED_BYTES_MIN: u64 = 1 << 62;

/// Read once, so that all pools follow the same limit.
static LIMIT_BYTES: LazyLock<Option<usize>> = LazyLock::new(|| {
    configured_limit().ok().flatten().or_else(|| {
        let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        read_limit(Path::new("/sys/fs/cgroup"), &memberships)
    })
});

/// Returns the number of worker threads and arenas that the limit allows. Each thread builds a
/// response at a time, and each arena keeps free blocks.
pub fn threads_max() -> usize {
    (memory_limit() / BYTES_PER_THREAD).max(1)
}

/// Returns the memory limit in bytes, or `usize::MAX` if there is none. A simulation has none, so
/// that its result does not depend on the machine.
pub(crate) fn memory_limit() -> usize {
    if simulation::is_active() { usize::MAX } else { LIMIT_BYTES.unwrap_or(usize::MAX) }
}

/// Returns the physical memory in bytes, or `usize::MAX` if it is unknown or in a simulation.
pub fn machine_memory() -> usize {
    physical_bytes().filter(|_| !simulation::is_active()).unwrap_or(usize::MAX)
}

#[cfg(target_os = "linux")]
fn physical_bytes() -> Option<usize> {
    usize::try_from(nix::sys::sysinfo::sysinfo().ok()?.ram_total()).ok()
}

#[cfg(not(target_os = "linux"))]
#[expect(unsafe_code, reason = "`nix` has the number of pages only on Linux")]
fn physical_bytes() -> Option<usize> {
    use nix::libc::{_SC_PAGESIZE, _SC_PHYS_PAGES, sysconf};

    // SAFETY: The call takes only a number.
    let read = |name| usize::try_from(unsafe { sysconf(name) }).ok();
    read(_SC_PHYS_PAGES)?.checked_mul(read(_SC_PAGESIZE)?)
}

/// Returns the limit in the environment, or the reason why it is invalid.
pub(crate) fn configured_limit() -> Result<Option<usize>, String> {
    env::var_os(LIMIT_VARIABLE).map_or(Ok(None), |text| parse_limit(&text.to_string_lossy()))
}

fn parse_limit(text: &str) -> Result<Option<usize>, String> {
    match text.parse::<NonZero<usize>>() {
        Ok(bytes) => Ok(Some(bytes.get())),
        Err(_) if text.is_empty() => Ok(None),
        Err(_) => {
            Err(format!("`{LIMIT_VARIABLE}` is `{text}`; it must be a number of bytes, such as 536870912"))
        }
    }
}

/// Returns the lowest limit of the process's cgroup and its ancestors, in bytes.
fn read_limit(root: &Path, memberships: &str) -> Option<usize> {
    let limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (mount, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|it| it == "memory") => {
                (root.join("memory"), "memory.limit_in_bytes")
            }
            _ => return None,
        };
        let read = |group: &Path| {
            fs::read_to_string(mount.join(group).join(file)).ok()?.trim().parse::<usize>().ok()
        };
        Path::new(group).ancestors().filter_map(read).min()
    };
    memberships.lines().filter_map(limit).min().filter(|bytes| (*bytes as u64) < UNLIMITED_BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configured_limit_is_a_number_of_bytes() {
        assert_eq!((parse_limit("536870912"), parse_limit("")), (Ok(Some(512 << 20)), Ok(None)));
        assert!(["0", "-1", "512M"].into_iter().all(|text| parse_limit(text).is_err()));
    }

    #[test]
    fn the_lowest_limit_of_all_ancestors_applies() {
        let root = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("pod/memory.max", "500\n"),
            ("pod/broker/memory.max", "max\n"),
            ("pod/small/memory.max", "100\n"),
            ("memory/memory.limit_in_bytes", "700\n"),
            ("memory/pod/memory.limit_in_bytes", "600\n"),
            ("memory/pod/broker/memory.limit_in_bytes", "9223372036854771712\n"),
            ("host/memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("container/memory.max", "300\n"),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, limit).unwrap();
        }
        assert_eq!(read_limit(root.path(), "0::/pod/broker\n"), Some(500));
        assert_eq!(read_limit(root.path(), "0::/pod/small\n"), Some(100));
        assert_eq!(read_limit(root.path(), "0::/\n"), None);
        // With version 1, a container sees its own cgroup at the root.
        assert_eq!(read_limit(root.path(), "5:cpu:/pod\n4:memory:/docker/1f\n"), Some(700));
        assert_eq!(read_limit(root.path(), "4:memory:/pod/broker\n0::/\n"), Some(600));
        assert_eq!(read_limit(&root.path().join("host"), "4:memory:/\n"), None);
        // With version 2, it does so in a cgroup namespace.
        assert_eq!(read_limit(&root.path().join("container"), "0::/\n"), Some(300));
    }
}
