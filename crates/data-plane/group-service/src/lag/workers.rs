//! Adds up the leaders' reports about the REST workers of a share group.

use std::time::Duration;

use common::{BrokerId, PartitionId};
use futures_util::future::join_all;
use http::{HeaderMap, Method};
use http_api::{
    group_reading::{GroupPartitionsRequest, LeaderActivity},
    groups::{GroupOffset, GroupWorkers},
    routes,
};
use kafka_client::{IsolationLevel, OffsetSpec, TopicPartition};
use record_service::Peers;
use shares::share_offsets::find_leaders;

use crate::{consume::sender::to_json, service::GroupService};

/// Rates cover at least this time, so that the first acknowledgement is not a high rate.
const PERIOD_MS_MIN: u64 = 5_000;

/// How long the coordinator waits for the reports, and then for the offsets of new records.
const LEADER_TIMEOUT: Duration = Duration::from_millis(750);

/// Measures the workers of a share group that has lag. Returns `None` if it has none, or if the
/// report of a leader is missing.
pub(crate) async fn measure(
    service: &GroupService,
    group_id: &str,
    offsets: &[GroupOffset],
) -> Option<GroupWorkers> {
    offsets.iter().find(|offset| offset.lag > Some(0))?;
    let leaders = find_leaders(&service.shares, offsets.iter());
    let reports = join_all(leaders.into_iter().map(|leader| request_report(service, group_id, leader))).await;
    let workers = add_reports(&reports.into_iter().collect::<Option<Vec<_>>>()?);
    if workers.count == 0 {
        return Some(workers);
    }
    Some(GroupWorkers { written: count_written(service, offsets, workers.period_ms).await, ..workers })
}

async fn request_report(service: &GroupService, group_id: &str, leader: BrokerId) -> Option<LeaderActivity> {
    if leader == service.broker_id {
        return service.group_workers.report(group_id);
    }
    // The broker asks in its own name, because the user may lack Read on the group.
    let path = routes::LEAD_GROUP_PARTITIONS.path_with(&[&group_id]);
    let mut request = Peers::request(Method::POST, &path, &HeaderMap::new()).timeout(LEADER_TIMEOUT);
    request.body = Some(to_json(&GroupPartitionsRequest::Activity));
    let reply = service.records.peers.send(leader, request).await.ok()?;
    reply.json::<Option<LeaderActivity>>().ok().filter(|_| reply.status.is_success())?
}

/// A lease belongs to one leader, whereas a client reaches all of them.
fn add_reports(reports: &[LeaderActivity]) -> GroupWorkers {
    let leases = reports.iter().map(|report| report.leases).fold(0, usize::saturating_add);
    GroupWorkers {
        count: reports.iter().map(|report| report.clients).fold(leases, usize::max),
        period_ms: reports.iter().map(|report| report.period_ms).fold(PERIOD_MS_MIN, u64::max),
        finished: reports.iter().map(|report| report.finished).fold(0, u64::saturating_add),
        written: None,
    }
}

/// Counts the records whose timestamps are in the last `period_ms`.
async fn count_written(service: &GroupService, offsets: &[GroupOffset], period_ms: u64) -> Option<u64> {
    let now_ms = service.partitions.services().wall_clock().now().ms;
    let spec = OffsetSpec::Timestamp(now_ms.saturating_sub_unsigned(period_ms).max(0));
    let name =
        |offset: &GroupOffset| TopicPartition::new(offset.topic.as_str(), PartitionId(offset.partition));
    let specs: Vec<_> = offsets.iter().map(|offset| (name(offset), spec)).collect();
    let cluster = service.records.cluster().ok()?;
    let found = cluster.offsets_within(IsolationLevel::ReadUncommitted, specs, LEADER_TIMEOUT).await;
    offsets.iter().try_fold(0_u64, |total, offset| {
        let end = offset.log_end_offset?;
        let first = found.get(&name(offset))?.map_or(end, |first| first.0);
        Some(total.saturating_add(u64::try_from(end.saturating_sub(first)).unwrap_or(0)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_that_polls_several_leaders_counts_once() {
        let report = |leases| LeaderActivity { period_ms: 20_000, clients: 1, leases, finished: 7 };
        let expected = GroupWorkers { count: 1, period_ms: 20_000, finished: 21, written: None };
        assert_eq!(add_reports(&[report(0), report(1), report(0)]), expected);
        assert_eq!(add_reports(&[report(2), report(1)]).count, 3);
        assert_eq!(add_reports(&[LeaderActivity::default()]).count, 0);
    }
}
