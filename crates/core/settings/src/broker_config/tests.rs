//! The list of broker settings, their validation and the defaults of topics.

use super::*;
use crate::ValueKind;

fn configs(pairs: &[(&str, &str)]) -> Configs {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[test]
fn settings_are_sorted_and_their_defaults_are_valid() {
    assert!(settings().is_sorted_by(|a, b| a.setting.name < b.setting.name));
    for it in settings() {
        assert_eq!(setting(it.setting.name), Some(it));
        assert_eq!(validate_one(it.setting.name, it.setting.default), Ok(it));
    }
    assert_eq!(settings().len(), declarations::BROKER_ONLY.len() + topic_config::TOPIC_DEFAULTS.len());
}

/// Settings that describe the purpose of a single topic.
const WITHOUT_DEFAULT: [&str; 10] = [
    "confluent.key.schema.validation",
    "confluent.key.subject.name.strategy",
    "confluent.value.schema.validation",
    "confluent.value.subject.name.strategy",
    "deletion.protection",
    "errors.deadletterqueue.group.enable",
    "read.only",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "schema.validation.mode",
];

/// An operator can set a default for everything else that a topic can set.
#[test]
fn every_topic_setting_with_an_effect_has_a_default_among_the_broker_settings() {
    for topic in topic_config::SETTINGS.iter().filter(|it| !it.is_fixed()) {
        let is_own =
            matches!(topic.kind, ValueKind::ThrottledReplicas) || WITHOUT_DEFAULT.contains(&topic.name);
        assert_eq!(for_topic_setting(topic.name).is_some(), !is_own, "{}", topic.name);
    }
}

#[test]
fn invalid_changes_are_rejected_with_the_reason() {
    let message = |name: &str, value: &str, single_broker| {
        validate(&configs(&[(name, value)]), single_broker).unwrap_err().to_string()
    };
    assert_eq!(
        message("num.flush.threads", "9", false),
        "`num.flush.threads` is read-only while the broker is running; set it at startup with `--set \
         num.flush.threads=...`"
    );
    assert_eq!(
        message("min.insync.replicas", "1", true),
        "`min.insync.replicas` must be the same on all brokers; set it for the cluster, not for one broker"
    );
    assert_eq!(
        message("log.retention.ms", "soon", true),
        "`log.retention.ms` is \"soon\"; it must be a whole number of at least -1"
    );
    assert_eq!(message("log.retention", "1", true), "unknown broker setting `log.retention`");
    assert_eq!(
        message("node.id", "1", true),
        "`node.id` is read-only; it is derived from `services.json` and the broker's flags"
    );
    assert_eq!(validate(&configs(&[("min.insync.replicas", "1")]), false), Ok(()));
    assert_eq!(validate(&configs(&[("log.retention.ms", "1")]), true), Ok(()));
}

#[test]
fn only_all_directories_of_one_broker_can_be_cordoned() {
    let check = |value: &str, single_broker| {
        validate(&configs(&[("cordoned.log.dirs", value)]), single_broker).map_err(|error| error.to_string())
    };
    assert_eq!((check("*", true), check("", true)), (Ok(()), Ok(())));
    assert_eq!(
        check("/data/1", true).unwrap_err(),
        "`cordoned.log.dirs` is \"/data/1\"; it must be `*` or empty"
    );
    assert!(check("*", false).unwrap_err().contains("only be set for one registered broker"));
}

#[test]
fn topics_inherit_the_most_specific_value() {
    let broker = configs(&[("log.retention.ms", "1"), ("max.connections", "5")]);
    let cluster = configs(&[("log.retention.ms", "2"), ("log.segment.bytes", "100")]);
    assert_eq!(
        topic_defaults(&[&broker, &cluster]),
        configs(&[("retention.ms", "1"), ("segment.bytes", "100")])
    );
}
