//! The state of one transactional id.

use std::collections::{BTreeMap, BTreeSet};

use common::{
    LeaderEpoch, Now, Token, TopicId,
    pool::{Class, Owner},
};

use super::{
    Marker, PostponedMarkers, ProducerIdentity, Request, TransactionError, TransactionPartition,
    TransactionStatus, TransactionTopic, TransactionValue, Verdict, usage::Charge,
};
use crate::TransactionalId;

/// The maximum number of parked requests per id.
const PARKED_MAX: usize = 8;

/// How long to wait before rechecking an apparently expired id while the wall clock is unconfirmed,
/// in ms.
const UNCONFIRMED_CLOCK_PAUSE_MS: i64 = 60_000;

/// Partitions, sorted by topic.
pub(super) type Partitions = BTreeSet<TransactionPartition>;

/// A transactional id.
#[derive(Debug)]
pub(super) struct Transactional {
    /// The identity that the client's next request must carry.
    pub(super) client: ProducerIdentity,
    /// The identity before the last change, if the client may not have seen the change yet.
    pub(super) previous: Option<ProducerIdentity>,
    pub(super) timeout_ms: i32,
    /// The start time of the last transaction on the wall clock. `None` if there has been none
    /// since the producer was initialized.
    pub(super) started_ms: Option<i64>,
    /// The time of the last record on the wall clock. It increases with each record, so it
    /// identifies the end of a transaction.
    pub(super) updated_ms: i64,
    pub(super) state: State,
    /// Requests that wait until the transaction has ended. Empty unless the state is `Ending`.
    pub(super) parked: Vec<ParkedRequest>,
    pub(super) postponed: BTreeMap<TopicId, PostponedMarkers>,
    pub(super) owner: Owner,
    /// The class of the owner when it initialized the id. It is not stored.
    pub(super) class: Class,
    /// `None` until the id is stored.
    pub(super) charge: Option<Charge>,
}

/// The state of the transaction.
#[derive(Debug)]
pub(super) enum State {
    Empty,
    Ongoing {
        partitions: Partitions,
        /// The time on the monotonic clock at which the transaction times out.
        deadline_ms: i64,
    },
    Ending {
        verdict: Verdict,
        marker: ProducerIdentity,
        /// The partitions that still need a marker.
        owed: Partitions,
    },
    Ended(Verdict),
}

/// A request that waits for the end of a transaction.
#[derive(Debug)]
pub(super) struct ParkedRequest {
    pub(super) token: Token,
    pub(super) request: Request,
    /// The time on the monotonic clock at which the request fails with CONCURRENT_TRANSACTIONS.
    pub(super) deadline_ms: i64,
}

impl Transactional {
    pub(super) fn new(client: ProducerIdentity, owner: Owner) -> Self {
        Self {
            client,
            previous: None,
            timeout_ms: 0,
            started_ms: None,
            updated_ms: 0,
            state: State::Empty,
            parked: Vec::new(),
            postponed: BTreeMap::new(),
            owner,
            class: Class::Ordinary,
            charge: None,
        }
    }

    /// Restores the state from a record. `epoch_max` is the highest epoch of a producer id.
    pub(super) fn from_value(value: TransactionValue, epoch_max: i16) -> Self {
        let topics = value.topics.into_iter();
        let partitions: Partitions = topics
            .flat_map(|TransactionTopic { topic, topic_id, partitions }| {
                partitions.into_iter().map(move |partition| TransactionPartition {
                    topic: topic.clone(),
                    topic_id,
                    partition,
                })
            })
            .collect();
        let ending = |verdict, owed| State::Ending { verdict, marker: value.producer, owed };
        let state = match value.status {
            TransactionStatus::Empty => State::Empty,
            TransactionStatus::Ongoing => State::Ongoing { partitions, deadline_ms: 0 },
            TransactionStatus::PrepareCommit => ending(Verdict::Commit, partitions),
            TransactionStatus::PrepareAbort => ending(Verdict::Abort, partitions),
            TransactionStatus::CompleteCommit => State::Ended(Verdict::Commit),
            TransactionStatus::CompleteAbort => State::Ended(Verdict::Abort),
        };
        let previous = value.previous_producer_id.map(|id| {
            let is_same = id == value.producer.id;
            let epoch = if is_same { value.producer.epoch.saturating_sub(1) } else { epoch_max };
            ProducerIdentity { id, epoch }
        });
        Self {
            client: value.next.unwrap_or(value.producer),
            previous,
            timeout_ms: value.timeout_ms,
            started_ms: value.start_timestamp_ms,
            updated_ms: value.last_update_timestamp_ms,
            state,
            parked: Vec::new(),
            postponed: value.postponed.into_iter().map(|markers| (markers.topic_id, markers)).collect(),
            owner: value.owner,
            class: Class::Ordinary,
            charge: None,
        }
    }

    pub(super) fn to_value(&self, evicted_until_ms: Option<i64>) -> TransactionValue {
        let producer = self.visible_producer();
        TransactionValue {
            status: self.status(),
            producer,
            previous_producer_id: self.previous.map(|previous| previous.id),
            next: (producer.id != self.client.id).then_some(self.client),
            timeout_ms: self.timeout_ms,
            topics: self.topics(),
            last_update_timestamp_ms: self.updated_ms,
            start_timestamp_ms: self.started_ms,
            client_transaction_version: self.transaction_version(),
            owner: self.owner.clone(),
            evicted_until_ms,
            postponed: self.postponed.values().cloned().collect(),
        }
    }

