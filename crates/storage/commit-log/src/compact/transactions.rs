//! Identifies the aborted batches and transaction markers that compaction can remove as it reads
//! the log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use common::Offset;
use record_batch::{BatchHeader, ProducerId, TransactionResult};

use crate::derived::{AbortedTransaction, BatchSummary};

/// See the [module](self).
#[derive(Debug, Clone, Default)]
pub(crate) struct TransactionCleaner {
    /// Aborted transactions that start later in the log, by first offset.
    upcoming: VecDeque<AbortedTransaction>,
    /// Aborted transactions whose marker has not been reached yet, each with a flag for whether any
    /// of its batches was found.
    aborted: BTreeMap<ProducerId, (AbortedTransaction, bool)>,
    /// Producers with a batch in a transaction whose commit marker has not been reached yet.
    committed: BTreeSet<ProducerId>,
    /// Markers of aborted transactions that have no batches left.
    unneeded_markers: Vec<Offset>,
}

impl TransactionCleaner {
    /// Creates a cleaner for a range of batches, given the aborted transactions in that range.
    pub(crate) fn new(mut aborted: Vec<AbortedTransaction>) -> Self {
        aborted.sort_by_key(|aborted| aborted.first);
        Self { upcoming: aborted.into(), ..Self::default() }
    }

    /// Adds the next batch. Returns whether it can be removed: a batch of an aborted transaction,
    /// or a marker whose transaction has no batches left.
    pub(crate) fn is_unneeded(&mut self, batch: &BatchSummary) -> bool {
        let header = &batch.header;
        self.advance(header);
        let Some(producer) = header.producer() else { return false };
        // An aborted transaction ends at its marker, even if the marker was removed. Later batches
        // of the producer do not belong to it.
        let aborted = self.aborted.get(&producer.id);
        if aborted.is_some_and(|(aborted, _)| aborted.last < header.base_offset) {
            self.aborted.remove(&producer.id);
        }
        if header.attributes.is_control() {
            return match batch.control.map(|control| control.result) {
                Some(TransactionResult::Commit) => !self.committed.remove(&producer.id),
                Some(TransactionResult::Abort) => match self.aborted.remove(&producer.id) {
                    Some((_, true)) => false,
                    Some((aborted, false)) => {
                        self.unneeded_markers.push(aborted.last);
                        true
                    }
                    // A log that has copied only an empty batch does not list its transaction.
                    None => !self.committed.remove(&producer.id),
                },
                // An earlier compaction removed the marker's record, or its type is unknown. In the
                // latter case, the marker is kept.
                None => header.record_count == 0,
            };
        }
        if !header.attributes.is_transactional() {
            return false;
        }
        match self.aborted.get_mut(&producer.id) {
            Some((_, found)) => {
                *found = true;
                true
            }
            None => {
                self.committed.insert(producer.id);
                false
            }
        }
    }

    /// Returns the markers of aborted transactions that no longer need to be remembered, by offset.
    pub(crate) fn take_unneeded_markers(&mut self) -> Vec<Offset> {
        std::mem::take(&mut self.unneeded_markers)
    }

    fn advance(&mut self, header: &BatchHeader) {
        while let Some(aborted) = self.upcoming.pop_front_if(|aborted| aborted.first <= header.last_offset())
        {
            self.aborted.insert(aborted.producer, (aborted, false));
        }
    }
}
