//! The consumer groups and their lag.
//!
//! Each broker lists the groups that it coordinates, independently of the others. If it stops
//! responding, its groups keep their last values until another broker takes them over.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    ops::Deref,
    sync::Arc,
    time::Duration,
};

use common::{BrokerId, pool::Charge, topic_name::CONSUMER_OFFSETS_TOPIC};
use explain::{ObservedGroups, groups::is_behind};
use http_api::groups::{GroupInfo, GroupListEntry, GroupsQuery};
use metadata_client::{
    api,
    survey::{self, EXPLAINED_GROUPS_MAX},
};
use runtime::clock;
use serde::Serialize;

use super::{
    Observed,
    broker_reading::{BrokerUrl, online_brokers},
};
use crate::{
    login::Login,
    upstream::{Upstream, UpstreamError},
};

/// How long a broker may take to list a page of groups with their lag.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// The pages are shorter than usual, because each group comes with its topics.
const FIRST_PAGE: GroupsQuery =
    GroupsQuery { lag: true, topics: true, local: true, limit: Some(5_000), after: None };

/// A group in a list. Cheap to clone.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GroupRow {
    #[serde(flatten)]
    entry: Arc<GroupListEntry>,
    /// When the values were read, in Unix milliseconds.
    pub(crate) measured_at: u64,
    /// Whether the coordinator has stopped responding since then.
    pub(crate) is_outdated: bool,
}

impl Deref for GroupRow {
    type Target = GroupListEntry;

    fn deref(&self) -> &GroupListEntry {
        &self.entry
    }
}

impl GroupRow {
    /// Whether the group is known to be behind now.
    pub(super) fn is_behind(&self) -> bool {
        !self.is_outdated && is_behind(self)
    }
}

/// All consumer groups.
#[derive(Debug, Clone, Default)]
pub(super) struct ListedGroups {
    /// The groups, sorted by lag in descending order.
    pub(super) all: Arc<Vec<GroupRow>>,
    pub(super) observed: ObservedGroups,
}

/// The brokers that can coordinate groups. After a change, all groups are listed again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Coordinators {
    pub(super) online: Vec<BrokerUrl>,
    /// The ONLINE brokers that do not respond.
    silent: BTreeSet<BrokerId>,
    /// The leaders of the partitions that store the groups, if the user may see them.
    leaders: Vec<Option<BrokerId>>,
}

impl Coordinators {
    pub(super) fn of(observed: &Observed) -> Self {
        let Observed { image, readiness, .. } = observed;
        let silent = readiness.iter().filter(|(_, it)| it.is_err()).map(|(id, _)| *id).collect();
        let topic = image.topics.iter().find(|topic| topic.topic_name.as_str() == CONSUMER_OFFSETS_TOPIC);
        let leaders = topic.iter().flat_map(|topic| &topic.partitions).map(|it| it.leader).collect();
        Self { online: online_brokers(image), silent, leaders }
    }
}

/// The groups of one broker.
#[derive(Debug, Default)]
pub(super) struct BrokerGroups {
    entries: Vec<Arc<GroupListEntry>>,
    /// The details of the groups that are furthest behind.
    behind: Vec<GroupInfo>,
    read_at_ms: u64,
    /// Why a later listing failed.
    error: Option<String>,
    /// The memory of `entries`.
    _memory: Vec<Charge>,
}

/// The last listing of each broker.
#[derive(Debug, Default)]
pub(super) struct GroupLists {
    by_broker: BTreeMap<BrokerId, BrokerGroups>,
    coordinators: Coordinators,
    /// The ONLINE brokers that have not listed their groups since `coordinators` changed.
    awaited: BTreeSet<BrokerId>,
}

impl GroupLists {
    pub(super) fn set_coordinators(&mut self, coordinators: Coordinators) {
        self.awaited = coordinators.online.iter().map(|(id, _)| *id).collect();
        for (id, groups) in &mut self.by_broker {
            if !self.awaited.contains(id) {
                groups.error = Some("it is not ONLINE".to_owned());
            } else if coordinators.silent.contains(id) {
                groups.error = Some("it does not respond".to_owned());
            }
        }
        self.coordinators = coordinators;
    }

    pub(super) fn set(&mut self, broker: BrokerId, listed: Result<BrokerGroups, String>) {
        match listed {
            Ok(groups) => {
                self.by_broker.insert(broker, groups);
                self.awaited.remove(&broker);
            }
            Err(error) => self.by_broker.entry(broker).or_default().error = Some(error),
        }
        let Coordinators { online, leaders, .. } = &self.coordinators;
        if self.awaited.is_empty() && leaders.iter().all(Option::is_some) {
            // The ONLINE brokers have taken over all groups that still exist.
            self.by_broker.retain(|id, _| online.iter().any(|(other, _)| other == id));
        }
    }

