//! Computes the member count and total lag for each group in a listing.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use access::ResourceType;
use auth::Permissions;
use common::CollectTree;
use coordinator::api::{CollectGroupStats, DescribeGroup};
use futures_util::{StreamExt as _, stream};
use http_api::groups::{GroupListEntry, GroupOffset, GroupTopicLag};
use tokio::{task::coop::consume_budget, time::timeout};

use crate::{
    lag::{
        lag_table::{Lag, LagTable},
        progress::{self, CONCURRENT_GROUPS, GroupProgress},
    },
    members::to_members,
    requests,
    service::GroupService,
};

/// How long to wait for the coordinators on this broker.
const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(500);

/// How long to wait for the positions of share groups.
const SHARED_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Maximum number of records that are read to compute the exact time lag.
const TIME_LAG_READS_MAX: usize = 1_000;

/// Maximum number of topics that are listed for a group.
const TOPICS_MAX: usize = 100;

/// Fills in the members and the lag of groups that this broker coordinates. Values that are not
/// available before the timeout are omitted. Topics that the user may not see do not count.
/// `entries` must be sorted by id.
pub(crate) async fn fill_in(
    service: &GroupService,
    permissions: &Permissions,
    with_topics: bool,
    entries: &mut [GroupListEntry],
) {
    let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
    let ids = Some(first.summary.group_id.as_str().into()..=last.summary.group_id.as_str().into());
    let request = CollectGroupStats { with_offsets: true, ids };
    let _permit = service.group_lists.with_lag.acquire().await;
    let mut entries: BTreeMap<String, &mut GroupListEntry> =
        entries.iter_mut().map(|entry| (entry.summary.group_id.clone(), entry)).collect_tree();
    let mut groups = Vec::new();
    for group in service.groups.survey_with(&request, COORDINATOR_TIMEOUT).await.groups {
        if entries.contains_key(group.group_id.as_str()) {
            let mut group = GroupProgress::from(group);
            group.committed.retain(|offset| permissions.sees(ResourceType::Topic, offset.topic.as_str()));
            group.unloaded.retain(|topic| {
                let name = service.image.current_name(topic.topic_id, &topic.name);
                permissions.sees(ResourceType::Topic, name.as_str())
            });
            groups.push(group);
        }
        consume_budget().await;
    }
    let active: Vec<_> =
        groups.iter_mut().filter(|group| group.members > 0 && group.unloaded.is_empty()).collect();
    let assign = stream::iter(active)
        .for_each_concurrent(CONCURRENT_GROUPS, |group| add_assigned(service, permissions, group));
    // After the timeout, the remaining groups have the lag of their committed offsets.
    let _ = timeout(COORDINATOR_TIMEOUT, assign).await;
    progress::load_shared(service, &mut groups, SHARED_TIMEOUT).await;
    let table = LagTable::measure(service, &groups, TIME_LAG_READS_MAX).await;
    for group in &groups {
        let Some(entry) = entries.get_mut(group.id.as_str()) else { continue };
        let lags: Vec<Lag> = group.positions().map(|position| table.lag_of(position)).collect();
        entry.members = Some(group.members);
        entry.lag = total_records(&lags);
        entry.lag_ms = age_of_oldest(&lags);
        if with_topics {
            entry.topics = by_topic(group.positions().map(|position| position.topic).zip(lags));
        }
        consume_budget().await;
    }
}

/// Returns the lag in the topics in which a group is furthest behind.
fn by_topic<'a>(partitions: impl Iterator<Item = (&'a str, Lag)>) -> Vec<GroupTopicLag> {
    let mut lags: BTreeMap<&str, Vec<Lag>> = BTreeMap::new();
    for (topic, lag) in partitions {
        lags.entry(topic).or_default().push(lag);
    }
    let total = |(topic, lags): (&&str, &Vec<Lag>)| GroupTopicLag {
        topic: (*topic).to_owned(),
        lag: total_records(lags),
        lag_ms: age_of_oldest(lags),
    };
    let mut topics: Vec<_> = lags.iter().map(total).collect();
    topics.sort_by_key(|topic| Reverse((topic.lag_ms, topic.lag)));
    topics.truncate(TOPICS_MAX);
    topics
}

