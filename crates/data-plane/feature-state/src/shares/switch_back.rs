//! Checks that a switch back leaves no dead letters here, and repeats no finished records.

use std::collections::BTreeMap;

use kafka_client::{OffsetSpec, cluster::Metadata};
use mirror::{
    MirrorError,
    check::{Check, is_distributed_mq, or_failure},
    record_scan::offset,
    selection::ReturnedTopics,
};

use super::dead_letters::{DeadLetters, confirm_absence};

/// Returns the failures of share groups.
pub(super) async fn check(topics: &ReturnedTopics<'_>, known: &Metadata) -> Result<Vec<Check>, MirrorError> {
    let cluster = &topics.mirror.target.cluster;
    let mut checks = Vec::new();
    for group in cluster.share_group_ids().await? {
        let subject = format!("group {group}");
        let problems = Box::pin(group_problems(topics, known, &group)).await;
        let failures = problems.map(|all| all.into_iter().map(|it| Check::failure(&subject, it)).collect());
        checks.extend(or_failure(&subject, failures));
    }
    checks.extend(or_failure("dead-letters", Box::pin(check_former_groups(topics, known)).await));
    Ok(checks)
}

/// Dead letters can be listed and redriven after their group is deleted.
async fn check_former_groups(
    topics: &ReturnedTopics<'_>,
    known: &Metadata,
) -> Result<Vec<Check>, MirrorError> {
    let names = topics.names.iter().map(|name| (name.clone(), name.clone())).collect();
    let mut checks = Vec::new();
    for letters in
        DeadLetters::of_former_groups(topics.mirror, &topics.mirror.target.cluster, known, &names).await?
    {
        let problem = redrive_problem(topics, &letters).await?;
        checks.extend(problem.map(|it| Check::failure(&format!("group {}", letters.group), it)));
    }
    Ok(checks)
}

async fn group_problems(
    topics: &ReturnedTopics<'_>,
    known: &Metadata,
    group: &str,
) -> Result<Vec<String>, MirrorError> {
    let cluster = &topics.mirror.target.cluster;
    let mut problems = Vec::new();
    let mut lags = cluster.share_lags(group).await?;
    lags.retain(|partition, _| topics.names.contains(&partition.topic));
    for (partition, (start, lag)) in &lags {
        let first = offset(cluster, partition, OffsetSpec::Earliest).await?.max(*start);
        let end = offset(cluster, partition, OffsetSpec::Latest).await?;
        if lag.is_some_and(|lag| lag < end - first) {
            problems.push(format!(
                "the source would deliver finished records of {}-{} again; let it finish all records here",
                partition.topic, partition.partition
            ));
        }
    }
    let Some(letters) = DeadLetters::find(cluster, known, group).await? else {
        if !lags.is_empty() {
            problems.extend(confirm_absence(cluster, group).await?);
        }
        return Ok(problems);
    };
    let topic = &letters.topic;
    let is_returned = topics.names.contains(topic);
    let is_usable = is_returned && topics.mirror.definition.prefix.is_empty();
    if !is_usable && (is_returned || !lags.is_empty()) && letters.has_waiting().await? {
        problems.push(format!("the source cannot redrive the dead letters in `{topic}`; redrive them here"));
    }
    if is_returned {
        problems.extend(redrive_problem(topics, &letters).await?);
    }
    Ok(problems)
}

/// Returns a problem if the source lists dead letters that were redriven here.
async fn redrive_problem(
    topics: &ReturnedTopics<'_>,
    letters: &DeadLetters<'_>,
) -> Result<Option<String>, MirrorError> {
    let DeadLetters { group, topic, .. } = letters;
    let here: BTreeMap<_, _> = letters.progress().await?.into_iter().map(|it| (it.partition, it)).collect();
    let source = &topics.mirror.source.cluster;
    let known = source.refresh_all().await?;
    let name = topic.strip_prefix(&topics.mirror.definition.prefix).unwrap_or(topic);
    let Some(there) = DeadLetters::new(source, &known, group, name) else { return Ok(None) };
    // DistributedMQ also keeps the marks in a topic that the group no longer uses.
    if DeadLetters::find(source, &known, group).await?.is_none() && !is_distributed_mq(source, name).await? {
        return Ok(None);
    }
    let has_new_redrives = there.progress().await?.iter().any(|there| {
        here.get(&there.partition).is_some_and(|here| here.start > there.start || here.later > 0)
    });
    Ok(has_new_redrives.then(|| {
        format!(
            "the source lists dead letters of `{topic}` that were redriven here; redrive the others \
             here too, and empty the topic at the source with `dmq topic trim`"
        )
    }))
}
