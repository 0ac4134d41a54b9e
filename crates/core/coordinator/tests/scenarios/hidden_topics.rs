//! Regular expressions match only the topics that the client may see.

use std::sync::{Arc, Mutex};

use common::Token;
use coordinator::{
    CoordinatorConfig, GroupError, Reply,
    api::{ConsumerGroupDescribe, ConsumerGroupHeartbeat, TopicFilter},
};

use crate::support::{Harness, heartbeat, topics};

/// A group with one member that subscribes to `t.*`.
struct Subscriber {
    harness: Harness,
    visible: Arc<Mutex<Vec<&'static str>>>,
    epoch: i32,
}

impl Subscriber {
    fn join(visible: &[&'static str]) -> Self {
        let mut harness = Harness::new(CoordinatorConfig::default());
        harness.set_topics(topics(&[("t1", 1, 1), ("t2", 2, 1)]));
        let mut subscriber = Self { harness, visible: Arc::new(Mutex::new(visible.to_vec())), epoch: 0 };
        subscriber.heartbeat();
        subscriber
    }

    fn heartbeat(&mut self) {
        let visible = Arc::clone(&self.visible);
        let request = ConsumerGroupHeartbeat {
            subscribed_topic_names: None,
            subscribed_topic_regex: (self.epoch == 0).then(|| "t.*".to_owned()),
            visible_topics: Some(TopicFilter::new(move |name| visible.lock().unwrap().contains(&name))),
            ..heartbeat("m", self.epoch, &[])
        };
        self.epoch = self.harness.ask(request).unwrap().member_epoch;
    }

    /// Returns the numbers of the topics in the target assignment.
    fn target(&mut self) -> Vec<u128> {
        let group = self.harness.ask(ConsumerGroupDescribe { group_id: "g".into() }).unwrap();
        group.members[0].target_assignment.iter().map(|topic| topic.topic_id.0.as_u128()).collect()
    }
}

#[test]
fn matches_follow_changes_of_permissions() {
    let mut subscriber = Subscriber::join(&["t1"]);
    assert_eq!(subscriber.target(), [1]);

    subscriber.harness.wait(10_000);
    subscriber.heartbeat();
    assert_eq!(subscriber.epoch, 1, "a check without changes causes no rebalance");

    *subscriber.visible.lock().unwrap() = vec!["t2"];
    subscriber.harness.wait(10_000);
    subscriber.heartbeat();
    assert_eq!(subscriber.target(), [2]);
}

#[test]
fn a_heartbeat_checks_only_the_expression_of_its_member() {
    let mut subscriber = Subscriber::join(&["t1"]);
    let other = ConsumerGroupHeartbeat {
        subscribed_topic_names: None,
        subscribed_topic_regex: Some("other".to_owned()),
        visible_topics: Some(TopicFilter::new(|_| false)),
        ..heartbeat("n", 0, &[])
    };
    subscriber.harness.ask(other.clone()).unwrap();
    subscriber.visible.lock().unwrap().clear();
    subscriber.harness.ask(other).unwrap();
    assert_eq!(subscriber.target(), [1]);
}

#[test]
fn new_topics_are_filtered() {
    let mut subscriber = Subscriber::join(&["t1", "t3"]);
    subscriber.harness.set_topics(topics(&[("t1", 1, 1), ("t3", 3, 1), ("t4", 4, 1)]));
    subscriber.harness.wait(1_000);
    subscriber.heartbeat();
    assert_eq!(subscriber.target(), [1, 3]);
}

#[test]
fn failover_reveals_no_topics() {
    let mut subscriber = Subscriber::join(&["t1", "t3"]);
    subscriber.harness.fail_over();
    subscriber.harness.set_topics(topics(&[("t1", 1, 1), ("t2", 2, 1), ("t3", 3, 1)]));
    subscriber.harness.wait(1_000);
    assert_eq!(subscriber.target(), [1]);

    subscriber.heartbeat();
    assert_eq!(subscriber.target(), [1, 3]);
    subscriber.harness.check_log();
}

#[test]
fn the_coordinator_matches_no_topics_and_notices_changes_during_a_search() {
    let mut harness = Harness::new(CoordinatorConfig::default());
    harness.set_topics(topics(&[("t1", 1, 1)]));
    let visited = Arc::new(Mutex::new(Vec::new()));
    let visits = Arc::clone(&visited);
    let join = ConsumerGroupHeartbeat {
        subscribed_topic_names: None,
        subscribed_topic_regex: Some("t.*".to_owned()),
        visible_topics: Some(TopicFilter::new(move |name| {
            visits.lock().unwrap().push(name.to_owned());
            true
        })),
        ..heartbeat("m", 0, &[])
    };
    let now = harness.now();
    let (_, reply) = harness.coordinator.handle(Token(0), join.into(), now).replies.remove(0);
    assert!(visited.lock().unwrap().is_empty());
    let Reply::ConsumerGroupHeartbeat(Err(GroupError::NeedsTopicSearch(search))) = reply else {
        panic!("{reply:?}")
    };
    let join = search.run(Arc::clone(&harness.topics)).unwrap();
    harness.set_topics(topics(&[("t1", 1, 1), ("t2", 2, 1)]));
    let epoch = harness.ask(join).unwrap().member_epoch;

    let mut subscriber = Subscriber { harness, visible: Arc::default(), epoch };
    subscriber.heartbeat();
    assert_eq!(subscriber.target(), [1, 2]);
    subscriber.heartbeat();
    subscriber.harness.set_topics(topics(&[("t3", 3, 1)]));
    subscriber.harness.wait(1_000);
    assert_eq!(*visited.lock().unwrap(), ["t1", "t1", "t2"], "only the two searches visit topics");
}
