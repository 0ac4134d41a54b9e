//! [`EndpointInformation`]: the partitions of each member's endpoint, as a reply contains them.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    tasks::CurrentTasks,
    topology::{SubtopologyId, Tasks, by_subtopology},
};
use crate::{api::Endpoint, streams_records::StreamsMemberMetadata};

/// The tasks of all members that have an endpoint. It shares the group's data, so that the
/// coordinator does not copy all tasks for each member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointInformation {
    pub(super) inputs: Arc<Inputs>,
    pub(super) members: Vec<(Arc<StreamsMemberMetadata>, Arc<CurrentTasks>)>,
}

/// The source partitions of one member's tasks, by topic name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointPartitions {
    pub endpoint: Endpoint,
    pub active: Vec<(String, Vec<i32>)>,
    pub standby: Vec<(String, Vec<i32>)>,
}

impl EndpointInformation {
    /// Returns one entry for each member. The members of one process have the same endpoint.
    pub fn partitions(&self) -> impl Iterator<Item = EndpointPartitions> {
        self.members.iter().filter_map(|(metadata, current)| {
            Some(EndpointPartitions {
                endpoint: metadata.user_endpoint.clone()?,
                active: self.inputs.partitions_of(&current.assigned.active),
                standby: self.inputs.partitions_of(&current.assigned.standby),
            })
        })
    }
}

/// The topics that each subtopology reads, with their numbers of partitions.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Inputs(pub(super) BTreeMap<SubtopologyId, Vec<(String, i32)>>);

impl Inputs {
    /// The partitions that tasks read, by topic. A small topic has no partition for some tasks.
    pub(super) fn partitions_of(&self, tasks: &Tasks) -> Vec<(String, Vec<i32>)> {
        let mut all = Vec::new();
        for (subtopology, partitions) in by_subtopology(tasks) {
            for (topic, count) in self.0.get(&subtopology).into_iter().flatten() {
                let existing: Vec<i32> = partitions.iter().copied().take_while(|it| it < count).collect();
                if !existing.is_empty() {
                    all.push((topic.clone(), existing));
                }
            }
        }
        all
    }
}
