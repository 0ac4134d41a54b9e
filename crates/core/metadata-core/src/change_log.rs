//! The most recent part of the metadata change stream, from which `?since=V` is answered.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use access::AclBinding;
use common::{Listener, MetadataVersion, Partition, Topic};

use crate::{Change, Event};

/// A bounded buffer of recent events. It is not replicated: each node has its own.
#[derive(Debug)]
pub struct ChangeLog {
    /// The events in order: all events after `floor`, and none that a reader at `floor` already
    /// has.
    entries: VecDeque<Entry>,
    /// The version of the newest evicted event, or the version at which the log started.
    floor: MetadataVersion,
    /// The sum of the entries' sizes.
    bytes: usize,
    events_max: usize,
    bytes_max: usize,
    /// The number of changes of single partitions that fit regardless of the bounds.
    events_min: usize,
}

#[derive(Debug)]
struct Entry {
    version: MetadataVersion,
    time_ms: u64,
    event: Arc<Event>,
    /// The estimated size in memory, in bytes.
    bytes: usize,
}

impl ChangeLog {
    /// Creates an empty log for a state at `version`, bounded by event count and estimated size in
    /// bytes.
    pub fn new(version: MetadataVersion, events_max: usize, bytes_max: usize) -> Self {
        Self { entries: VecDeque::new(), floor: version, bytes: 0, events_max, bytes_max, events_min: 0 }
    }

    /// Removes all events, because the state was replaced by one at `version`.
    pub fn reset(&mut self, version: MetadataVersion) {
        self.entries.clear();
        self.bytes = 0;
        self.floor = version;
    }

    /// Raises the bounds so that each of this many partitions can change twice. When a broker
    /// restarts, all others would otherwise need full images. The next push applies the bounds.
    pub fn fit_to(&mut self, partitions: usize) {
        self.events_min = partitions.saturating_mul(2);
    }

    /// Adds the events of a command.
    pub fn push(&mut self, changes: &[Change]) {
        for change in changes {
            let bytes = estimated_bytes(&change.event);
            self.bytes += bytes;
            self.entries.push_back(Entry {
                version: change.version,
                time_ms: change.time_ms,
                event: Arc::clone(&change.event),
                bytes,
            });
        }
        let events_max = self.events_max.max(self.events_min);
        let bytes_max = self.bytes_max.max(self.events_min.saturating_mul(EVENT + size_of::<Partition>()));
        while self.entries.len() > events_max || self.bytes > bytes_max {
            let Some(oldest) = self.entries.pop_front() else { break };
            self.bytes -= oldest.bytes;
            self.floor = oldest.version;
        }
    }

    /// Returns the events after `version`, in order. Returns `None` if some have been evicted, in
    /// which case the reader needs a full image.
    pub fn since(&self, version: MetadataVersion) -> Option<Vec<(MetadataVersion, Arc<Event>)>> {
        if version < self.floor {
            return None;
        }
        let start = self.entries.partition_point(|entry| entry.version <= version);
        Some(self.entries.range(start..).map(|entry| (entry.version, Arc::clone(&entry.event))).collect())
    }

    /// Returns the time of the change with this version, in Unix milliseconds.
    pub fn time_of(&self, version: MetadataVersion) -> Option<u64> {
        let index = self.entries.binary_search_by_key(&version, |entry| entry.version).ok()?;
        Some(self.entries.get(index)?.time_ms)
    }

    /// Returns the events with their times in Unix milliseconds, newest first.
    pub fn latest(&self) -> impl Iterator<Item = (u64, &Event)> {
        self.entries.iter().rev().map(|entry| (entry.time_ms, &*entry.event))
    }

    /// The lowest version that [`since`](Self::since) accepts.
    pub fn floor(&self) -> MetadataVersion {
        self.floor
    }

