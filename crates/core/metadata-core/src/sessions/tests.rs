use common::{ClusterId, IncarnationId, MetadataVersion};
use uuid::Uuid;

use super::*;
use crate::Event;

const SESSION: Duration = Duration::from_secs(3);

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// A cluster state that is changed with events.
struct Cluster(State);

impl Cluster {
    fn of(brokers: &[i32]) -> Self {
        let mut cluster = Self(State::new(ClusterId("test".to_owned())));
        brokers.iter().for_each(|id| cluster.register(*id, 1));
        cluster
    }

    fn register(&mut self, id: i32, epoch: i64) {
        self.apply(&Event::BrokerRegistered {
            broker: Broker {
                broker_id: BrokerId(id),
                broker_epoch: BrokerEpoch(epoch),
                incarnation_id: IncarnationId(Uuid::nil()),
                public_key: None,
                directory_id: None,
                directory_stamp: None,
                disk_lost_at: None,
                demotion: None,
                host: "localhost".to_owned(),
                port: 1,
                kafka_port: None,
                listeners: Vec::new(),
                rack: None,
                remote_storage: false,
                capacity: None,
                status: BrokerStatus::Online,
            },
        });
    }

    fn set(&mut self, id: i32, status: BrokerStatus) {
        let broker_epoch = self.0.broker(BrokerId(id)).unwrap().broker_epoch;
        self.apply(&Event::BrokerStatusChanged { broker_id: BrokerId(id), broker_epoch, status });
    }

    fn apply(&mut self, event: &Event) {
        self.0.evolve(MetadataVersion(self.0.version().0 + 1), event);
    }

    /// Creates the sessions of a controller that was just elected.
    fn sessions(&self, now: Duration) -> BrokerSessions {
        let mut sessions = BrokerSessions::new(SESSION);
        sessions.activate(now, self.0.brokers());
        sessions
    }
}

fn expired(sessions: &mut BrokerSessions, now: u64, cluster: &Cluster) -> Vec<(i32, i64)> {
    sessions.expired(ms(now), &cluster.0).into_iter().map(|(id, epoch)| (id.0, epoch.0)).collect()
}

fn heartbeat(sessions: &mut BrokerSessions, now: u64, id: i32) {
    sessions.heartbeat(ms(now), BrokerId(id), BrokerEpoch(1));
}

#[test]
fn silent_brokers_expire_after_their_session() {
    let cluster = Cluster::of(&[1, 2]);
    let mut sessions = cluster.sessions(ms(0));
    heartbeat(&mut sessions, 500, 1);
    assert_eq!(sessions.next_deadline(), Some(ms(3_000)));
    assert_eq!(expired(&mut sessions, 2_999, &cluster), []);
    assert_eq!(expired(&mut sessions, 3_000, &cluster), [(2, 1)]);
    assert_eq!(sessions.next_deadline(), Some(ms(3_500)));
    assert!(sessions.has_expired(ms(3_000), BrokerId(2)));
    assert!(!sessions.has_expired(ms(3_000), BrokerId(1)));
    assert!(sessions.has_expired(ms(3_000), BrokerId(9)));
}

/// A failover does not mark live brokers as OFFLINE, although the new controller has not received
/// heartbeats yet (KAFKA-18138, KAFKA-17793).
#[test]
fn a_new_controller_starts_a_full_session_for_each_broker() {
    let mut cluster = Cluster::of(&[1, 2, 3]);
    cluster.set(2, BrokerStatus::Offline);
    cluster.set(3, BrokerStatus::Draining);
    let mut sessions = cluster.sessions(ms(0));
    assert_eq!(expired(&mut sessions, 3_000, &cluster), [(1, 1), (3, 1)]);
    // The node stops being the controller and becomes it again much later.
    sessions.activate(ms(60_000), cluster.0.brokers());
    assert_eq!(expired(&mut sessions, 62_999, &cluster), []);
    assert_eq!(expired(&mut sessions, 63_000, &cluster), [(1, 1), (3, 1)]);
}

#[test]
fn expired_brokers_are_returned_again_until_they_are_fenced() {
    let mut cluster = Cluster::of(&[1]);
    let mut sessions = cluster.sessions(ms(0));
    assert_eq!(expired(&mut sessions, 3_000, &cluster), [(1, 1)]);
    assert_eq!(expired(&mut sessions, 3_001, &cluster), []);
    assert_eq!(expired(&mut sessions, 3_750, &cluster), [(1, 1)]);
    cluster.set(1, BrokerStatus::Offline);
    assert_eq!(expired(&mut sessions, 9_000, &cluster), []);
    assert_eq!(sessions.next_deadline(), None);
}

#[test]
fn a_heartbeat_after_expiry_restarts_the_session() {
    let cluster = Cluster::of(&[1]);
    let mut sessions = cluster.sessions(ms(0));
    assert_eq!(expired(&mut sessions, 3_000, &cluster), [(1, 1)]);
    heartbeat(&mut sessions, 3_100, 1);
    assert_eq!(expired(&mut sessions, 6_099, &cluster), []);
    assert_eq!(sessions.last_heartbeat(BrokerId(1)), Some(ms(3_100)));
}

/// If the response to a registration is lost, the broker never sends heartbeats and is fenced.
#[test]
fn registered_brokers_without_heartbeats_get_a_session() {
    let mut cluster = Cluster::of(&[]);
    let mut sessions = cluster.sessions(ms(0));
    cluster.register(7, 4);
    assert_eq!(expired(&mut sessions, 10_000, &cluster), []);
    assert_eq!(expired(&mut sessions, 12_999, &cluster), []);
    assert_eq!(expired(&mut sessions, 13_000, &cluster), [(7, 4)]);
}

/// The last heartbeat of the previous incarnation does not matter for the new one.
#[test]
fn a_new_registration_gets_a_full_session() {
    let mut cluster = Cluster::of(&[1]);
    let mut sessions = cluster.sessions(ms(0));
    cluster.register(1, 5);
    assert_eq!(expired(&mut sessions, 2_900, &cluster), []);
    assert_eq!(expired(&mut sessions, 3_000, &cluster), []);
    assert_eq!(expired(&mut sessions, 5_900, &cluster), [(1, 5)]);
}

/// The controller receives a registration before the state contains it.
#[test]
fn a_session_ahead_of_the_state_is_kept() {
    let mut cluster = Cluster::of(&[1]);
    let mut sessions = cluster.sessions(ms(0));
    sessions.heartbeat(ms(1_000), BrokerId(1), BrokerEpoch(5));
    assert_eq!(expired(&mut sessions, 1_100, &cluster), []);
    cluster.register(1, 5);
    assert_eq!(sessions.last_heartbeat(BrokerId(1)), Some(ms(1_000)));
    assert_eq!(expired(&mut sessions, 4_000, &cluster), [(1, 5)]);
}
