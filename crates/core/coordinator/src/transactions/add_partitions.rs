//! AddPartitionsToTxn (24): adds partitions to a transaction, or verifies that they are part of it.
//!
//! A partition must be added to the transaction's record before the transaction writes to it.
//! Otherwise the partition would not get a marker.

use std::collections::BTreeSet;

use common::{CollectTree, Now, TopicName};

use super::{
    AddPartitionsToTxn, AddPartitionsToTxnReply, TransactionDecision, TransactionError, Transactions,
    VerifyPartitions, VerifyPartitionsReply,
    transactional::{Partitions, State},
};
use crate::memory::of_transactional_id;

/// The size of a record and its batch excluding topics, in bytes. A record that contains a commit
/// or abort decision has a few more fields than the record of an open transaction.
const RECORD_BYTES: usize = 512;

/// The overhead of a topic in a record, in bytes. It is largest if its markers are postponed.
const TOPIC_BYTES: usize = 48;

/// The size of a partition in a record, in bytes.
const PARTITION_BYTES: usize = 4;

impl Transactions {
    pub(super) fn add_partitions(
        &mut self,
        decision: &mut TransactionDecision,
        request: &AddPartitionsToTxn,
        now: Now,
    ) -> AddPartitionsToTxnReply {
        let id = &request.transactional_id;
        let entry = self.ids.get_mut(id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        if let State::Ending { .. } = entry.state {
            return Err(TransactionError::ConcurrentTransactions);
        }
        entry.check_producer(request.producer)?;
        if entry.owes_markers_to(&request.partitions) {
            return Err(TransactionError::ConcurrentTransactions);
        }
        let none = Partitions::new();
        let present = if let State::Ongoing { partitions, .. } = &entry.state { partitions } else { &none };
        let requested = request.partitions.iter();
        let added: Partitions =
            requested.filter(|requested| !present.contains(*requested)).cloned().collect();
        let changes_record = !added.is_empty();
        if changes_record {
            let postponed = entry.postponed.values();
            let postponed =
                postponed.map(|it| bytes_of_topic(&it.topic) + it.partitions.len() * PARTITION_BYTES);
            let topics_bytes = bytes_of(present) + bytes_of(&added) + postponed.sum::<usize>();
            let bytes = id.as_str().len() + RECORD_BYTES + topics_bytes;
            let max = self.config.record_bytes_max;
            if bytes > max {
                return Err(TransactionError::RecordTooLarge { bytes, max });
            }
            let partitions = present.len() + added.len() + entry.count_postponed();
            let after = of_transactional_id(id.as_str(), &entry.owner, partitions);
            let before = if entry.is_idle() { 0 } else { entry.measure_memory(id) };
            self.memory.check(
                &entry.owner,
                entry.class,
                after.saturating_sub(before),
                self.config.memory_bytes_max,
            )?;
        }
        match &mut entry.state {
            State::Ongoing { partitions, .. } => partitions.extend(added),
            _ if added.is_empty() => {}
            state => {
                let deadline_ms = now.monotonic_ms.saturating_add(entry.timeout_ms.into());
                *state = State::Ongoing { partitions: added, deadline_ms };
                entry.started_ms = Some(now.unix_ms);
            }
        }
        if changes_record {
            self.store_and_evict(decision, id, now);
        }
        Ok(())
    }

    pub(super) fn verify_partitions(
        &mut self,
        decision: &mut TransactionDecision,
        request: &VerifyPartitions,
        now: Now,
    ) -> VerifyPartitionsReply {
        let entry =
            self.ids.get(&request.transactional_id).ok_or(TransactionError::InvalidProducerIdMapping)?;
        if let State::Ending { .. } = entry.state {
            return Err(TransactionError::ConcurrentTransactions);
        }
        entry.check_producer(request.producer)?;
        let State::Ongoing { partitions: present, .. } = &entry.state else {
            return Ok(request.partitions.clone());
        };
        let absent: Vec<_> = request.partitions.iter().filter(|it| !present.contains(*it)).cloned().collect();
        if absent.is_empty() {
            return Ok(absent);
        }
        let names: BTreeSet<_> = present.iter().map(|it| (&it.topic, it.partition)).collect_tree();
        let (partitions, missing): (Vec<_>, _) =
            absent.into_iter().partition(|it| names.contains(&(&it.topic, it.partition)));
        let transactional_id = request.transactional_id.clone();
        let producer = request.producer;
        self.add_partitions(decision, &AddPartitionsToTxn { transactional_id, producer, partitions }, now)?;
        Ok(missing)
    }
}

/// An upper bound on the space that the partitions take in a record, in bytes.
fn bytes_of(partitions: &Partitions) -> usize {
    let topics: BTreeSet<_> = partitions.iter().map(|it| (&it.topic, it.topic_id)).collect_tree();
    let names: usize = topics.into_iter().map(|(topic, _)| bytes_of_topic(topic)).sum();
    names + partitions.len() * PARTITION_BYTES
}

fn bytes_of_topic(topic: &TopicName) -> usize {
    topic.as_str().len() + TOPIC_BYTES
}
