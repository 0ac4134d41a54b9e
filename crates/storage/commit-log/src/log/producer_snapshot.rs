//! Passes the state of producers to a log that starts after their batches.
//!
//! A snapshot is the current state without the batches that the new log will fetch, so it needs no
//! read from disk. It lacks earlier batches that were displaced or evicted since, but the leader
//! does not recognize their retries either.
//!
//! It needs no open transactions. The first batch that the new log fetches opens its transaction
//! again. Earlier batches are deleted or tiered, and only ended transactions are tiered, with their
//! outcome. If the log has no batch of a transaction, the coordinator verifies the next one.

use bytes::Bytes;
use common::Offset;

use super::Log;
use crate::{
    checkpoint::{decode_derived, encode_derived_with_idle_times, seal, unseal},
    derived::DerivedState,
    error::LogError,
};

const MAGIC: [u8; 8] = *b"dmqprd\0\x01";

/// The last batches of each producer below an offset.
#[derive(Debug, Default)]
pub struct ProducerSnapshot(DerivedState);

impl ProducerSnapshot {
    /// Encodes the snapshot with a checksum. Without producers, the result is empty.
    pub fn encode(&self) -> Bytes {
        if self.0.producers.len() == 0 {
            return Bytes::new();
        }
        seal(MAGIC, &encode_derived_with_idle_times(&self.0)).into()
    }

    /// Decodes a snapshot. Returns `None` if it is damaged.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Self::default());
        }
        decode_derived(unseal(MAGIC, bytes)?).map(Self)
    }
}

impl Log {
    /// Returns the producers for a replica whose log begins at `start`.
    pub fn producer_snapshot(&self, start: Offset) -> ProducerSnapshot {
        ProducerSnapshot(self.derived.producers_below(start))
    }

    /// Like [`reset`](Self::reset), but the log recognizes retries of the batches in `snapshot`.
    pub fn reset_with_producers(
        &mut self,
        start: Offset,
        snapshot: &ProducerSnapshot,
    ) -> Result<(), LogError> {
        self.reset_with_state(start, snapshot.0.producers_below(start))
    }

    /// Like [`reset`](Self::reset), for a log that matches its leader's log below `start`.
    pub(super) fn reset_keeping_producers(&mut self, start: Offset) -> Result<(), LogError> {
        self.reset_with_state(start, self.derived.producers_below(start))
    }
}
