//! An ordered copy-on-write map. Clones share their data until one of them changes.
//!
//! The map is a two-level B-tree: a list of chunks, each a sorted run of entries. Cloning copies
//! one pointer. The first change after a clone copies the list of chunks and the changed chunk.
//! Later changes copy a chunk only if it is still shared. For 100,000 entries, this means 3,000
//! pointers once per snapshot, and 64 entries per chunk.

use std::{borrow::Borrow, sync::Arc};

/// A chunk is split in two if it would exceed this number of entries.
const CHUNK_MAX: usize = 64;

type Chunk<K, V> = Vec<(K, V)>;

/// An ordered copy-on-write map. As [`Borrow`] requires, keys have the same order as their borrowed
/// forms.
#[derive(Debug, Clone)]
pub struct CowMap<K, V> {
    /// Chunks are never empty. All keys of a chunk are below those of the next one.
    chunks: Arc<Vec<Arc<Chunk<K, V>>>>,
    /// The number of entries in all chunks.
    len: usize,
}

impl<K, V> Default for CowMap<K, V> {
    fn default() -> Self {
        Self { chunks: Arc::default(), len: 0 }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for CowMap<K, V> {
    /// Compares the entries. The division into chunks does not matter.
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len
            && self.chunks.iter().flat_map(|c| c.iter()).eq(other.chunks.iter().flat_map(|c| c.iter()))
    }
}

impl<K: Ord + Clone, V: Clone> CowMap<K, V> {
    /// The number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let chunk = self.chunks.get(self.chunk_of(key))?;
        let at = chunk.binary_search_by(|(k, _)| k.borrow().cmp(key)).ok()?;
        chunk.get(at).map(|(_, value)| value)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.get(key).is_some()
    }

