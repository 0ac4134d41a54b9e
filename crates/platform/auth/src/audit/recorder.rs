//! [`AuditRecorder`]: merges identical events, so that a client that retries in a loop causes only
//! one entry.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    net::IpAddr,
    sync::{Mutex, PoisonError},
};

use common::{
    PrincipalName,
    pool::{Class, Owner, Shares},
};
use http_api::audit::{AuditActivity, AuditEntry};
use runtime::clock;
use tokio::sync::Notify;

/// The maximum number of entries that are collected between deliveries.
pub(super) const ENTRIES_MAX: usize = 2_000;

/// The maximum number of distinct details per client and activity. Further events from that client
/// are merged, so that it cannot displace other clients' events.
const DETAILS_MAX: usize = 50;

/// The maximum number of unknown user names that are recorded for one address. Further entries omit
/// the name, so that guessed names cannot displace other clients' events.
const UNKNOWN_USERS_MAX: usize = 50;

/// The detail text for events that were merged after reaching the limit.
const OTHERS: &str = "further events";

/// The maximum length of a detail, which can contain a client-supplied name.
const DETAIL_CHARS_MAX: usize = 300;

/// Like [`DETAILS_MAX`], for changes of data.
const CHANGES_MAX: usize = 1_000;

/// The maximum length of the detail of a change. It has room for the longest keys and job ids.
const CHANGE_CHARS_MAX: usize = 1_000;

/// The events since the last delivery.
#[derive(Debug, Default)]
pub struct AuditRecorder {
    events: Mutex<Events>,
    /// Changes of data have their own space, so that failed logins cannot displace them.
    changes: Mutex<Events>,
    /// Notified when a change is recorded.
    pub(super) has_changes: Notify,
}

#[derive(Debug, Default)]
struct Events {
    merged: BTreeMap<Event, Occurrences>,
    /// The number of unknown user names in `merged`, by address.
    unknown_users: BTreeMap<IpAddr, usize>,
    /// The number of entries in `merged` that each client has caused.
    shares: Shares,
    lost: u64,
}

/// The properties of an event. Identical events are merged.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    activity: AuditActivity,
    user: Option<String>,
    address: IpAddr,
    detail: String,
}

impl Event {
    /// Returns the client that has caused the event. A refused login proves no user name.
    fn owner(&self) -> Owner {
        let user = self.user.as_deref().filter(|_| self.activity != AuditActivity::LoginRefused);
        let user = user.and_then(|name| name.parse().ok()).unwrap_or_else(PrincipalName::anonymous);
        Owner::of_client(&user, self.address)
    }
}

#[derive(Debug, Clone, Copy)]
struct Occurrences {
    first_ms: u64,
    last_ms: u64,
    count: u64,
}

impl AuditRecorder {
    /// Records an event, or merely counts it if the buffer is full.
    pub fn record(&self, activity: AuditActivity, user: Option<&str>, address: IpAddr, detail: &str) {
        let detail = printable(detail, DETAIL_CHARS_MAX);
        let event = Event { activity, user: user.map(str::to_owned), address, detail };
        // A panic cannot leave a partial change in the map.
        self.events.lock().unwrap_or_else(PoisonError::into_inner).add(event, DETAILS_MAX, clock::unix_ms());
    }

    /// Records a change of data, and requests an early delivery.
    pub(crate) fn record_change(&self, user: &PrincipalName, address: IpAddr, detail: &str) {
        let event = Event {
            activity: AuditActivity::DataChange,
            user: Some(user.as_str().to_owned()),
            address,
            detail: printable(detail, CHANGE_CHARS_MAX),
        };
        self.changes.lock().unwrap_or_else(PoisonError::into_inner).add(event, CHANGES_MAX, clock::unix_ms());
        self.has_changes.notify_one();
    }

    /// Records a refused login for a user name that does not exist.
    pub(crate) fn record_unknown_user(&self, name: &PrincipalName, address: IpAddr) {
        let event = Event {
            activity: AuditActivity::LoginRefused,
            user: Some(name.as_str().to_owned()),
            address,
            detail: "there is no user with this name".to_owned(),
        };
        // A panic cannot leave a partial change in the map.
        self.events.lock().unwrap_or_else(PoisonError::into_inner).add_unknown_user(event, clock::unix_ms());
    }

    /// Removes and returns all entries. `process` is the name of this process.
    pub(crate) fn take(&self, process: &str) -> Vec<AuditEntry> {
        [Self::take_from(&self.events, process), self.take_changes(process)].concat()
    }

    /// Removes and returns the changes of data.
    pub(super) fn take_changes(&self, process: &str) -> Vec<AuditEntry> {
        Self::take_from(&self.changes, process)
    }

    fn take_from(events: &Mutex<Events>, process: &str) -> Vec<AuditEntry> {
        let events = std::mem::take(&mut *events.lock().unwrap_or_else(PoisonError::into_inner));
        let merged = events.merged.into_iter().map(|(event, occurrences)| AuditEntry {
            activity: event.activity,
            process: process.to_owned(),
            time: occurrences.first_ms,
            end_time: occurrences.last_ms,
            count: occurrences.count,
            user: event.user,
            address: Some(event.address),
            detail: event.detail,
            version: None,
        });
        merged.chain((events.lost > 0).then(|| lost_entries(process, events.lost))).collect()
    }
}

