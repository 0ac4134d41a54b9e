//! Guards for transactions that begin in this partition (KIP-890).
//!
//! The coordinator must confirm that the partition belongs to the transaction before the first
//! batch is appended. Otherwise, the partition would not get a marker, and the transaction would
//! stay open forever. This verification takes a network round trip, during which the transaction
//! can end. A guard detects this: it is valid only if the state of the producer has not changed in
//! between.
//!
//! The same entries remember refused batches, so that later batches of the producer do not overtake
//! them. Followers keep these entries too, because they can become the leader between two requests
//! from a client. The entries exist only in memory.

use std::{collections::BTreeMap, sync::Arc};

use record_batch::{ProducerId, ProducerStamp};

use crate::derived::{ProducerError, TransactionVersion};

/// Maximum number of entries, not counting those in use by requests. Clients can send any number of
/// different producer ids.
const ENTRIES_MAX: usize = 16_384;

/// Permits a batch to begin a transaction after the coordinator has confirmed it. Guards are never
/// reused.
#[derive(Debug, Clone)]
pub struct TransactionGuard(Arc<()>);

/// The guards of a partition, by producer id and epoch.
#[derive(Debug, Default)]
pub(super) struct TransactionGuards {
    entries: BTreeMap<(ProducerId, i16), Entry>,
}

#[derive(Debug)]
struct Entry {
    guard: TransactionGuard,
    /// The lowest sequence number that was refused. That batch must be appended first.
    first_sequence: i32,
    /// In version 2, a transaction begins with sequence number 0.
    begins_at_zero: bool,
    /// Whether the entry already existed at the last call of [`TransactionGuards::expire`].
    is_old: bool,
}

/// Whether sequence number `a` comes before `b`. Sequence numbers wrap around to 0 after 2^31 - 1.
fn is_before(a: i32, b: i32) -> bool {
    a != b && b.wrapping_sub(a) & i32::MAX < i32::MAX / 2
}

