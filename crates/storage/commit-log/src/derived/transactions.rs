//! The transactions of a partition: open ones and aborted ones.

use std::{collections::BTreeMap, ops::Range};

use common::{CollectTree, Offset};
use record_batch::{ProducerId, TransactionResult, binary::Reader};

use super::{AbortedTransaction, AbortedTransactions, put_count, read_all};

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Transactions {
    /// Open transactions, by first offset.
    open: BTreeMap<Offset, ProducerId>,
    /// Ended transactions whose marker may not be replicated yet: first offset and offset of the
    /// marker.
    ended: BTreeMap<Offset, Offset>,
    aborted: AbortedTransactions,
}

impl Transactions {
    pub(super) fn begin(&mut self, first: Offset, producer: ProducerId) {
        self.open.insert(first, producer);
    }

    pub(super) fn end(
        &mut self,
        producer: ProducerId,
        first: Offset,
        last: Offset,
        result: TransactionResult,
    ) {
        self.open.remove(&first);
        self.ended.insert(first, last);
        if result == TransactionResult::Abort {
            self.aborted.push(AbortedTransaction { producer, first, last });
        }
    }

    /// Returns the first offset and producer of the oldest open transaction.
    pub(crate) fn oldest(&self) -> Option<(Offset, ProducerId)> {
        self.open.first_key_value().map(|(first, producer)| (*first, *producer))
    }

    /// Returns the last stable offset, up to which `read_committed` consumers can read. A
    /// transaction counts as ended when its marker is below the high watermark.
    pub(crate) fn last_stable(&self, high_watermark: Offset) -> Offset {
        let open = self.open.keys().next().copied();
        let ended = self.ended.iter().find(|(_, last)| **last >= high_watermark).map(|(first, _)| *first);
        [open, ended].into_iter().flatten().fold(high_watermark, Offset::min)
    }

    /// Removes ended transactions whose marker is replicated.
    pub(crate) fn remove_replicated(&mut self, high_watermark: Offset) {
        self.ended.retain(|_, last| *last >= high_watermark);
    }

    /// Returns the aborted transactions with records in the range, sorted by first offset.
    pub(crate) fn aborted(&self, range: &Range<Offset>) -> Vec<AbortedTransaction> {
        self.aborted.overlapping(range)
    }

    pub(crate) fn all_aborted(&self) -> &AbortedTransactions {
        &self.aborted
    }

    /// Removes aborted transactions that have no batches left, identified by their marker offsets.
    pub(crate) fn remove_aborted(&mut self, markers: &[Offset]) {
        self.aborted.remove(markers);
    }

    pub(super) fn advance_start(&mut self, start: Offset) {
        self.aborted.advance_start(start);
        self.ended.retain(|_, last| *last >= start);
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.open.len());
        for (first, producer) in &self.open {
            out.extend_from_slice(&first.0.to_be_bytes());
            out.extend_from_slice(&producer.0.to_be_bytes());
        }
        put_count(out, self.ended.len());
        for (first, last) in &self.ended {
            out.extend_from_slice(&first.0.to_be_bytes());
            out.extend_from_slice(&last.0.to_be_bytes());
        }
        put_count(out, self.aborted.len());
        for aborted in self.aborted.iter() {
            out.extend_from_slice(&aborted.producer.0.to_be_bytes());
            out.extend_from_slice(&aborted.first.0.to_be_bytes());
            out.extend_from_slice(&aborted.last.0.to_be_bytes());
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Option<Self> {
        let open = read_all(reader, |reader| Some((Offset(reader.i64()?), ProducerId(reader.i64()?))))?;
        let ended = read_all(reader, |reader| Some((Offset(reader.i64()?), Offset(reader.i64()?))))?;
        let aborted = read_all(reader, |reader| {
            Some(AbortedTransaction {
                producer: ProducerId(reader.i64()?),
                first: Offset(reader.i64()?),
                last: Offset(reader.i64()?),
            })
        })?;
        Some(Self {
            open: open.into_iter().collect_tree(),
            ended: ended.into_iter().collect_tree(),
            aborted: aborted.into_iter().collect(),
        })
    }
}
