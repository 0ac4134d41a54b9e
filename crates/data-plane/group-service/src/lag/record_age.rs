//! The time lag of a group: the age of its first unread record.

use common::Offset;
use explain::groups::LAG_MS_MAX;
use http_api::records::RequestedFormat;
use kafka_client::TopicPartition;
use record_service::{PageQuery, convert::ConvertedPage};
use runtime::connections::current_client;

use crate::service::GroupService;

/// Returns the age of the first record from offset `from` on, in ms. The log ends at `end`.
pub(crate) async fn read_age(
    service: &GroupService,
    partition: &TopicPartition,
    from: i64,
    end: i64,
) -> Option<i64> {
    let _turn = service.records.page_turns.lag.take(&current_client().0).await;
    let topic = service.image.read(|state| state.topic(&partition.topic).cloned())?;
    let query = || PageQuery::single(&topic, partition.partition, Offset(from), RequestedFormat::Auto);
    let page = service.records.read_page(query()).await.ok()?;
    let now_ms = service.partitions.services().wall_clock().now().ms;
    let age_ms = age_of_first(&page, Offset(end), now_ms)?;
    if age_ms <= LAG_MS_MAX {
        return Some(age_ms);
    }
    // Consumers do not commit past aborted records at the end of a log.
    drop(page);
    let query = PageQuery { isolation: replica::Isolation::ReadCommitted, ..query() };
    let committed = service.records.read_page(query).await;
    let is_aborted = committed.is_ok_and(|page| page.records.is_empty() && page.next >= Offset(end));
    Some(if is_aborted { 0 } else { age_ms })
}

/// Returns the age of the first record in ms, or `None` if the record has no timestamp.
///
/// The age is 0 if no record exists below `end`: the records were either compacted away or are
/// invisible to consumers.
fn age_of_first(page: &ConvertedPage, end: Offset, now_ms: i64) -> Option<i64> {
    match page.records.first() {
        Some(first) => (first.timestamp >= 0).then(|| now_ms.saturating_sub(first.timestamp).max(0)),
        None => (page.next >= end).then_some(0),
    }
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
            let records = serde_json::from_value(records.into()).unwrap();
            age_of_first(&ConvertedPage { records, next: Offset(next), bytes: 0 }, Offset(9), 10_000)
        };
        assert_eq!(age(&[4_000, 9_000], 7), Some(6_000));
        assert_eq!(age(&[11_000], 7), Some(0), "the producer's clock is ahead");
        assert_eq!(age(&[-1], 7), None, "the record has no timestamp");
        assert_eq!(age(&[], 9), Some(0), "none of the unread records exists anymore");
        assert_eq!(age(&[], 8), None);
    }
}
