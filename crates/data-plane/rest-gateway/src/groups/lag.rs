//! Consumer group lag. The lag in records is computed from the log end offsets, and the time lag
//! from the first unread record. The partition leaders provide both.

use std::{collections::BTreeMap, time::Duration};

use axum::http::{HeaderName, HeaderValue};
use common::{Offset, PartitionId};
use http_api::{ErrorCode, Problem, groups::GroupOffset, headers, paths, records::RecordPage};
use kafka_client::{IsolationLevel, OffsetSpec, TopicPartition};
use metadata_client::{HttpClient, HttpRequest};
use runtime::connections::current_client;

use super::{
    lag_table::LagTable,
    progress::{GroupProgress, Position},
};
use crate::context::Context;

/// How long to wait for the leaders.
pub(super) const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// Start and end offsets of logs.
pub(crate) type LogBounds = BTreeMap<TopicPartition, (i64, i64)>;

/// Queries the leaders for the log start and end offsets, as seen by a reader with this isolation
/// level.
///
/// The result omits partitions whose leader does not respond in time. It also omits partitions that
/// do not exist, because member assignments can name arbitrary partitions.
pub(crate) async fn log_bounds(
    context: &Context,
    isolation: IsolationLevel,
    partitions: &[TopicPartition],
) -> LogBounds {
    let Ok(cluster) = context.records.cluster() else { return LogBounds::new() };
    let partitions: Vec<&TopicPartition> = context.image.read(|state| {
        let count = |topic: &str| state.topic(topic).map_or(0, |topic| topic.partitions.len());
        let exists =
            |it: &TopicPartition| usize::try_from(it.partition.0).is_ok_and(|index| index < count(&it.topic));
        partitions.iter().filter(|partition| exists(partition)).collect()
    });
    let specs = |spec| partitions.iter().map(move |partition| ((*partition).clone(), spec));
    let query = |spec| cluster.offsets_within(isolation, specs(spec), LEADER_TIMEOUT);
    let (earliest, latest) = tokio::join!(query(OffsetSpec::Earliest), query(OffsetSpec::Latest));
    let bounds = latest.into_iter().filter_map(|(partition, latest)| {
        let earliest = earliest.get(&partition).copied().flatten()?.0;
        // The log may have changed between the two queries.
        Some((partition, (earliest, latest?.0.max(earliest))))
    });
    bounds.collect()
}

/// Fills in the log bounds and the lag of `offsets`. The time lag is exact for at most `reads_max`
/// partitions, because each one requires a read.
pub(super) async fn fill_in(context: &Context, offsets: &mut [GroupOffset], reads_max: usize) {
    let group = GroupProgress { others: offsets.to_vec(), ..GroupProgress::default() };
    let table = LagTable::measure(context, &[group], reads_max).await;
    for offset in offsets {
        let lag = table.lag_of(Position::from(&*offset));
        (offset.log_start_offset, offset.log_end_offset) = lag.bounds.unzip();
        offset.lag = lag.records;
        offset.lag_ms = lag.ms;
    }
}

/// Returns the age of the first record from offset `from` on, in ms. The log ends at `end`.
pub(super) async fn read_age(
    context: &Context,
    partition: &TopicPartition,
    from: i64,
    end: i64,
) -> Option<i64> {
    let _turn = context.records.page_turns.lag.acquire(current_client().0, 1).await;
    let query = format!("offset={from}&maxRecords=1");
    let page = fetch_page(context, &partition.topic, partition.partition, &query, LEADER_TIMEOUT);
    let (page, _) = page.await.ok()?;
    let now_ms = context.partitions.services().wall_clock().now().ms;
    age_of_first(&page, Offset(end), now_ms)
}

/// Returns the age of the first record in ms, or `None` if the record has no timestamp.
///
/// The age is 0 if no record exists below `end`: the records were either compacted away or are
/// invisible to consumers.
fn age_of_first(page: &RecordPage, end: Offset, now_ms: i64) -> Option<i64> {
    match page.records.first() {
        Some(first) => (first.timestamp >= 0).then(|| now_ms.saturating_sub(first.timestamp).max(0)),
        None => (page.next_offset >= end).then_some(0),
    }
}

/// Fetches existing records of a partition from its leader. Does not wait for new ones. Also
/// returns the size of the response in bytes.
pub(crate) async fn fetch_page(
    context: &Context,
    topic: &str,
    partition: PartitionId,
    query: &str,
    timeout: Duration,
) -> Result<(RecordPage, usize), Problem> {
    let unreachable = |detail: String| Problem::new(ErrorCode::LeaderUnreachable, detail);
    let leader = context.image.read(|state| {
        let index = usize::try_from(partition.0).ok()?;
        let topic = state.topic(topic)?;
        Some((topic.partitions.get(index)?.leader?, topic.topic_id))
    });
    let leader = leader.and_then(|(leader, id)| Some((leader, context.image.url_of(leader)?, id)));
    let (leader, url, id) =
        leader.ok_or_else(|| unreachable(format!("{topic}-{partition} has no leader")))?;
    let path = paths::partition_records(topic, partition);
    let mut request = HttpRequest::get(format!("{url}{path}?{query}")).timeout(timeout);
    request.headers.extend(id.to_string().parse().ok().map(|id| (crate::records::EXPECTED_TOPIC_ID, id)));
    // Not on behalf of the user, who can see the lag without the permission to read the topic.
    let owner = HeaderValue::from_bytes(current_client().0.to_string().as_bytes()).ok();
    request.headers.extend(owner.map(|owner| (HeaderName::from_static(headers::CHARGED_TO), owner)));
    let reply = context.records.exchange(leader, request, HttpClient::send).await;
    let reply = reply.map_err(|error| {
        unreachable(format!("cannot fetch records from the leader of {topic}-{partition}: {error}"))
    })?;
    let invalid = || unreachable(format!("the leader of {topic}-{partition} sent an invalid response"));
    if reply.status.is_success() {
        let bytes = reply.body.len();
        return reply.json().map(|page| (page, bytes)).map_err(|_| invalid());
    }
    Err(reply.json().unwrap_or_else(|_| invalid()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lag_in_time_is_the_age_of_the_first_unread_record() {
        let age = |timestamps: &[i64], next: i64| {
            let record = |timestamp: &i64| {
                json!({
                    "partition": 0, "offset": 5, "timestamp": timestamp, "key": null, "value": "v",
                    "headers": [],
                })
            };
            let records: Vec<_> = timestamps.iter().map(record).collect();
            let page = json!({
                "records": records, "highWatermark": 9, "lastStableOffset": 9, "logStartOffset": 0,
                "nextOffset": next,
            });
            age_of_first(&serde_json::from_value(page).unwrap(), Offset(9), 10_000)
        };
        assert_eq!(age(&[4_000, 9_000], 7), Some(6_000));
        assert_eq!(age(&[11_000], 7), Some(0), "the producer's clock is ahead");
        assert_eq!(age(&[-1], 7), None, "the record has no timestamp");
        assert_eq!(age(&[], 9), Some(0), "none of the unread records exists anymore");
        assert_eq!(age(&[], 8), None);
    }
}
