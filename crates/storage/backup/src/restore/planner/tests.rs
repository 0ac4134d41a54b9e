//! Tests of the restore plan.

use common::{Offset, PartitionId};
use metadata_client::topic_origin::TopicOrigin;
use settings::Configs;
use uuid::Uuid;

use super::*;
use crate::{
    manifest::{ObjectRef, PartitionBackup, StoredFile},
    restore::marks::RestoreMark,
};

fn manifest() -> Manifest {
    let partition = PartitionBackup {
        partition: PartitionId(0),
        start: Offset(0),
        end: Offset(5),
        copied_since_ms: 0,
        objects: Vec::new(),
        missing: Vec::new(),
    };
    let topic = |name: &str| TopicBackup {
        name: name.to_owned(),
        id: Uuid::nil(),
        replication_factor: 3,
        configs: [("retention.ms", "5"), ("made.up", "1")].map(|(a, b)| (a.into(), b.into())).into(),
        partitions: vec![partition.clone()],
    };
    let groups = StoredFile { name: String::new(), bytes: 0, crc32c: 0, encrypted: false };
    Manifest {
        format: 1,
        id: "1".to_owned(),
        created_ms: 1,
        cluster_id: None,
        partial: false,
        has_whole_transactions: true,
        missing_groups: None,
        metadata: None,
        retention_defaults: BTreeMap::new(),
        broker_defaults: BTreeMap::new(),
        groups,
        keys: None,
        topics: vec![topic("a"), topic("b")],
    }
}

fn existing(name: &str, read_only: bool) -> TopicInfo {
    TopicInfo {
        topic_name: common::TopicName::new(name).unwrap(),
        topic_id: common::TopicId(Uuid::nil()),
        num_partitions: 1,
        replication_factor: 1,
        configs: [(topic_config::READ_ONLY.to_owned(), read_only.to_string())].into(),
        partitions: Vec::new(),
    }
}

/// Marks topic `a`. Existing topics have the id 0.
fn owners(backup: &str, original_name: &str, id: u128) -> TopicOwners {
    let topic_id = Some(common::TopicId(Uuid::from_u128(id)));
    let mark = RestoreMark {
        backup: backup.to_owned(),
        original_name: original_name.to_owned(),
        topic_id,
        is_complete: false,
    };
    TopicOwners { marks: [("a".to_owned(), mark)].into(), ..TopicOwners::default() }
}

#[test]
fn only_the_topics_of_the_same_restoration_are_resumed() {
    let options = RestoreOptions { resume: true, ..RestoreOptions::default() };
    let plan = |owners: &TopicOwners| {
        RestorePlan::of(&[], &manifest(), &options, &[existing("a", true)], owners, 2).unwrap()
    };
    let mirrored = TopicOwners { mirrored: ["a".to_owned()].into(), ..owners("1", "a", 0) };
    for foreign in [TopicOwners::default(), owners("1", "a", 7), mirrored] {
        let plan = plan(&foreign);
        let topics: Vec<_> = plan.topics.iter().map(|it| &*it.name).collect();
        assert_eq!(topics, ["b"], "{foreign:?}");
        assert!(plan.warnings.iter().any(|warning| warning.contains("topic `a` exists")), "{plan:?}");
    }
    for other in [owners("2", "a", 0), owners("1", "b", 0)] {
        assert_eq!(plan(&other).conflicts.len(), 1, "{other:?}");
    }
}

