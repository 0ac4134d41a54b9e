//! Timers: sessions and rebalances that time out, and offsets that expire.

use std::ops::Bound;

use common::{DepartureReason, Now};

use super::Coordinator;
use crate::{Decision, GroupId, group::Group, offsets::RetentionStart, timers::Timer};

/// Limits for one tick: the search for expired offsets continues in the next tick once it has
/// written this many records or examined this many offsets.
const RECORDS_PER_TICK: usize = 1_000;
const OFFSETS_PER_TICK: usize = 20_000;

/// How long to postpone the search for expired offsets while the wall clock may be wrong, in ms.
const UNCONFIRMED_CLOCK_DELAY_MS: i64 = 10_000;

/// The maximum time from a request to the search for unused groups while memory is scarce, in ms.
const SCARCE_MEMORY_DELAY_MS: i64 = 10_000;

impl Coordinator {
    /// Starts the next search early if memory is scarce. Groups without members and offsets would
    /// otherwise block new groups until the regular search.
    pub(super) fn expire_soon_if_memory_is_scarce(&mut self, now: Now) {
        let due_ms = now.monotonic_ms.saturating_add(SCARCE_MEMORY_DELAY_MS);
        if self.memory.pool.is_scarce(self.config.memory_bytes_max)
            && !self.timers.is_due(&Timer::Retention, due_ms)
        {
            self.timers.set(Timer::Retention, due_ms);
        }
    }

    /// Processes all timers that are due: sessions, rebalances and the expiry of offsets.
    pub fn tick(&mut self, now: Now) -> Decision {
        let mut decision = Decision::default();
        while decision.records.len() < RECORDS_PER_TICK
            && let Some(timer) = self.timers.pop_due(now.monotonic_ms)
        {
            self.fire(&mut decision, timer, now);
        }
        decision
    }

    fn fire(&mut self, decision: &mut Decision, timer: Timer, now: Now) {
        let group_id = match &timer {
            Timer::Retention => return self.expire_offsets(decision, now),
            Timer::Topics => return self.process_topic_changes(decision, now),
            Timer::DisplacedOffsets => return self.retain_displaced_offsets(decision),
            Timer::Join(group_id)
            | Timer::Sync(group_id)
            | Timer::Assignment(group_id)
            | Timer::Session(group_id, _)
            | Timer::Step(group_id, _) => group_id.clone(),
        };
        match (self.group(decision, &group_id, now), &timer) {
            (Some((Group::Classic(group), mut ctx)), Timer::Join(_)) => group.join_timed_out(&mut ctx),
            (Some((Group::Classic(group), mut ctx)), Timer::Sync(_)) => group.sync_timed_out(&mut ctx),
            (Some((Group::Classic(group), mut ctx)), Timer::Session(_, member_id)) => {
                group.session_timed_out(&mut ctx, member_id);
            }
            (Some((Group::Consumer(group), mut ctx)), Timer::Session(_, member_id)) => {
                group.session_timed_out(&mut ctx, member_id);
            }
            (Some((Group::Share(group), mut ctx)), Timer::Session(_, member_id)) => {
                group.session_timed_out(&mut ctx, member_id);
            }
            (Some((Group::Consumer(group), mut ctx)), Timer::Step(_, member_id)) => {
                group.step_timed_out(&mut ctx, member_id);
            }
            (Some((Group::Streams(group), mut ctx)), Timer::Session(_, member_id)) => {
                group.timed_out(&mut ctx, member_id, DepartureReason::SessionTimeout);
            }
            (Some((Group::Streams(group), mut ctx)), Timer::Step(_, member_id)) => {
                group.timed_out(&mut ctx, member_id, DepartureReason::RebalanceTimeout);
            }
            (Some((Group::Streams(group), mut ctx)), Timer::Assignment(_)) => {
                group.assignment_timer_fired(&mut ctx);
            }
            _ => {}
        }
        self.complete_step(decision, &group_id, now);
    }

    /// Starts or continues the search for expired offsets and unused groups.
    fn expire_offsets(&mut self, decision: &mut Decision, now: Now) {
        let interval_ms = self.config.offsets_retention_check_interval_ms.max(1);
        if !now.is_confirmed {
            let delay_ms = interval_ms.min(UNCONFIRMED_CLOCK_DELAY_MS);
            return self.timers.set(Timer::Retention, now.monotonic_ms.saturating_add(delay_ms));
        }
        let mut searched_entries = 0;
        while let Some(group_id) = self.next_group_to_search() {
            searched_entries += 1 + self.offsets.count(&group_id);
            self.expire_group_offsets(decision, &group_id, now);
            self.last_searched = Some(group_id);
            if searched_entries >= OFFSETS_PER_TICK || decision.records.len() >= RECORDS_PER_TICK {
                return self.timers.set(Timer::Retention, now.monotonic_ms.saturating_add(1));
            }
        }
        self.last_searched = None;
        self.timers.set(Timer::Retention, now.monotonic_ms.saturating_add(interval_ms));
    }

    fn next_group_to_search(&self) -> Option<GroupId> {
        let from = self.last_searched.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        self.groups.range::<GroupId, _>((from, Bound::Unbounded)).next().map(|(group_id, _)| group_id.clone())
    }

    fn expire_group_offsets(&mut self, decision: &mut Decision, group_id: &GroupId, now: Now) {
        let Some(group) = self.groups.get(group_id) else { return };
        let retention_ms = self.config.offsets_retention_ms;
        // A deletion ends the subscriptions to a topic, but its restore must find the offsets.
        let start = |topic: &str| match self.topics.owner_of_offsets(topic) {
            Some(id) if self.topics.name_of(id).is_none() => RetentionStart::Never,
            id => group.retention_start(topic).not_before(id.and_then(|id| self.restored.get(&id).copied())),
        };
        self.offsets.expire(decision, group_id, now.unix_ms, retention_ms, start);
        if group.is_abandoned(&self.topics) && !self.offsets.has_group(group_id) {
            self.remove_group(decision, group_id, now);
        }
    }
}
