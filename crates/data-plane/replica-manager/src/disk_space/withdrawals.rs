//! The replicas that leave the ISR because their disk is full or stalled.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    time::Duration,
};

use common::{BrokerId, Partition as Metadata, PartitionEpoch, PartitionId, TopicId};
use replica::{IsrProposal, PartitionMetadata};
use runtime::lock::abort_if_poisoned;
use tokio::time::Instant;

/// How long a withdrawal lasts. A replica that is refused again renews it.
const LIFETIME: Duration = Duration::from_secs(10);

type ReplicaId = (TopicId, PartitionId);

/// Each collection has at most one entry for each replica.
#[derive(Debug, Default)]
pub(crate) struct Withdrawals {
    /// Leaders that have refused a producer, and have not asked their followers yet.
    full_leaders: Mutex<BTreeSet<ReplicaId>>,
    /// Topics with a replica that could not be created or opened.
    unopened: Mutex<BTreeSet<TopicId>>,
    decided: Mutex<BTreeMap<ReplicaId, Withdrawal>>,
}

#[derive(Debug, Clone, Copy)]
struct Withdrawal {
    /// The decision holds only for this ISR. The next one may need the replica.
    partition_epoch: PartitionEpoch,
    is_handover: bool,
    /// An eligible replica that replaces the last member of the ISR.
    successor: Option<BrokerId>,
    decided_at: Instant,
}

impl Withdrawals {
    pub(super) fn add_full_leader(&self, id: ReplicaId) {
        abort_if_poisoned(self.full_leaders.lock()).insert(id);
    }

    pub(super) fn take_full_leaders(&self) -> BTreeSet<ReplicaId> {
        std::mem::take(&mut *abort_if_poisoned(self.full_leaders.lock()))
    }

    pub(crate) fn add_unopened(&self, topic: TopicId) {
        abort_if_poisoned(self.unopened.lock()).insert(topic);
    }

    pub(super) fn take_unopened(&self) -> BTreeSet<TopicId> {
        std::mem::take(&mut *abort_if_poisoned(self.unopened.lock()))
    }

    pub(super) fn add(&self, id: ReplicaId, me: BrokerId, metadata: &Metadata, successor: Option<BrokerId>) {
        let withdrawal = Withdrawal {
            partition_epoch: metadata.partition_epoch,
            is_handover: metadata.leader == Some(me),
            successor,
            decided_at: Instant::now(),
        };
        abort_if_poisoned(self.decided.lock()).insert(id, withdrawal);
    }

    pub(super) fn take_expired(&self) -> Vec<ReplicaId> {
        let mut decided = abort_if_poisoned(self.decided.lock());
        decided.extract_if(.., |_, it| it.decided_at.elapsed() >= LIFETIME).map(|(id, _)| id).collect()
    }

    /// Returns the ISR without `me`, if the replica has decided to leave this ISR.
    pub(crate) fn proposal(
        &self,
        id: ReplicaId,
        me: BrokerId,
        metadata: &PartitionMetadata,
    ) -> Option<IsrProposal> {
        let decided = self.get(id).filter(|it| it.partition_epoch == metadata.partition.partition_epoch)?;
        decided.successor.map_or_else(|| metadata.isr_without(me), |id| metadata.handover_to(id))
    }

    pub(super) fn has_just_handed_over(&self, id: ReplicaId) -> bool {
        self.get(id).is_some_and(|it| it.is_handover)
    }

    fn get(&self, id: ReplicaId) -> Option<Withdrawal> {
        abort_if_poisoned(self.decided.lock()).get(&id).copied()
    }
}
