//! The list of group settings and their validation.

use common::limits::GROUP_ID_BYTES_MAX;

use super::*;
use crate::{
    Configs,
    broker_config::{self, UpdateMode},
};

fn configs(pairs: &[(&str, &str)]) -> Configs {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn rejection(group: &[(&str, &str)], cluster: &[(&str, &str)]) -> String {
    validate(&configs(group), &configs(cluster)).unwrap_err().to_string()
}

#[test]
fn defaults_and_limits_are_broker_settings() {
    assert!(SETTINGS.is_sorted_by(|a, b| a.setting.name < b.setting.name));
    for it in SETTINGS {
        let default = configs(&[(it.setting.name, it.setting.default)]);
        assert_eq!(validate(&default, &Configs::new()), Ok(()));
        if let Some(default) = it.default {
            assert_eq!(broker_config::setting(default.name).unwrap().setting.default, it.setting.default);
            assert!(!is_bound(default.name));
        }
        for bound in [it.min, it.max].into_iter().flatten() {
            assert_eq!(broker_config::setting(bound.name()).unwrap().update_mode, UpdateMode::ClusterWide);
            assert!(is_bound(bound.name()));
        }
    }
    assert_eq!(validate_bounds(&Configs::new()), Ok(()));
}

#[test]
fn values_outside_the_limits_are_rejected_with_the_limit() {
    let session = "consumer.session.timeout.ms";
    assert_eq!(validate(&configs(&[(session, " 60000 ")]), &Configs::new()), Ok(()));
    assert_eq!(
        rejection(&[(session, "44999")], &[]),
        "`consumer.session.timeout.ms` is 44999; it must be at least 45000, which is \
         `group.consumer.min.session.timeout.ms`"
    );
    assert_eq!(
        rejection(&[(session, "60001")], &[]),
        "`consumer.session.timeout.ms` is 60001; it must be at most 60000, which is \
         `group.consumer.max.session.timeout.ms`"
    );
    let lower = [("group.consumer.min.session.timeout.ms", "6000")];
    assert_eq!(validate(&configs(&[(session, "6000")]), &configs(&lower)), Ok(()));
    assert_eq!(
        rejection(&[(session, "5000")], &lower),
        "`consumer.session.timeout.ms` is 5000; it must be at least 6000, which is \
         `group.consumer.min.session.timeout.ms`"
    );
}

#[test]
fn sessions_are_longer_than_the_heartbeat_interval() {
    let lower = ("group.consumer.min.session.timeout.ms", "1000");
    let session = ("consumer.session.timeout.ms", "8000");
    let heartbeat = ("consumer.heartbeat.interval.ms", "8000");
    assert_eq!(
        rejection(&[session, heartbeat], &[lower]),
        "`consumer.session.timeout.ms` is 8000; it must be above `consumer.heartbeat.interval.ms`, \
         which is 8000"
    );
    assert_eq!(
        rejection(&[session], &[lower, ("group.consumer.heartbeat.interval.ms", "9000")]),
        "`consumer.session.timeout.ms` is 8000; it must be above `group.consumer.heartbeat.interval.ms`, \
         which is 9000"
    );
    assert_eq!(
        rejection(&[heartbeat], &[("group.consumer.session.timeout.ms", "7000")]),
        "`group.consumer.session.timeout.ms` is 7000; it must be above `consumer.heartbeat.interval.ms`, \
         which is 8000"
    );
}

#[test]
fn consumer_groups_and_share_groups_have_separate_sessions() {
    let share = [("share.session.timeout.ms", "50000")];
    let slow_consumers = [("group.consumer.heartbeat.interval.ms", "90000")];
    assert_eq!(validate(&configs(&share), &configs(&slow_consumers)), Ok(()));
    assert_eq!(
        rejection(&share, &[("group.share.heartbeat.interval.ms", "60000")]),
        "`share.session.timeout.ms` is 50000; it must be above `group.share.heartbeat.interval.ms`, which \
         is 60000"
    );
}

#[test]
fn settings_of_streams_groups_are_bounded() {
    let cases = [
        ("streams.session.timeout.ms", &["45000", "60000"][..], &["44999", "60001"][..]),
        ("streams.heartbeat.interval.ms", &["5000", "15000"], &["4999", "15001"]),
        ("streams.num.standby.replicas", &["0", "2"], &["-1", "3"]),
        ("streams.num.warmup.replicas", &["0", "20"], &["-1", "21"]),
        ("streams.initial.rebalance.delay.ms", &["0", "600000"], &["-1"]),
        ("streams.assignment.interval.ms", &["0", "15000"], &["-1", "15001"]),
        ("streams.task.offset.interval.ms", &["15000", "600000"], &["14999"]),
        ("streams.acceptable.recovery.lag", &["0", "9223372036854775807"], &["-1"]),
        ("streams.rack.aware.assignment.tags", &["", "zone, cluster"], &["zone,,cluster"]),
        ("streams.assignor.name", &["sticky"], &["", "range"]),
    ];
    for (name, valid, invalid) in cases {
        for value in valid {
            assert_eq!(validate(&configs(&[(name, value)]), &Configs::new()), Ok(()));
        }
        for value in invalid {
            assert!(rejection(&[(name, value)], &[]).starts_with(&format!("`{name}` is ")));
        }
    }
    let slow = [("group.streams.heartbeat.interval.ms", "60000")];
    assert!(rejection(&[("streams.session.timeout.ms", "50000")], &slow).contains("must be above"));
}

#[test]
fn unknown_settings_and_malformed_values_are_rejected() {
    assert_eq!(
        rejection(&[("streams.session.timeout", "1")], &[]),
        "unknown group setting `streams.session.timeout`"
    );
    assert_eq!(
        rejection(&[("share.auto.offset.reset", "none")], &[]),
        "`share.auto.offset.reset` is \"none\"; it must be latest, earliest, or a duration such as \
         by_duration:PT1H"
    );
    let long = format!("{}50000", "0".repeat(32));
    for malformed in ["", "soon", "0", "-1", "2147483648", "5s", &long] {
        let error = rejection(&[("consumer.session.timeout.ms", malformed)], &[]);
        assert!(error.ends_with("it must be a whole number of at least 1"), "{error}");
    }
}

#[test]
fn limits_that_leave_no_valid_value_are_rejected() {
    let crossed = [("group.consumer.min.heartbeat.interval.ms", "15001")];
    assert_eq!(
        validate_bounds(&configs(&crossed)).unwrap_err().to_string(),
        "`group.consumer.max.heartbeat.interval.ms` is 15000; it must be at least 15001, which is \
         `group.consumer.min.heartbeat.interval.ms`"
    );
}

#[test]
fn group_ids_have_a_maximum_length() {
    assert_eq!(check_group_id("orders"), Ok(()));
    let longest = "x".repeat(GROUP_ID_BYTES_MAX);
    assert_eq!(check_group_id(&longest), Ok(()));
    assert!(check_group_id("").is_err());
    let error = check_group_id(&format!("{longest}x")).unwrap_err();
    assert_eq!(error.to_string(), "the group id is 1025 bytes long; it must be 1 to 1024 bytes");
}
