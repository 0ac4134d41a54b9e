//! The client's side of a share session: the partitions that a broker remembers for this consumer.
//! No I/O.

use std::collections::{BTreeMap, BTreeSet};

use common::Offset;
use kafka_wire::messages::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic};

use super::{
    acknowledged_offsets::AcknowledgedOffsets,
    share_partition::{SharePartition, group_by_topic},
};

/// The epoch of a request that closes the session.
pub(super) const CLOSE_EPOCH: i32 = -1;

/// Acknowledgements for the next request to a broker.
pub(super) type PendingAcknowledgements = BTreeMap<SharePartition, AcknowledgedOffsets>;

/// The state of a session. The first fetch opens it and names all partitions.
#[derive(Debug, Default)]
pub(super) struct ShareSession {
    /// The epoch of the next request, a fetch or an acknowledgement. 0 opens the session.
    epoch: i32,
    partitions: BTreeSet<SharePartition>,
}

impl ShareSession {
    pub(super) fn epoch(&self) -> i32 {
        self.epoch
    }

    /// Whether the broker knows the session. Only then does it accept acknowledgements.
    pub(super) fn is_open(&self) -> bool {
        self.epoch > 0
    }

    pub(super) fn has_partitions(&self) -> bool {
        !self.partitions.is_empty()
    }

    /// Returns the topics to fetch and to forget, so that the session contains exactly `wanted`.
    pub(super) fn change_to(
        &mut self,
        wanted: BTreeSet<SharePartition>,
        acknowledged: &PendingAcknowledgements,
    ) -> (Vec<FetchTopic>, Vec<ForgottenTopic>) {
        let added = wanted.difference(&self.partitions);
        let named: BTreeSet<&SharePartition> = added.chain(acknowledged.keys()).collect();
        let partition = |one: &SharePartition| FetchPartition {
            partition_index: one.partition.0,
            acknowledgement_batches: acknowledged.get(one).map(batches).unwrap_or_default(),
        };
        let topics = group_by_topic(named.into_iter().map(|one| (one.topic_id, partition(one))));
        // The broker adds every partition listed in a request to the session.
        let known: BTreeSet<&SharePartition> = self.partitions.iter().chain(acknowledged.keys()).collect();
        let removed = known.into_iter().filter(|one| !wanted.contains(*one));
        let forgotten = group_by_topic(removed.map(|one| (one.topic_id, one.partition.0)));
        self.partitions = wanted;
        let topic = |(topic_id, partitions)| FetchTopic { topic_id, partitions };
        let forgotten_topic = |(topic_id, partitions)| ForgottenTopic { topic_id, partitions };
        (topics.into_iter().map(topic).collect(), forgotten.into_iter().map(forgotten_topic).collect())
    }

    /// Records a successful request.
    pub(super) fn advance(&mut self) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
    }

    /// Ends the session after a failure. The next fetch opens a new one.
    pub(super) fn restart(&mut self) {
        *self = Self::default();
    }
}

fn batches(offsets: &AcknowledgedOffsets) -> Vec<AcknowledgementBatch> {
    let batch = |(first, last, kind): (Offset, Offset, i8)| AcknowledgementBatch {
        first_offset: first.0,
        last_offset: last.0,
        acknowledge_types: vec![kind],
    };
    offsets.ranges().into_iter().map(batch).collect()
}

#[cfg(test)]
mod tests {
    use common::PartitionId;
    use uuid::Uuid;

    use super::*;

    fn partition(topic: u128, partition: i32) -> SharePartition {
        let partition = PartitionId(partition);
        SharePartition { topic_id: Uuid::from_u128(topic), partition, topic: topic.to_string().into() }
    }

    /// The named partitions with their number of acknowledgement batches, and the forgotten ones.
    type Changes = (Vec<(u128, i32, usize)>, Vec<(u128, i32)>);

    fn change(session: &mut ShareSession, wanted: &[(u128, i32)], acknowledged: &[(u128, i32)]) -> Changes {
        let mut pending = PendingAcknowledgements::new();
        for (topic, index) in acknowledged {
            pending.entry(partition(*topic, *index)).or_default().insert(Offset(0), Offset(3), 1);
        }
        let wanted = wanted.iter().map(|(topic, index)| partition(*topic, *index)).collect();
        let (topics, forgotten) = session.change_to(wanted, &pending);
        session.advance();
        let named = topics.iter().flat_map(|topic| {
            let id = topic.topic_id.as_u128();
            let partitions = topic.partitions.iter();
            partitions.map(move |one| (id, one.partition_index, one.acknowledgement_batches.len()))
        });
        let forgotten = forgotten.iter().flat_map(|topic| {
            let id = topic.topic_id.as_u128();
            topic.partitions.iter().map(move |index| (id, *index))
        });
        (named.collect(), forgotten.collect())
    }

    #[test]
    fn requests_contain_only_changes_and_acknowledgements() {
        let mut session = ShareSession::default();
        let all = [(1, 0), (1, 1), (2, 0)];
        assert_eq!(change(&mut session, &all, &[]), (vec![(1, 0, 0), (1, 1, 0), (2, 0, 0)], vec![]));
        assert!(session.is_open());
        assert_eq!(change(&mut session, &all, &[]), (vec![], vec![]));
        assert_eq!(change(&mut session, &all, &[(1, 1)]), (vec![(1, 1, 1)], vec![]));
        assert_eq!(change(&mut session, &all[1..], &[]), (vec![], vec![(1, 0)]));
        session.restart();
        assert_eq!(session.epoch(), 0);
        assert_eq!(change(&mut session, &all[..1], &[]), (vec![(1, 0, 0)], vec![]));
    }

    /// Otherwise, the broker would deliver records of the partition again.
    #[test]
    fn an_acknowledged_partition_does_not_return_to_the_session() {
        let mut session = ShareSession::default();
        change(&mut session, &[(1, 0), (1, 1)], &[]);
        assert_eq!(change(&mut session, &[(1, 0)], &[(1, 1)]), (vec![(1, 1, 1)], vec![(1, 1)]));
        assert_eq!(change(&mut session, &[(1, 0)], &[(1, 1)]), (vec![(1, 1, 1)], vec![(1, 1)]));
    }
}
