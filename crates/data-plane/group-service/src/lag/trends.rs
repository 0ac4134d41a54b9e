//! Follows the positions of the groups, to find those that have skipped deleted records and to
//! show how a group has fallen behind.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::{CollectTree as _, TopicName, pool::Requester};
use coordinator::{
    GroupError, GroupId,
    api::{DescribeGroup, RecordSkip},
};
use explain::groups::{EarlierPosition, GroupEvidence};
use http_api::evidence::MissedRecords;
use record_service::connections::cluster_report;
use runtime::clock::as_ms;
use tokio::{
    task::coop::consume_budget,
    time::{Instant, sleep},
};

use super::{lag_table::LagTable, progress::GroupProgress};
use crate::{requests::call_group, service::GroupService};

/// The pause after a sample is a hundred times its duration, within these bounds.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(25);

const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(1);

/// Rates cover up to twice this time.
const BASELINE_PERIOD: Duration = Duration::from_secs(60);

/// The trends of the groups that this broker coordinates.
#[derive(Debug, Default)]
pub(crate) struct Trends(Mutex<BTreeMap<GroupId, Trend>>);

#[derive(Debug)]
struct Trend {
    latest: Sample,
    has_caught_up: bool,
    caught_up_at: Option<Instant>,
    /// The last two times that it took the group to catch up.
    intervals: [Option<Duration>; 2],
    /// An older and a newer sample, since both of which the group has not caught up.
    baselines: Option<[Sample; 2]>,
}

#[derive(Debug, Clone)]
struct Sample {
    at: Instant,
    has_members: bool,
    /// Sorted. Empty if the group has no lag.
    positions: Arc<[Position]>,
}

#[derive(Debug, Clone)]
struct Position {
    topic: TopicName,
    partition: i32,
    offset: i64,
    start: i64,
    end: i64,
}

/// A committed offset that has moved on from records that no longer exist.
struct Jump {
    group_id: GroupId,
    from: Position,
    to: i64,
    had_members: bool,
}

impl Trends {
    pub(crate) fn has_caught_up(&self, group_id: &GroupId, has_members: bool) -> bool {
        self.lock().get(group_id).is_some_and(|trend| trend.keeps_up(has_members))
    }

    pub(crate) fn evidence(&self, group_id: &GroupId, has_members: bool) -> GroupEvidence {
        let trends = self.lock();
        let Some(trend) = trends.get(group_id) else { return GroupEvidence::default() };
        let baseline = trend.baselines.as_ref().map_or(&trend.latest, |[older, _]| older);
        let earlier = baseline.positions.iter().map(|it| EarlierPosition {
            topic: it.topic.to_string(),
            partition: it.partition,
            offset: it.offset,
            end: it.end,
        });
        GroupEvidence {
            has_caught_up: trend.keeps_up(has_members),
            earlier: earlier.collect(),
            period_ms: as_ms(baseline.at.elapsed()),
            ..GroupEvidence::default()
        }
    }

    /// Adds a sample, and returns the previous one. `positions` includes those without lag.
    fn add(&self, group: &GroupProgress, positions: &[Position]) -> Option<Sample> {
        let kept =
            if positions.iter().any(|it| it.offset < it.end) { positions.into() } else { Arc::default() };
        let latest = Sample { at: Instant::now(), has_members: group.members > 0, positions: kept };
        let mut trends = self.lock();
        let Some(trend) = trends.get_mut(&group.id) else {
            trends.insert(
                group.id.clone(),
                Trend {
                    latest,
                    has_caught_up: false,
                    caught_up_at: None,
                    intervals: [None; 2],
                    baselines: None,
                },
            );
            return None;
        };
        let previous = std::mem::replace(&mut trend.latest, latest);
        trend.has_caught_up =
            previous.positions.iter().all(|it| find(positions, it).is_none_or(|now| now.offset >= it.end));
        if trend.has_caught_up {
            let [last, _] = trend.intervals;
            trend.intervals = [trend.caught_up_at.replace(Instant::now()).map(|at| at.elapsed()), last];
        }
        trend.baselines = match trend.baselines.take() {
            _ if trend.has_caught_up => None,
            None => Some([previous.clone(), previous.clone()]),
            Some([_, newer]) if newer.at.elapsed() >= BASELINE_PERIOD => Some([newer, trend.latest.clone()]),
            kept => kept,
        };
        Some(previous)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupId, Trend>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Trend {
    /// Batch jobs, and consumers that commit with checkpoints, catch up at long, regular intervals.
    fn keeps_up(&self, has_members: bool) -> bool {
        let usual = self.intervals.into_iter().flatten().min().filter(|it| *it > PAUSE_MAX);
        let is_on_time = usual.zip(self.caught_up_at).is_some_and(|(usual, at)| at.elapsed() < usual * 3 / 2);
        is_on_time || (has_members && self.has_caught_up && self.latest.at.elapsed() < 2 * PAUSE_MAX)
    }
}

fn find<'a>(positions: &'a [Position], other: &Position) -> Option<&'a Position> {
    let place = (&other.topic, other.partition);
    positions.get(positions.binary_search_by_key(&place, |it| (&it.topic, it.partition)).ok()?)
}

