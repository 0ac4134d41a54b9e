//! A topology together with the cluster's topics: its tasks, and what keeps them from running.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;

use super::{InternalTopic, SubtopologyId, TASKS_MAX, TaskId, Topology, list, partitions::PartitionCounts};
use crate::Topics;

/// The number of missing topics that a status names, as in Kafka.
const MISSING_LISTED_MAX: usize = 3;

/// The tasks and internal topics of a topology.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfiguredTopology {
    /// Empty if source topics are missing, or if partition counts do not match.
    pub subtopologies: BTreeMap<SubtopologyId, SubtopologyTasks>,
    /// The partition count of each repartition topic and changelog topic.
    pub internal_partitions: BTreeMap<String, i32>,
    /// The topics to create, sorted by name. Each has a partition count, and -1 as the default
    /// replication factor.
    pub missing_topics: Vec<InternalTopic>,
    /// `None` if the tasks can run.
    pub status: Option<TopologyStatus>,
}

/// The tasks of one subtopology.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SubtopologyTasks {
    /// Their number.
    pub tasks: i32,
    /// Whether they have a changelog.
    pub is_stateful: bool,
}

/// The reason why the tasks of a topology cannot run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologyStatus {
    pub problem: TopicProblem,
    pub detail: String,
}

/// A problem with the topics of a topology. The values are Kafka's status codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicProblem {
    MissingSourceTopics = 1,
    IncorrectlyPartitionedTopics = 2,
    MissingInternalTopics = 3,
}

impl TopicProblem {
    pub(super) fn with(self, detail: String) -> TopologyStatus {
        TopologyStatus { problem: self, detail }
    }
}

impl ConfiguredTopology {
    pub fn is_ready(&self) -> bool {
        self.status.is_none()
    }

    /// The number of active tasks.
    pub fn task_count(&self) -> usize {
        let counts = self.subtopologies.values().map(|it| usize::try_from(it.tasks).unwrap_or(0));
        counts.fold(0, usize::saturating_add)
    }

    pub fn contains(&self, task: &TaskId) -> bool {
        self.subtopologies.get(&task.subtopology).is_some_and(|it| (0..it.tasks).contains(&task.partition))
    }

    /// Checks a task that a member reports. The error is Kafka's message for INVALID_REQUEST.
    pub fn check_task(&self, subtopology: &str, partition: i32) -> Result<(), String> {
        match self.subtopologies.get(subtopology) {
            None => Err(format!("Subtopology {subtopology:.255} does not exist in the topology.")),
            Some(SubtopologyTasks { tasks, .. }) if !(0..*tasks).contains(&partition) => Err(format!(
                "Task {partition} for subtopology {subtopology} is invalid. Number of tasks for this \
                 subtopology: {tasks}"
            )),
            Some(_) => Ok(()),
        }
    }

    /// Adds an internal topic. An existing topic is never resized, because its keys would move.
    fn require(
        &mut self,
        topic: &InternalTopic,
        partitions: i32,
        topics: &Topics,
    ) -> Result<(), TopologyStatus> {
        let name = &topic.name;
        match topics.get(name).map(|existing| existing.partitions) {
            Some(found) if found == partitions => {}
            Some(found) => {
                return Err(TopicProblem::IncorrectlyPartitionedTopics.with(format!(
                    "Existing topic {name} has different number of partitions: expected {partitions}, found \
                     {found}"
                )));
            }
            None => {
                let replication_factor =
                    if topic.replication_factor == 0 { -1 } else { topic.replication_factor };
                self.missing_topics.push(InternalTopic { partitions, replication_factor, ..topic.clone() });
            }
        }
        self.internal_partitions.insert(name.clone(), partitions);
        Ok(())
    }
}

impl Topology {
    /// Derives the tasks and the internal topics from the cluster's topics. The result is
    /// meaningful only for a topology that passes [`validate`](Self::validate).
    pub fn configure(&self, topics: &Topics) -> ConfiguredTopology {
        let failed = |status| ConfiguredTopology { status: Some(status), ..ConfiguredTopology::default() };
        self.try_configure(topics).unwrap_or_else(failed)
    }

    fn try_configure(&self, topics: &Topics) -> Result<ConfiguredTopology, TopologyStatus> {
        let sources = self.subtopologies.iter().flat_map(|subtopology| &subtopology.source_topics);
        let missing: BTreeSet<_> = sources.filter(|name| topics.get(name).is_none()).collect_tree();
        if !missing.is_empty() {
            let names = list(missing.into_iter().cloned(), ", ", MISSING_LISTED_MAX);
            return Err(TopicProblem::MissingSourceTopics.with(format!("Source topics {names} are missing.")));
        }
        let counts = PartitionCounts::new(self, topics)?;
        let mut configured = ConfiguredTopology::default();
        for subtopology in self.sorted() {
            let tasks = subtopology.sources().map(|name| counts.actual(name)).max().unwrap_or(0);
            let is_stateful = !subtopology.state_changelog_topics.is_empty();
            configured.subtopologies.insert(subtopology.id.clone(), SubtopologyTasks { tasks, is_stateful });
            for topic in &subtopology.repartition_source_topics {
                let count =
                    if topic.partitions == 0 { counts.derived(&topic.name) } else { topic.partitions };
                configured.require(topic, count, topics)?;
            }
            for topic in &subtopology.state_changelog_topics {
                configured.require(topic, tasks, topics)?;
            }
        }
        let tasks = configured.task_count();
        if tasks > TASKS_MAX {
            return Err(TopicProblem::IncorrectlyPartitionedTopics.with(format!(
                "The topology has {tasks} tasks; the maximum is {TASKS_MAX}. Use topics with fewer partitions, \
                 or split the application."
            )));
        }
        if !configured.missing_topics.is_empty() {
            configured.missing_topics.sort_by(|a, b| a.name.cmp(&b.name));
            let names = configured.missing_topics.iter().map(|topic| topic.name.clone());
            let detail = format!("Internal topics are missing: {}", list(names, ", ", MISSING_LISTED_MAX));
            configured.status = Some(TopicProblem::MissingInternalTopics.with(detail));
        }
        Ok(configured)
    }
}
