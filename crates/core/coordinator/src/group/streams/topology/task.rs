//! Tasks: the units of work that a streams group assigns to its members.

use std::{collections::BTreeSet, fmt, sync::Arc};

/// The id of a subtopology. It is unique within its topology and cheap to clone.
pub type SubtopologyId = Arc<str>;

/// A task. It processes one partition of each source topic of its subtopology.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    pub subtopology: SubtopologyId,
    pub partition: i32,
}

/// A set of tasks, sorted by subtopology.
pub type Tasks = BTreeSet<TaskId>;

impl TaskId {
    pub fn new(subtopology: impl Into<SubtopologyId>, partition: i32) -> Self {
        Self { subtopology: subtopology.into(), partition }
    }
}

/// Formats the id as Kafka Streams does in its logs and state directories, such as `0_3`.
impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.subtopology, self.partition)
    }
}

/// Returns tasks of one subtopology. They share one copy of its id.
pub fn tasks_of<P: IntoIterator<Item = i32>>(
    subtopology: &str,
    partitions: P,
) -> impl Iterator<Item = TaskId> + use<P> {
    let subtopology = SubtopologyId::from(subtopology);
    partitions.into_iter().map(move |partition| TaskId::new(subtopology.clone(), partition))
}

/// Groups sorted tasks by subtopology, as in Kafka's messages and records.
pub fn by_subtopology<'a>(tasks: impl IntoIterator<Item = &'a TaskId>) -> Vec<(SubtopologyId, Vec<i32>)> {
    let mut groups = Vec::<(SubtopologyId, Vec<i32>)>::new();
    for task in tasks {
        match groups.last_mut() {
            Some((id, partitions)) if *id == task.subtopology => partitions.push(task.partition),
            _ => groups.push((task.subtopology.clone(), vec![task.partition])),
        }
    }
    groups
}