/// Samples the positions until the task is stopped.
pub(crate) async fn follow(service: &GroupService) {
    let mut unrecorded = Vec::new();
    let mut pause = PAUSE_MIN;
    loop {
        sleep(pause).await;
        let started = Instant::now();
        let jumps = sample(service).await;
        pause = started.elapsed().saturating_mul(100).clamp(PAUSE_MIN, PAUSE_MAX);
        unrecorded.extend(find_skips(service, jumps).await);
        for skip in std::mem::take(&mut unrecorded) {
            let reply = service.groups.call(Requester::CLUSTER, skip.group_id.as_str(), skip.clone()).await;
            if matches!(reply, Ok(Err(GroupError::UnstableOffsetCommit))) {
                unrecorded.push(skip);
            }
        }
    }
}

async fn sample(service: &GroupService) -> Vec<Jump> {
    let survey = service.groups.survey(true, COORDINATOR_TIMEOUT).await;
    let groups = survey.groups.into_iter().map(GroupProgress::from);
    let groups: Vec<_> = groups.filter(|group| !group.committed.is_empty()).collect();
    if survey.is_complete {
        let ids: BTreeSet<&GroupId> = groups.iter().map(|group| &group.id).collect_tree();
        service.trends.lock().retain(|id, _| ids.contains(id));
    }
    if groups.is_empty() {
        return Vec::new();
    }
    let table = LagTable::query_bounds(service, &groups).await;
    let mut jumps = Vec::new();
    for group in groups.iter().filter(|group| table.covers(service, group)) {
        let positions = group.committed.iter().filter_map(|it| {
            let (start, end) = table.lag_of(it.into()).bounds?;
            Some(Position {
                topic: it.topic.clone(),
                partition: it.partition,
                offset: it.offset.0,
                start,
                end,
            })
        });
        let positions: Vec<Position> = positions.collect();
        if let Some(previous) = service.trends.add(group, &positions) {
            jumps.extend(previous.positions.iter().filter_map(|from| {
                let now = find(&positions, from).filter(|now| from.offset < now.offset.min(now.start))?;
                let had_members = previous.has_members;
                Some(Jump { group_id: group.id.clone(), from: from.clone(), to: now.offset, had_members })
            }));
        }
        consume_budget().await;
    }
    jumps
}

/// A consumer can have fetched records before their deletion, and commit them later. Only the
/// leader knows whether it has requested deleted ones.
async fn find_skips(service: &GroupService, jumps: Vec<Jump>) -> Vec<RecordSkip> {
    if jumps.is_empty() {
        return Vec::new();
    }
    let missed = cluster_report(&service.records, &service.activity).await.missed;
    let mut skips = Vec::new();
    for jump in jumps {
        let Position { topic, partition, offset, start, .. } = &jump.from;
        let is_in_jump = |it: &&MissedRecords| {
            (it.partition, it.topic.as_str()) == (*partition, topic.as_str())
                && *offset <= it.from
                && it.log_start <= jump.to
        };
        let mut ranges: Vec<&MissedRecords> = missed.iter().filter(is_in_jump).collect();
        let request = DescribeGroup { group_id: jump.group_id.clone() };
        if !ranges.is_empty()
            && let Ok(group) = call_group(service, jump.group_id.as_str(), request).await
            && !group.members.is_empty()
        {
            ranges
                .retain(|it| group.members.iter().any(|member| member.client_id.starts_with(&it.client_id)));
        }
        // A group without members had nothing in its buffers.
        let while_stopped = (!jump.had_members && *start <= jump.to).then_some((*offset, *start));
        let records = covered(ranges.iter().map(|it| (it.from, it.log_start)).chain(while_stopped).collect());
        if records > 0 {
            skips.push(RecordSkip {
                topic: topic.clone(),
                partition: *partition,
                group_id: jump.group_id,
                records,
            });
        }
        consume_budget().await;
    }
    skips
}

/// Returns the number of offsets that are in at least one range.
fn covered(mut ranges: Vec<(i64, i64)>) -> i64 {
    ranges.sort_unstable();
    let add = |(sum, reached): (i64, i64), (from, until): (i64, i64)| {
        (sum.saturating_add(until.saturating_sub(from.max(reached)).max(0)), reached.max(until))
    };
    ranges.into_iter().fold((0, 0), add).0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_ranges_count_once() {
        assert_eq!(covered(vec![(50, 60), (10, 30), (20, 40), (12, 14), (70, 65)]), 40);
    }
}
