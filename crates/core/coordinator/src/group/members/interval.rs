//! The heartbeat interval of consumer groups and streams groups. Each response contains it.
//!
//! A member learns only from its next heartbeat that it has to revoke partitions, or that
//! partitions that it waits for are free. The interval therefore determines how long a rebalance
//! takes, and how many heartbeats the coordinator has to handle:
//!
//! | the group | interval | duration of a rebalance |
//! |---|---|---|
//! | is changing or changed recently | 200 ms; more with over 400 members | two intervals |
//! | is stable | limited by [`CALM_HEARTBEATS_PER_S`] | one interval, then 200 ms |
//!
//! The interval of a stable group also stays within the configured range.
//!
//! Delaying the response until something changes would be faster than any interval. However,
//! members send one heartbeat at a time, and all requests to their coordinator in order over one
//! connection. Commits, revocations and LeaveGroup would have to wait for the delayed response.

use crate::context::Context;

/// The interval while a group is changing, in ms.
const BUSY_INTERVAL_MS: i32 = 200;

/// The maximum number of heartbeats per ms from a rebalancing group. Members of large groups get
/// longer intervals.
const BUSY_HEARTBEATS_PER_MS: usize = 2;

/// The maximum number of heartbeats per second from all of a coordinator's members while their
/// groups are stable.
const CALM_HEARTBEATS_PER_S: usize = 200;

/// The state of a group and a member, as far as the interval depends on it.
#[derive(Debug, Clone, Copy)]
pub(in crate::group) struct GroupActivity {
    pub(in crate::group) members: usize,
    /// The time at which this coordinator last bumped the epoch, on the monotonic clock in ms.
    pub(in crate::group) raised_ms: Option<i64>,
    /// Whether the member does not have its target assignment yet.
    pub(in crate::group) is_waiting: bool,
}

impl GroupActivity {
    /// The time until the member's next heartbeat, in ms. It is short while the member waits for
    /// other members. It is also short after the group changes, because more changes often follow,
    /// for example when many members start together.
    pub(in crate::group) fn heartbeat_interval_ms(self, ctx: &Context<'_>, range_ms: (i32, i32)) -> i32 {
        let (calm_ms, longest_ms) = range_ms;
        let age_ms = self.raised_ms.map(|raised_ms| ctx.now.monotonic_ms.saturating_sub(raised_ms));
        let has_changed = age_ms.is_some_and(|age_ms| age_ms < i64::from(longest_ms));
        let (shortest_ms, affordable_ms) = if has_changed || self.is_waiting {
            (BUSY_INTERVAL_MS, self.members / BUSY_HEARTBEATS_PER_MS)
        } else {
            // Each member has a session timer, and other timers are rare, so the timer count
            // approximates the member count.
            let members = ctx.timers.len();
            let affordable_ms = members.saturating_mul(1_000) / CALM_HEARTBEATS_PER_S;
            (calm_ms, affordable_ms)
        };
        i32::try_from(affordable_ms).unwrap_or(i32::MAX).max(shortest_ms).min(longest_ms)
    }
}
