//! [`KeyHistory`]: the most recent changes, from which watching clients resume.

use std::collections::VecDeque;

use common::Revision;

use super::KeyChange;

/// The memory overhead of a change, excluding its key and value, in bytes.
const CHANGE_BYTES: usize = 160;

/// A bounded buffer of recent changes. It is not replicated: each node has its own.
#[derive(Debug)]
pub struct KeyHistory {
    /// All changes after `floor`, in order. A revision's changes are never partially evicted.
    changes: VecDeque<KeyChange>,
    floor: Revision,
    /// The estimated size of all changes in memory.
    bytes: usize,
    changes_max: usize,
    bytes_max: usize,
}

/// The changes after a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecentChanges {
    /// The changes, oldest first.
    pub changes: Vec<KeyChange>,
    /// The revision up to which the changes are complete. The client resumes from this revision.
    pub revision: Revision,
}

impl KeyHistory {
    /// Creates an empty buffer for a store at `revision`.
    pub fn new(revision: Revision, changes_max: usize, bytes_max: usize) -> Self {
        Self { changes: VecDeque::new(), floor: revision, bytes: 0, changes_max, bytes_max }
    }

    /// Removes all changes, because the state was replaced by one at `revision`.
    pub fn reset(&mut self, revision: Revision) {
        self.changes.clear();
        self.bytes = 0;
        self.floor = revision;
    }

    /// Adds the changes of a command.
    pub fn push(&mut self, changes: Vec<KeyChange>) {
        self.bytes += changes.iter().map(size).sum::<usize>();
        self.changes.extend(changes);
        while self.changes.len() > self.changes_max || self.bytes > self.bytes_max {
            let Some(oldest) = self.changes.pop_front() else { break };
            self.bytes -= size(&oldest);
            self.floor = oldest.revision;
        }
    }

    /// Returns up to `limit` changes made after `since` to keys that start with `prefix`, without
    /// splitting a revision. Returns `None` if some of the changes were evicted; the client must
    /// then read all keys again. `newest` is the store's revision.
    pub fn since(
        &self,
        since: Revision,
        newest: Revision,
        prefix: &str,
        limit: usize,
    ) -> Option<RecentChanges> {
        if since < self.floor {
            return None;
        }
        let start = self.changes.partition_point(|change| change.revision <= since);
        let mut changes: Vec<KeyChange> = Vec::new();
        for change in self.changes.range(start..).filter(|change| change.key.as_str().starts_with(prefix)) {
            if let Some(last) = changes.last().filter(|_| changes.len() >= limit)
                && last.revision != change.revision
            {
                let revision = last.revision;
                return Some(RecentChanges { changes, revision });
            }
            changes.push(change.clone());
        }
        Some(RecentChanges { changes, revision: newest.max(since) })
    }
}

/// The estimated size of a change in memory.
fn size(change: &KeyChange) -> usize {
    let value = change.entry.as_ref().map_or(0, |entry| entry.value.get().len());
    CHANGE_BYTES + change.key.as_str().len() + value
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Key;

    fn change(revision: u64, key: &str) -> KeyChange {
        KeyChange { revision: Revision(revision), key: Key::new(key).unwrap(), entry: None }
    }

    /// Returns the revisions of the changes, and the revision at which to continue.
    fn since(history: &KeyHistory, since: u64, prefix: &str, limit: usize) -> Option<(Vec<u64>, u64)> {
        let found = history.since(Revision(since), Revision(20), prefix, limit)?;
        Some((found.changes.iter().map(|change| change.revision.0).collect(), found.revision.0))
    }

    #[test]
    fn returns_all_changes_of_a_prefix() {
        let mut history = KeyHistory::new(Revision(10), 100, usize::MAX);
        history.push(vec![change(12, "a/1"), change(12, "b/1")]);
        history.push(vec![change(15, "a/2")]);
        assert_eq!(since(&history, 9, "", 100), None);
        assert_eq!(since(&history, 10, "", 100), Some((vec![12, 12, 15], 20)));
        assert_eq!(since(&history, 10, "a/", 100), Some((vec![12, 15], 20)));
        assert_eq!(since(&history, 12, "a/", 100), Some((vec![15], 20)));
        assert_eq!(since(&history, 10, "c", 100), Some((vec![], 20)));
        assert_eq!(since(&history, 30, "", 100), Some((vec![], 30)), "the client is ahead of this node");
        history.reset(Revision(16));
        assert_eq!(since(&history, 15, "", 100), None);
    }

    #[test]
    fn a_limit_never_divides_a_revision() {
        let mut history = KeyHistory::new(Revision(0), 100, usize::MAX);
        history.push(vec![change(1, "a"), change(1, "b"), change(1, "c")]);
        history.push(vec![change(2, "a")]);
        assert_eq!(since(&history, 0, "", 1), Some((vec![1, 1, 1], 1)));
        assert_eq!(since(&history, 1, "", 1), Some((vec![2], 20)));
    }

    #[test]
    fn a_gap_is_always_reported() {
        let mut history = KeyHistory::new(Revision(0), 3, usize::MAX);
        history.push(vec![change(1, "a"), change(1, "b"), change(2, "c")]);
        history.push(vec![change(3, "d")]);
        assert_eq!(since(&history, 0, "b", 100), None, "one change of revision 1 was removed");
        assert_eq!(since(&history, 1, "", 100), Some((vec![2, 3], 20)));
        let mut small = KeyHistory::new(Revision(0), 100, 2 * CHANGE_BYTES);
        (1..10).for_each(|revision| small.push(vec![change(revision, "a")]));
        assert_eq!(since(&small, 7, "", 100), None);
        assert_eq!(since(&small, 8, "", 100), Some((vec![9], 20)));
    }
}
