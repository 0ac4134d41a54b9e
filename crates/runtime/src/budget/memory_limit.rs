//! The memory limit of the process's cgroup, which default sizes follow; see cgroups(7).

use std::{fs, path::Path};

use transport::simulation;

/// Returns `bytes`, or a sixteenth of the cgroup's memory limit if that is less. A simulation
/// ignores the limit, so that its result does not depend on the machine.
pub fn fit_to_memory_limit(bytes: usize) -> usize {
    if simulation::is_active() {
        return bytes;
    }
    let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    read_limit(Path::new("/sys/fs/cgroup"), &memberships).map_or(bytes, |limit| bytes.min(limit / 16))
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
    memberships.lines().filter_map(limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_all_ancestors_applies() {
        let root = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("pod/memory.max", "500\n"),
            ("pod/broker/memory.max", "max\n"),
            ("pod/small/memory.max", "100\n"),
            ("memory/memory.limit_in_bytes", "700\n"),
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
    }
}
