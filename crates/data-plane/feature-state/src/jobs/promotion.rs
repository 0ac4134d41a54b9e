//! Checks that no jobs and no delayed records stay at the source, or are delivered twice.
//!
//! Queues are not copied. A new queue reads its delay topic from the start, so the copy of a delay
//! topic must be empty.

use std::collections::BTreeSet;

use common::{text::count, topic_name::JOBS_TOPIC};
use kafka_client::cluster::Metadata;
use mirror::{
    Mirror, MirrorError,
    check::Check,
    feature::PlanFindings,
    selection::{CurrentTopics, Selection},
};

use super::{
    delay_queues::delay_queues,
    job_log::{self, QueueSummary, check_visibility, has_unread_records},
};

/// Checks a new mirror that would create the topics `new_topics`.
pub(super) async fn plan(
    mirror: &Mirror,
    known: &Metadata,
    new_topics: &BTreeSet<String>,
) -> Result<PlanFindings, MirrorError> {
    let mut findings = PlanFindings::default();
    if known.topics.contains_key(JOBS_TOPIC) {
        let warning = "job queues, schedules and the state of delay topics are not copied; they must be \
                       empty at the promotion";
        findings.warnings.push(warning.to_owned());
    }
    for (name, target) in delay_queues(&mirror.controllers).await? {
        if new_topics.contains(&name) {
            findings.conflicts.push(format!(
                "queue `{name}` of this cluster would deliver the copied records to `{target}`; use \
                 --prefix, or run `dmq job delete-queue {name}`"
            ));
        }
    }
    Ok(findings)
}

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
        .all(|topic| backup::is_internal_topic(topic) || !selection.leaves_behind(topic, current));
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
    let mut queues = delay_queues(controllers).await?;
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
