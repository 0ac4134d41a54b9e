//! Keeps the records of a delay topic until its queue has read them. Unreadable records stay as
//! long as their dead job, also if their topic gets another name.

use std::collections::BTreeMap;

use common::{Offset, PartitionId, TopicName};
use coordinator::jobs::{FetchPositions, ListQueues, SourcePosition};
use http_api::holds::{CleanupHold, HoldReason, HoldReport};

use super::requests;
use crate::context::Context;

/// Adds the holds of the queues that this broker owns.
pub(crate) async fn add_holds(context: &Context, report: &mut HoldReport) {
    for queues in context.jobs.queues.call_available(&ListQueues::DELAY_TOPICS).await {
        let mut is_complete = true;
        for queue in queues {
            let request = FetchPositions { queue: queue.name.clone() };
            let positions = requests::call(context, &queue.name, request).await;
            is_complete &= positions.is_ok();
            report.holds.extend(holds_of(context, &queue.name, &positions.unwrap_or_default()));
        }
        // After an incomplete report, brokers keep the holds that they know.
        report.state_partitions += usize::from(is_complete);
    }
}

fn holds_of(context: &Context, queue: &TopicName, positions: &[SourcePosition]) -> Vec<CleanupHold> {
    let mut offsets = BTreeMap::new();
    context.image.read(|state| {
        if let Some(topic) = state.topic(queue.as_str()) {
            // Without a position, all records are held.
            offsets.extend(topic.partitions.iter().map(|it| ((topic.topic_id, it.id), Offset(0))));
        }
        for SourcePosition { source, next, first_unread } in positions {
            let key = (source.topic_id, PartitionId(source.partition));
            // A deletion can be undone before the next report.
            let can_continue =
                offsets.contains_key(&key) || state.deleted_topics().get(source.topic_id).is_some();
            offsets.extend(first_unread.or(can_continue.then_some(*next)).map(|offset| (key, offset)));
        }
    });
    let hold = |((topic_id, partition), offset)| CleanupHold {
        topic_id,
        partition,
        offset,
        reason: HoldReason::Delayed,
    };
    offsets.into_iter().map(hold).collect()
}
