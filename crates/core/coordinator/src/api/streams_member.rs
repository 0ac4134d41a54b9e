//! The tasks and the endpoint of a streams group member, as requests and records contain them.

use super::SubtopologyId;

/// Tasks of one subtopology.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskIds {
    pub subtopology: SubtopologyId,
    pub partitions: Vec<i32>,
}

/// The tasks of a member, by role. The coordinator returns them in ascending order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TaskLists {
    pub active: Vec<TaskIds>,
    pub standby: Vec<TaskIds>,
    /// The coordinator never assigns these.
    pub warmup: Vec<TaskIds>,
}

/// The address at which an instance of an application answers interactive queries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub host: String,
    pub port: u16,
}
