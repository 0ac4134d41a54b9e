//! The problems of the groups that this broker coordinates, for the diagnosis of the cluster.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc, time::Duration};

use access::ResourceType;
use auth::Permissions;
use coordinator::{GroupId, GroupState, api::GroupStats};
use explain::groups::{LAG_MS_MAX, SKIP_SHOWN_MS, is_left_over, problems_of};
use futures_util::future::join_all;
use http_api::{diagnosis::Resource, evidence::GroupReport};
use runtime::{TaskKind, clock};

use super::{
    lag_table::LagTable,
    progress::{self, GroupProgress},
    trends,
};
use crate::{describe::inspect_group, service::GroupService};

/// The number of groups whose lag is explained, and of those with other problems.
const EXPLAINED_MAX: usize = 5;
const OTHERS_MAX: usize = 5_000;

/// The maximum number of records that are read to find the groups that are behind.
const TIME_LAG_READS_MAX: usize = 200;

const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(1);

/// A report is used for this many times its duration, which bounds the share of the CPU time.
const REUSE_FACTOR: u32 = 50;
const REUSE_MAX: Duration = Duration::from_secs(20);

/// The wait for a new report. Afterwards, an older one is used, unless it is too old.
const WAIT: Duration = Duration::from_millis(600);
const WAIT_WITHOUT_REPORT: Duration = Duration::from_secs(2);
const AGE_MAX: Duration = Duration::from_secs(60);

impl GroupService {
    /// Starts the tasks that watch the groups. `permissions` must be unlimited.
    pub fn start_watching(self: &Arc<Self>, permissions: Permissions) {
        let service = Arc::clone(self);
        self.tasks.spawn(TaskKind::Background, "group-watch", move |stop| async move {
            let reports = service.reports.serve(|| Box::pin(measure(&service, &permissions)));
            stop.or(async { tokio::join!(reports, Box::pin(trends::follow(&service))) }).await;
        });
    }

    /// Returns the problems of the groups that this broker coordinates, within two seconds.
    pub async fn report(&self) -> GroupReport {
        let latest = self.reports.latest();
        let is_current = latest.as_ref().is_some_and(|it| {
            // Such a report has only waited for another broker.
            it.value.error.is_none()
                && it.started.elapsed() < it.took.saturating_mul(REUSE_FACTOR).min(REUSE_MAX)
        });
        let has_report = latest.is_some_and(|it| it.started.elapsed() + WAIT < AGE_MAX);
        let wait = if has_report { WAIT } else { WAIT_WITHOUT_REPORT };
        let fresh = if is_current { None } else { self.reports.fresh(wait).await };
        match fresh.or_else(|| self.reports.latest().filter(|it| it.started.elapsed() < AGE_MAX)) {
            Some(report) => report.value.clone(),
            None => {
                GroupReport { error: Some("it is still being measured".to_owned()), ..GroupReport::default() }
            }
        }
    }
}

async fn measure(service: &GroupService, permissions: &Permissions) -> GroupReport {
    let survey = service.groups.survey(true, COORDINATOR_TIMEOUT).await;
    let shown_since_ms = clock::unix_ms().saturating_sub(SKIP_SHOWN_MS);
    let has_problem = |group: &&GroupStats| {
        group.streams_state == Some(GroupState::NotReady)
            || group.skipped_at_ms.is_some_and(|at_ms| at_ms.unsigned_abs() > shown_since_ms)
    };
    let mut troubled: Vec<GroupId> =
        survey.groups.iter().filter(has_problem).map(|it| it.group_id.clone()).collect();
    let mut groups: Vec<_> = survey.groups.into_iter().map(GroupProgress::from).collect();
    progress::load_shared(service, &mut groups, COORDINATOR_TIMEOUT).await;
    let table = LagTable::measure(service, &groups, TIME_LAG_READS_MAX).await;
    let lag_ms = |group: &GroupProgress| group.positions().filter_map(|it| table.lag_of(it).ms).max();
    let mut behind: Vec<&GroupProgress> = groups.iter().filter(|it| lag_ms(it) > Some(LAG_MS_MAX)).collect();
    behind.retain(|it| {
        !is_left_over(it.id.as_str(), it.members) && !service.trends.has_caught_up(&it.id, it.members > 0)
    });
    // Abandoned groups are the furthest behind, and must not hide the others.
    behind.sort_by_cached_key(|group| Reverse((group.members > 0, lag_ms(group))));
    let mut explained: Vec<GroupId> = behind.iter().take(EXPLAINED_MAX).map(|it| it.id.clone()).collect();
    troubled.retain(|id| !explained.contains(id));
    explained.extend(troubled.iter().take(EXPLAINED_MAX).cloned());
    let others = behind.iter().map(|it| &it.id).chain(&troubled).filter(|id| !explained.contains(id));
    let others: BTreeSet<&GroupId> = others.take(OTHERS_MAX).collect();
    let others = others.into_iter().map(|id| Resource::new(ResourceType::Group, id.as_str())).collect();
    let inspected =
        join_all(explained.iter().map(|id| inspect_group(service, permissions, id.as_str()))).await;
    let now_ms = clock::unix_ms();
    let problems =
        inspected.iter().flatten().flat_map(|(group, evidence)| problems_of(group, evidence, now_ms));
    let error = if !survey.is_complete {
        Some("a coordinator does not respond, or is loading its groups")
    } else if groups.iter().any(|group| !group.unloaded.is_empty() || !table.covers(service, group)) {
        Some("a partition leader does not respond")
    } else {
        None
    };
    GroupReport { problems: problems.collect(), others, error: error.map(str::to_owned) }
}
