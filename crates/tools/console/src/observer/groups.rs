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
use explain::groups::is_behind;
use http_api::groups::{GroupListEntry, GroupsQuery};
use metadata_client::api;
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
    /// Names a broker whose groups are missing or outdated.
    pub(super) error: Option<String>,
    /// Whether each ONLINE broker has been asked. Until then, the number of groups is unknown.
    pub(super) is_listed: bool,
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
        let image = &observed.image;
        let silent = observed.silent_brokers.clone();
        let topic = image.topics.iter().find(|topic| topic.topic_name.as_str() == CONSUMER_OFFSETS_TOPIC);
        let leaders = topic.iter().flat_map(|topic| &topic.partitions).map(|it| it.leader).collect();
        Self { online: online_brokers(image), silent, leaders }
    }
}

/// The groups of one broker.
#[derive(Debug, Default)]
pub(super) struct BrokerGroups {
    entries: Vec<Arc<GroupListEntry>>,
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

    /// Combines the lists.
    pub(super) fn merge(&self) -> ListedGroups {
        let mut lists: Vec<&BrokerGroups> = self.by_broker.values().collect();
        // A group that has moved is in two lists.
        lists.sort_by_key(|list| (list.error.is_some(), Reverse(list.read_at_ms)));
        let mut all = Vec::new();
        let mut ids = BTreeSet::new();
        for list in lists {
            let measured_at = list.read_at_ms;
            let is_outdated = list.error.is_some();
            let entries = list.entries.iter().filter(|&entry| ids.insert(&entry.summary.group_id));
            all.extend(entries.map(|entry| GroupRow { entry: Arc::clone(entry), measured_at, is_outdated }));
        }
        all.sort_by(|a, b| {
            (b.lag_ms, b.lag, &a.summary.group_id).cmp(&(a.lag_ms, a.lag, &b.summary.group_id))
        });
        let is_listed = !self.by_broker.is_empty()
            && self.coordinators.online.iter().all(|(id, _)| self.by_broker.contains_key(id));
        ListedGroups { all: Arc::new(all), error: self.error(), is_listed }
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
    Ok(BrokerGroups {
        entries: all.into_iter().map(Arc::new).collect(),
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
        let group = |name: &&str| {
            json!({
                "groupId": name, "groupType": "consumer", "state": "Stable", "protocolType": "consumer",
                "coordinatorId": 101, "lag": 5, "lagMs": 180_000, "members": 1,
            })
        };
        BrokerGroups {
            entries: names.iter().map(|it| serde_json::from_value(group(it)).unwrap()).collect(),
            read_at_ms,
            ..BrokerGroups::default()
        }
    }

    /// The rows with their time.
    fn describe(lists: &GroupLists) -> String {
        let all = lists.merge().all;
        let row = |row: &GroupRow| {
            format!("{}@{}{}", row.summary.group_id, row.measured_at, if row.is_outdated { "?" } else { "" })
        };
        all.iter().map(row).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_groups_of_a_hung_coordinator_keep_their_time() {
        let mut lists = GroupLists::default();
        lists.set_coordinators(coordinators(&[101, 103], Some(103)));
        lists.set(BrokerId(101), Ok(listing(&["a"], 1)));
        assert!(!lists.merge().is_listed);
        lists.set(BrokerId(103), Ok(listing(&["b", "c"], 2)));
        assert_eq!(describe(&lists), "a@1 b@2 c@2");
        assert!(lists.merge().is_listed);

        lists.set(BrokerId(103), Err("no response".to_owned()));
        lists.set(BrokerId(101), Ok(listing(&["a"], 3)));
        assert_eq!(describe(&lists), "a@3 b@2? c@2?");
        assert!(lists.error().unwrap().starts_with("broker 103 "));

        lists.set_coordinators(coordinators(&[101], None));
        lists.set(BrokerId(101), Ok(listing(&["a", "b"], 4)));
        assert_eq!(describe(&lists), "a@4 b@4 c@2?", "c has no coordinator");

        lists.set_coordinators(coordinators(&[101], Some(101)));
        lists.set(BrokerId(101), Ok(listing(&["a", "b"], 5)));
        assert_eq!(describe(&lists), "a@5 b@5", "c was deleted");
        assert_eq!(lists.error(), None);
    }
}
