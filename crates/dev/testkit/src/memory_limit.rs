//! Runs `dmq` under a memory limit that the kernel enforces, as in a container. See cgroups(7).

#![expect(clippy::panic, reason = "an error in a test helper fails the test")]

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use tempfile::TempDir;

/// How often, and at which interval, the removal of a cgroup is tried while its processes exit.
const REMOVAL_ATTEMPTS: usize = 500;
const REMOVAL_INTERVAL: Duration = Duration::from_millis(10);

/// The files of a version of cgroups.
#[derive(Debug)]
struct CgroupFiles {
    limit: &'static str,
    /// The value 0 disables swap. The file is missing if the kernel has no swap.
    swap: &'static str,
    /// Contains the line `oom_kill COUNT`.
    events: &'static str,
}

const VERSION_1: CgroupFiles =
    CgroupFiles { limit: "memory.limit_in_bytes", swap: "memory.swappiness", events: "memory.oom_control" };
const VERSION_2: CgroupFiles =
    CgroupFiles { limit: "memory.max", swap: "memory.swap.max", events: "memory.events" };

/// A memory limit for each process that is started with [`MemoryLimit::dmq`]. Dropping it ends
/// them. It needs root, so the name of the test must end with `_in_a_cgroup`.
#[derive(Debug)]
pub struct MemoryLimit {
    files: CgroupFiles,
    parent: PathBuf,
    /// The start of the name of each cgroup. The process id follows.
    prefix: String,
    script: PathBuf,
    _directory: TempDir,
}

impl MemoryLimit {
    /// Prepares a limit of this size.
    ///
    /// # Panics
    /// If this machine has no cgroups for memory.
    pub fn new(bytes: usize) -> Self {
        Self::prepare(bytes).unwrap_or_else(|error| panic!("cannot limit the memory: {error}"))
    }

    fn prepare(bytes: usize) -> io::Result<Self> {
        let (parent, files) = find_parent(&fs::read_to_string("/proc/self/cgroup")?)
            .ok_or_else(|| io::Error::other("no cgroup has the memory controller"))?;
        let directory = tempfile::Builder::new().prefix("dmq-limit-").tempdir()?;
        let prefix = format!("{}-", directory.path().file_name().unwrap_or_default().display());
        let CgroupFiles { limit, swap, .. } = files;
        // A process reads its limit once, so it must be in the cgroup from its start.
        let text = format!(
            r#"#!/bin/sh -e
group='{}'$$
mkdir -p "$group"
echo {bytes} >"$group/{limit}"
[ ! -e "$group/{swap}" ] || echo 0 >"$group/{swap}"
echo $$ >"$group/cgroup.procs"
exec '{}' "$@"
"#,
            parent.join(&prefix).display(),
            crate::binary::dmq().display(),
        );
        let script = directory.path().join("dmq");
        fs::write(&script, text)?;
        fs::set_permissions(&script, Permissions::from_mode(0o755))?;
        Ok(Self { files, parent, prefix, script, _directory: directory })
    }

    /// Returns a program that runs `dmq` in a new cgroup. Child processes share its limit.
    pub fn dmq(&self) -> &Path {
        &self.script
    }

    /// Checks that the kernel has killed no process. `moment` appears in the failure.
    ///
    /// # Panics
    /// If a process has exceeded the limit, or none was started under it.
    pub fn assert_respected(&self, moment: &str) {
        let groups = self.groups();
        assert!(!groups.is_empty(), "no process was started under the memory limit");
        for group in groups {
            let path = group.join(self.files.events);
            let events = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path:?}: {error}"));
            let kills = events.lines().find_map(|line| line.strip_prefix("oom_kill "));
            assert_eq!(kills, Some("0"), "a process has exceeded its memory limit {moment}");
        }
    }

    fn groups(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.parent).into_iter().flatten().flatten();
        let own = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&self.prefix));
        own.map(|entry| entry.path()).collect()
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        for group in self.groups() {
            for _ in 0..REMOVAL_ATTEMPTS {
                if fs::remove_dir(&group).is_ok() {
                    break;
                }
                let members = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
                for pid in members.lines().filter_map(|line| line.parse().ok()).filter(|pid| *pid > 0) {
                    // The process may have ended since.
                    let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
                }
                std::thread::sleep(REMOVAL_INTERVAL);
            }
        }
    }
}

/// Returns the cgroup nearest to this process whose children can have a memory limit.
fn find_parent(memberships: &str) -> Option<(PathBuf, CgroupFiles)> {
    let own = |marker: &str| memberships.lines().find_map(|line| Some(line.split_once(marker)?.1));
    if let Some(group) = own(":memory:/") {
        // A container sees its own cgroup at the root.
        let group = Path::new("/sys/fs/cgroup/memory").join(group);
        let parent = group.ancestors().find(|it| it.join(VERSION_1.limit).exists())?;
        return Some((parent.to_owned(), VERSION_1));
    }
    // In version 2, a cgroup that contains processes cannot pass a controller to children.
    let passes_memory = |group: &&Path| {
        fs::read_to_string(group.join("cgroup.subtree_control")).is_ok_and(|it| it.contains("memory"))
    };
    let group = Path::new("/sys/fs/cgroup").join(own("0::/")?);
    Some((group.ancestors().find(passes_memory)?.to_owned(), VERSION_2))
}
