//! [`WeakMap`]: locks and semaphores that exist only while they are in use.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
};

use crate::lock::abort_if_poisoned;

/// A map with fewer entries keeps its unused ones.
const SWEEP_LEN_MIN: usize = 64;

/// Gives all concurrent users of a key the same value.
#[derive(Debug)]
pub(super) struct WeakMap<K, V>(Mutex<Entries<K, V>>);

#[derive(Debug)]
struct Entries<K, V> {
    values: BTreeMap<K, Weak<V>>,
    /// The number of entries after the latest sweep. The next one happens at twice that number, so
    /// sweeps take constant time for each new key.
    swept_len: usize,
}

impl<K, V> Default for WeakMap<K, V> {
    fn default() -> Self {
        Self(Mutex::new(Entries { values: BTreeMap::new(), swept_len: 0 }))
    }
}

impl<K: Ord, V> WeakMap<K, V> {
    /// Returns the value of a key, and creates one if none is in use.
    pub(super) fn get_or_create(&self, key: K, create: impl FnOnce() -> V) -> Arc<V> {
        let mut entries = abort_if_poisoned(self.0.lock());
        entries.values.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            if entries.values.len() >= SWEEP_LEN_MIN.max(2 * entries.swept_len) {
                entries.values.retain(|_, value| value.strong_count() > 0);
                entries.swept_len = entries.values.len();
            }
            let value = Arc::new(create());
            entries.values.insert(key, Arc::downgrade(&value));
            value
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unused_values_are_removed() {
        let map = WeakMap::default();
        let _in_use = map.get_or_create(0, || "first");
        (1..1_000).for_each(|key| drop(map.get_or_create(key, || "other")));
        assert_eq!(*map.get_or_create(0, || "second"), "first");
        assert!(map.0.lock().unwrap().values.len() <= SWEEP_LEN_MIN);
    }
}
