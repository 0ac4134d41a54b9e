//! A fixed-size map from each key to its latest offset.
//!
//! As in Kafka, keys are stored as 128-bit hashes, so that the memory per key does not depend on
//! its length. If two keys had the same hash, the older record would be lost. With the 5.6 million
//! keys that fit into the default buffer, the probability of a collision is below 10^-25 per
//! compaction. An undetected disk error is more likely.
//!
//! Kafka uses MD5. This map uses SipHash with a new random key for each map, so clients cannot
//! choose keys that collide.

use std::hash::{BuildHasher, Hasher, RandomState};

use common::Offset;

pub(crate) const ENTRY_BYTES: usize = size_of::<Slot>();

/// Maximum load factor, in tenths. The limit keeps probe sequences short.
const FULL_TENTHS: usize = 9;

/// The hash, and the offset plus 1. Empty slots are 0.
type Slot = [u64; 3];

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct OffsetMap {
    slots: Vec<Slot>,
    used: usize,
    secrets: [RandomState; 2],
    /// The offset up to which records were added.
    end: Offset,
}

impl OffsetMap {
    /// Creates a map for up to `keys_max` keys that uses at most `buffer_bytes` of memory. Records
    /// are added starting at offset `from`.
    pub(crate) fn new(buffer_bytes: usize, keys_max: usize, from: Offset) -> Self {
        let needed = keys_max.saturating_mul(10) / FULL_TENTHS + 2;
        let slots = vec![[0; 3]; needed.min(buffer_bytes / ENTRY_BYTES).max(2)];
        Self { slots, used: 0, secrets: [RandomState::new(), RandomState::new()], end: from }
    }

    /// Returns the offset up to which records were added.
    pub(crate) fn end(&self) -> Offset {
        self.end
    }

    /// Notes that all records below `end` were added.
    pub(crate) fn set_end(&mut self, end: Offset) {
        self.end = self.end.max(end);
    }

    /// Whether the map has no keys.
    pub(crate) fn is_empty(&self) -> bool {
        self.used == 0
    }

    /// Whether `keys` more keys fit into the map.
    pub(crate) fn has_room(&self, keys: usize) -> bool {
        self.used.saturating_add(keys) <= self.slots.len() * FULL_TENTHS / 10
    }

    /// Adds a record. Offsets must be increasing. Returns `false` if the map is full.
    pub(crate) fn put(&mut self, key: &[u8], offset: Offset) -> bool {
        let Some(at) = self.find(key) else { return false };
        let room = self.has_room(1);
        let [high, low] = self.hash(key);
        let Some(slot) = self.slots.get_mut(at) else { return false };
        if slot[2] == 0 {
            if !room {
                return false;
            }
            self.used += 1;
        }
        *slot = [high, low, u64::try_from(offset.0).unwrap_or(0) + 1];
        true
    }

    /// Returns the last offset of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<Offset> {
        let slot = self.slots.get(self.find(key)?)?;
        i64::try_from(slot[2].checked_sub(1)?).ok().map(Offset)
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        self.secrets.each_ref().map(|secret| {
            let mut hasher = secret.build_hasher();
            hasher.write(key);
            hasher.finish()
        })
    }

    /// Returns the slot that holds a key, or the empty slot where it would be inserted.
    fn find(&self, key: &[u8]) -> Option<usize> {
        let [high, low] = self.hash(key);
        let len = self.slots.len();
        let first = usize::try_from(high % len as u64).unwrap_or(0);
        let (before, from) = self.slots.split_at_checked(first)?;
        let matches = |slot: &Slot| slot[2] == 0 || (slot[0] == high && slot[1] == low);
        match from.iter().position(matches) {
            Some(at) => Some(first + at),
            None => before.iter().position(matches),
        }
    }
}
