//! The list of topic settings, their validation and their typed values.

use common::{BrokerId, PartitionId, Topic, TopicName};

use super::{validation::validate_one, *};
use crate::{Configs, ValueKind};

fn configs(pairs: &[(&str, &str)]) -> Configs {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

#[test]
fn settings_are_sorted_and_their_defaults_are_valid() {
    assert!(SETTINGS.is_sorted_by(|a, b| a.name < b.name));
    for entry in SETTINGS {
        assert_eq!(setting(entry.name), Some(entry));
        assert_eq!(validate_one(entry.name, entry.default), Ok(()), "{}", entry.name);
        assert!(entry.doc.ends_with('.'), "{}", entry.name);
    }
}

/// Tools that copy a topic often set all values that Kafka describes.
#[test]
fn every_default_of_a_kafka_4_4_topic_is_accepted() {
    let defaults = "
        cleanup.policy=delete compression.gzip.level=-1 compression.lz4.level=9
        compression.type=producer compression.zstd.level=3 delete.retention.ms=86400000
        errors.deadletterqueue.group.enable=false file.delete.delay.ms=60000
        flush.messages=9223372036854775807 flush.ms=9223372036854775807
        follower.replication.throttled.replicas= index.interval.bytes=4096
        leader.replication.throttled.replicas= local.retention.bytes=-2 local.retention.ms=-2
        max.compaction.lag.ms=9223372036854775807 max.decompressed.message.bytes=2147483639
        max.message.bytes=1048588 message.timestamp.after.max.ms=3600000
        message.timestamp.before.max.ms=9223372036854775807 message.timestamp.type=CreateTime
        min.cleanable.dirty.ratio=0.5 min.compaction.lag.ms=0 min.insync.replicas=1
        preallocate=false remote.copy.lag.bytes=-1 remote.copy.lag.ms=0
        remote.log.copy.disable=false remote.log.delete.on.disable=false
        remote.storage.enable=false retention.bytes=-1 retention.ms=604800000
        segment.bytes=1073741824 segment.index.bytes=10485760 segment.jitter.ms=0
        segment.ms=604800000 unclean.leader.election.enable=false";
    let defaults: Vec<_> = defaults.split_whitespace().map(|it| it.split_once('=').unwrap()).collect();
    assert_eq!(defaults.len(), 37);
    assert_eq!(validate(&configs(&defaults)), Ok(()));
    assert_eq!(TopicConfig::new(&configs(&defaults)).max_decompressed_message_bytes, None);
}

#[test]
fn values_outside_the_bounds_are_rejected() {
    let cases = [
        ("retention.ms", "-1", true),
        ("retention.ms", "-2", false),
        ("retention.ms", " 1000 ", true),
        ("retention.ms", "1e3", false),
        ("retention.ms", "9223372036854775807", true),
        ("retention.ms", "9223372036854775808", false),
        ("segment.bytes", "13", false),
        ("segment.bytes", "14", true),
        ("segment.bytes", "2147483648", false),
        ("cleanup.policy", "compact,delete", true),
        ("cleanup.policy", "compact, delete", true),
        ("cleanup.policy", "compact,", false),
        ("cleanup.policy", "compact,,delete", false),
        ("cleanup.policy", "", true),
        ("cleanup.policy", " ", true),
        ("compression.type", "zstd", true),
        ("compression.type", "ZSTD", false),
        ("min.cleanable.dirty.ratio", "1", true),
        ("min.cleanable.dirty.ratio", "1.01", false),
        ("min.cleanable.dirty.ratio", "NaN", false),
        ("preallocate", "false", true),
        ("preallocate", "true", false),
        ("unclean.leader.election.enable", "TRUE", true),
        ("unclean.leader.election.enable", "yes", false),
        ("compression.gzip.level", "0", false),
        ("compression.gzip.level", "9", true),
        ("leader.replication.throttled.replicas", "0:101,1:102", true),
        ("leader.replication.throttled.replicas", "*", true),
        ("leader.replication.throttled.replicas", "0:-1", false),
        ("unclean.leader.election.enable", "true", true),
        ("remote.storage.enable", "true", true),
        ("remote.storage.enable", "on", false),
        ("local.retention.ms", "-2", true),
        ("local.retention.ms", "-3", false),
    ];
    for (name, value, valid) in cases {
        assert_eq!(validate_one(name, value).is_ok(), valid, "{name}={value:?}");
    }
}

#[test]
fn messages_name_the_setting_the_value_and_the_bound() {
    let message = |name: &str, value: &str| validate_one(name, value).unwrap_err().to_string();
    assert_eq!(
        message("retention.ms", "-7"),
        "`retention.ms` is \"-7\"; it must be a whole number of at least -1"
    );
    assert_eq!(
        message("compression.zstd.level", "23"),
        "`compression.zstd.level` is \"23\"; it must be a whole number from -131072 to 22"
    );
    assert_eq!(
        message("preallocate", "true"),
        "`preallocate` is \"true\"; it must be `false`, because files grow as records are appended"
    );
    assert_eq!(validate_one("index.interval.bytes", "8192"), Ok(()));
    assert_eq!(
        message("index.interval.bytes", "-1"),
        "`index.interval.bytes` is \"-1\"; it must be a whole number from 0 to 2147483647, because every batch \
         has an index entry"
    );
    assert_eq!(message("retention", "1"), "unknown topic setting `retention`");
    assert!(message("retention.ms", &"9".repeat(5_000)).contains("5000 bytes long; the maximum is 4096"));
    assert!(message(&"x".repeat(5_000), "").len() < 200);
}

#[test]
fn settings_that_contradict_each_other_are_rejected() {
    let both = |min, max| configs(&[("min.compaction.lag.ms", min), ("max.compaction.lag.ms", max)]);
    assert_eq!(validate(&both("5", "5")), Ok(()));
    assert_eq!(
        validate(&both("6", "5")).unwrap_err().to_string(),
        "`min.compaction.lag.ms` is 6; it must not exceed `max.compaction.lag.ms`, which is 5"
    );
}

#[test]
fn settings_of_tiered_storage_follow_the_rules_of_kafka() {
    let enabled = ("remote.storage.enable", "true");
    let frozen = ("remote.log.copy.disable", "true");
    let cases: &[(&[(&str, &str)], bool)] = &[
        (&[enabled, ("local.retention.ms", "1000")], true),
        (&[enabled, ("cleanup.policy", "compact")], false),
        (&[enabled, ("cleanup.policy", "compact,delete")], false),
        (&[("local.retention.ms", "5"), ("retention.ms", "5")], true),
        (&[("local.retention.ms", "6"), ("retention.ms", "5")], false),
        (&[("local.retention.ms", "-1"), ("retention.ms", "5")], false),
        (&[("local.retention.ms", "6"), ("retention.ms", "-1")], true),
        (&[("local.retention.bytes", "6"), ("retention.bytes", "5")], false),
        (&[enabled, frozen], true),
        (&[enabled, frozen, ("local.retention.ms", "5"), ("retention.ms", "5")], true),
        (&[enabled, frozen, ("local.retention.ms", "5"), ("retention.ms", "7")], false),
        // The same as the defaults of `retention.ms` and `retention.bytes`.
        (&[enabled, frozen, ("local.retention.ms", "604800000"), ("local.retention.bytes", "-1")], true),
        (&[enabled, frozen, ("local.retention.ms", "604800001")], false),
    ];
    for (pairs, valid) in cases {
        assert_eq!(validate(&configs(pairs)).is_ok(), *valid, "{pairs:?}");
    }
    let disabled = ("remote.storage.enable", "false");
    let change = |after: &[(&str, &str)]| validate_change(&configs(&[enabled]), &configs(after));
    assert!(change(&[]).is_err() && change(&[disabled]).is_err());
    assert_eq!(change(&[disabled, ("remote.log.delete.on.disable", "true")]), Ok(()));
    assert_eq!(change(&[enabled, frozen]), Ok(()));
}

#[test]
fn local_retention_is_at_most_the_total_one() {
    let config = |pairs: &[(&str, &str)]| {
        let config = TopicConfig::new(&configs(pairs));
        (config.local_retention_ms, config.local_retention_bytes)
    };
    assert_eq!(config(&[]), (Some(604_800_000), None));
    assert_eq!(config(&[("local.retention.ms", "5"), ("local.retention.bytes", "6")]), (Some(5), Some(6)));
    assert_eq!(config(&[("local.retention.ms", "999999999999")]), (Some(604_800_000), None));
    assert_eq!(config(&[("retention.ms", "-1"), ("retention.bytes", "7")]), (None, Some(7)));
}

#[test]
fn internal_topics_are_never_tiered() {
    let topic = |name: &str| Topic {
        topic_name: TopicName::new(name).unwrap(),
        topic_id: "00000000-0000-0000-0000-000000000001".parse().unwrap(),
        replication_factor: 1,
        configs: Configs::new(),
        partitions: Vec::new(),
    };
    let defaults = configs(&[("remote.storage.enable", "true")]);
    let is_tiered = |name: &str| TopicConfig::of(&topic(name), &defaults).remote_storage_enable;
    assert!(is_tiered("orders") && !is_tiered("__consumer_offsets"));
}

#[test]
fn the_total_length_of_all_values_is_limited() {
    let value = vec!["1:1"; 1_024].join(",");
    let pairs = [
        ("follower.replication.throttled.replicas", value.as_str()),
        ("leader.replication.throttled.replicas", &value),
    ];
    assert_eq!(validate(&configs(&pairs)), Ok(()));
    let blank = format!("{}1", " ".repeat(4_000));
    let many: Configs = ["flush.messages", "flush.ms", "retention.ms", "segment.ms", "retention.bytes"]
        .map(|name| (name.to_owned(), blank.clone()))
        .into();
    assert!(matches!(validate(&many), Err(InvalidTopicConfig::TooLong { .. })));
}

#[test]
fn defaults_have_typed_values() {
    let config = TopicConfig::default();
    assert_eq!(config.cleanup_policy, CleanupPolicy { delete: true, compact: false });
    assert_eq!(config.compression, Compression::Producer);
    assert_eq!((config.retention_bytes, config.retention_ms), (None, Some(604_800_000)));
    assert_eq!((config.segment_bytes, config.segment_ms), (1 << 30, 604_800_000));
    assert_eq!((config.flush_messages, config.flush_ms), (i64::MAX, i64::MAX));
    assert_eq!((config.max_message_bytes, config.min_cleanable_dirty_ratio), (1_048_588, 0.5));
    assert!(!config.leader_throttled_replicas.contains(PartitionId(0), BrokerId(1)));
    assert!(!config.unclean_leader_election_enable);
}

/// No setting is accepted and ignored: a value other than the default changes the configuration.
#[test]
fn every_setting_has_an_effect_or_is_fixed() {
    let other = |entry: &Setting| match entry.kind {
        ValueKind::Boolean => (entry.default != "true").to_string(),
        ValueKind::Int { min, .. } => (min.max(1) + 1).to_string(),
        ValueKind::Long { min, .. } => (min.max(1) + 1).to_string(),
        ValueKind::Double { .. } => "0.25".to_owned(),
        ValueKind::OneOf(words) => words[1].to_owned(),
        ValueKind::Fixed { .. } | ValueKind::AlwaysMet { .. } => unreachable!("they have no effect"),
        ValueKind::ListOf(words) => words.join(","),
        ValueKind::ThrottledReplicas => "0:1".to_owned(),
        ValueKind::TopicName => "orders".to_owned(),
        ValueKind::OffsetReset => "earliest".to_owned(),
        ValueKind::Names | ValueKind::Text => "text".to_owned(),
    };
    for entry in SETTINGS.iter().filter(|entry| !entry.is_fixed()) {
        let mut set = configs(&[(entry.name, &other(entry))]);
        if let Some(codec) = entry.name.strip_prefix("compression.").and_then(|it| it.strip_suffix(".level"))
        {
            set.insert("compression.type".to_owned(), codec.to_owned());
        }
        assert_eq!(validate(&set), Ok(()), "{}", entry.name);
        let with = TopicConfig::new(&set);
        set.remove(entry.name);
        assert_ne!(with, TopicConfig::new(&set), "{}", entry.name);
    }
}

#[test]
fn the_default_min_insync_replicas_is_limited_to_the_number_of_replicas() {
    let unset = TopicConfig::default();
    assert_eq!([1, 2, 3].map(|replicas| unset.min_insync_replicas(replicas)), [1, 2, 2]);
    let three = TopicConfig::new(&configs(&[("min.insync.replicas", " 3 ")]));
    assert_eq!([1, 3, 5].map(|replicas| three.min_insync_replicas(replicas)), [3, 3, 3]);
}

#[test]
fn every_accepted_notation_is_parsed() {
    let config = TopicConfig::new(&configs(&[
        ("cleanup.policy", "compact, delete"),
        ("compression.type", "zstd"),
        ("compression.zstd.level", "-7"),
        ("follower.replication.throttled.replicas", "*"),
        ("leader.replication.throttled.replicas", "0:101, 1:102"),
        ("unclean.leader.election.enable", "TRUE"),
        ("retention.bytes", "-1"),
        ("retention.ms", "-1"),
    ]));
    assert_eq!(config.cleanup_policy, CleanupPolicy { delete: true, compact: true });
    assert_eq!(config.compression, Compression::Zstd { level: -7 });
    assert!(config.unclean_leader_election_enable);
    assert_eq!((config.retention_bytes, config.retention_ms), (None, None));
    assert!(config.follower_throttled_replicas.contains(PartitionId(9), BrokerId(9)));
    let listed = [(0, 101), (1, 102), (1, 101)];
    let listed = listed.map(|(p, b)| config.leader_throttled_replicas.contains(PartitionId(p), BrokerId(b)));
    assert_eq!(listed, [true, true, false]);
}

/// The dead letters of large records contained only their headers.
#[test]
fn topics_for_dead_letters_accept_the_largest_batches() {
    let max_bytes = |settings: serde_json::Value| {
        let topic = serde_json::json!({
            "topicName": "dlq.mailer", "topicId": "00000000-0000-0000-0000-000000000000",
            "replicationFactor": 1, "configs": settings, "partitions": [],
        });
        let topic: Topic = serde_json::from_value(topic).unwrap();
        TopicConfig::of(&topic, &configs(&[("max.message.bytes", "2000")])).max_message_bytes
    };
    let accepts = "errors.deadletterqueue.group.enable";
    assert_eq!(max_bytes(serde_json::json!({})), 2_000);
    assert_eq!(max_bytes(serde_json::json!({accepts: "true"})), 100 << 20);
    assert_eq!(max_bytes(serde_json::json!({"max.message.bytes": "190000000"})), 100 << 20);
    assert_eq!(max_bytes(serde_json::json!({accepts: "true", "max.message.bytes": "100"})), 100);
}

#[test]
fn topics_for_dead_letters_convert_no_batches() {
    let topic = serde_json::json!({
        "topicName": "dlq.mailer", "topicId": "00000000-0000-0000-0000-000000000000",
        "replicationFactor": 1, "configs": {ACCEPTS_DEAD_LETTERS: "true"}, "partitions": [],
    });
    let topic: Topic = serde_json::from_value(topic).unwrap();
    let config = TopicConfig::of(&topic, &configs(&[("compression.type", "zstd")]));
    assert_eq!(config.compression, Compression::Producer);
}

#[test]
fn only_true_makes_a_topic_read_only() {
    assert!(is_read_only(&configs(&[(READ_ONLY, " TRUE ")])));
    assert!(!is_read_only(&configs(&[(READ_ONLY, "false")])) && !is_read_only(&Configs::new()));
}
