//! The clients that have written to a topic in the last minute.
//!
//! Each leader knows its own clients. The broker that receives the request asks all leaders.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use common::{BrokerId, CollectTree, Offset, PartitionId, Topic};
use http_api::{
    records::{ClientInfo, TopicWriter, TopicWriters, WrittenPartition},
    routes,
};

use crate::{
    ClientActivity, RecordService, clients::ClientIdentity, record_trace::describe_client,
    traces::RecentBatches,
};

/// The period that the response covers, in ms.
const PERIOD_MS: u64 = 60_000;

/// Maximum number of clients in a response.
const WRITERS_MAX: usize = 1_000;

/// Returns the writers at all leaders, or only at this one for a forwarded request.
pub async fn list_writers(
    service: &RecordService,
    activity: &ClientActivity,
    topic: &Topic,
    is_forwarded: bool,
) -> TopicWriters {
    // Only the busiest clients stay in memory while the other leaders respond.
    let mut found = merge(summarize(&activity.traces.recent(topic.topic_id, PERIOD_MS)));
    let mut missing_brokers: Vec<BrokerId> = Vec::new();
    if !is_forwarded {
        let leaders: BTreeSet<BrokerId> =
            topic.partitions.iter().filter_map(|partition| partition.leader).collect_tree();
        let path = routes::LIST_WRITERS.path_with(&[&topic.topic_name.as_str()]);
        let (responses, missing) = service.peers.ask_all(leaders, &path).await;
        found.extend(responses.into_iter().flat_map(|(_, response): (_, TopicWriters)| response.writers));
        // Any replica of a partition without a leader may have been its last leader.
        let leaderless = topic.partitions.iter().filter(|partition| partition.leader.is_none());
        let replicas = leaderless.flat_map(|partition| partition.replicas.iter().copied());
        let missing: BTreeSet<BrokerId> = replicas.chain(missing).collect_tree();
        missing_brokers.extend(missing);
    }
    TopicWriters { writers: merge(found), missing_brokers }
}

/// A client's recent write activity.
#[derive(Default)]
struct Activity {
    records_per_second: f64,
    last_received_at: u64,
    last_offsets: BTreeMap<PartitionId, Offset>,
}

/// Summarizes these batches by client.
fn summarize(lists: &[RecentBatches]) -> Vec<TopicWriter> {
    let mut writers: BTreeMap<&ClientIdentity, Activity> = BTreeMap::new();
    for RecentBatches { period_ms, batches } in lists {
        for batch in batches {
            let activity = writers.entry(batch.writer.as_ref()).or_default();
            let records = (batch.last - batch.first).unsigned_abs() + 1;
            activity.records_per_second += records as f64 * 1_000.0 / *period_ms as f64;
            activity.last_received_at = activity.last_received_at.max(batch.received_at_ms);
            // Each partition's newest batch comes first.
            activity.last_offsets.entry(batch.partition).or_insert(batch.last);
        }
    }
    let entry = |(writer, activity): (&ClientIdentity, Activity)| TopicWriter {
        producer: describe_client(writer),
        records_per_second: activity.records_per_second,
        last_received_at: activity.last_received_at,
        partitions: activity
            .last_offsets
            .into_iter()
            .map(|(partition, last_offset)| WrittenPartition { partition, last_offset })
            .collect(),
    };
    writers.into_iter().map(entry).collect()
}

/// Merges each client's entries from different leaders. The busiest clients come first.
fn merge(found: Vec<TopicWriter>) -> Vec<TopicWriter> {
    let mut writers: BTreeMap<ClientInfo, TopicWriter> = BTreeMap::new();
    for writer in found {
        let Some(known) = writers.get_mut(&writer.producer) else {
            writers.insert(writer.producer.clone(), writer);
            continue;
        };
        known.records_per_second += writer.records_per_second;
        known.last_received_at = known.last_received_at.max(writer.last_received_at);
        known.partitions.extend(writer.partitions);
        // A partition can appear twice if its leader changed during the period.
        known.partitions.sort_unstable_by_key(|it| (it.partition, Reverse(it.last_offset)));
        known.partitions.dedup_by_key(|it| it.partition);
    }
    let mut writers: Vec<TopicWriter> = writers.into_values().collect();
    writers.sort_by(|one, other| other.records_per_second.total_cmp(&one.records_per_second));
    writers.truncate(WRITERS_MAX);
    writers.shrink_to_fit();
    writers
}

#[cfg(test)]
mod tests {
    use common::{LeaderEpoch, PrincipalName, TopicId};
    use std::sync::Arc;
    use tokio::time::Instant;
    use uuid::Uuid;

    use super::*;
    use crate::traces::BatchTrace;

    fn batch(client_id: &str, partition: i32, first: i64, last: i64) -> BatchTrace {
        let writer = ClientIdentity {
            client_id: client_id.to_owned(),
            address: "10.0.0.7".parse().unwrap(),
            user: PrincipalName::anonymous(),
            software: None,
        };
        BatchTrace {
            topic_id: TopicId(Uuid::nil()),
            partition: PartitionId(partition),
            leader_epoch: LeaderEpoch(0),
            first: Offset(first),
            last: Offset(last),
            received_at_ms: last.unsigned_abs(),
            arrived: Instant::now(),
            writer: Arc::new(writer),
        }
    }

    #[test]
    fn the_batches_of_a_client_are_combined() {
        let here = [
            RecentBatches { period_ms: 60_000, batches: vec![batch("a", 0, 60, 119), batch("a", 0, 0, 59)] },
            RecentBatches { period_ms: 1_000, batches: vec![batch("b", 1, 0, 9)] },
        ];
        let elsewhere = [RecentBatches { period_ms: 60_000, batches: vec![batch("a", 2, 0, 599)] }];
        let all = merge([summarize(&here), summarize(&elsewhere)].concat());
        let found: Vec<_> =
            all.iter().map(|it| (it.producer.client_id.as_str(), it.records_per_second.round())).collect();
        assert_eq!(found, [("a", 12.0), ("b", 10.0)]);
        let last = |partition, offset| WrittenPartition {
            partition: PartitionId(partition),
            last_offset: Offset(offset),
        };
        assert_eq!(all[0].partitions, [last(0, 119), last(2, 599)]);
        assert_eq!(all[0].last_received_at, 599);
    }
}
