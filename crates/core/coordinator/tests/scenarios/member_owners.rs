//! The id of a member does not let another user act as that member.

use coordinator::{
    CoordinatorConfig, GroupError,
    api::{ConsumerGroupHeartbeat, ShareGroupHeartbeat},
};

use crate::support::{Harness, heartbeat, topics};

/// Sends a heartbeat of the member `m` with this epoch. Returns its next epoch.
type Beat = fn(&mut Harness, i32) -> Result<i32, GroupError>;

const PROTOCOLS: [Beat; 2] = [
    |harness, epoch| harness.ask(consumer(epoch)).map(|update| update.member_epoch),
    |harness, member_epoch| {
        let request = ShareGroupHeartbeat {
            group_id: "g".into(),
            member_id: "m".into(),
            member_epoch,
            rack_id: None,
            subscribed_topic_names: Some(vec!["t".to_owned()]),
            client_id: String::new(),
            client_host: String::new(),
        };
        harness.ask(request).map(|update| update.member_epoch)
    },
];

fn consumer(epoch: i32) -> ConsumerGroupHeartbeat {
    let subscribed_topic_names = Some(vec!["t".to_owned()]);
    ConsumerGroupHeartbeat { subscribed_topic_names, ..heartbeat("m", epoch, &[]) }
}

fn harness() -> Harness {
    let mut harness = Harness::new(CoordinatorConfig::default());
    harness.set_topics(topics(&[("t", 1, 1), ("payroll", 2, 1)]));
    harness
}

#[test]
fn a_member_is_unknown_to_other_users_until_they_join() {
    for beat in PROTOCOLS {
        let mut harness = harness();
        let epoch = beat(harness.act_as("User:ann"), 0).unwrap();
        harness.fail_over();
        assert_eq!(beat(harness.act_as("User:eve"), epoch), Err(GroupError::UnknownMemberId));
        beat(harness.act_as("User:ann"), epoch).unwrap();
        let epoch = beat(harness.act_as("User:eve"), 0).unwrap();
        assert_eq!(beat(harness.act_as("User:ann"), epoch), Err(GroupError::UnknownMemberId));
        assert_eq!(harness.memory.used(), harness.coordinator.measure_memory());
    }
}

#[test]
fn an_anonymous_client_takes_over_a_member_and_its_former_owner_notices() {
    for beat in PROTOCOLS {
        let mut harness = harness();
        let mut epoch = beat(harness.act_as("User:ann"), 0).unwrap();
        for address in ["Network:10.0.0.1", "Network:10.0.0.2"] {
            epoch = beat(harness.act_as(address), epoch).unwrap();
        }
        assert_eq!(beat(harness.act_as("User:ann"), epoch), Err(GroupError::UnknownMemberId));
    }
}

#[test]
fn a_join_does_not_inherit_the_subscription_of_another_user() {
    let mut harness = harness();
    let planted = ConsumerGroupHeartbeat { subscribed_topic_regex: Some("pay.*".to_owned()), ..consumer(0) };
    assert_eq!(harness.act_as("User:eve").ask(planted).unwrap().assignment.unwrap().len(), 2);
    harness.wait(5_000);
    assert_eq!(harness.act_as("User:ann").ask(consumer(0)).unwrap().assignment.unwrap().len(), 1);
}
