//! Measures the REST workers of share groups, to explain their lag.
//!
//! Workers do not join their group, so only the partition leaders see them. Each leader keeps the
//! last minute in memory, and the coordinator adds up the reports when a group is described.

use std::{
    collections::{BTreeMap, VecDeque},
    net::IpAddr,
    sync::Mutex,
    time::Duration,
};

use http_api::group_reading::LeaderActivity;
use runtime::{clock, lock::abort_if_poisoned};
use tokio::time::Instant;
use uuid::Uuid;

/// How long a leader remembers a request.
const PERIOD: Duration = Duration::from_secs(60);

/// The resolution of the counts, and the minimum time between two searches for idle groups.
const STEP: Duration = Duration::from_secs(1);

/// Maximum number of groups that a leader observes.
const GROUPS_MAX: usize = 1_000;

/// Groups with longer ids are not observed, so that the table stays small.
const ID_BYTES_MAX: usize = 1_024;

/// Maximum number of leases, and of client addresses, that a leader counts for one group.
const WORKERS_MAX: usize = 128;

/// The effect of a request on its lease.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LeaseChange {
    /// The lease holds records for `ms` from now.
    Held {
        id: Uuid,
        ms: i64,
    },
    Ended(Uuid),
}

/// The recent requests of workers, by group.
#[derive(Debug, Default)]
pub(crate) struct WorkerTable(Mutex<ObservedGroups>);

#[derive(Debug, Default)]
struct ObservedGroups {
    by_id: BTreeMap<String, GroupActivity>,
    /// When the table was last found full.
    swept: Option<Instant>,
    /// When a request was last ignored for lack of room.
    overflowed: Option<Instant>,
}

#[derive(Debug)]
struct GroupActivity {
    /// The first request after an idle period.
    since: Instant,
    last_request: Instant,
    /// The start of each [`STEP`] in which records were finished, with their number.
    finished: VecDeque<(Instant, u64)>,
    /// The end of each open lease.
    leases: BTreeMap<Uuid, Instant>,
    /// The time until which each client counts.
    clients: BTreeMap<IpAddr, Instant>,
}

impl GroupActivity {
    fn new(now: Instant) -> Self {
        Self {
            since: now,
            last_request: now,
            finished: VecDeque::new(),
            leases: BTreeMap::new(),
            clients: BTreeMap::new(),
        }
    }

    fn is_idle(&self, now: Instant) -> bool {
        now >= self.last_request + PERIOD && self.leases.values().all(|end| *end <= now)
    }

    fn count_finished(&mut self, records: u64, now: Instant) {
        while self.finished.front().is_some_and(|(start, _)| *start + PERIOD <= now) {
            self.finished.pop_front();
        }
        match self.finished.back_mut() {
            Some((start, count)) if now < *start + STEP => *count = count.saturating_add(records),
            _ if records > 0 => self.finished.push_back((now, records)),
            _ => {}
        }
    }
}

/// Sets the end of an entry, unless [`WORKERS_MAX`] others have not ended.
fn keep_until<K: Ord>(ends: &mut BTreeMap<K, Instant>, key: K, end: Instant, now: Instant) {
    if ends.len() >= WORKERS_MAX {
        ends.retain(|known, end| *end > now && *known != key);
    }
    if ends.len() < WORKERS_MAX {
        ends.insert(key, end);
    }
}

impl ObservedGroups {
    fn find_or_add(&mut self, group_id: &str, now: Instant) -> Option<&mut GroupActivity> {
        if group_id.len() > ID_BYTES_MAX {
            return None;
        }
        if self.by_id.get(group_id).is_none_or(|group| group.is_idle(now)) {
            self.by_id.remove(group_id);
            if self.by_id.len() >= GROUPS_MAX && self.swept.is_none_or(|swept| now >= swept + STEP) {
                self.swept = Some(now);
                self.by_id.retain(|_, group| !group.is_idle(now));
            }
            if self.by_id.len() >= GROUPS_MAX {
                self.overflowed = Some(now);
                return None;
            }
            self.by_id.insert(group_id.to_owned(), GroupActivity::new(now));
        }
        self.by_id.get_mut(group_id)
    }
}

impl WorkerTable {
    pub(crate) fn note(
        &self,
        group_id: &str,
        client: Option<IpAddr>,
        lease: Option<LeaseChange>,
        finished: u64,
    ) {
        let now = Instant::now();
        let mut groups = abort_if_poisoned(self.0.lock());
        let Some(group) = groups.find_or_add(group_id, now) else { return };
        group.last_request = now;
        group.count_finished(finished, now);
        if let Some(client) = client {
            keep_until(&mut group.clients, client, now + PERIOD, now);
        }
        match lease {
            Some(LeaseChange::Held { id, ms }) => {
                keep_until(&mut group.leases, id, now + Duration::from_millis(ms.unsigned_abs()), now);
            }
            Some(LeaseChange::Ended(id)) => drop(group.leases.remove(&id)),
            None => {}
        }
    }

    /// Returns the activity of a group, or `None` if its requests may have been ignored.
    pub(crate) fn report(&self, group_id: &str) -> Option<LeaderActivity> {
        let now = Instant::now();
        let mut groups = abort_if_poisoned(self.0.lock());
        let is_complete = groups.overflowed.is_none_or(|overflowed| now >= overflowed + PERIOD);
        let Some(group) = groups.by_id.get_mut(group_id).filter(|group| !group.is_idle(now)) else {
            return (is_complete && group_id.len() <= ID_BYTES_MAX).then(LeaderActivity::default);
        };
        group.count_finished(0, now);
        Some(LeaderActivity {
            period_ms: clock::as_ms(PERIOD.min(now - group.since)),
            clients: group.clients.values().filter(|end| **end > now).count().max(1),
            leases: group.leases.values().filter(|end| **end > now).count(),
            finished: group.finished.iter().map(|(_, count)| count).sum(),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::time::sleep;

    use super::*;

    const CLIENT: Option<IpAddr> = Some(IpAddr::V4(Ipv4Addr::LOCALHOST));

    fn held(number: u128, ms: i64) -> Option<LeaseChange> {
        Some(LeaseChange::Held { id: Uuid::from_u128(number), ms })
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_reports_the_last_minute() {
        let table = WorkerTable::default();
        for number in 0..90 {
            table.note("g", CLIENT, held(number, 30_000), 0);
            sleep(STEP).await;
            table.note("g", CLIENT, Some(LeaseChange::Ended(Uuid::from_u128(number))), 10);
        }
        let expected = LeaderActivity { period_ms: 60_000, clients: 1, leases: 0, finished: 600 };
        assert_eq!(table.report("g"), Some(expected));
        // A worker with a long lease sends no requests.
        table.note("g", CLIENT, held(0, 90_000), 0);
        sleep(PERIOD).await;
        assert_eq!(table.report("g"), Some(LeaderActivity { leases: 1, finished: 0, ..expected }));
        sleep(PERIOD).await;
        assert_eq!(table.report("g"), Some(LeaderActivity::default()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_table_does_not_claim_that_a_group_has_no_workers() {
        let table = WorkerTable::default();
        (0..=GROUPS_MAX).for_each(|number| table.note(&number.to_string(), CLIENT, None, 0));
        assert_eq!(table.report(&GROUPS_MAX.to_string()), None);
        sleep(PERIOD).await;
        (0..1_000).for_each(|number| table.note("new", CLIENT, held(number, 1_000), 0));
        assert_eq!(table.report("new").map(|report| report.leases), Some(WORKERS_MAX));
    }
}