impl TransactionGuards {
    /// Returns the guard for this producer. Batches that arrive before the response from the
    /// coordinator share it.
    pub(super) fn get(&mut self, producer: ProducerStamp, version: TransactionVersion) -> TransactionGuard {
        if self.entries.len() >= ENTRIES_MAX {
            self.remove_unused();
        }
        let entry = self.entries.entry((producer.id, producer.epoch)).or_insert_with(|| Entry {
            guard: TransactionGuard(Arc::new(())),
            first_sequence: producer.base_sequence,
            begins_at_zero: false,
            is_old: false,
        });
        if is_before(producer.base_sequence, entry.first_sequence) {
            entry.first_sequence = producer.base_sequence;
        }
        entry.begins_at_zero |= version == TransactionVersion::V2;
        entry.guard.clone()
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of entries that no request uses.
    pub(super) fn unused(&self) -> usize {
        self.entries.values().filter(|entry| Arc::strong_count(&entry.guard.0) == 1).count()
    }

    pub(super) fn remove_unused(&mut self) {
        self.entries.retain(|_, entry| Arc::strong_count(&entry.guard.0) > 1);
    }

    /// Checks whether a producer can begin a transaction with this guard.
    pub(super) fn check(
        &self,
        producer: ProducerStamp,
        guard: Option<&TransactionGuard>,
    ) -> Result<(), ProducerError> {
        let entry = self.entries.get(&(producer.id, producer.epoch));
        let is_valid = |entry: &&Entry| guard.is_some_and(|guard| Arc::ptr_eq(&guard.0, &entry.guard.0));
        entry.filter(is_valid).map(|_| ()).ok_or(ProducerError::Unverified { id: producer.id })
    }

    /// Checks the sequence number of a producer whose earlier batches are not in the log.
    pub(super) fn check_first_sequence(&self, producer: ProducerStamp) -> Result<(), ProducerError> {
        self.check_turn(producer)?;
        let ProducerStamp { id, epoch, base_sequence: sequence } = producer;
        match self.entries.get(&(id, epoch)) {
            Some(Entry { begins_at_zero: true, .. }) if sequence != 0 => {
                Err(ProducerError::OutOfOrder { id, sequence, last: -1 })
            }
            _ => Ok(()),
        }
    }

    /// Whether this batch or an earlier one of the producer was refused.
    pub(super) fn has_refused(&self, producer: ProducerStamp) -> bool {
        let entry = self.entries.get(&(producer.id, producer.epoch));
        entry.is_some_and(|entry| !is_before(producer.base_sequence, entry.first_sequence))
    }

    /// Returns an error if an earlier batch of the producer was refused and must come first.
    pub(super) fn check_turn(&self, producer: ProducerStamp) -> Result<(), ProducerError> {
        let ProducerStamp { id, epoch, base_sequence: sequence } = producer;
        match self.entries.get(&(id, epoch)) {
            Some(Entry { first_sequence: expected, .. }) if is_before(*expected, sequence) => {
                Err(ProducerError::EarlierBatchRefused { id, sequence, expected: *expected })
            }
            _ => Ok(()),
        }
    }

    /// Invalidates the guards of a producer whose transaction has ended. Its refused batches must
    /// still be appended first, because they may belong to the next transaction.
    pub(super) fn end_transaction(&mut self, id: ProducerId) {
        for (_, entry) in self.entries.range_mut((id, i16::MIN)..=(id, i16::MAX)) {
            entry.guard = TransactionGuard(Arc::new(()));
        }
    }

    /// Removes the entries of a producer, because it has written a batch.
    pub(super) fn remove(&mut self, id: ProducerId) {
        if self.entries.is_empty() {
            return;
        }
        let epochs: Vec<i16> =
            self.entries.range((id, i16::MIN)..=(id, i16::MAX)).map(|(key, _)| key.1).collect();
        for epoch in epochs {
            self.entries.remove(&(id, epoch));
        }
    }

    /// Invalidates all guards, because another replica may be the leader, or may have been in the
    /// meantime. Refused batches keep their precedence until a batch from their producer is
    /// appended.
    pub(super) fn invalidate(&mut self) {
        for entry in self.entries.values_mut().filter(|entry| Arc::strong_count(&entry.guard.0) > 1) {
            entry.guard = TransactionGuard(Arc::new(()));
        }
    }

    /// Removes all entries, because the log no longer contains the batches that they follow.
    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Removes entries that are not in use by any request and already existed at the previous call.
    pub(super) fn expire(&mut self) {
        self.entries.retain(|_, entry| {
            !std::mem::replace(&mut entry.is_old, true) || Arc::strong_count(&entry.guard.0) > 1
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stamp(id: i64, base_sequence: i32) -> ProducerStamp {
        ProducerStamp { id: ProducerId(id), epoch: 3, base_sequence }
    }

    #[test]
    fn sequence_numbers_are_compared_across_the_wrap() {
        assert!(is_before(3, 4) && is_before(i32::MAX, 0) && is_before(i32::MAX - 5, 7));
        assert!(!is_before(4, 4) && !is_before(4, 3) && !is_before(0, i32::MAX));
    }

    #[test]
    fn invented_producers_use_limited_memory() {
        let mut guards = TransactionGuards::default();
        let used = guards.get(stamp(-1, 0), TransactionVersion::V1);
        for id in 0..3 * i64::try_from(ENTRIES_MAX).unwrap() {
            guards.get(stamp(id, 0), TransactionVersion::V1);
        }
        assert!(guards.entries.len() <= ENTRIES_MAX, "{}", guards.entries.len());
        assert_eq!(guards.check(stamp(-1, 0), Some(&used)), Ok(()));
        guards.expire();
        guards.expire();
        assert_eq!(guards.entries.len(), 1, "only the one in use");
    }
}
