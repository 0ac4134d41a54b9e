//! The markers of deleted topics that can still be restored.
//!
//! A transaction ends without them, as it does in Kafka. They stay with the transactional id until
//! the topic is restored or purged, so a restored topic has the same verdict as all others.

use std::collections::BTreeSet;

use common::LeaderEpoch;

use super::{Marker, PostponedMarkers, TransactionPartition, transactional::Transactional};
use crate::TransactionalId;

impl Transactional {
    /// Keeps a marker beyond the end of its transaction, and returns it in its new form.
    pub(super) fn postpone(&mut self, marker: &Marker) -> Marker {
        let TransactionPartition { topic, topic_id, partition } = marker.partition.clone();
        // A topic with postponed markers cannot join a transaction, so it has no others.
        let markers = self.postponed.entry(topic_id).or_insert_with(|| PostponedMarkers {
            topic,
            topic_id,
            partitions: BTreeSet::new(),
            producer: marker.producer,
            verdict: marker.verdict,
            transaction_version: marker.transaction_version,
        });
        markers.partitions.insert(partition);
        markers.marker(&marker.transactional_id, partition, marker.coordinator_epoch)
    }

    /// Forgets a postponed marker. Returns whether it was the last one of its topic.
    pub(super) fn remove_postponed(&mut self, marker: &Marker) -> bool {
        let TransactionPartition { topic_id, partition, .. } = &marker.partition;
        let Some(markers) = self.postponed.get_mut(topic_id) else { return false };
        markers.partitions.remove(partition);
        markers.partitions.is_empty() && self.postponed.remove(topic_id).is_some()
    }

    /// Whether an earlier transaction is still open in the topic of one of these partitions. New
    /// records would become part of it.
    pub(super) fn owes_markers_to(&self, partitions: &[TransactionPartition]) -> bool {
        partitions.iter().any(|partition| self.postponed.contains_key(&partition.topic_id))
    }

    pub(super) fn postponed_markers<'a>(
        &'a self,
        id: &'a TransactionalId,
        coordinator_epoch: LeaderEpoch,
    ) -> impl Iterator<Item = Marker> + 'a {
        self.postponed.values().flat_map(move |markers| {
            markers.partitions.iter().map(move |partition| markers.marker(id, *partition, coordinator_epoch))
        })
    }

    pub(super) fn count_postponed(&self) -> usize {
        self.postponed.values().map(|markers| markers.partitions.len()).sum()
    }
}