fn printable(text: &str, chars_max: usize) -> String {
    text.chars().filter(|char| !char.is_control()).take(chars_max).collect()
}

/// Returns an entry that stands for `count` missing events.
pub(super) fn lost_entries(process: &str, count: u64) -> AuditEntry {
    let now = clock::unix_ms();
    AuditEntry {
        activity: AuditActivity::EntriesLost,
        process: process.to_owned(),
        time: now,
        end_time: now,
        count,
        user: None,
        address: None,
        detail: "events were dropped because too many occurred".to_owned(),
        version: None,
    }
}

impl Events {
    fn add_unknown_user(&mut self, mut event: Event, now_ms: u64) {
        if !self.merged.contains_key(&event) {
            let names = self.unknown_users.get(&event.address).copied().unwrap_or_default();
            if names < UNKNOWN_USERS_MAX && self.merged.len() < ENTRIES_MAX {
                self.unknown_users.insert(event.address, names + 1);
            } else {
                event.user = None;
            }
        }
        self.add(event, DETAILS_MAX, now_ms);
    }

    fn add(&mut self, mut event: Event, details_max: usize, now_ms: u64) {
        if !self.merged.contains_key(&event) && self.details_of(&event) >= details_max {
            OTHERS.clone_into(&mut event.detail);
        }
        // The share covers all addresses of a user. No entries are reserved.
        let owner = event.owner();
        let is_full = self.shares.room(&owner, Class::Administrator, ENTRIES_MAX) == 0;
        let added = Occurrences { first_ms: now_ms, last_ms: now_ms, count: 0 };
        let occurrences = match self.merged.entry(event) {
            Entry::Vacant(_) if is_full => {
                self.lost = self.lost.saturating_add(1);
                return;
            }
            entry => entry.or_insert_with(|| {
                self.shares.charge(&owner, 1);
                added
            }),
        };
        occurrences.last_ms = now_ms;
        occurrences.count = occurrences.count.saturating_add(1);
    }

    /// Returns the number of events that differ from `event` only in their detail.
    fn details_of(&self, event: &Event) -> usize {
        let first = Event { detail: String::new(), ..event.clone() };
        let is_similar = |other: &Event| {
            (other.activity, &other.user, other.address) == (event.activity, &event.user, event.address)
        };
        let similar = self.merged.range(first..).take_while(|(other, _)| is_similar(other));
        similar.count()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const REFUSED: AuditActivity = AuditActivity::RequestRefused;

    fn record(recorder: &AuditRecorder, address: u32, detail: &str) {
        recorder.record(REFUSED, Some("User:alice"), Ipv4Addr::from(address).into(), detail);
    }

    #[test]
    fn equal_events_are_merged() {
        let recorder = AuditRecorder::default();
        for detail in ["a", "b\n", "a", "b"] {
            record(&recorder, 1, detail);
        }
        let entries = recorder.take("broker-101");
        let found: Vec<_> = entries.iter().map(|entry| (entry.detail.as_str(), entry.count)).collect();
        assert_eq!(found, [("a", 2), ("b", 2)]);
        assert_eq!(recorder.take("broker-101"), []);
    }

    #[test]
    fn one_client_cannot_displace_the_events_of_others() {
        let recorder = AuditRecorder::default();
        for topic in 0..ENTRIES_MAX {
            record(&recorder, 1, &format!("topic-{topic}"));
        }
        record(&recorder, 2, "other");
        let entries = recorder.take("broker-101");
        assert_eq!(entries.len(), DETAILS_MAX + 2);
        assert!(entries.iter().any(|entry| entry.detail == "other"));
        let total: u64 = entries.iter().map(|entry| entry.count).sum();
        assert_eq!(total, ENTRIES_MAX as u64 + 1);
    }

    #[test]
    fn guessed_user_names_cannot_displace_other_events() {
        let recorder = AuditRecorder::default();
        let guess = |name: usize| {
            let name = PrincipalName::of_user(&format!("user-{name:04}")).unwrap();
            recorder.record_unknown_user(&name, Ipv4Addr::LOCALHOST.into());
        };
        (0..ENTRIES_MAX).for_each(guess);
        // A known name still gets its own entry.
        guess(0);
        record(&recorder, 2, "other");
        let entries = recorder.take("broker-101");
        let count = |user: Option<&str>| {
            entries.iter().filter(|entry| entry.user.as_deref() == user).map(|entry| entry.count).sum::<u64>()
        };
        assert_eq!(entries.len(), UNKNOWN_USERS_MAX + 2);
        assert_eq!(count(Some("User:user-0000")), 2);
        assert_eq!(count(None), (ENTRIES_MAX - UNKNOWN_USERS_MAX) as u64);
        assert_eq!(count(Some("User:alice")), 1);
    }

    #[test]
    fn events_above_the_share_of_a_user_are_counted() {
        let recorder = AuditRecorder::default();
        for address in 0..=ENTRIES_MAX {
            record(&recorder, u32::try_from(address).unwrap(), "a");
        }
        recorder.record(REFUSED, Some("User:bob"), Ipv4Addr::LOCALHOST.into(), "b");
        let entries = recorder.take("broker-101");
        assert_eq!(entries.len(), 1_500 + 2);
        assert!(entries.iter().any(|entry| entry.detail == "b"));
        let lost = entries.last().unwrap();
        assert_eq!((lost.activity, lost.count), (AuditActivity::EntriesLost, 501));
    }
}
