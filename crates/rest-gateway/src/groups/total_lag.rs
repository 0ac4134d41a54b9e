//! Computes the member count and total lag for each group in a listing.

use std::time::Duration;

use access::ResourceType;
use http_api::groups::{GroupListEntry, GroupOffset};
use runtime::Permissions;
use tokio::time::Instant;

use super::{
    describe::{load_group, load_progress},
    lag,
};
use crate::context::Context;

/// How long to wait for the coordinators on this broker.
const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum number of partitions across all groups. The lag of groups beyond this limit is unknown.
const PARTITIONS_MAX: usize = 20_000;

/// Maximum number of partitions whose first unread record is read to compute the time lag.
const TIME_LAG_PARTITIONS_MAX: usize = 1_000;

/// Fills in the members and the lag of groups that this broker coordinates. Values that are not
/// available before the timeout are omitted. Topics that the user may not see do not count.
pub(super) async fn fill_in(context: &Context, permissions: &Permissions, groups: &mut [GroupListEntry]) {
    let mut partitions: Vec<GroupOffset> = Vec::new();
    // The number of partitions of each group, in the order of `groups`.
    let mut counts: Vec<usize> = Vec::new();
    let load = async {
        for group in groups.iter_mut() {
            if partitions.len() >= PARTITIONS_MAX {
                return;
            }
            // A group that was deleted in the meantime has no partitions.
            let mut own = Vec::new();
            if let Ok((description, mut committed)) = load_group(context, &group.summary.group_id).await {
                committed.retain(|topic| permissions.sees(ResourceType::Topic, topic.name.as_str()));
                let group_id = &group.summary.group_id;
                // Do not wait for offsets, because that would delay the other groups.
                let now = Instant::now();
                let loaded =
                    load_progress(context, permissions, group_id, &description, committed, now).await;
                if let Ok((members, offsets)) = loaded {
                    group.members = Some(members.len());
                    own = offsets;
                }
            }
            counts.push(own.len());
            partitions.extend(own);
        }
    };
    // After the timeout, the lag of the remaining groups stays unknown.
    let _ = tokio::time::timeout(COORDINATOR_TIMEOUT, load).await;
    lag::fill_in(context, &mut partitions, TIME_LAG_PARTITIONS_MAX).await;
    let mut remaining = partitions.as_slice();
    for (group, count) in groups.iter_mut().zip(counts) {
        let Some((own, others)) = remaining.split_at_checked(count) else { return };
        group.lag = total_records(own);
        group.lag_ms = age_of_oldest(own);
        remaining = others;
    }
}

/// Returns the number of unread records in a partition. An empty partition has none, even if the
/// group has not committed an offset.
fn unread(partition: &GroupOffset) -> Option<i64> {
    let is_empty =
        partition.log_end_offset.is_some() && partition.log_end_offset == partition.log_start_offset;
    match partition.lag {
        None if is_empty => Some(0),
        lag => lag,
    }
}

/// Returns a group's total number of unread records, or `None` if it is unknown for any partition.
fn total_records(partitions: &[GroupOffset]) -> Option<i64> {
    if partitions.is_empty() {
        return None;
    }
    partitions.iter().try_fold(0_i64, |sum, partition| Some(sum.saturating_add(unread(partition)?)))
}

/// Returns the age of the oldest unread record in ms. If the age is unknown for some partitions,
/// the remaining ones provide a lower bound.
fn age_of_oldest(partitions: &[GroupOffset]) -> Option<i64> {
    let age = |partition: &GroupOffset| match unread(partition) {
        Some(0) => Some(0),
        _ => partition.lag_ms,
    };
    let oldest = partitions.iter().filter_map(age).max()?;
    let is_complete = partitions.iter().all(|partition| age(partition).is_some());
    (is_complete || oldest > 0).then_some(oldest)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition with 10 records.
    fn partition(lag: Option<i64>, lag_ms: Option<i64>) -> GroupOffset {
        let (log_start_offset, log_end_offset) = (Some(0), Some(10));
        GroupOffset { log_start_offset, log_end_offset, lag, lag_ms, ..GroupOffset::default() }
    }

    fn total(partitions: &[GroupOffset]) -> (Option<i64>, Option<i64>) {
        (total_records(partitions), age_of_oldest(partitions))
    }

    #[test]
    fn an_unknown_lag_is_not_zero() {
        let read = partition(Some(0), Some(0));
        let uncommitted = partition(None, None);
        assert_eq!(total(&[]), (None, None));
        assert_eq!(total(std::slice::from_ref(&uncommitted)), (None, None));
        assert_eq!(total(&[read.clone(), uncommitted.clone()]), (None, None));
        assert_eq!(total(&[partition(Some(4), Some(700)), uncommitted]), (None, Some(700)));
        assert_eq!(
            total(&[partition(Some(4), Some(700)), partition(Some(3), Some(900))]),
            (Some(7), Some(900))
        );
        // No offset is needed to know that an empty partition has no unread records.
        let empty = GroupOffset { log_end_offset: Some(0), ..partition(None, None) };
        assert_eq!(total(&[read, empty]), (Some(0), Some(0)));
        assert_eq!(
            total(&[partition(Some(i64::MAX), None), partition(Some(1), None)]),
            (Some(i64::MAX), None)
        );
    }
}