/// Adds the partitions that are assigned to a member but have no committed offset.
async fn add_assigned(service: &GroupService, permissions: &Permissions, group: &mut GroupProgress) {
    let request = DescribeGroup { group_id: group.id.clone() };
    let Ok(described) = requests::call_group(service, group.id.as_str(), request).await else { return };
    let members = to_members(described.members, permissions);
    let mut known: BTreeSet<_> =
        group.committed.iter().map(|offset| (offset.topic.as_str(), offset.partition)).collect_tree();
    for assigned in members.iter().flat_map(|member| &member.assignment) {
        let topic = assigned.topic.as_str();
        let count = service.image.read(|state| state.topic(topic).map_or(0, |topic| topic.partitions.len()));
        for &partition in &assigned.partitions {
            // An assignment can name arbitrary partitions.
            let exists = usize::try_from(partition).is_ok_and(|index| index < count);
            if exists && known.insert((topic, partition)) {
                group.others.push(GroupOffset {
                    topic: topic.to_owned(),
                    partition,
                    ..GroupOffset::default()
                });
            }
        }
    }
}

/// Returns the number of unread records in a partition. An empty partition has none, even if the
/// group has not committed an offset.
fn unread(partition: &Lag) -> Option<i64> {
    let is_empty = partition.bounds.is_some_and(|(start, end)| start == end);
    match partition.records {
        None if is_empty => Some(0),
        lag => lag,
    }
}

/// Returns a group's total number of unread records, or `None` if it is unknown for any partition.
fn total_records(partitions: &[Lag]) -> Option<i64> {
    if partitions.is_empty() {
        return None;
    }
    partitions.iter().try_fold(0_i64, |sum, partition| Some(sum.saturating_add(unread(partition)?)))
}

/// Returns the age of the oldest unread record in ms. If the age is unknown for some partitions,
/// the remaining ones provide a lower bound.
fn age_of_oldest(partitions: &[Lag]) -> Option<i64> {
    let age = |partition: &Lag| match unread(partition) {
        Some(0) => Some(0),
        _ => partition.ms,
    };
    let oldest = partitions.iter().filter_map(age).max()?;
    let is_complete = partitions.iter().all(|partition| age(partition).is_some());
    (is_complete || oldest > 0).then_some(oldest)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition with 10 records.
    fn partition(records: Option<i64>, ms: Option<i64>) -> Lag {
        Lag { bounds: Some((0, 10)), records, ms, is_estimate: false }
    }

    fn total(partitions: &[Lag]) -> (Option<i64>, Option<i64>) {
        (total_records(partitions), age_of_oldest(partitions))
    }

    #[test]
    fn each_topic_has_its_own_lag() {
        let partitions = [("a", 1, 10), ("b", 2, 900), ("a", 4, 30)];
        let lags = partitions.map(|(topic, records, ms)| (topic, partition(Some(records), Some(ms))));
        let found = by_topic(lags.into_iter());
        let found: Vec<_> = found.iter().map(|it| (it.topic.as_str(), it.lag, it.lag_ms)).collect();
        assert_eq!(found, [("b", Some(2), Some(900)), ("a", Some(5), Some(30))]);
    }

    #[test]
    fn an_unknown_lag_is_not_zero() {
        let read = partition(Some(0), Some(0));
        let uncommitted = partition(None, None);
        assert_eq!(total(&[]), (None, None));
        assert_eq!(total(std::slice::from_ref(&uncommitted)), (None, None));
        assert_eq!(total(&[read, uncommitted]), (None, None));
        assert_eq!(total(&[partition(Some(4), Some(700)), uncommitted]), (None, Some(700)));
        assert_eq!(
            total(&[partition(Some(4), Some(700)), partition(Some(3), Some(900))]),
            (Some(7), Some(900))
        );
        // No offset is needed to know that an empty partition has no unread records.
        let empty = Lag { bounds: Some((0, 0)), ..partition(None, None) };
        assert_eq!(total(&[read, empty]), (Some(0), Some(0)));
        assert_eq!(
            total(&[partition(Some(i64::MAX), None), partition(Some(1), None)]),
            (Some(i64::MAX), None)
        );
    }
}
