//! The in-memory tail of the log. It contains all entries that are not durable yet, and the last
//! durable ones up to a size limit. Replication and apply are usually close to the end, so they
//! need no SQL.

use std::collections::VecDeque;

/// Consecutive entries. `E` is the type that readers need.
#[derive(Debug)]
pub(crate) struct Tail<E> {
    entries: VecDeque<Slot<E>>,
    /// The index of the first entry, if there is one.
    first: u64,
    bytes: usize,
    bytes_max: usize,
    /// The number of the last durable append.
    durable: u64,
}

#[derive(Debug)]
struct Slot<E> {
    entry: E,
    bytes: usize,
    /// The number of the append that added this entry. An index can be appended, truncated and
    /// appended again, so durability is tracked by append, not by index.
    append: u64,
}

impl<E: Clone> Tail<E> {
    /// Creates an empty tail. Durable entries are dropped if the size exceeds `bytes_max`.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { entries: VecDeque::new(), first: 0, bytes: 0, bytes_max, durable: 0 }
    }

    /// Returns the index of the first entry. Earlier entries are durable and must be read from SQL.
    pub(crate) fn first(&self) -> Option<u64> {
        (!self.entries.is_empty()).then_some(self.first)
    }

    /// Adds an entry. If it does not follow the last one, the log was emptied in the meantime, and
    /// the tail restarts with this entry.
    pub(crate) fn push(&mut self, index: u64, entry: E, bytes: usize, append: u64) {
        if self.first + self.entries.len() as u64 != index {
            self.entries.clear();
            self.bytes = 0;
        }
        if self.entries.is_empty() {
            self.first = index;
        }
        self.bytes += bytes;
        self.entries.push_back(Slot { entry, bytes, append });
    }

    /// Records that all appends up to number `append` are durable.
    pub(crate) fn durable(&mut self, append: u64) {
        self.durable = self.durable.max(append);
        while self.bytes > self.bytes_max
            && let Some(front) = self.entries.pop_front_if(|front| front.append <= self.durable)
        {
            self.bytes -= front.bytes;
            self.first += 1;
        }
    }

    /// Drops the entries after `index`, or all entries if `index` is `None`.
    pub(crate) fn truncate_after(&mut self, index: Option<u64>) {
        while let Some(last) = self.last()
            && index.is_none_or(|index| last > index)
            && let Some(slot) = self.entries.pop_back()
        {
            self.bytes -= slot.bytes;
        }
    }

    /// Drops the entries up to `index`.
    pub(crate) fn purge_to(&mut self, index: u64) {
        while !self.entries.is_empty()
            && self.first <= index
            && let Some(slot) = self.entries.pop_front()
        {
            self.bytes -= slot.bytes;
            self.first += 1;
        }
    }

    /// Reads the entries `from..to`, up to `bytes_max` bytes, but at least one if there is one.
    /// `from` must not be before [`Self::first`].
    pub(crate) fn read(&self, from: u64, to: u64, bytes_max: usize, out: &mut Vec<E>) {
        let skip = usize::try_from(from.saturating_sub(self.first)).unwrap_or(usize::MAX);
        let count = usize::try_from(to.saturating_sub(from)).unwrap_or(usize::MAX);
        let mut bytes = 0;
        for slot in self.entries.iter().skip(skip).take(count) {
            bytes += slot.bytes;
            if bytes > bytes_max && !out.is_empty() {
                break;
            }
            out.push(slot.entry.clone());
        }
    }

    fn last(&self) -> Option<u64> {
        (!self.entries.is_empty()).then(|| self.first + self.entries.len() as u64 - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(tail: &Tail<u64>, from: u64, to: u64, bytes: usize) -> Vec<u64> {
        let mut out = Vec::new();
        tail.read(from, to, bytes, &mut out);
        out
    }

    #[test]
    fn only_durable_entries_are_dropped() {
        let mut tail = Tail::new(25);
        for index in 5..=9 {
            tail.push(index, index, 10, index - 4);
        }
        tail.durable(2);
        assert_eq!(Some(7), tail.first(), "two durable entries were dropped, three are not durable");
        tail.durable(5);
        assert_eq!(Some(8), tail.first());
        assert_eq!(vec![8, 9], read(&tail, 8, 99, 1000));
    }

    #[test]
    fn rewritten_index_does_not_become_durable_with_its_previous_entry() {
        let mut tail = Tail::new(0);
        tail.push(1, 100, 10, 1);
        tail.push(2, 200, 10, 1);
        tail.truncate_after(Some(1));
        tail.push(2, 201, 10, 2);
        tail.durable(1);
        assert_eq!(vec![201], read(&tail, 2, 3, 1000));
        tail.durable(2);
        assert_eq!(None, tail.first());
    }

    #[test]
    fn reads_are_limited_by_size_but_return_one_entry() {
        let mut tail = Tail::new(1000);
        for index in 1..=4 {
            tail.push(index, index, 10, 1);
        }
        assert_eq!(vec![1, 2], read(&tail, 1, 5, 20));
        assert_eq!(vec![2], read(&tail, 2, 5, 1));
        assert_eq!(vec![2, 3], read(&tail, 2, 4, 1000));
        assert_eq!(Vec::<u64>::new(), read(&tail, 9, 12, 1000));
    }

    #[test]
    fn tail_restarts_after_a_gap() {
        let mut tail = Tail::new(1000);
        tail.push(1, 1, 10, 1);
        tail.purge_to(50);
        tail.push(51, 51, 10, 2);
        assert_eq!(Some(51), tail.first());
        tail.truncate_after(None);
        assert_eq!(None, tail.first());
    }
}
