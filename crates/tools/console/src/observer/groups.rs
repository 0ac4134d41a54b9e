//! The consumer groups and their lag.

use std::{sync::Arc, time::Duration};

use explain::ObservedGroups;
use http_api::groups::{GroupListEntry, GroupsQuery};
use metadata_client::{api, survey};
use tokio::time::{Instant, sleep};

use super::Observer;
use crate::{
    login::Login,
    upstream::{Upstream, UpstreamError},
};

/// How long a broker may take to list a page of groups with their lag.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// The minimum interval between group listings.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The interval as a multiple of the request duration. A listing is expensive because brokers query
/// the leaders of all partitions.
const PAUSE_FACTOR: u32 = 20;

/// The maximum interval between group listings. After a timeout, the groups would otherwise be
/// outdated for many minutes.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The interval while no page is open. These listings keep the lag history continuous.
const IDLE_INTERVAL: Duration = Duration::from_secs(60);

/// All consumer groups.
#[derive(Debug, Clone, Default)]
pub(super) struct ListedGroups {
    /// The groups, sorted by lag in descending order.
    pub(super) all: Arc<Vec<GroupListEntry>>,
    pub(super) observed: ObservedGroups,
}

/// Lists the groups periodically until the observer ends.
pub(super) async fn watch(observer: &Observer, upstream: &Upstream, login: &Login) {
    let mut has_failed = false;
    loop {
        let started = Instant::now();
        let listed = read(upstream, login).await;
        let is_first_failure = !has_failed && listed.as_ref().is_err_and(|error| error.code().is_none());
        has_failed = listed.is_err();
        match listed {
            Ok(groups) => observer.set_groups(groups),
            // Retry immediately: the broker may have just failed, and the next request goes to
            // another one.
            Err(_) if is_first_failure => continue,
            Err(error) => observer.set_groups_error(error.to_string()),
        }
        sleep(started.elapsed().saturating_mul(PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        observer.wait_for_use(IDLE_INTERVAL).await;
    }
}

async fn read(upstream: &Upstream, login: &Login) -> Result<ListedGroups, UpstreamError> {
    let brokers = upstream.brokers(login).await?;
    // Only brokers know the groups. If none is ONLINE, the overview reports it.
    let Some(broker) = brokers.first() else { return Ok(ListedGroups::default()) };
    let listed = api::all_groups(GroupsQuery::FIRST_WITH_LAG, |call| async move {
        upstream.get::<Vec<GroupListEntry>>(login, broker, &call.path, LIST_TIMEOUT).await
    });
    let mut all = listed.await.inspect_err(|_| upstream.avoid_broker(broker))?;
    let observed =
        survey::lagging_groups(&upstream.as_user(login), std::slice::from_ref(broker), &mut all).await;
    Ok(ListedGroups { all: Arc::new(all), observed })
}
