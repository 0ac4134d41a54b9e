//! The descendants of this process.

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};

/// Sends a signal to all descendants. It can miss a process that starts during the call.
///
/// Parents come first. Otherwise, a script could see its child end, continue with its next line,
/// and exit with the code for success.
pub(super) fn signal_descendants(signal: Signal) {
    let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        if let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok())
            && let Some(parent) = fs::read(entry.path().join("stat")).ok().as_deref().and_then(parent_in)
        {
            children.entry(parent).or_default().push(pid);
        }
    }
    let mut parents = VecDeque::from([Pid::this().as_raw()]);
    while let Some(parent) = parents.pop_front() {
        for pid in children.remove(&parent).unwrap_or_default() {
            // The process may have ended, or may belong to another user after `sudo`.
            let _ = kill(Pid::from_raw(pid), signal);
            parents.push_back(pid);
        }
    }
}

/// Reads a line `PID (NAME) STATE PARENT ...`, in which the name can contain any byte.
fn parent_in(stat: &[u8]) -> Option<i32> {
    let after_name = stat.rsplit(|byte| *byte == b')').next()?;
    str::from_utf8(after_name).ok()?.split_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_process_cannot_forge_its_parent() {
        assert_eq!(parent_in(b"12 (a) S 1 \xff) R 7 12 12 0"), Some(7));
        assert_eq!(parent_in(b""), None);
    }
}