#[test]
fn only_a_topic_from_the_same_backup_counts_as_restored() {
    let mut manifest = manifest();
    manifest.topics[0].id = Uuid::from_u128(5);
    manifest.topics[0].partitions[0].objects.push(ObjectRef {
        name: String::new(),
        bytes: 1,
        first_offset: Offset(0),
        end_offset: Offset(5),
        leader_epoch: common::LeaderEpoch(0),
        footer_crc32c: None,
    });
    let restored = |backup: &str, id| {
        let origin = TopicOrigin {
            ends: Vec::new(),
            backup: backup.to_owned(),
            original_id: Uuid::from_u128(id),
            topic_id: Uuid::nil(),
        };
        TopicOwners { origins: [(Uuid::nil(), origin)].into(), ..TopicOwners::default() }
    };
    for (owners, read_only, skipped, conflicts) in [
        (restored("1", 5), false, None, 0),
        (restored("2", 5), false, None, 1),
        (restored("1", 6), false, None, 1),
        (owners("1", "a", 0), false, None, 1),
        (TopicOwners::default(), true, None, 1),
        (TopicOwners::default(), true, Some("a"), 0),
        (restored("1", 5), false, Some("b"), 1),
    ] {
        let skipped_topics = skipped.into_iter().map(str::to_owned).collect();
        let options = RestoreOptions { resume: true, skipped_topics, ..RestoreOptions::default() };
        let plan =
            RestorePlan::of(&[], &manifest, &options, &[existing("a", read_only)], &owners, 2).unwrap();
        assert_eq!(plan.conflicts.len(), conflicts, "{owners:?}, {skipped:?}");
    }
}

#[test]
fn existing_topics_are_conflicts_unless_a_restoration_was_interrupted() {
    let mut options = RestoreOptions::default();
    let plan = |options: &RestoreOptions, read_only| {
        RestorePlan::of(&[], &manifest(), options, &[existing("a", read_only)], &owners("1", "a", 0), 2)
            .unwrap()
    };
    let advice = "use --as NAME with --topic to restore a copy, or --resume to continue a restore";
    assert_eq!(plan(&options, true).conflicts, [format!("topic `a` exists; {advice}")]);
    let renamed = RestoreOptions {
        topics: vec!["b".to_owned()],
        new_name: Some("a".to_owned()),
        ..RestoreOptions::default()
    };
    assert!(plan(&renamed, false).conflicts[0].contains("an unused name"));
    options.resume = true;
    let finished = plan(&options, false);
    assert!(finished.conflicts.is_empty());
    let topics: Vec<_> = finished.topics.iter().map(|it| (&*it.name, it.exists)).collect();
    assert_eq!(topics, [("b", false)], "the original topic is complete");
    let resumed = plan(&options, true);
    assert!(resumed.conflicts.is_empty());
    let topics: Vec<_> = resumed.topics.iter().map(|it| (&*it.name, it.exists)).collect();
    assert_eq!(topics, [("a", true), ("b", false)]);
}

#[test]
fn topics_keep_the_retention_that_they_inherited() {
    let defaults = |value: &str| -> BTreeMap<String, String> {
        ["retention.bytes", "retention.ms"].map(|name| (name.to_owned(), value.to_owned())).into()
    };
    let manifest = Manifest { retention_defaults: defaults("500"), ..manifest() };
    for (current, restores_settings, expected) in [
        (BTreeMap::new(), false, Some("500")),
        (BTreeMap::new(), true, None),
        (defaults("500"), false, None),
        (defaults("100"), true, Some("500")),
    ] {
        let options = RestoreOptions::default();
        let owners = TopicOwners::default();
        let mut plan = RestorePlan::of(&[], &manifest, &options, &[], &owners, 2).unwrap();
        let brokers = BrokerDefaults::started_with([BTreeMap::new()]);
        plan.keep_retention(&manifest, brokers, current.clone(), restores_settings);
        let value = |name: &str| plan.topics.first().unwrap().configs.get(name).map(String::as_str);
        assert_eq!(value("retention.bytes"), expected, "{current:?}, {restores_settings}");
        assert_eq!(value("retention.ms"), Some("5"), "the topic has its own value");
    }
}

#[test]
fn a_topic_can_get_another_name() {
    let mut options = RestoreOptions { new_name: Some("c".to_owned()), ..RestoreOptions::default() };
    let none = TopicOwners::default();
    assert!(
        RestorePlan::of(&[], &manifest(), &options, &[], &none, 2).is_err(),
        "two topics cannot have one name"
    );
    options.topics = vec!["a".to_owned()];
    let plan = RestorePlan::of(&[], &manifest(), &options, &[existing("a", false)], &none, 2).unwrap();
    let topic = plan.topics.first().unwrap();
    assert_eq!((&*topic.original_name, &*topic.name, topic.replication_factor), ("a", "c", 2));
    assert_eq!(topic.configs.len(), 1);
    assert_eq!(plan.warnings, ["topic `a`: setting `made.up=1` is not supported"]);
    options.topics = vec!["none".to_owned()];
    assert!(RestorePlan::of(&[], &manifest(), &options, &[], &none, 2).is_err());
}

