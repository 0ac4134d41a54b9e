//! The part of a run with consumer groups on the workload topic.

use std::collections::BTreeMap;

use common::Offset;
use drill::{DEADLINE, DrillError, DrillRun, kafka_addresses, progress, topics::log_ends};
use futures_util::future::join_all;
use kafka_client::TopicPartition;

use crate::groups::{
    group::{Group, GroupKind},
    member::SharedHistory,
    rest_group::RestGroup,
};

/// Starts a group of each kind with this number of members, and waits until all are stable.
pub(crate) async fn start_groups(
    run: &mut DrillRun<'_>,
    kinds: &[GroupKind],
    members: usize,
    random: &mut fastrand::Rng,
) -> Result<Vec<Group>, DrillError> {
    let bootstrap = kafka_addresses(&run.observer).await?;
    let topic = run.record_topic().await?.topic_name.to_string();
    let partitions = run.record_partitions();
    let new = |kind: &GroupKind| Group::new(*kind, bootstrap.clone(), &topic, partitions.clone());
    let mut groups: Vec<Group> = kinds.iter().map(new).collect();
    for group in &mut groups {
        for _ in 0..members {
            group.add_member(random);
        }
        group.record_disruption();
    }
    wait_until_groups_are_stable(run, &groups).await;
    Ok(groups)
}

/// Starts a group that reads over REST, through the brokers with these base URLs.
pub(crate) async fn start_rest_group(
    run: &DrillRun<'_>,
    brokers: &[String],
) -> Result<RestGroup, DrillError> {
    let bootstrap = kafka_addresses(&run.observer).await?;
    let topic = run.record_topic().await?.topic_name.to_string();
    Ok(RestGroup::start(bootstrap, brokers, &topic, run.record_partitions()))
}

/// Waits until all groups are stable, and checks that each one becomes stable.
pub(crate) async fn wait_until_groups_are_stable(run: &mut DrillRun<'_>, groups: &[Group]) {
    let waits = join_all(groups.iter().map(Group::wait_until_stable)).await;
    for (group, result) in groups.iter().zip(waits) {
        if let Ok(duration) = &result {
            let timing = match group.kind {
                GroupKind::Eager => "eager group stable after",
                GroupKind::Cooperative => "cooperative group stable after",
                GroupKind::Consumer => "consumer group stable after",
                GroupKind::Mixed => "mixed group stable after",
            };
            run.add_timing(timing, *duration);
        }
        run.check("every group becomes stable, with all running members", result.is_ok(), || {
            format!("{}: {}", group.kind.name(), result.err().unwrap_or_default())
        });
    }
}

/// Waits until the group has consumed all records, then checks its history.
pub(crate) async fn check_group(run: &mut DrillRun<'_>, group: &Group) -> Result<(), DrillError> {
    let ends = log_ends(&group.connect(), &group.topic, &group.partitions).await?;
    check_consumption(run, group.kind.name(), &group.history, &ends).await;
    Ok(())
}

/// Like [`check_group`], for a group that is read over REST. Its readers
/// must not have received a non-retriable error.
pub(crate) async fn check_rest_group(run: &mut DrillRun<'_>, group: &RestGroup) -> Result<(), DrillError> {
    let ends = log_ends(&group.connect(), &group.topic, &group.partitions).await?;
    check_consumption(run, "REST", &group.history, &ends).await;
    let errors = group.errors();
    run.check("REST readers can retry after every error", errors.is_empty(), || errors.join("\n"));
    Ok(())
}

async fn check_consumption(
    run: &mut DrillRun<'_>,
    name: &str,
    history: &SharedHistory,
    ends: &BTreeMap<TopicPartition, Offset>,
) {
    let consumed = history.wait_until_consumed(ends, DEADLINE).await;
    run.check("every record is consumed by each group", consumed.is_ok(), || {
        format!("{name}: {}", consumed.err().unwrap_or_default())
    });
    let history = history.lock();
    progress!("{name}: {} records consumed", history.records);
    for (check, violations) in history.violations() {
        run.observations.check(check, violations.is_empty(), || {
            let examples: Vec<String> =
                violations.iter().take(5).map(|violation| format!("{name}: {violation}")).collect();
            format!("{} times; {}", violations.len(), examples.join("; "))
        });
    }
}
