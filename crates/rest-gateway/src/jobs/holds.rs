//! Keeps the records of a delay topic until its queue has read them. Unreadable records stay as
//! long as their dead job.

use std::collections::BTreeMap;

use coordinator::jobs::{FetchPositions, ListQueues};
use http_api::holds::{CleanupHold, HoldReason, HoldReport};

use super::requests;
use crate::context::Context;

/// Adds the holds of the queues that this broker owns.
pub(crate) async fn add_holds(context: &Context, report: &mut HoldReport) {
    let owned = context.jobs.queues.call_available(&ListQueues::DELAY_TOPICS).await;
    report.state_partitions += owned.len();
    for queue in owned.concat() {
        let topic = context.image.read(|state| state.topic(queue.name.as_str()).cloned());
        let Some(topic) = topic else { continue };
        let request =
            FetchPositions { queue: queue.name.clone(), topic_id: topic.topic_id, includes_unread: true };
        // Without a position, all records are held.
        let positions = requests::call(context, &queue.name, request).await.unwrap_or_default();
        let positions: BTreeMap<_, _> = positions.into_iter().collect();
        report.holds.extend(topic.partitions.iter().map(|partition| CleanupHold {
            topic_id: topic.topic_id,
            partition: partition.id,
            offset: positions.get(&partition.id.0).copied().unwrap_or_default(),
            reason: HoldReason::Delayed,
        }));
    }
}
