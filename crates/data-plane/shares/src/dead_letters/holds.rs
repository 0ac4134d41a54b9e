//! Keeps records in the log while they can become dead letters, which are copied from there.
//!
//! Retention and compaction stop at the stored start offset of a group, which survives a failover.
//! So that an idle or slow group does not delay retention, the leader moves this offset past the
//! expired records that were never delivered.

use std::{collections::BTreeMap, sync::Arc};

use common::{CollectTree, Offset, PartitionId};
use futures_util::future::BoxFuture;
use http_api::holds::{CleanupHold, HoldReason, HoldReport};
use kafka_wire::ErrorCode;
use record_service::holds::HoldSource;
use replica::Isolation;
use replica_manager::{OffsetLookup, OffsetSpec, TopicRef};

use crate::{GroupPartition, PendingAcknowledgement, ShareManager, settings::ShareGroupSettings};

/// The minimum time between two holds for reads, in ms. All partitions share their lock.
const RENEWAL_MS: i64 = 1_000;

/// How long a new leader skips no expired records, in ms. It does not know which of them the
/// previous leader has leased. Longer leases are therefore stored.
const TAKEOVER_MS: i64 = 60_000;

impl ShareGroupSettings {
    fn holds_records(&self) -> bool {
        self.share.has_dead_letters && self.copies_dead_records
    }
}

impl GroupPartition {
    /// Holds the records that the next read can return, and skips those that have expired.
    pub(crate) async fn hold_for_read(&self) {
        let now_ms = self.services.now_ms();
        let is_held = self.lock().held_ms.is_some_and(|held_ms| now_ms - held_ms < RENEWAL_MS);
        if is_held || !self.settings().holds_records() {
            return;
        }
        let holds = self.services.partitions.cleaner().holds();
        let name = self.partition.name();
        let start = self.lock().records.start();
        holds.hold_for_read(name, start);
        holds.wait_for_swap(name).await;
        self.skip_expired();
        self.lock().held_ms = Some(now_ms);
    }

    /// Finishes the expired records that no consumer has received.
    pub(crate) fn skip_expired(&self) {
        let settings = self.settings();
        let now_ms = self.services.now_ms();
        let expired = self.services.partitions.cleaner().holds().expired(&self.partition);
        if !settings.holds_records() || expired.end <= self.lock().records.start() {
            return;
        }
        let log_start = match self.partition.offset(OffsetSpec::Earliest, Isolation::ReadUncommitted, None) {
            Ok(OffsetLookup::Known(start, _)) => start,
            Ok(OffsetLookup::Search(_)) | Err(_) => Offset(0),
        };
        let mut state = self.lock();
        let knows_leases = now_ms - state.loaded_ms >= TAKEOVER_MS;
        // Records that are already deleted must not hold later ones.
        if knows_leases && state.records.count_in_progress() == 0 {
            state.records.move_log_start(log_start);
        }
        let end = if knows_leases { expired.end } else { expired.released_end };
        state.records.skip_expired(end, &settings.share);
        drop(state);
        self.store_soon();
    }

    /// Stores the key of the leases once, and the deliveries in progress if a lease of this
    /// duration can outlast a takeover.
    pub(crate) fn store_lease(&self, duration_ms: i64) -> PendingAcknowledgement {
        let is_long = duration_ms > TAKEOVER_MS && self.settings().holds_records();
        let mut state = self.lock();
        if !is_long && state.leader_data.is_stored {
            return PendingAcknowledgement::Complete(ErrorCode::NONE);
        }
        let write = if is_long { state.records.store_deliveries() } else { state.records.request_write() };
        let stored = state.wait_for(write);
        drop(state);
        self.store_soon();
        PendingAcknowledgement::Storing(stored)
    }
}

impl HoldSource for ShareManager {
    fn report(&self) -> BoxFuture<'_, HoldReport> {
        Box::pin(self.share_holds())
    }

    /// Lets a share group skip expired records if its hold delays retention on this broker.
    fn advance(self: Arc<Self>, hold: &CleanupHold) {
        if let HoldReason::ShareGroup(group_id) = &hold.reason
            && let Ok(partition) = self.replicas.requested(TopicRef::Id(hold.topic_id.0), hold.partition.0)
            && hold.offset < self.replicas.cleaner().holds().expired(&partition).end
        {
            self.load(&group_id.as_str().into(), partition);
        }
    }
}

impl ShareManager {
    /// Returns the holds of the share groups that store their state here.
    async fn share_holds(&self) -> HoldReport {
        let stored = self.share_states.starts().await;
        let groups = stored.iter().flat_map(|states| states.chunk_by(|a, b| a.0.group_id == b.0.group_id));
        let holding = groups.filter(|states| {
            let settings = |group_id| ShareGroupSettings::of(group_id, &self.config, &self.image);
            states.first().is_some_and(|(key, _)| settings(&key.group_id).holds_records())
        });
        let holds = holding.flatten().map(|(key, start)| CleanupHold {
            topic_id: key.topic_id,
            partition: PartitionId(key.partition),
            offset: *start,
            reason: HoldReason::ShareGroup(key.group_id.to_string()),
        });
        HoldReport { holds: holds.collect(), state_partitions: stored.len() }
    }

    /// Returns the groups whose dead letters this broker cannot write, each with one reason.
    pub fn blocked_groups(&self) -> BTreeMap<String, String> {
        let blocked = self.partitions.current().into_iter().filter_map(|partition| {
            let state = partition.lock();
            let reason = state.letter_error.clone().filter(|_| state.records.count_dead() > 0)?;
            Some((partition.key.group_id.to_string(), reason))
        });
        blocked.collect_tree()
    }
}
