//! Keeps the records of a delay topic until its queue has read them. Unreadable records stay as
//! long as their dead job. Both also apply if the topic gets another name.

use std::collections::{BTreeMap, BTreeSet};

use common::{CollectTree, Offset, PartitionId, TopicName};
use futures_util::future::BoxFuture;
use http_api::holds::{CleanupHold, HoldReason, HoldReport};
use jobs::{FetchPositions, ListQueues, SourcePosition};
use record_service::holds::HoldSource;

use crate::{QueueService, requests};

impl HoldSource for QueueService {
    fn report(&self) -> BoxFuture<'_, HoldReport> {
        Box::pin(delay_holds(self))
    }
}

/// Returns the holds of the queues that this broker owns.
async fn delay_holds(service: &QueueService) -> HoldReport {
    let mut report = HoldReport::default();
    for queues in service.queues.call_available(&ListQueues::DELAY_TOPICS).await {
        let mut is_complete = true;
        for queue in queues {
            let request = FetchPositions { queue: queue.name.clone() };
            let positions = requests::call(service, &queue.name, request).await;
            is_complete &= positions.is_ok();
            report.holds.extend(holds_of(service, &queue.name, &positions.unwrap_or_default()));
        }
        // After an incomplete report, brokers keep the holds that they know.
        report.state_partitions += usize::from(is_complete);
    }
    report
}

fn holds_of(service: &QueueService, queue: &TopicName, positions: &[SourcePosition]) -> Vec<CleanupHold> {
    let mut offsets = BTreeMap::new();
    service.image.read(|state| {
        let current = state.topic(queue.as_str()).map(|topic| topic.topic_id);
        let ids: BTreeSet<_> = positions.iter().map(|it| it.source.topic_id).chain(current).collect_tree();
        for id in ids {
            // A deletion can be undone before the next report.
            let deleted = || state.deleted_topics().get(id).map(|deleted| &deleted.topic);
            if let Some(topic) = state.topic_by_id(id).or_else(deleted) {
                // Without a position, all records are held.
                offsets.extend(topic.partitions.iter().map(|it| ((id, it.id), Offset(0))));
            }
        }
        for SourcePosition { source, next, first_unread } in positions {
            let key = (source.topic_id, PartitionId(source.partition));
            let can_continue = offsets.contains_key(&key);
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
