//! Checks that a switch back leaves no jobs and no delayed records here.

use std::collections::BTreeSet;

use kafka_client::cluster::Metadata;
use mirror::{
    Mirror, MirrorError,
    check::{Check, or_failure},
    selection::ReturnedTopics,
};

use super::job_log::{self, check_visibility, has_unread_records};

/// Returns the delay topics of both clusters, whose records reach the source through their targets.
/// Also returns failures for unreadable queues.
pub(super) async fn find_delay_topics(topics: &ReturnedTopics<'_>) -> (BTreeSet<String>, Vec<Check>) {
    let Mirror { source, target, definition, .. } = topics.mirror;
    let mut delay_topics = BTreeSet::new();
    let mut checks = Vec::new();
    for (cluster, prefix) in [(&source.cluster, definition.prefix.as_str()), (&target.cluster, "")] {
        let find = async {
            let known = cluster.refresh_all().await?;
            let names = topics.names.iter().filter_map(|name| name.strip_prefix(prefix));
            check_visibility(cluster, &known, names).await?;
            for (name, queue) in job_log::read(cluster, &known).await? {
                delay_topics.extend(queue.deliver_to.map(|_| format!("{prefix}{name}")));
            }
            Ok(Vec::new())
        };
        checks.extend(or_failure("queues", find.await));
    }
    (delay_topics, checks)
}

pub(super) async fn check(
    topics: &ReturnedTopics<'_>,
    known: &Metadata,
    delay_topics: &BTreeSet<String>,
) -> Result<Vec<Check>, MirrorError> {
    let cluster = &topics.mirror.target.cluster;
    let mut queues = job_log::read(cluster, known).await?;
    for name in delay_topics.intersection(&topics.names) {
        queues.entry(name.clone()).or_default();
    }
    let mut checks = Vec::new();
    for (name, queue) in queues {
        let is_delay_topic = delay_topics.contains(&name);
        let is_selected = is_delay_topic && topics.names.contains(&name);
        let has_target = queue.deliver_to.as_ref().map(|target| topics.names.contains(target));
        let detail = if !(topics.is_all || is_selected || has_target == Some(true)) {
            continue;
        } else if !queue.jobs.is_empty() || !queue.schedules.is_empty() {
            "unfinished jobs or schedules would stay here; wait for them, or move and cancel them"
        } else if is_delay_topic && has_unread_records(cluster, known, &name, &queue).await? {
            "records of its delay topic would stay here; let a queue of this cluster deliver them"
        } else if is_selected && has_target == Some(false) {
            "its delivered records would stay here; also select the target of the delay topic"
        } else {
            continue;
        };
        checks.push(Check::failure(&format!("queue {name}"), detail));
    }
    Ok(checks)
}
