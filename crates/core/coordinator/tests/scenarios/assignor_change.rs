//! Members of a consumer group that change their preferred assignor.

use coordinator::{CoordinatorConfig, api::ConsumerGroupHeartbeat};

use crate::support::{Harness, heartbeat, topics};

#[test]
fn a_new_preferred_assignor_starts_a_rebalance() {
    let mut harness = Harness::new(CoordinatorConfig::default());
    harness.set_topics(topics(&[("t", 1, 2)]));
    let joined = harness.ask(heartbeat("a", 0, &[])).unwrap().member_epoch;
    let mut prefer = |assignor: &str| {
        let server_assignor = Some(assignor.to_owned());
        let request = ConsumerGroupHeartbeat { server_assignor, ..heartbeat("a", joined, &[0, 1]) };
        harness.ask(request).unwrap().member_epoch
    };
    assert_eq!(prefer("uniform"), joined, "the group already uses the default");
    assert_eq!(prefer("range"), joined + 1);
}
