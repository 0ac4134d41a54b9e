//! Merges the repeated items of a list. Each item keeps the position of its first mention.

use std::collections::{BTreeMap, btree_map::Entry};

/// Merges each item into the first one with the same key.
pub(crate) fn merge<T, K: Ord>(items: &mut Vec<T>, key: impl Fn(&T) -> K, absorb: impl Fn(&mut T, T)) {
    if items.len() < 2 {
        return;
    }
    let mut positions = BTreeMap::new();
    for item in std::mem::take(items) {
        match positions.entry(key(&item)) {
            Entry::Vacant(entry) => {
                entry.insert(items.len());
                items.push(item);
            }
            Entry::Occupied(entry) => {
                if let Some(first) = items.get_mut(*entry.get()) {
                    absorb(first, item);
                }
            }
        }
    }
}

/// Removes repeated values.
pub(crate) fn distinct<T: Ord + Clone>(items: &mut Vec<T>) {
    merge(items, T::clone, |_, _| {});
}

/// Merges the topics with the same key, and removes their repeated partitions.
pub(crate) fn merge_topics<T, K: Ord>(
    topics: &mut Vec<T>,
    key: impl Fn(&T) -> K,
    partitions: impl Fn(&mut T) -> &mut Vec<i32>,
) {
    merge(topics, key, |first, mut other| partitions(first).append(partitions(&mut other)));
    topics.iter_mut().map(partitions).for_each(distinct);
}

/// Adds one selection to another. `None` selects everything.
pub(crate) fn unite<T>(selection: &mut Option<Vec<T>>, other: Option<Vec<T>>) {
    match (selection.as_mut(), other) {
        (Some(selected), Some(other)) => selected.extend(other),
        _ => *selection = None,
    }
}
