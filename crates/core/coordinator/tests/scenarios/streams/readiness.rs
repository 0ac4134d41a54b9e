//! Groups whose topics are missing or wrong, and the creation of internal topics.

use super::*;
use coordinator::{
    GroupType,
    api::{ListGroups, StreamsTopicsCreated},
};

#[test]
fn a_group_has_no_tasks_until_its_topics_are_right() {
    let mut harness = Harness::new(config(0));
    let mut a = Client::new("a");
    for (listed, code) in [
        (&[("t", 1, 4)][..], StatusCode::MissingSourceTopics),
        (&[("t", 1, 4), ("u", 3, 2)], StatusCode::MissingInternalTopics),
        (&[("t", 1, 4), ("u", 3, 2), ("log", 2, 3)], StatusCode::IncorrectlyPartitionedTopics),
    ] {
        harness.set_topics(topics(listed));
        let update = a.beat(&mut harness);
        assert_eq!((codes(&update), a.active.len()), (vec![code], 0));
        assert_eq!(update.creates_topics, code == StatusCode::MissingInternalTopics);
        // A shorter interval would end the application before its source topic is created.
        assert_eq!(update.heartbeat_interval_ms == 5_000, code == StatusCode::MissingSourceTopics);
        let group = describe(&mut harness);
        assert_eq!((group.state, group.statuses), (GroupState::NotReady, update.statuses));
    }
    let listed =
        harness.ask(ListGroups { states: vec![GroupState::NotReady], types: vec![GroupType::Streams] });
    assert_eq!(listed[0].protocol_type, "streams");
    harness.set_topics(all_topics(4, 2));
    assert_eq!((a.beat(&mut harness).statuses, a.active.len()), (vec![], 6));

    harness.set_topics(topics(&[("t", 1, 4), ("log", 2, 4)]));
    harness.wait(1_000);
    assert_eq!(describe(&mut harness).state, GroupState::NotReady);
    assert_eq!(a.beat(&mut harness).statuses[0].detail, "Source topics u are missing.");
    assert_eq!(a.active.len(), 0);
}

#[test]
fn a_member_can_report_its_tasks_after_a_topic_has_become_smaller() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    a.beat(&mut harness);
    harness.set_topics(topics(&[("t", 1, 4), ("log", 2, 4), ("u", 9, 1)]));
    harness.wait(1_000);
    settle(&mut harness, [&mut a]);
    assert_eq!(a.active.len(), 5);
}

#[test]
fn one_member_at_a_time_creates_topics_and_backs_off_after_errors() {
    let mut harness = Harness::new(config(0));
    harness.set_topics(topics(&[("t", 1, 4), ("u", 3, 2)]));
    let mut a = Client::new("a");
    let mut b = Client::new("b");
    let update = a.beat(&mut harness);
    assert!(update.creates_topics);
    assert_eq!((update.missing_topics[0].name.as_str(), update.missing_topics[0].partitions), ("log", 4));
    assert!(!b.beat(&mut harness).creates_topics);
    // The first attempt is never reported.
    for pause_ms in [10_000, 1_000, 2_000, 4_000, 8_000, 10_000] {
        for (wait_ms, creates_topics) in [(pause_ms - 1, false), (1, true)] {
            harness.wait(wait_ms);
            assert_eq!(harness.ask(b.request()).unwrap().creates_topics, creates_topics, "{pause_ms}");
        }
        let error = Some("é".repeat(10_000));
        harness.ask(StreamsTopicsCreated { group_id: "g".into(), error }).unwrap();
    }
    let expected = format!("Internal topics are missing: log; {}", "é".repeat(512));
    let update = harness.ask(a.request()).unwrap();
    // Kafka Streams logs the error after each heartbeat.
    assert_eq!((&update.statuses[0].detail, update.heartbeat_interval_ms), (&expected, 5_000));
    assert_eq!(describe(&mut harness).statuses[0].detail, expected);
    harness.set_topics(topics(&[("t", 1, 4)]));
    assert_eq!(a.beat(&mut harness).statuses[0].detail, "Source topics u are missing.");
}

/// KAFKA-19661.
#[test]
fn a_stable_group_is_stable_after_loading() {
    let mut harness = harness(config(0));
    let mut a = Client::new("a");
    a.beat(&mut harness);
    let before = describe(&mut harness);
    compact(&mut harness, |_| true, true);
    harness.fail_over();
    assert_eq!((before.state, describe(&mut harness)), (GroupState::Stable, before));
    let update = a.beat(&mut harness);
    assert_eq!((update.member_epoch, update.tasks), (2, None));
}
