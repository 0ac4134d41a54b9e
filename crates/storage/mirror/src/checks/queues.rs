//! Checks that no jobs and no delayed records stay at the source, or are delivered twice.
//!
//! Queues are not copied. A new queue reads its delay topic from the start, so the copy of a delay
//! topic must be empty.

use common::topic_name::JOBS_TOPIC;
use explain::text::count;
use kafka_client::{Cluster, ClusterError, ErrorCode, TopicPartition, cluster::Metadata};

use super::{
    Check, CurrentTopics, Selection,
    job_log::{self, QueueSummary},
};
use crate::{Mirror, MirrorError, record_scan::scan};

pub(super) async fn check(
    selection: &Selection<'_>,
    current: &CurrentTopics,
) -> Result<Vec<Check>, MirrorError> {
    let Mirror { source, definition, .. } = selection.mirror;
    check_visibility(&source.cluster, &current.known, selection.names.keys().map(String::as_str)).await?;
    let moves_all = current
        .known
        .topics
        .keys()
        .all(|topic| backup::cut::is_internal_topic(topic) || !selection.leaves_behind(topic, current));
    let mut checks = check_local_queues(selection).await?;
    for (name, queue) in job_log::read(&source.cluster, &current.known).await? {
        let subject = format!("queue {name}");
        let is_selected = |topic: &String| selection.names.contains_key(topic);
        let target = queue.deliver_to.as_ref().filter(|target| is_selected(target) || is_selected(&name));
        if !queue.jobs.is_empty() || !queue.schedules.is_empty() {
            let work = format!(
                "{} and {}",
                count(queue.jobs.len(), "unfinished job"),
                count(queue.schedules.len(), "schedule")
            );
            let advice = "wait for the jobs or cancel them, also the dead ones, and move the schedules";
            let detail = format!("{work} would stay at the source; {advice}");
            // While other topics stay, the queue may belong to their applications.
            let must_move = target.is_some() || moves_all;
            checks.push(if must_move {
                Check::failure(&subject, detail)
            } else {
                Check::warning(&subject, detail)
            });
        } else if let Some(target) = target {
            checks.push(match delay_problem(selection, current, &name, &queue, target).await? {
                Some(problem) => Check::failure(&subject, problem),
                None => {
                    let prefix = &definition.prefix;
                    // The marker of the promotion counts as a record of the empty topic.
                    let command =
                        format!("dmq job queue {prefix}{name} --deliver-to {prefix}{target} --force");
                    Check::warning(&subject, format!("it is not copied; run `{command}` after the promotion"))
                }
            });
        }
    }
    Ok(checks)
}

/// A queue of this cluster reads the copy with its name as soon as the copy is writable.
async fn check_local_queues(selection: &Selection<'_>) -> Result<Vec<Check>, MirrorError> {
    let Mirror { target, controllers, .. } = selection.mirror;
    let mut queues = controllers.delay_queues().await?;
    queues.retain(|name, _| selection.names.values().any(|copy| copy == name));
    let mut checks = Vec::new();
    for (name, deliver_to) in queues {
        let here = target.cluster.refresh_all().await?;
        if has_unread_records(&target.cluster, &here, &name, &QueueSummary::default()).await? {
            let detail = format!(
                "this cluster's queue would deliver the copied records to `{deliver_to}`; delete the queue, \
                 or trim the topic at the source"
            );
            checks.push(Check::failure(&format!("queue {name}"), detail));
        }
    }
    Ok(checks)
}

/// Fails if this is a DistributedMQ cluster that hides its queues from the user.
pub(super) async fn check_visibility<'a>(
    cluster: &Cluster,
    known: &Metadata,
    mut topics: impl Iterator<Item = &'a str>,
) -> Result<(), MirrorError> {
    let known = &known.topics;
    let Some(topic) = topics.find(|topic| known.contains_key(*topic)) else {
        return Ok(());
    };
    if known.contains_key(JOBS_TOPIC) || !is_distributed_mq(cluster, topic).await? {
        return Ok(());
    }
    match cluster.look_up(JOBS_TOPIC).await {
        Err(ClusterError::Topic { code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, .. }) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(MirrorError::Request("the first queue has just been created".to_owned())),
    }
}

/// Recognizes DistributedMQ by a setting of `topic` that other brokers do not have.
pub(crate) async fn is_distributed_mq(cluster: &Cluster, topic: &str) -> Result<bool, MirrorError> {
    Ok(cluster.topic_configs(topic).await?.values.contains_key("flush.policy"))
}

/// Returns the reason why a delay topic cannot move, although its queue has no jobs.
async fn delay_problem(
    selection: &Selection<'_>,
    current: &CurrentTopics,
    name: &str,
    queue: &QueueSummary,
    target: &str,
) -> Result<Option<String>, MirrorError> {
    let mirror = selection.mirror;
    if has_unread_records(&mirror.source.cluster, &current.known, name, queue).await? {
        return Ok(Some("the source has not read all records of its delay topic; wait for them".to_owned()));
    }
    if let Some(other) = [name, target].into_iter().find(|topic| selection.leaves_behind(topic, current)) {
        return Ok(Some(format!(
            "a delay topic must move with its target; also mirror and promote `{other}`"
        )));
    }
    let Some(copy) = selection.names.get(name) else { return Ok(None) };
    let cluster = &mirror.target.cluster;
    let here = cluster.refresh_all().await?;
    if has_unread_records(cluster, &here, copy, &QueueSummary::default()).await? {
        return Ok(Some(format!(
            "a queue here would deliver the records of `{copy}` again; the source has delivered them, so \
             delete them there with `dmq topic trim`, and here too if the copy keeps them"
        )));
    }
    let has_jobs = job_log::read(cluster, &here).await?.get(copy).is_some_and(|own| !own.jobs.is_empty());
    Ok(has_jobs
        .then(|| format!("queue `{copy}` of this cluster would deliver copied records again; delete it")))
}

pub(super) async fn has_unread_records(
    cluster: &Cluster,
    known: &Metadata,
    topic: &str,
    queue: &QueueSummary,
) -> Result<bool, MirrorError> {
    let Some(found) = known.topics.get(topic) else { return Ok(false) };
    for id in found.partition_ids() {
        let partition = TopicPartition::new(topic, id);
        let next = queue.positions.get(&format!("{}/{id}", found.id)).copied().unwrap_or_default();
        // The remaining offsets can be markers of transactions, or the end of an import.
        let mut has_records = false;
        scan(cluster, &partition, next, &mut |_| has_records = true).await?;
        if has_records {
            return Ok(true);
        }
    }
    Ok(false)
}
