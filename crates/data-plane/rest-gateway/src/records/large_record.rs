//! Records that are too large for a page. They are read with a Kafka consumer, one at a time.

use std::time::Duration;

use common::{Offset, PartitionId};
use http_api::{
    ErrorCode, Problem,
    records::{ReadRecord, RequestedFormat},
};
use kafka_client::{Consumer, ConsumerOptions, Record, StartAt, TopicPartition};
use replica_manager::partition::DecompressionJob;
use runtime::budget::Turn;
use tokio::time::timeout;

use super::{convert, gateway::RecordGateway, stream::from_consume_error};

/// The timeout for reading from the leader.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum size of a record in JSON, in bytes. Tiny headers grow the most.
const JSON_BYTES_MAX: usize = 2 * convert::DECOMPRESSED_BYTES_MAX;

/// A record that is too large for a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LargeRecord {
    pub(crate) offset: Offset,
    /// Its size after decompression.
    pub(crate) size_bytes: u64,
}

/// The part of a large record that is converted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecordPart {
    /// Everything except the key and the value.
    Headers,
    /// The whole record.
    All,
}

impl LargeRecord {
    /// Returns the record that a page could not contain. `None` for other problems.
    pub(crate) fn from_problem(problem: &Problem) -> Option<Self> {
        if problem.code != ErrorCode::RecordTooLarge {
            return None;
        }
        let next = problem.fields.get("nextOffset")?.as_i64()?;
        let size_bytes = problem.fields.get("value")?.as_u64()?;
        Some(Self { offset: Offset(next.checked_sub(1)?), size_bytes })
    }

    /// Reads the record. No other large record can be read until the caller drops the turn.
    pub(crate) async fn read(
        self,
        gateway: &RecordGateway,
        topic: &str,
        partition: PartitionId,
        part: RecordPart,
        format: RequestedFormat,
    ) -> Result<(ReadRecord, Turn), Problem> {
        let turn = gateway.large_record_turn().await;
        let options = ConsumerOptions {
            // Fetch a single batch; the leader returns the first one regardless of its size.
            fetch_max_bytes: 1,
            partition_fetch_max_bytes: 1,
            batch_bytes_max: convert::DECOMPRESSED_BYTES_MAX,
            record_bytes_max: convert::DECOMPRESSED_BYTES_MAX,
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(gateway.cluster()?, options);
        let fetch = async {
            let start = (TopicPartition::new(topic, partition), StartAt::Offset(self.offset));
            consumer.assign([start]).await?;
            consumer.next().await
        };
        let fetched = timeout(READ_TIMEOUT, fetch).await.map_err(|_| {
            let detail = format!("the leader of {topic}-{partition} is not responding");
            Problem::new(ErrorCode::LeaderUnreachable, detail)
        })?;
        let fetched = fetched.map_err(|error| from_consume_error(&error))?;
        let job = DecompressionJob::Read { memory_bytes: convert::PAGE_MEMORY_BYTES };
        let converted = gateway.partitions.services().decompression().run(job, move || {
            let mut first = None;
            let read = fetched.for_each_record(|record| {
                let record = match part {
                    RecordPart::Headers => Record { key: None, value: None, ..record },
                    RecordPart::All => record,
                };
                let format = convert::format_within(&record, format, JSON_BYTES_MAX);
                first = Some(format.map(|format| convert::to_json(&record, partition, format)));
                false
            });
            read.and_then(|()| first.transpose())
        });
        let (record, _) =
            converted.await.map_err(|busy| Problem::new(ErrorCode::Overloaded, busy.to_string()))?;
        let record = record.map_err(|error| {
            Problem::new(
                ErrorCode::StorageUnavailable,
                format!("cannot read the record from {topic}-{partition}: {error}"),
            )
            .with("nextOffset", (self.offset + 1).0)
        })?;
        let record = record.filter(|record| record.offset == self.offset).ok_or_else(|| {
            let detail = format!("{topic}-{partition} no longer has offset {}", self.offset);
            Problem::new(ErrorCode::OffsetOutOfRange, detail)
        })?;
        Ok((record, turn))
    }
}

#[cfg(test)]
mod tests {
    use record_batch::BatchError;

    use super::*;
    use crate::records::{convert::UnreadableRecord, problems};

    #[test]
    fn the_problem_of_a_page_names_the_record() {
        let error = BatchError::RecordTooLarge { offset: Offset(7), size: 20 << 20, limit: 16 << 20 };
        let unreadable = UnreadableRecord { error, next: Offset(8) };
        let problem = problems::unreadable_record(&unreadable, "dlq.mailer", PartitionId(0));
        let large = LargeRecord { offset: Offset(7), size_bytes: 20 << 20 };
        assert_eq!(LargeRecord::from_problem(&problem), Some(large));
        let other = Problem::new(ErrorCode::StorageUnavailable, "");
        assert_eq!(LargeRecord::from_problem(&other), None);
    }
}
