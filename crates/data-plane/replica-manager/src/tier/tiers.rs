//! The state of tiered storage on this broker, and its sizes and problems.

use std::sync::{Arc, Mutex};

use common::{LeaderEpoch, TierPointer};
use replica::{KeptBecause, Replica, TierRange, TierSearch};
use runtime::lock::abort_if_poisoned;
use tiered_storage::TierError;

use super::guard::DeletionGuard;
use crate::{
    holds::CleanupHolds,
    partition::{
        Partition, PartitionTable,
        partition_map::PartitionMap,
        state::{PartitionState, Running},
    },
};

/// This broker's knowledge of the objects of its replicas.
#[derive(Debug, Default)]
pub struct Tiers {
    pub(crate) holds: CleanupHolds,
    pub(crate) guard: DeletionGuard,
    /// Each lock is held while records of its partition are copied or deleted.
    pub(super) progress: PartitionMap<Arc<tokio::sync::Mutex<TierProgress>>>,
    checks: PartitionMap<LeaderCheck>,
    pub(super) last_holds: PartitionMap<Option<KeptBecause>>,
    /// Why the last check of the object store's identity failed.
    pub(super) store_error: Mutex<Option<String>>,
}

/// The results of a leader's checks of the object store.
#[derive(Debug, Default)]
pub(super) struct LeaderCheck {
    leader_epoch: Option<LeaderEpoch>,
    pub(super) copied_bytes: Option<u64>,
    error: Option<TierError>,
}

impl LeaderCheck {
    /// A change of the leader is not a problem.
    pub(super) fn set_error(&mut self, error: Option<&TierError>) {
        self.error = error.filter(|it| !matches!(it, TierError::Refused(_) | TierError::NotLeader)).cloned();
    }
}

/// The size of a tiered partition. Only its leader knows it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TierSize {
    /// The size of the records in object storage, in bytes.
    pub copied_bytes: u64,
    /// The size of the segments that have not been copied yet, in bytes.
    pub waiting_bytes: u64,
}

/// The tiering state that a partition keeps between checks.
#[derive(Debug, Default)]
pub(crate) struct TierProgress {
    /// The leader epoch in which this broker published `pointer`.
    pub(super) leader_epoch: Option<LeaderEpoch>,
    /// The metadata image may be older than this pointer. No other broker can publish one in the
    /// same leader epoch.
    pub(super) pointer: Option<TierPointer>,
    /// Whether the unpublished objects of former leaders have been deleted.
    pub(super) is_clean: bool,
}

impl TierProgress {
    /// Returns the pointer that this broker published in this leader epoch.
    pub(super) fn published_in(&self, leader_epoch: LeaderEpoch) -> Option<TierPointer> {
        self.pointer.filter(|_| self.leader_epoch == Some(leader_epoch))
    }
}

impl Tiers {
    /// Returns the size of the partition in object storage. `None` if it is not tiered, if this
    /// replica does not lead, or until its first check.
    pub fn size(&self, partition: &Partition) -> Option<TierSize> {
        self.size_in(partition, &mut partition.peek())
    }

    pub(crate) fn size_in(&self, partition: &Partition, state: &mut PartitionState) -> Option<TierSize> {
        let tier = Some(state.desired.tier()).filter(TierRange::is_used)?;
        let Ok(Running { log, replica: Replica::Leader(leader), .. }) = state.running() else { return None };
        let epoch = Some(leader.leader_epoch());
        let copied_bytes =
            self.checks.read(partition, |it| it.copied_bytes.filter(|_| it.leader_epoch == epoch))?;
        let waiting_bytes = if tier.copies { log.size_from(tier.copied_end(log.log_start())) } else { 0 };
        Some(TierSize { copied_bytes, waiting_bytes })
    }

    /// Records a result of a check, unless its leader epoch has ended.
    pub(super) fn record(
        &self,
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        update: impl FnOnce(&mut LeaderCheck),
    ) {
        let mut state = partition.lock();
        let Ok(Running { replica: Replica::Leader(leader), .. }) = state.running() else { return };
        if leader.leader_epoch() != epoch {
            return;
        }
        leader.tier_start.search = self.checks.update(partition, |check| {
            if check.leader_epoch != Some(epoch) {
                *check = LeaderCheck { leader_epoch: Some(epoch), ..LeaderCheck::default() };
            }
            update(check);
            match &check.error {
                _ if check.copied_bytes.is_some() => TierSearch::Done,
                Some(error) if error.is_loss() => TierSearch::Lost,
                _ => TierSearch::Pending,
            }
        });
    }

    /// Returns the hold that kept expired records at the leader's last check.
    pub(crate) fn last_hold(&self, partition: &Partition) -> Option<KeptBecause> {
        self.last_holds.read(partition, Clone::clone)
    }

    /// Frees the state of removed replicas.
    pub(crate) fn prune(&self) {
        self.guard.prune();
        self.progress.prune();
        self.checks.prune();
        self.last_holds.prune();
    }

    /// Describes why this broker cannot copy records to object storage or find them there, with the
    /// next step. `None` if no problem is known.
    pub fn problem(&self, partitions: &PartitionTable) -> Option<String> {
        if let Some(error) = &*abort_if_poisoned(self.store_error.lock()) {
            return Some(format!("tiered storage has stopped, and records stay on the local disk: {error}"));
        }
        let problems: Vec<String> =
            partitions.compacted_or_tiered().iter().filter_map(|it| self.problem_of(it)).collect();
        let first = problems.iter().min()?;
        Some(format!("tiered storage has stopped for {} of its replicas; {first}", problems.len()))
    }

    pub(super) fn problem_of(&self, partition: &Partition) -> Option<String> {
        let mut state = partition.peek();
        let tier = Some(state.desired.tier()).filter(TierRange::is_used)?;
        let name = partition.name();
        if tier.copied().is_some() && partition.services.tier.reader().is_none() {
            return Some(format!("{name} has records in object storage; restart with `remote.storage.url`"));
        }
        let running = state.running().ok()?;
        let is_leader = matches!(running.replica, Replica::Leader(_));
        let copy_error = self.checks.read(partition, |check| check.error.clone()).filter(|_| is_leader);
        let error = copy_error.or_else(|| self.guard.error(partition).filter(|_| tier.copied().is_some()))?;
        let lost_end = match &error {
            TierError::LostObject { end, .. } => Some(*end),
            _ => tier.copied().filter(|_| error.is_loss()).map(|pointer| pointer.end),
        };
        Some(match lost_end {
            Some(end) => format!(
                "{name}: {error}; give all brokers the same store, or restore this object. If it is lost, \
                 `dmq topic trim {} --partition {} --before-offset {end}` deletes its records and all earlier ones",
                name.topic, name.partition
            ),
            None => format!("{name}: {error}"),
        })
    }
}