    /// Returns a mutable reference to a value. This copies a shared chunk even if the caller does
    /// not change the value.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let which = self.chunk_of(key);
        let at = self.chunks.get(which)?.binary_search_by(|(k, _)| k.borrow().cmp(key)).ok()?;
        let chunk = Arc::make_mut(&mut self.chunks).get_mut(which)?;
        Arc::make_mut(chunk).get_mut(at).map(|(_, value)| value)
    }

    /// Sets a value and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let which = self.chunk_of(&key);
        let chunks = Arc::make_mut(&mut self.chunks);
        // A key above all others belongs at the end of the last chunk.
        let which = which.min(chunks.len().saturating_sub(1));
        let Some(shared) = chunks.get_mut(which) else {
            chunks.push(Arc::new(vec![(key, value)]));
            self.len = 1;
            return None;
        };
        let chunk = Arc::make_mut(shared);
        match chunk.binary_search_by(|(k, _)| k.cmp(&key)) {
            Ok(at) => chunk.get_mut(at).map(|(_, old)| std::mem::replace(old, value)),
            Err(at) => {
                chunk.insert(at, (key, value));
                self.len += 1;
                if chunk.len() > CHUNK_MAX {
                    let upper = chunk.split_off(chunk.len() / 2);
                    chunk.shrink_to_fit();
                    chunks.insert(which + 1, Arc::new(upper));
                }
                None
            }
        }
    }

    /// Removes and returns a value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let which = self.chunk_of(key);
        let at = self.chunks.get(which)?.binary_search_by(|(k, _)| k.borrow().cmp(key)).ok()?;
        let chunks = Arc::make_mut(&mut self.chunks);
        let chunk = Arc::make_mut(chunks.get_mut(which)?);
        let (_, value) = chunk.remove(at);
        self.len -= 1;
        if chunk.is_empty() {
            chunks.remove(which);
        }
        Some(value)
    }

    /// The entry with the lowest key.
    pub fn first(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    /// The entry with the highest key.
    pub fn last(&self) -> Option<(&K, &V)> {
        self.chunks.last()?.last().map(|(key, value)| (key, value))
    }

    /// Removes and returns the entry with the lowest key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        let key = self.first()?.0.clone();
        self.remove(&key).map(|value| (key, value))
    }

    /// Returns the last entry at or below a search position. `is_above` must return false for all
    /// keys up to that position, and true for all later keys.
    pub fn floor(&self, is_above: impl Fn(&K) -> bool) -> Option<(&K, &V)> {
        let starts_above = |chunk: &Arc<Chunk<K, V>>| chunk.first().is_none_or(|(key, _)| is_above(key));
        let chunks = self.chunks.partition_point(|chunk| !starts_above(chunk));
        let chunk = self.chunks.get(chunks.checked_sub(1)?)?;
        let entries = chunk.partition_point(|(key, _)| !is_above(key));
        chunk.get(entries.checked_sub(1)?).map(|(key, value)| (key, value))
    }

    /// All entries, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.chunks.iter().flat_map(|chunk| chunk.iter().map(|(key, value)| (key, value)))
    }

    /// All keys, in order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// All values, sorted by key.
    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }

    /// The entries in order, beginning at `start`.
    pub fn range_from<Q: Ord + ?Sized>(&self, start: &Q) -> impl Iterator<Item = (&K, &V)>
    where
        K: Borrow<Q>,
    {
        let which = self.chunk_of(start);
        let skip =
            self.chunks.get(which).map_or(0, |chunk| chunk.partition_point(|(k, _)| k.borrow() < start));
        let chunks = self.chunks.get(which..).unwrap_or_default();
        chunks.iter().flat_map(|chunk| chunk.iter().map(|(key, value)| (key, value))).skip(skip)
    }

    /// The entries that `other` may lack, or may have with another value. Skips the chunks that
    /// both maps share, so a comparison with a recent clone visits few entries.
    pub fn unshared_with(&self, other: &Self) -> impl Iterator<Item = (&K, &V)> {
        let mut position = 0;
        let unshared = self.chunks.iter().filter(move |chunk| {
            let is_at = |position: usize| other.chunks.get(position).is_some_and(|it| Arc::ptr_eq(it, chunk));
            if !is_at(position) {
                position = chunk.first().map_or(position, |(key, _)| other.chunk_of(key));
            }
            position += 1;
            !is_at(position - 1)
        });
        unshared.flat_map(|chunk| chunk.iter().map(|(key, value)| (key, value)))
    }

    /// The index of the chunk that would contain `key`: the first chunk whose highest key is not
    /// below it.
    fn chunk_of<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.chunks.partition_point(|chunk| chunk.last().is_some_and(|(greatest, _)| greatest.borrow() < key))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn check(map: &CowMap<u16, u32>, model: &BTreeMap<u16, u32>) {
        assert_eq!(map.len(), model.len());
        assert!(map.iter().eq(model.iter()));
        assert_eq!(map.first(), model.first_key_value());
        assert_eq!(map.last(), model.last_key_value());
        assert!(map.chunks.iter().all(|chunk| !chunk.is_empty() && chunk.len() <= CHUNK_MAX));
    }

    proptest! {
        /// Compares the map with a `BTreeMap`, and checks that an earlier clone stays unchanged.
        #[test]
        fn map_behaves_like_a_btree_map(
            steps in prop::collection::vec((0_u8..4, 0_u16..600, any::<u32>()), 0..1_500),
            clone_at in 0_usize..1_500,
        ) {
            let mut map = CowMap::default();
            let mut model = BTreeMap::new();
            let mut earlier = (map.clone(), model.clone());
            for (step, (action, key, value)) in steps.into_iter().enumerate() {
                if step == clone_at {
                    earlier = (map.clone(), model.clone());
                }
                match action {
                    0 if key == 0 => prop_assert_eq!(map.pop_first(), model.pop_first()),
                    0 | 1 => prop_assert_eq!(map.insert(key, value), model.insert(key, value)),
                    2 => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                    _ => prop_assert_eq!(map.get_mut(&key), model.get_mut(&key)),
                }
                prop_assert_eq!(map.get(&key), model.get(&key));
                prop_assert!(map.range_from(&key).eq(model.range(key..)));
                prop_assert_eq!(map.floor(|other| *other > key), model.range(..=key).next_back());
            }
            check(&map, &model);
            check(&earlier.0, &earlier.1);
        }
    }

    #[test]
    fn a_comparison_with_a_clone_visits_only_changed_chunks() {
        let mut before = CowMap::default();
        for key in 0..10_000 {
            before.insert(key, 0);
        }
        let mut after = before.clone();
        after.insert(7_000, 1);
        for key in 100..200 {
            after.remove(&key);
        }
        let keys: Vec<i32> = before.unshared_with(&after).map(|(key, _)| *key).collect();
        assert!((100..200).chain([7_000]).all(|key| keys.contains(&key)));
        assert!(keys.len() <= 100 + 3 * CHUNK_MAX, "{}", keys.len());
    }
}
