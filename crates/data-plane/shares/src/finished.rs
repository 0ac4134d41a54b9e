//! The progress of share groups beyond their offsets.

use std::collections::BTreeMap;

use access::ResourceType;
use auth::Permissions;
use common::{Offset, PartitionId};
use coordinator::share_records::SharedTopic;
use coordinator_runtime::routing::not_available;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{
    Problem,
    group_reading::{FinishedRecords, ListedShareState, ShareStateList, UnfinishedRange},
};
use share::{DeliveryState, ShareState};
use tokio::time::Instant;

use crate::{
    ShareManager,
    share_offsets::{CONCURRENT_REQUESTS, partitions},
};

/// Returns the records that a group has finished in these topics and among its dead letters.
pub async fn finished_records(
    shares: &ShareManager,
    group_id: &str,
    topics: &[SharedTopic],
) -> Result<Vec<FinishedRecords>, Problem> {
    let consumed = partitions(shares, topics);
    let dead_letters = shares.dead_letter_topic(group_id);
    // The name of the topic, and whether the offsets of the group include the partition.
    let mut states = BTreeMap::new();
    shares.image.read(|metadata| {
        if let Some(topic) = dead_letters.and_then(|name| metadata.topic(&name)) {
            for partition in &topic.partitions {
                states.insert((topic.topic_id, partition.id), (topic.topic_name.to_string(), false));
            }
        }
        // The name of a deleted topic can belong to another one by now.
        for (_, topic_id, partition) in consumed {
            if let Some(topic) = metadata.topic_by_id(topic_id) {
                states.insert((topic_id, PartitionId(partition)), (topic.topic_name.to_string(), true));
            }
        }
    });
    let loaded = stream::iter(states).map(|((topic_id, partition), (topic, has_offset))| async move {
        let state = shares.share_state(group_id, topic_id, partition, Instant::now()).await;
        let state = state.map_err(|code| {
            not_available(format!("the state of group `{group_id}` is not available: {code}"))
        })?;
        let state =
            state.filter(|state| !has_offset || state.batches.iter().any(|it| it.state.is_finished()));
        Ok(FinishedRecords {
            topic,
            partition,
            ranges: state.as_ref().map(finished_ranges).unwrap_or_default(),
            unfinished: Vec::new(),
        })
    });
    loaded.buffered(CONCURRENT_REQUESTS).try_collect().await
}

fn finished_ranges(state: &ShareState) -> Vec<[Offset; 2]> {
    let before = state.start.filter(|start| start.0 > 0).map(|start| [Offset(0), Offset(start.0 - 1)]);
    let later = state.batches.iter().filter(|batch| batch.state.is_finished());
    before.into_iter().chain(later.map(|batch| [batch.first, batch.last])).collect()
}

fn unfinished_ranges(state: &ShareState) -> Vec<UnfinishedRange> {
    let ranges =
        state.batches.iter().filter(|batch| !batch.state.is_finished()).map(|batch| UnfinishedRange {
            first: batch.first,
            last: batch.last,
            delivery_count: batch.delivery_count,
            rejected: batch.state == DeliveryState::Archiving,
        });
    ranges.filter(|range| range.rejected || range.delivery_count > 0).collect()
}

/// Lists the states on this broker that the user may see.
pub async fn list_states(shares: &ShareManager, permissions: &Permissions) -> ShareStateList {
    let stored = shares.share_states.states().await;
    let states = stored.values().flatten().filter_map(|(key, state)| {
        let topic = shares.image.read(|it| Some(it.topic_by_id(key.topic_id)?.topic_name.to_string()))?;
        let is_visible =
            permissions.sees_group(&key.group_id) && permissions.sees(ResourceType::Topic, &topic);
        let ranges = finished_ranges(state);
        let unfinished = unfinished_ranges(state);
        let has_progress = !ranges.is_empty() || !unfinished.is_empty();
        (is_visible && has_progress).then(|| ListedShareState {
            group_id: key.group_id.to_string(),
            is_dead_letter_topic: shares.dead_letter_topic(&key.group_id).as_ref() == Some(&topic),
            records: FinishedRecords { topic, partition: PartitionId(key.partition), ranges, unfinished },
        })
    });
    ShareStateList { state_partitions: stored.keys().copied().collect(), states: states.collect() }
}