    /// The number of events.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

/// The overhead of an event, and of one setting, in bytes.
const EVENT: usize = 128;

/// The estimated size of an event in memory.
fn estimated_bytes(event: &Event) -> usize {
    EVENT
        + match event {
            Event::TopicCreated { topic } => size_of::<Topic>() + partitions(&topic.partitions),
            Event::PartitionsAdded { partitions: changed, .. }
            | Event::PartitionsChanged { partitions: changed, .. } => partitions(changed),
            Event::TopicConfigsChanged { configs: changed, .. }
            | Event::BrokerConfigsChanged { configs: changed, .. } => configs(changed),
            Event::GroupConfigsChanged { group_id, configs: changed } => group_id.len() + configs(changed),
            Event::BrokerRegistered { broker } => {
                let listeners = broker.listeners.iter();
                broker.host.len() + listeners.map(|it| size_of::<Listener>() + it.host.len()).sum::<usize>()
            }
            Event::BrokerDemotionChanged { demotion, .. } => {
                demotion.as_ref().map_or(0, |it| it.evidence.len())
            }
            Event::AclsChanged { added, removed } => {
                let texts = |acl: &AclBinding| acl.resource_name.len() + acl.principal.as_str().len();
                added.iter().chain(removed).map(|acl| size_of::<AclBinding>() + texts(acl)).sum()
            }
            // A password has up to four keys of 64 bytes, and its salt.
            Event::UserChanged { user, .. } => {
                EVENT * (4 * user.credentials.len() + 2 * user.tokens.len() + user.roles.len())
            }
            Event::QuotasChanged { limits, .. } => EVENT * limits.len(),
            Event::TopicDeleted { .. }
            | Event::TopicPurged { .. }
            | Event::BrokerStatusChanged { .. }
            | Event::BrokerRemoved { .. }
            | Event::ProducerIdsAllocated { .. }
            | Event::DecoyKeyCreated { .. }
            | Event::QuorumIdAssigned { .. }
            | Event::FeatureLevelChanged { .. } => 0,
        }
}

fn configs(configs: &BTreeMap<String, String>) -> usize {
    configs.iter().map(|(name, value)| EVENT + name.len() + value.len()).sum()
}

fn partitions(partitions: &[Partition]) -> usize {
    let brokers = |p: &Partition| {
        let moving = p.reassignment.as_deref();
        let moving = moving.map_or(0, |it| it.target.len() + it.adding.len() + it.removing.len());
        let ids = p.replicas.len() + p.isr.len() + p.eligible_leader_replicas.len() + moving;
        ids * size_of::<common::BrokerId>()
    };
    partitions.iter().map(|partition| size_of::<Partition>() + brokers(partition)).sum()
}

#[cfg(test)]
mod tests {
    use common::BrokerId;

    use super::*;
    use crate::PreviousValue;

    fn change(version: u64, seq: u32) -> Change {
        Change {
            version: MetadataVersion(version),
            seq,
            time_ms: 0,
            author: "test".into(),
            request_id: None,
            before: PreviousValue::Nothing,
            event: Arc::new(Event::BrokerRemoved { broker_id: BrokerId(i32::try_from(version).unwrap()) }),
        }
    }

    fn since(log: &ChangeLog, version: u64) -> Option<Vec<u64>> {
        let events = log.since(MetadataVersion(version))?;
        Some(events.iter().map(|(version, _)| version.0).collect())
    }

    #[test]
    fn returns_all_events_since_a_version_that_it_covers() {
        let mut log = ChangeLog::new(MetadataVersion(10), 100, usize::MAX);
        assert_eq!(since(&log, 9), None);
        assert_eq!(since(&log, 10), Some(vec![]));
        log.push(&[change(12, 0), change(12, 1)]);
        log.push(&[change(15, 0)]);
        assert_eq!(since(&log, 10), Some(vec![12, 12, 15]));
        assert_eq!(since(&log, 11), Some(vec![12, 12, 15]));
        assert_eq!(since(&log, 12), Some(vec![15]));
        assert_eq!(since(&log, 15), Some(vec![]));
        assert_eq!(since(&log, 99), Some(vec![]));
        log.reset(MetadataVersion(20));
        assert_eq!(since(&log, 15), None);
        assert_eq!(since(&log, 20), Some(vec![]));
    }

    #[test]
    fn never_returns_only_some_events_of_a_command() {
        let mut log = ChangeLog::new(MetadataVersion(0), 3, usize::MAX);
        log.push(&[change(1, 0), change(1, 1), change(2, 0)]);
        log.push(&[change(3, 0)]);
        assert_eq!(log.len(), 3);
        // One of the two events of version 1 was removed.
        assert_eq!(since(&log, 0), None);
        assert_eq!(since(&log, 1), Some(vec![2, 3]));
    }

    #[test]
    fn size_in_bytes_is_limited() {
        let mut log = ChangeLog::new(MetadataVersion(0), usize::MAX, 1_000);
        for version in 1..=1_000 {
            log.push(&[change(version, 0)]);
            assert!(log.bytes <= 1_000);
        }
        assert!(!log.is_empty());
        assert_eq!(log.floor().0, 1_000 - log.len() as u64);
    }

    #[test]
    fn the_bounds_follow_the_number_of_partitions() {
        let event = |seq| Change {
            version: MetadataVersion(1),
            seq,
            time_ms: 0,
            author: "test".into(),
            request_id: None,
            before: crate::PreviousValue::Nothing,
            event: Arc::new(Event::FeatureLevelChanged { level: 1 }),
        };
        let mut log = ChangeLog::new(MetadataVersion(0), 3, 1_000);
        log.fit_to(50);
        log.push(&(0..200).map(event).collect::<Vec<_>>());
        assert_eq!(log.len(), 100);
        log.fit_to(0);
        log.push(&[]);
        assert_eq!(log.len(), 3);
    }
}
