//! `dmq group wait`: waits until a group has processed all records of its topics.

use std::{collections::BTreeSet, time::Duration};

use cli_support::{connector::Connector, exit::Failure};
use common::PartitionId;
use explain::text::count;
use http_api::{
    groups::{GroupInfo, GroupOffset},
    routes,
};
use metadata_client::{Call, api};
use serde::{Deserialize, de::IgnoredAny};
use tokio::time::{Instant, sleep};

use crate::{Notify, brokers::Brokers};

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The part of a read's response that shows whether records are left.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RecordPage {
    records: Vec<IgnoredAny>,
    next_offset: i64,
    high_watermark: i64,
}

/// Returns when the group has no records left, or fails after `--timeout`.
pub async fn wait_for_group(id: &str, connection: &dyn Connector, notify: Notify) -> Result<(), Failure> {
    let deadline = Instant::now() + connection.retry_time();
    loop {
        // Errors are retried, because the application may not have created its group yet.
        match check_group(id, connection).await {
            Ok(()) => {
                notify(&format!("group `{id}` has processed all records"));
                return Ok(());
            }
            Err(failure) if failure.denied.is_some() || Instant::now() >= deadline => return Err(failure),
            Err(_) => sleep(CHECK_INTERVAL).await,
        }
    }
}

async fn check_group(id: &str, connection: &dyn Connector) -> Result<(), Failure> {
    let brokers = Brokers::find(connection).await?;
    let group: GroupInfo = brokers.call(&api::group(id)).await?;
    let topics: BTreeSet<&str> = group.offsets.iter().map(|offset| offset.topic.as_str()).collect();
    if topics.is_empty() {
        return Err(Failure::failed(format!("group `{id}` has no partitions yet; --timeout waits longer")));
    }
    let client = connection.client()?;
    let mut unfinished = 0_usize;
    for topic in topics {
        // A group without members lists only the partitions in which it has committed an offset.
        for partition in client.call(&api::topic(topic)).await?.partitions {
            let is_same = |it: &&GroupOffset| it.topic == topic && it.partition == partition.id.0;
            let position = group.offsets.iter().find(is_same);
            if position.is_some_and(|it| it.lag == Some(0)) {
                continue;
            }
            let start = position.and_then(|it| Some(it.offset?.max(it.log_start_offset.unwrap_or(0))));
            unfinished += usize::from(has_records(&brokers, topic, partition.id, start).await?);
        }
    }
    if unfinished == 0 {
        return Ok(());
    }
    let partitions = count(unfinished, "partition");
    Err(Failure::failed(format!("group `{id}` still has records in {partitions}; --timeout waits longer")))
}

/// Whether committed records or an open transaction follow `start`. The lag cannot show this,
/// because it also counts the markers of transactions, which consumers never receive.
async fn has_records(
    brokers: &Brokers,
    topic: &str,
    partition: PartitionId,
    mut start: Option<i64>,
) -> Result<bool, Failure> {
    loop {
        let offset = start.map_or_else(|| "earliest".to_owned(), |offset| offset.to_string());
        let query = [("offset", offset.as_str()), ("maxRecords", "1"), ("isolation", "read_committed")];
        let call = Call::to(&routes::READ_RECORDS, &[&topic, &partition]).query(&query);
        let page: RecordPage = brokers.call(&call).await?;
        if page.records.is_empty() && page.next_offset >= page.high_watermark {
            return Ok(false);
        }
        if !page.records.is_empty() || start >= Some(page.next_offset) {
            return Ok(true);
        }
        start = Some(page.next_offset);
    }
}
