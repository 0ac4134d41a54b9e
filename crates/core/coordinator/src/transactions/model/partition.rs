//! The leader of a partition: fences producers and verifies the first batch of each transaction.

use std::collections::BTreeMap;

use common::LeaderEpoch;

use super::{
    super::{Marker, ProducerIdentity, Verdict},
    Mutant,
};
use crate::ProducerId;

/// A batch with one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Produce {
    pub(super) process: usize,
    pub(super) call: u64,
    pub(super) partition: usize,
    pub(super) producer: ProducerIdentity,
    pub(super) sequence: i32,
    /// The number of the transaction in the oracle.
    pub(super) transaction: usize,
    pub(super) is_v2: bool,
}

/// The effect of a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Appended,
    Duplicate,
    /// The coordinator has to confirm the transaction first.
    Verify {
        guard: u64,
    },
    /// The marker of the previous transaction has not arrived yet.
    Wait,
    Fenced,
    /// The verification is outdated, or the batch comes too early.
    Drop,
}

/// The effect of a marker.
#[derive(Debug)]
pub(super) enum Marked {
    /// The transactions of the records that the marker decides.
    Written(Vec<usize>),
    Repeated,
    Rejected,
}

#[derive(Debug)]
struct Producer {
    epoch: i16,
    next_sequence: i32,
    /// The transaction of each record that no marker has decided yet.
    open: Vec<usize>,
}

#[derive(Debug, Default)]
pub(super) struct Partition {
    producers: BTreeMap<ProducerId, Producer>,
    /// The verifications in progress.
    guards: BTreeMap<ProducerId, u64>,
    last_guard: u64,
    coordinator_epoch: LeaderEpoch,
}

impl Partition {
    /// Handles a batch. `guard` comes from its verification, if there was one.
    pub(super) fn produce(
        &mut self,
        batch: &Produce,
        guard: Option<u64>,
        mutant: Option<Mutant>,
    ) -> Admission {
        let id = batch.producer.id;
        let epoch = batch.producer.epoch;
        let new = Producer { epoch, next_sequence: 0, open: Vec::new() };
        let producer = self.producers.entry(id).or_insert(new);
        if epoch < producer.epoch && mutant != Some(Mutant::LowerEpoch) {
            return Admission::Fenced;
        }
        if epoch > producer.epoch && !producer.open.is_empty() {
            return Admission::Wait;
        }
        let next_sequence = if epoch > producer.epoch { 0 } else { producer.next_sequence };
        if epoch >= producer.epoch && batch.sequence != next_sequence {
            let is_old = batch.sequence < next_sequence;
            return if is_old { Admission::Duplicate } else { Admission::Drop };
        }
        if producer.open.is_empty() {
            match guard {
                None => {
                    self.last_guard += 1;
                    return Admission::Verify { guard: *self.guards.entry(id).or_insert(self.last_guard) };
                }
                Some(guard) if self.guards.get(&id) != Some(&guard) => return Admission::Drop,
                Some(_) => {}
            }
        }
        self.guards.remove(&id);
        (producer.epoch, producer.next_sequence) = (epoch, next_sequence + 1);
        producer.open.push(batch.transaction);
        Admission::Appended
    }

    pub(super) fn mark(&mut self, marker: &Marker, mutant: Option<Mutant>) -> Marked {
        if marker.coordinator_epoch < self.coordinator_epoch {
            return Marked::Rejected;
        }
        self.coordinator_epoch = marker.coordinator_epoch;
        let ProducerIdentity { id, epoch } = marker.producer;
        let new = Producer { epoch: -1, next_sequence: 0, open: Vec::new() };
        let producer = self.producers.entry(id).or_insert(new);
        if epoch < producer.epoch {
            return Marked::Rejected;
        }
        if epoch == producer.epoch && marker.transaction_version == 2 {
            return if producer.open.is_empty() { Marked::Repeated } else { Marked::Rejected };
        }
        if epoch > producer.epoch {
            (producer.epoch, producer.next_sequence) = (epoch, 0);
        }
        if mutant != Some(Mutant::KeptGuard) {
            self.guards.remove(&id);
        }
        Marked::Written(std::mem::take(&mut producer.open))
    }

    /// Another replica becomes the leader. It does not know about the verifications in progress.
    pub(super) fn change_leader(&mut self) {
        self.guards.clear();
    }

    pub(super) fn has_open_transactions(&self) -> bool {
        self.producers.values().any(|producer| !producer.open.is_empty())
    }
}

/// A transaction in the oracle.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    /// The number of records that were acknowledged to the producer.
    pub(super) produced: usize,
    /// The verdict that the producer knows.
    pub(super) acknowledged: Option<Verdict>,
    pub(super) committed: usize,
    pub(super) aborted: usize,
}

impl Transaction {
    pub(super) fn mark(&mut self, verdict: Verdict) {
        match verdict {
            Verdict::Commit => self.committed += 1,
            Verdict::Abort => self.aborted += 1,
        }
        self.check();
    }

    /// Checks that all decided records have the same verdict, and that it matches the one that the
    /// producer knows.
    fn check(&self) {
        assert!(self.committed == 0 || self.aborted == 0, "a transaction is torn: {self:?}");
        match self.acknowledged {
            Some(Verdict::Commit) => assert_eq!(self.aborted, 0, "a committed transaction is lost: {self:?}"),
            Some(Verdict::Abort) => {
                assert_eq!(self.committed, 0, "an aborted transaction is readable: {self:?}")
            }
            None => {}
        }
    }

    /// Checks the transaction when all of its records are decided.
    pub(super) fn check_result(&self) {
        self.check();
        if self.acknowledged == Some(Verdict::Commit) {
            assert_eq!(self.committed, self.produced, "records are missing: {self:?}");
        }
    }
}