    /// Combines the lists. Outdated values are shown, but the rules of `explain` do not see them.
    pub(super) fn merge(&self) -> ListedGroups {
        let mut lists: Vec<&BrokerGroups> = self.by_broker.values().collect();
        // A group that has moved is in two lists.
        lists.sort_by_key(|list| (list.error.is_some(), Reverse(list.read_at_ms)));
        let mut all = Vec::new();
        let mut behind = Vec::new();
        let mut ids = BTreeSet::new();
        for list in lists {
            let measured_at = list.read_at_ms;
            let is_outdated = list.error.is_some();
            let details = list.behind.iter().filter(|it| !is_outdated && !ids.contains(&it.summary.group_id));
            behind.extend(details.map(|group| (measured_at, group)));
            let entries = list.entries.iter().filter(|&entry| ids.insert(&entry.summary.group_id));
            all.extend(entries.map(|entry| GroupRow { entry: Arc::clone(entry), measured_at, is_outdated }));
        }
        all.sort_by(|a, b| {
            (b.lag_ms, b.lag, &a.summary.group_id).cmp(&(a.lag_ms, a.lag, &b.summary.group_id))
        });
        behind.sort_by_key(|(_, group)| Reverse(group.offsets.iter().filter_map(|it| it.lag_ms).max()));
        behind.truncate(EXPLAINED_GROUPS_MAX);
        let observed = ObservedGroups {
            read_at_ms: behind.iter().map(|(time, _)| *time).min(),
            behind: behind.into_iter().map(|(_, group)| group.clone()).collect(),
            others: all.iter().filter(|row| row.is_behind()).count().saturating_sub(EXPLAINED_GROUPS_MAX),
            error: self.error(),
        };
        ListedGroups { all: Arc::new(all), observed }
    }

    /// Describes the first broker whose groups are unknown.
    fn error(&self) -> Option<String> {
        self.by_broker.iter().find_map(|(id, list)| {
            let is_online = self.coordinators.online.iter().any(|(other, _)| other == id);
            let error = list.error.as_ref().filter(|_| is_online || !list.entries.is_empty())?;
            Some(format!("broker {id} does not list the groups that it coordinates: {error}"))
        })
    }
}

pub(super) async fn read(
    upstream: &Upstream,
    login: &Login,
    url: &str,
) -> Result<BrokerGroups, UpstreamError> {
    let read_at_ms = clock::unix_ms();
    let mut all = Vec::new();
    let mut memory = Vec::new();
    let mut next = Some(FIRST_PAGE);
    while let Some(query) = next {
        let path = api::groups(&query).path;
        let (page, charge) =
            upstream.get_charged::<Vec<GroupListEntry>>(login, url, &path, LIST_TIMEOUT).await?;
        next = query.next(&page);
        all.extend(page);
        memory.push(charge);
    }
    let ObservedGroups { behind, .. } =
        survey::lagging_groups(&upstream.as_user(login), &[url.to_owned()], &mut all).await;
    Ok(BrokerGroups {
        entries: all.into_iter().map(Arc::new).collect(),
        behind,
        read_at_ms,
        error: None,
        _memory: memory,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn coordinators(online: &[i32], leader: Option<i32>) -> Coordinators {
        let online = online.iter().map(|id| (BrokerId(*id), String::new())).collect();
        Coordinators { online, silent: BTreeSet::new(), leaders: vec![leader.map(BrokerId)] }
    }

    /// A listing of groups that are all behind.
    fn listing(names: &[&str], read_at_ms: u64) -> BrokerGroups {
        let group = |name: &&str, members| {
            json!({
                "groupId": name, "groupType": "consumer", "state": "Stable", "protocolType": "consumer",
                "coordinatorId": 101, "lag": 5, "lagMs": 180_000, "members": members, "stateText": "",
                "protocol": "", "generation": 1, "offsets": [],
            })
        };
        BrokerGroups {
            entries: names.iter().map(|it| serde_json::from_value(group(it, json!(1))).unwrap()).collect(),
            behind: names.iter().map(|it| serde_json::from_value(group(it, json!([]))).unwrap()).collect(),
            read_at_ms,
            ..BrokerGroups::default()
        }
    }

    /// The rows with their time, and the groups that are explained.
    fn describe(lists: &GroupLists) -> String {
        let ListedGroups { all, observed } = lists.merge();
        let row = |row: &GroupRow| {
            format!("{}@{}{}", row.summary.group_id, row.measured_at, if row.is_outdated { "?" } else { "" })
        };
        let mut explained: Vec<&str> = observed.behind.iter().map(|it| &*it.summary.group_id).collect();
        explained.sort_unstable();
        format!("{} / {}", all.iter().map(row).collect::<Vec<_>>().join(" "), explained.join(" "))
    }

    #[test]
    fn the_groups_of_a_hung_coordinator_keep_their_time_and_are_not_explained() {
        let mut lists = GroupLists::default();
        lists.set_coordinators(coordinators(&[101, 103], Some(103)));
        lists.set(BrokerId(101), Ok(listing(&["a"], 1)));
        lists.set(BrokerId(103), Ok(listing(&["b", "c"], 2)));
        assert_eq!(describe(&lists), "a@1 b@2 c@2 / a b c");
        assert_eq!(lists.merge().observed.read_at_ms, Some(1));

        lists.set(BrokerId(103), Err("no response".to_owned()));
        lists.set(BrokerId(101), Ok(listing(&["a"], 3)));
        assert_eq!(describe(&lists), "a@3 b@2? c@2? / a");
        assert!(lists.error().unwrap().starts_with("broker 103 "));

        lists.set_coordinators(coordinators(&[101], None));
        lists.set(BrokerId(101), Ok(listing(&["a", "b"], 4)));
        assert_eq!(describe(&lists), "a@4 b@4 c@2? / a b", "c has no coordinator");

        lists.set_coordinators(coordinators(&[101], Some(101)));
        lists.set(BrokerId(101), Ok(listing(&["a", "b"], 5)));
        assert_eq!(describe(&lists), "a@5 b@5 / a b", "c was deleted");
        assert_eq!(lists.error(), None);
    }
}
