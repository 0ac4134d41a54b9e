//! Runs a partition with the smallest and the largest value of each setting. These tests are built
//! with overflow checks, so they panic if a value overflows.

use std::{path::Path, sync::Arc};

use commit_log::disk::sim::SimDisk;
use common::Offset;
use record_batch::BatchBuilder;
use replica::Acks;
use runtime::{StopSignal, clock::unix_ms};
use settings::{
    Configs, ValueKind,
    broker_config::{self, UpdateMode},
    topic_config,
};

use crate::{
    Cleaner,
    partition::Partition,
    testing::{ME, SyncNow as _, partition},
};

/// The maximum number of calls until a partition has no more work.
const ROUNDS_MAX: usize = 100;

fn extremes(kind: ValueKind) -> Vec<String> {
    let numbers = |min: i64, max: i64| vec![min.to_string(), max.to_string()];
    match kind {
        ValueKind::Boolean => vec!["false".to_owned(), "true".to_owned()],
        ValueKind::Int { min, max } => numbers(min.into(), max.into()),
        ValueKind::Long { min, max } => numbers(min, max),
        ValueKind::AlwaysMet { max, .. } => numbers(0, max),
        ValueKind::Double { min, max } => vec![min.to_string(), max.to_string()],
        ValueKind::OneOf(words) => words.iter().map(|word| (*word).to_owned()).collect(),
        ValueKind::ListOf(words) => vec![String::new(), words.join(",")],
        ValueKind::ThrottledReplicas => vec![String::new(), "*".to_owned(), format!("{0}:{0}", i32::MAX)],
        ValueKind::TopicName => vec![String::new(), "x".repeat(249)],
        ValueKind::OffsetReset => vec!["latest".to_owned(), "by_duration:P36500D".to_owned()],
        ValueKind::Fixed { value, .. } => vec![value.to_owned()],
        ValueKind::Names | ValueKind::Text => vec![String::new()],
    }
}

/// Runs every operation of a partition. Settings may refuse records, but nothing else may fail.
fn use_partition(topic: &Configs, started: &[&str]) {
    let partition: Arc<Partition> = partition(&SimDisk::new(), topic, started, &[ME], &[ME]);
    let until_done = |work: &dyn Fn() -> bool| (0..ROUNDS_MAX).any(|_| !work());
    for number in 0..4 {
        let time = i64::try_from(unix_ms()).unwrap() + number;
        let batch = BatchBuilder::default().record(time, Some(b"key"), Some(&[7; 300])).build(Offset(0));
        let _may_be_refused = partition.produce(batch.unwrap().into(), Acks::Leader);
        assert!(until_done(&|| partition.flush()), "flushes never end");
        assert!(until_done(&|| partition.checkpoint()), "checkpoints never end");
    }
    partition.run_periodic(usize::MAX);
    assert!(until_done(&|| Cleaner::default().apply_retention(&partition,)), "retention never ends");
    Cleaner::default().compact(&partition, Some(Offset(i64::MAX)), &StopSignal::never());
    partition.run_periodic(0);
    assert_eq!(partition.storage_error(), None);
    partition.close().unwrap();
    partition.open(Path::new("orders-0"), Default::default());
    assert!(partition.high_watermark().is_some(), "the log opens again");
}

#[test]
fn topics_work_with_extreme_settings() {
    for setting in topic_config::SETTINGS {
        for value in extremes(setting.kind) {
            // Compacted topics cannot use tiered storage.
            let is_tiered = setting.name == "remote.storage.enable" && value == "true";
            for policy in ["delete", "compact"].into_iter().filter(|policy| !is_tiered || *policy == "delete")
            {
                let mut configs: Configs = [("cleanup.policy".into(), policy.into())].into();
                configs.insert(setting.name.into(), value.clone());
                assert_eq!(topic_config::validate(&configs), Ok(()));
                println!("{} = {value:?}, {policy}", setting.name);
                use_partition(&configs, &[]);
            }
        }
    }
}

#[test]
fn brokers_work_with_extreme_settings() {
    let is_set_at_start = |mode| matches!(mode, UpdateMode::ReadOnly | UpdateMode::PerBroker);
    for known in broker_config::settings().iter().filter(|it| is_set_at_start(it.update_mode)) {
        for value in extremes(known.setting.kind) {
            let text = format!("{}={value}", known.setting.name);
            println!("{text}");
            use_partition(&Configs::new(), &[&text]);
        }
    }
}