#[test]
fn a_mistyped_override_is_refused_before_anything_changes() {
    let configs = [("retension.ms".to_owned(), "-1".to_owned())].into();
    let options = RestoreOptions { configs, ..RestoreOptions::default() };
    let error = RestorePlan::of(&[], &manifest(), &options, &[], &TopicOwners::default(), 2).unwrap_err();
    assert!(error.to_string().contains("retension.ms"), "{error}");
}

#[test]
fn a_topic_cannot_get_an_internal_name() {
    for name in common::topic_name::INTERNAL_TOPICS {
        let topics = vec!["a".to_owned()];
        let new_name = Some(name.to_owned());
        let options = RestoreOptions { topics, new_name, ..RestoreOptions::default() };
        let error = RestorePlan::of(&[], &manifest(), &options, &[], &TopicOwners::default(), 2).unwrap_err();
        assert!(error.to_string().contains("is an internal topic"), "{error}");
    }
}

#[test]
fn an_override_must_not_remove_records_of_a_protected_topic() {
    let mut manifest = manifest();
    manifest.topics[0].configs.insert("deletion.protection".to_owned(), "true".to_owned());
    for (retention_ms, conflicts) in [("4", 1), ("6", 0), ("-1", 0)] {
        let configs = [("retention.ms".to_owned(), retention_ms.to_owned())].into();
        let options = RestoreOptions { configs, ..RestoreOptions::default() };
        let plan = RestorePlan::of(&[], &manifest, &options, &[], &TopicOwners::default(), 2).unwrap();
        assert_eq!(plan.conflicts.len(), conflicts, "{retention_ms}");
    }
}

#[test]
fn topics_that_exceed_the_memory_of_a_broker_are_a_conflict() {
    let options = RestoreOptions::default();
    let plan = RestorePlan::of(&[], &manifest(), &options, &[], &TopicOwners::default(), 2).unwrap();
    let conflicts = |memory_bytes: usize, planned: &[PlannedTopic]| {
        let capacity = common::BrokerCapacity { memory_bytes, replica_bytes: 100, user_replicas: 0 };
        let brokers = [(common::BrokerId(1), Some(capacity), 5), (common::BrokerId(2), None, 0)];
        fit::memory_conflicts(&brokers, &[existing("c", false)], &[], planned)
    };
    let needed = 3 * metadata_core::state::topic_image_bytes(1, &Configs::new()) + (5 + 2) * 100;
    assert!(conflicts(needed, &plan.topics).is_empty());
    assert!(conflicts(needed - 1, &plan.topics)[0].contains(&format!("at least {needed},")));
    assert!(conflicts(0, &[]).is_empty(), "a restore that creates no topic needs no room");
}

#[test]
fn a_foreign_read_only_topic_does_not_count_as_restored() {
    let topic = existing("a", true);
    let original_id = Uuid::from_u128(5);
    assert!(owners("1", "a", 0).has_records_of(&topic, original_id));
    for foreign in [TopicOwners::default(), owners("1", "a", 7)] {
        assert!(!foreign.has_records_of(&topic, original_id), "{foreign:?}");
    }
}

#[test]
fn the_role_of_a_state_topic_decides_how_it_is_restored() {
    let names = |role, options: &RestoreOptions| {
        let state = [StateTopic { name: "a", contents: "things", role }];
        let plan = RestorePlan::of(&state, &manifest(), options, &[], &TopicOwners::default(), 2)?;
        Ok::<Vec<_>, BackupError>(plan.topics.into_iter().map(|topic| topic.name).collect())
    };
    assert_eq!(names(TopicRole::Positions, &RestoreOptions::default()).unwrap(), ["b", "a"]);
    assert_eq!(names(TopicRole::Definitions, &RestoreOptions::default()).unwrap(), ["b"]);
    let only = RestoreOptions { topics: vec!["a".to_owned()], ..RestoreOptions::default() };
    assert!(names(TopicRole::Positions, &only).unwrap_err().to_string().starts_with("things cannot"));
}
