//! Consumer group lag. The lag in records is computed from the log end offsets, and the time lag
//! from the first unread record. The partition leaders provide both.

use common::Offset;
use http_api::{groups::GroupOffset, records::RequestedFormat};
use kafka_client::TopicPartition;
use record_service::{PageQuery, convert::ConvertedPage};
use runtime::connections::current_client;

use super::{
    lag_table::LagTable,
    progress::{GroupProgress, Position},
};
use crate::context::Context;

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
    let _turn = context.records.page_turns.lag.take(&current_client().0).await;
    let topic = context.image.read(|state| state.topic(&partition.topic).cloned())?;
    let query = PageQuery::single(&topic, partition.partition, Offset(from), RequestedFormat::Auto);
    let page = context.records.read_page(query).await.ok()?;
    let now_ms = context.partitions.services().wall_clock().now().ms;
    age_of_first(&page, Offset(end), now_ms)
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
