//! The topology of a group applied to the cluster's current topics.

use std::sync::Arc;

use super::{
    endpoint_information::Inputs,
    group::{Layout, StreamsGroup, TopicCreation},
    topology::{ConfiguredTopology, TopicProblem, TopologyStatus},
};
use crate::{context::Context, sizes};

/// A group can have this many tasks even if it reads fewer partitions. Otherwise, subtopologies
/// that share a small topic would cause work and memory usage that no partition quota limits.
const TASKS_WITHOUT_PARTITIONS_MAX: usize = 1_000;

impl StreamsGroup {
    /// Brings the layout up to date. Takes constant time unless topics have changed.
    pub(super) fn update_layout(&mut self, ctx: &Context<'_>) {
        let Some(topology) = self.topology.as_ref().map(|stored| &stored.topology) else { return };
        let known_version = self.layout.topics_version.replace(ctx.topics_version);
        if known_version == Some(ctx.topics_version) {
            return;
        }
        let hash = ctx.topics.hash(topology.topics());
        if known_version.is_some() && hash == self.layout.hash {
            return;
        }
        let mut configured = topology.configure(ctx.topics);
        let mut inputs = Inputs::default();
        for (topic, subtopology) in &self.readers {
            let count = ctx.topics.get(topic).map_or(0, |info| info.partitions);
            inputs.0.entry(subtopology.clone()).or_default().push((topic.clone(), count));
        }
        if let Err(detail) = check_size(&configured, &inputs, ctx.config.record_bytes_max) {
            let status = TopologyStatus { problem: TopicProblem::IncorrectlyPartitionedTopics, detail };
            configured = ConfiguredTopology { status: Some(status), ..ConfiguredTopology::default() };
        }
        if configured.missing_topics.is_empty() {
            self.creation = TopicCreation::default();
        }
        self.layout = Layout {
            topics_version: Some(ctx.topics_version),
            hash,
            missing_topics: configured.missing_topics.as_slice().into(),
            configured: Arc::new(configured),
            inputs: Arc::new(inputs),
        };
    }
}

/// Checks the number of tasks. The error is the detail of a status.
fn check_size(configured: &ConfiguredTopology, inputs: &Inputs, max: usize) -> Result<(), String> {
    // One member can get all tasks, and they are one record.
    let tasks = configured.task_count();
    let bytes = sizes::of_tasks(configured);
    if bytes > max {
        return Err(format!(
            "The {tasks} tasks of the topology need a record of up to {bytes} bytes; the maximum for \
             `__consumer_offsets` is {max}. Use topics with fewer partitions."
        ));
    }
    let counts = inputs.0.values().flatten().map(|(_, count)| usize::try_from(*count).unwrap_or(0));
    let partitions: usize = counts.sum();
    if configured.is_ready() && tasks > partitions.max(TASKS_WITHOUT_PARTITIONS_MAX) {
        return Err(format!(
            "The topology has {tasks} tasks, but reads only {partitions} partitions. Read each topic in only \
             one subtopology."
        ));
    }
    Ok(())
}
