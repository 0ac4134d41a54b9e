//! Members of a consumer group that join again after they have left.

use coordinator::{CoordinatorConfig, api::ConsumerGroupHeartbeat};

use crate::support::{Harness, heartbeat, topics};

#[test]
fn a_member_can_join_again_with_only_its_subscription() {
    let mut harness = Harness::new(CoordinatorConfig::default());
    harness.set_topics(topics(&[("t", 1, 2)]));
    let first = harness.ask(heartbeat("a", 0, &[])).unwrap();
    harness.ask(heartbeat("a", -1, &[])).unwrap();
    let join = ConsumerGroupHeartbeat {
        rebalance_timeout_ms: None,
        topic_partitions: None,
        ..heartbeat("a", 0, &[])
    };
    let without_subscription = ConsumerGroupHeartbeat { subscribed_topic_names: None, ..join.clone() };
    assert!(harness.ask(without_subscription).is_err());
    assert_eq!(harness.ask(join).unwrap().assignment, first.assignment);
}