    pub(super) fn status(&self) -> TransactionStatus {
        match self.state {
            State::Empty => TransactionStatus::Empty,
            State::Ongoing { .. } => TransactionStatus::Ongoing,
            State::Ending { verdict: Verdict::Commit, .. } => TransactionStatus::PrepareCommit,
            State::Ending { verdict: Verdict::Abort, .. } => TransactionStatus::PrepareAbort,
            State::Ended(Verdict::Commit) => TransactionStatus::CompleteCommit,
            State::Ended(Verdict::Abort) => TransactionStatus::CompleteAbort,
        }
    }

    /// The producer's identity, or the markers' identity while they are being written.
    pub(super) fn visible_producer(&self) -> ProducerIdentity {
        match self.state {
            State::Ending { marker, .. } => marker,
            State::Empty | State::Ongoing { .. } | State::Ended(_) => self.client,
        }
    }

    /// The partitions of the transaction, or those that still need a marker.
    pub(super) fn topics(&self) -> Vec<TransactionTopic> {
        let (State::Ongoing { partitions, .. } | State::Ending { owed: partitions, .. }) = &self.state else {
            return Vec::new();
        };
        let mut topics: Vec<TransactionTopic> = Vec::new();
        for TransactionPartition { topic, topic_id, partition } in partitions {
            match topics.last_mut() {
                Some(last) if last.topic == *topic && last.topic_id == *topic_id => {
                    last.partitions.push(*partition)
                }
                _ => topics.push(TransactionTopic {
                    topic: topic.clone(),
                    topic_id: *topic_id,
                    partitions: vec![*partition],
                }),
            }
        }
        topics
    }

    /// The transaction version for the markers. With version 2, their epoch belongs to this
    /// transaction only, so a partition can reject a late marker.
    fn transaction_version(&self) -> i16 {
        let has_own_epoch =
            matches!(self.state, State::Ending { .. } | State::Ended(_)) && self.previous.is_some();
        if has_own_epoch { 2 } else { 0 }
    }

    /// Checks the identity of a request. Returns an error that clients treat as permanent, so check
    /// first whether the transaction is ending.
    pub(super) fn check_producer(&self, producer: ProducerIdentity) -> Result<(), TransactionError> {
        if producer.id != self.client.id {
            return Err(TransactionError::InvalidProducerIdMapping);
        }
        if producer.epoch == self.client.epoch { Ok(()) } else { Err(TransactionError::ProducerFenced) }
    }

    /// The markers that the partitions still need.
    pub(super) fn markers<'a>(
        &'a self,
        id: &'a TransactionalId,
        coordinator_epoch: LeaderEpoch,
    ) -> impl Iterator<Item = Marker> + 'a {
        let ending = match &self.state {
            State::Ending { verdict, marker, owed } => Some((*verdict, *marker, owed)),
            State::Empty | State::Ongoing { .. } | State::Ended(_) => None,
        };
        ending.into_iter().flat_map(move |(verdict, producer, owed)| {
            owed.iter().map(move |partition| Marker {
                transactional_id: id.clone(),
                producer,
                verdict,
                partition: partition.clone(),
                coordinator_epoch,
                transaction_version: self.transaction_version(),
                decided_timestamp_ms: Some(self.updated_ms),
            })
        })
    }

    /// Whether a request can wait for the end of the transaction.
    pub(super) fn can_park(&self) -> bool {
        matches!(self.state, State::Ending { .. }) && self.parked.len() < PARKED_MAX
    }

    /// The time on the monotonic clock at which the next work is due.
    pub(super) fn deadline(&self, expiration_ms: i64, now: Now) -> Option<i64> {
        match &self.state {
            State::Ongoing { deadline_ms, .. } => Some(*deadline_ms),
            State::Ending { .. } => self.parked.iter().map(|parked| parked.deadline_ms).min(),
            State::Empty | State::Ended(_) if !self.postponed.is_empty() => None,
            State::Empty | State::Ended(_) => {
                let left = self.updated_ms.saturating_add(expiration_ms).saturating_sub(now.unix_ms);
                let pause = if now.is_confirmed || left > 0 { 1 } else { UNCONFIRMED_CLOCK_PAUSE_MS };
                Some(now.monotonic_ms.saturating_add(left.min(expiration_ms).max(pause)))
            }
        }
    }

    /// Whether the id has no open transaction, not even in a deleted topic.
    pub(super) fn is_idle(&self) -> bool {
        matches!(self.state, State::Empty | State::Ended(_)) && self.postponed.is_empty()
    }

    /// Whether the id has been unused for the whole expiration period.
    pub(super) fn has_expired(&self, expiration_ms: i64, now: Now) -> bool {
        self.is_idle() && now.is_confirmed && now.unix_ms.saturating_sub(self.updated_ms) >= expiration_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProducerId;

    #[test]
    fn unconfirmed_clock_delays_only_ids_that_seem_to_have_expired() {
        let entry = Transactional::new(ProducerIdentity { id: ProducerId(1), epoch: 0 }, Owner::Cluster);
        let at = |unix_ms| Now { monotonic_ms: 0, unix_ms, is_confirmed: false };
        assert_eq!(entry.deadline(10_000, at(1_000)), Some(9_000));
        assert_eq!(entry.deadline(10_000, at(10_000)), Some(UNCONFIRMED_CLOCK_PAUSE_MS));
    }
}
