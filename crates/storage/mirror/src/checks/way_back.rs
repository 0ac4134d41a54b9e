//! Checks that a switch back leaves no waiting records here, and repeats no finished ones.

use std::collections::{BTreeMap, BTreeSet};

use kafka_client::{OffsetSpec, cluster::Metadata};

use super::{
    Check, job_log, or_failure,
    queues::{check_visibility, has_unread_records, is_distributed_mq},
};
use crate::{
    Mirror, MirrorError,
    dead_letters::{DeadLetters, confirm_absence},
    record_scan::offset,
};

/// The topics of a switch back, by their local names.
pub(crate) struct ReturnedTopics<'a> {
    mirror: &'a Mirror,
    names: BTreeSet<String>,
    /// Whether the operator has selected all topics.
    is_all: bool,
    /// The delay topics of both clusters. Their records reach the source through their targets.
    pub(crate) delay_topics: BTreeSet<String>,
}

impl<'a> ReturnedTopics<'a> {
    pub(crate) fn new(mirror: &'a Mirror, names: BTreeSet<String>, is_all: bool) -> Self {
        Self { mirror, names, is_all, delay_topics: BTreeSet::new() }
    }

    /// Fills [`delay_topics`](Self::delay_topics). Returns failures for unreadable queues.
    pub(crate) async fn find_delay_topics(&mut self) -> Vec<Check> {
        let Mirror { source, target, definition, .. } = self.mirror;
        let mut checks = Vec::new();
        for (cluster, prefix) in [(&source.cluster, definition.prefix.as_str()), (&target.cluster, "")] {
            let find = async {
                let known = cluster.refresh_all().await?;
                let names = self.names.iter().filter_map(|name| name.strip_prefix(prefix));
                check_visibility(cluster, &known, names).await?;
                for (name, queue) in job_log::read(cluster, &known).await? {
                    self.delay_topics.extend(queue.deliver_to.map(|_| format!("{prefix}{name}")));
                }
                Ok(Vec::new())
            };
            checks.extend(or_failure("queues", find.await));
        }
        checks
    }

    /// Returns the failures of queues and share groups.
    pub(crate) async fn check(&self) -> Result<Vec<Check>, MirrorError> {
        let cluster = &self.mirror.target.cluster;
        let known = cluster.refresh_all().await?;
        let mut checks = or_failure("queues", self.check_queues(&known).await);
        for group in cluster.share_group_ids().await? {
            let subject = format!("group {group}");
            let problems = Box::pin(self.group_problems(&known, &group)).await;
            let failures =
                problems.map(|all| all.into_iter().map(|it| Check::failure(&subject, it)).collect());
            checks.extend(or_failure(&subject, failures));
        }
        checks.extend(or_failure("dead-letters", Box::pin(self.check_former_groups(&known)).await));
        Ok(checks)
    }

    /// Dead letters can be listed and redriven after their group is deleted.
    async fn check_former_groups(&self, known: &Metadata) -> Result<Vec<Check>, MirrorError> {
        let names = self.names.iter().map(|name| (name.clone(), name.clone())).collect();
        let mut checks = Vec::new();
        for letters in
            DeadLetters::of_former_groups(self.mirror, &self.mirror.target.cluster, known, &names).await?
        {
            let problem = self.redrive_problem(&letters).await?;
            checks.extend(problem.map(|it| Check::failure(&format!("group {}", letters.group), it)));
        }
        Ok(checks)
    }

    async fn check_queues(&self, known: &Metadata) -> Result<Vec<Check>, MirrorError> {
        let cluster = &self.mirror.target.cluster;
        let mut queues = job_log::read(cluster, known).await?;
        for name in self.delay_topics.intersection(&self.names) {
            queues.entry(name.clone()).or_default();
        }
        let mut checks = Vec::new();
        for (name, queue) in queues {
            let is_delay_topic = self.delay_topics.contains(&name);
            let is_selected = is_delay_topic && self.names.contains(&name);
            let has_target = queue.deliver_to.as_ref().map(|target| self.names.contains(target));
            let detail = if !(self.is_all || is_selected || has_target == Some(true)) {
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

    async fn group_problems(&self, known: &Metadata, group: &str) -> Result<Vec<String>, MirrorError> {
        let cluster = &self.mirror.target.cluster;
        let mut problems = Vec::new();
        let mut lags = cluster.share_lags(group).await?;
        lags.retain(|partition, _| self.names.contains(&partition.topic));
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
        let is_returned = self.names.contains(topic);
        let is_usable = is_returned && self.mirror.definition.prefix.is_empty();
        if !is_usable && (is_returned || !lags.is_empty()) && letters.has_waiting().await? {
            problems
                .push(format!("the source cannot redrive the dead letters in `{topic}`; redrive them here"));
        }
        if is_returned {
            problems.extend(self.redrive_problem(&letters).await?);
        }
        Ok(problems)
    }

    /// Returns a problem if the source lists dead letters that were redriven here.
    async fn redrive_problem(&self, letters: &DeadLetters<'_>) -> Result<Option<String>, MirrorError> {
        let DeadLetters { group, topic, .. } = letters;
        let here: BTreeMap<_, _> =
            letters.progress().await?.into_iter().map(|it| (it.partition, it)).collect();
        let source = &self.mirror.source.cluster;
        let known = source.refresh_all().await?;
        let name = topic.strip_prefix(&self.mirror.definition.prefix).unwrap_or(topic);
        let Some(there) = DeadLetters::new(source, &known, group, name) else { return Ok(None) };
        // DistributedMQ also keeps the marks in a topic that the group no longer uses.
        if DeadLetters::find(source, &known, group).await?.is_none()
            && !is_distributed_mq(source, name).await?
        {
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
}
