//! [`LeaderReturn`]: decides when a preferred leader may lead its partitions again.
//!
//! A restarted broker can have a new IP address under its old name. It catches up at once, because
//! it opens those connections itself. But clients cannot reach it until their DNS caches expire, so
//! its partitions would accept no writes if it led them.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    net::IpAddr,
    time::Duration,
};

use common::{Broker, BrokerEpoch, PartitionId, TopicName, endpoint::is_loopback};
use metadata_core::State;
use tokio::time::Instant;

/// The default delay for a broker with a DNS name. CoreDNS in Kubernetes and the JVM each cache an
/// address for 30 s, and the two can add up.
const DNS_DELAY: Duration = Duration::from_secs(60);

/// The preferred leaders that wait during one term. A new controller starts all waits again.
pub(super) struct LeaderReturn {
    /// `broker.leaderReturnDelayMs`, if it is set.
    delay: Option<Duration>,
    /// The end of each wait that the last scan found. The epoch identifies the registration of the
    /// preferred leader, so the wait starts again after a restart.
    waits: BTreeMap<(TopicName, PartitionId, BrokerEpoch), Instant>,
    next_due: Option<Instant>,
    /// The registrations that the last scan skipped, so that each is logged once.
    unreached: BTreeSet<BrokerEpoch>,
}

impl LeaderReturn {
    pub(super) fn new(delay: Option<Duration>) -> Self {
        Self { delay, waits: BTreeMap::new(), next_due: None, unreached: BTreeSet::new() }
    }

    /// Returns the partitions whose preferred leader was reachable and in sync in every scan for
    /// the length of its delay. `was_reached` says whether the registered process has responded at
    /// its address.
    pub(super) fn find_due(
        &mut self,
        state: &State,
        was_reached: impl Fn(&Broker) -> bool,
        now: Instant,
    ) -> Vec<(TopicName, PartitionId)> {
        let waits = std::mem::take(&mut self.waits);
        let logged = std::mem::take(&mut self.unreached);
        let mut due = Vec::new();
        for (topic, partition, preferred) in state.partitions_for_preferred_election() {
            let Some(broker) = state.broker(preferred) else { continue };
            let epoch = broker.broker_epoch;
            if !was_reached(broker) {
                if self.unreached.insert(epoch) && !logged.contains(&epoch) {
                    tracing::warn!(
                        event = "leaders.held_back",
                        broker = %preferred,
                        url = %broker.url(),
                        "the broker is slow or has not responded at all its addresses, so leadership does not return to it"
                    );
                }
                continue;
            }
            let key = (topic, partition, epoch);
            let end = waits.get(&key).copied().unwrap_or_else(|| now + self.delay_of(broker));
            if end <= now {
                due.push((key.0.clone(), partition));
            }
            self.waits.insert(key, end);
        }
        self.next_due = self.waits.values().copied().filter(|end| *end > now).min();
        due
    }

    /// The end of the first wait that was still running during the last scan.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.next_due
    }

    fn delay_of(&self, broker: &Broker) -> Duration {
        self.delay.unwrap_or_else(|| if has_dns_name(broker) { DNS_DELAY } else { Duration::ZERO })
    }
}

/// Whether the broker advertises a name whose address can change.
fn has_dns_name(broker: &Broker) -> bool {
    let mut hosts = iter::once(&broker.host).chain(broker.listeners.iter().map(|listener| &listener.host));
    hosts.any(|host| !is_loopback(host) && host.parse::<IpAddr>().is_err())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use common::{
        BrokerId, BrokerStatus, ClusterId, IncarnationId, Listener, MetadataVersion, Partition, Topic,
        TopicId,
    };
    use metadata_core::Event;
    use uuid::Uuid;

    use super::*;

    fn broker(id: i32, epoch: i64, host: &str) -> Broker {
        Broker {
            broker_id: BrokerId(id),
            broker_epoch: BrokerEpoch(epoch),
            incarnation_id: IncarnationId(Uuid::nil()),
            directory_id: None,
            directory_stamp: None,
            disk_lost_at: None,
            demotion: None,
            public_key: None,
            host: host.to_owned(),
            port: 8081,
            kafka_port: None,
            listeners: Vec::new(),
            rack: None,
            remote_storage: false,
            capacity: None,
            status: BrokerStatus::Online,
        }
    }

    /// A cluster with one partition that prefers `preferred` and is led by broker 2.
    fn cluster(preferred: Broker, is_in_sync: bool) -> State {
        let replicas = vec![preferred.broker_id, BrokerId(2)];
        let isr = if is_in_sync { replicas.clone() } else { vec![BrokerId(2)] };
        let topic = Arc::new(Topic {
            topic_name: TopicName::new("orders").unwrap(),
            topic_id: TopicId(Uuid::from_u128(1)),
            replication_factor: 2,
            configs: BTreeMap::new(),
            partitions: vec![Partition { leader: Some(BrokerId(2)), replicas, isr, ..Partition::default() }],
        });
        let mut state = State::new(ClusterId("test".to_owned()));
        for broker in [preferred, broker(2, 2, "localhost")] {
            state.evolve(MetadataVersion(1), &Event::BrokerRegistered { broker });
        }
        state.evolve(MetadataVersion(2), &Event::TopicCreated { topic });
        state
    }

    #[test]
    fn only_brokers_with_a_dns_name_wait_by_default() {
        let default = LeaderReturn::new(None);
        for host in ["localhost", "127.0.0.1", "10.0.0.7", "fd00::7"] {
            assert_eq!(default.delay_of(&broker(1, 1, host)), Duration::ZERO, "{host}");
        }
        let named = broker(1, 1, "broker-1.dmq");
        assert_eq!(default.delay_of(&named), DNS_DELAY);
        let listener: Listener = "EXTERNAL://kafka.example.com:9092".parse().unwrap();
        assert_eq!(
            default.delay_of(&Broker { listeners: vec![listener], ..broker(1, 1, "10.0.0.7") }),
            DNS_DELAY
        );
        assert_eq!(LeaderReturn::new(Some(Duration::ZERO)).delay_of(&named), Duration::ZERO);
    }

    #[test]
    fn the_wait_starts_again_after_each_interruption() {
        let state = |epoch, is_in_sync| cluster(broker(1, epoch, "broker-1"), is_in_sync);
        // Each case has the scan at 30 s, the epoch of the later scans, and the time of the return.
        let cases = [
            ("no interruption", state(1, true), true, 1, 60),
            ("restarted", state(7, true), true, 7, 90),
            ("out of sync", state(1, false), true, 1, 120),
            ("not reached", state(1, true), false, 1, 120),
        ];
        for (name, interrupted, was_reached, epoch, expected) in cases {
            let start = Instant::now();
            let at = |seconds| start + Duration::from_secs(seconds);
            let mut waits = LeaderReturn::new(None);
            assert!(waits.find_due(&state(1, true), |_| true, at(0)).is_empty());
            assert_eq!(waits.next_due(), Some(at(60)));
            assert!(waits.find_due(&interrupted, |_| was_reached, at(30)).is_empty());
            let later = state(epoch, true);
            let returned =
                (60..200).find(|seconds| !waits.find_due(&later, |_| true, at(*seconds)).is_empty());
            assert_eq!(returned, Some(expected), "{name}");
            assert_eq!(waits.next_due(), None, "{name}");
        }
    }
}
