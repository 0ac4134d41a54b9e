//! The heartbeat intervals of consumer group members.

use std::sync::Arc;

use coordinator::{CoordinatorConfig, GroupConfig};

use crate::support::{Harness, heartbeat, topics};

const USUAL_MS: i32 = 5_000;
const CALM_MS: i32 = 500;
const BUSY_MS: i32 = 200;

/// Creates a coordinator with a topic of two partitions.
fn harness(config: CoordinatorConfig) -> Harness {
    let mut harness = Harness::new(config);
    harness.set_topics(topics(&[("t", 1, 2)]));
    harness
}

/// Returns the heartbeat interval for a member that joins or owns these partitions.
fn interval_ms(harness: &mut Harness, now_ms: i64, member: &str, epoch: i32, has: &[i32]) -> i32 {
    harness.now_ms = now_ms;
    harness.ask(heartbeat(member, epoch, has)).unwrap().heartbeat_interval_ms
}

#[test]
fn the_interval_is_short_while_a_group_changes_and_longer_when_it_is_stable() {
    let mut harness = harness(CoordinatorConfig::default());
    let mut interval_ms =
        |now_ms, member, epoch, has: &[i32]| interval_ms(&mut harness, now_ms, member, epoch, has);
    assert_eq!(interval_ms(0, "a", 0, &[]), BUSY_MS, "other members may start at the same time");
    assert_eq!(interval_ms(4_999, "a", 1, &[0, 1]), BUSY_MS);
    assert_eq!(interval_ms(5_000, "a", 1, &[0, 1]), CALM_MS, "no change during the maximum interval");
    assert_eq!(interval_ms(60_000, "b", 0, &[]), BUSY_MS);
    assert_eq!(interval_ms(66_000, "a", 1, &[0, 1]), BUSY_MS, "the member has to revoke a partition");
    assert_eq!(interval_ms(66_000, "b", 2, &[]), BUSY_MS, "the member waits for this partition");
    assert_eq!(
        interval_ms(66_010, "a", 1, &[0]),
        CALM_MS,
        "the partition is revoked, and the last change of the group is long ago"
    );
    assert_eq!(interval_ms(66_200, "b", 2, &[]), CALM_MS, "the member has received the partition");
}

#[test]
fn members_of_large_groups_get_longer_intervals() {
    let mut harness = harness(CoordinatorConfig::default());
    let intervals: Vec<i32> =
        (0..1_000).map(|number| interval_ms(&mut harness, 0, &format!("m{number}"), 0, &[])).collect();
    assert_eq!((intervals[0], intervals[399], intervals[999]), (200, 200, 500), "while the group changes");
    // The first two members have the partitions, and the epoch of the last member is the group
    // epoch.
    assert_eq!(interval_ms(&mut harness, 6_000, "m999", 1_000, &[]), USUAL_MS, "while the group is stable");
}

#[test]
fn the_interval_depends_on_all_members_of_the_coordinator_within_the_configured_range() {
    let calm_ms = |config, others| {
        let mut harness = harness(config);
        for number in 0..others {
            let mut other = heartbeat("m", 0, &[]);
            other.group_id = format!("g{number}").into();
            harness.ask(other).unwrap();
        }
        interval_ms(&mut harness, 0, "a", 0, &[]);
        interval_ms(&mut harness, 6_000, "a", 1, &[0, 1])
    };
    let intervals = [0, 199, 399, 999, 1_999].map(|others| calm_ms(CoordinatorConfig::default(), others));
    // The coordinator has a timer of its own, which counts like a member.
    assert_eq!(intervals, [CALM_MS, 1_005, 2_005, USUAL_MS, USUAL_MS]);
    let with = |shortest_ms, longest_ms| CoordinatorConfig {
        group_consumer_min_heartbeat_interval_ms: shortest_ms,
        group_consumer_heartbeat_interval_ms: longest_ms,
        ..CoordinatorConfig::default()
    };
    let intervals = [(500, 300), (100, 1_000), (5_000, 5_000)]
        .map(|(shortest, longest)| calm_ms(with(shortest, longest), 0));
    assert_eq!(intervals, [300, 100, 5_000], "the maximum takes precedence");
}

/// The configuration of a group applies to its existing members from their next heartbeat, and to
/// no other group.
#[test]
fn group_configuration_applies_to_running_groups() {
    let mut harness = harness(CoordinatorConfig::default());
    interval_ms(&mut harness, 0, "a", 0, &[]);
    assert_eq!(interval_ms(&mut harness, 6_000, "a", 1, &[0, 1]), CALM_MS);
    let own = |session_ms, interval_ms| GroupConfig {
        consumer_session_timeout_ms: session_ms,
        consumer_heartbeat_interval_ms: interval_ms,
        ..GroupConfig::default()
    };
    let set = |group: &str, own| CoordinatorConfig {
        group_configs: Arc::new([(group.into(), own)].into()),
        ..CoordinatorConfig::default()
    };
    harness.coordinator.set_config(set("other", own(Some(9_000), Some(7_000))));
    assert_eq!(interval_ms(&mut harness, 7_000, "a", 1, &[0, 1]), CALM_MS);
    harness.coordinator.set_config(set("g", own(Some(9_000), None)));
    assert_eq!(interval_ms(&mut harness, 8_000, "a", 1, &[0, 1]), CALM_MS);
    assert_eq!(harness.coordinator.next_deadline(), Some(17_000), "the session timeout is shorter");
    harness.coordinator.set_config(set("g", own(None, Some(7_000))));
    assert_eq!(interval_ms(&mut harness, 9_000, "a", 1, &[0, 1]), 7_000);
    assert_eq!(
        harness.coordinator.next_deadline(),
        Some(54_000),
        "the default session timeout applies again"
    );
    harness.coordinator.set_config(CoordinatorConfig::default());
    assert_eq!(interval_ms(&mut harness, 10_000, "a", 1, &[0, 1]), CALM_MS);
}
