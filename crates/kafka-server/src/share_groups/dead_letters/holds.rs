//! Keeps records in the log while they can become dead letters, which are copied from there.

use std::collections::BTreeMap;

use common::PartitionId;
use http_api::holds::{CleanupHold, HoldReason, HoldReport};

use crate::{Server, share_groups::GroupPartition};

/// How long a group holds its next records after a read, in ms. This covers the time between an
/// acknowledgement and the next read.
const ACTIVE_MS: i64 = 3_000;

/// The minimum time between two holds for reads, in ms. All partitions share their lock.
const RENEWAL_MS: i64 = 1_000;

/// How long a new leader skips no expired records, in ms. It does not know which of them the
/// previous leader has leased.
const TAKEOVER_MS: i64 = 60_000;

impl GroupPartition {
    fn copies_records(&self) -> bool {
        let settings = self.settings();
        settings.share.has_dead_letters && settings.copies_dead_records
    }

    /// Holds the records that the next read can return, and skips those that have expired.
    pub(in crate::share_groups) fn hold_for_read(&self) {
        if !self.copies_records() {
            return;
        }
        let config = self.settings().share;
        let now_ms = self.services.now_ms();
        let mut state = self.lock();
        if state.held_ms.is_some_and(|held_ms| now_ms - held_ms < RENEWAL_MS) {
            return;
        }
        state.held_ms = Some(now_ms);
        let holds = self.partition.services().cleanup_holds();
        let expired = holds.hold_for_read(self.partition.name(), state.records.start());
        if let Some(end) = expired.filter(|_| now_ms - state.loaded_ms >= TAKEOVER_MS) {
            state.records.skip_expired(end, &config);
            self.store_soon();
        }
    }

    /// Returns `None` if the group is not working on this partition.
    fn cleanup_hold(&self) -> Option<CleanupHold> {
        let now_ms = self.services.now_ms();
        let state = self.lock();
        let is_reading = state.held_ms.is_some_and(|held_ms| now_ms - held_ms < ACTIVE_MS);
        if !is_reading && state.fetches.is_empty() && state.records.count_in_progress() == 0 {
            return None;
        }
        let lease_ms = state.records.last_deadline().map_or(0, |end_ms| end_ms.saturating_sub(now_ms));
        // The group can lease further records before the next report.
        let remaining_ms = lease_ms.max(TAKEOVER_MS).unsigned_abs();
        Some(CleanupHold {
            topic_id: self.key.topic_id,
            partition: PartitionId(self.key.partition),
            offset: state.records.start(),
            reason: HoldReason::Leased { leader_epoch: self.leader_epoch, remaining_ms },
        })
    }
}

impl Server {
    /// Returns the holds of the share groups that read from this broker or store their state here.
    pub async fn share_holds(&self) -> HoldReport {
        let led = self.share_groups.partitions.current();
        let leased = led.iter().filter(|it| it.copies_records()).filter_map(|it| it.cleanup_hold());
        let mut holds: Vec<CleanupHold> = leased.collect();
        let stored = self.share_states.with_dead_letters().await;
        holds.extend(stored.iter().flatten().map(|(key, state)| CleanupHold {
            topic_id: key.topic_id,
            partition: PartitionId(key.partition),
            offset: state.start.unwrap_or_default(),
            reason: HoldReason::DeadLetter,
        }));
        HoldReport { holds, state_partitions: stored.len() }
    }

    /// Returns the groups whose dead letters this broker cannot write, each with one reason.
    pub fn blocked_groups(&self) -> BTreeMap<String, String> {
        let blocked = self.share_groups.partitions.current().into_iter().filter_map(|partition| {
            let state = partition.lock();
            let reason = state.letter_error.clone().filter(|_| state.records.count_dead() > 0)?;
            Some((partition.key.group_id.to_string(), reason))
        });
        blocked.collect()
    }
}
