//! Finds the transactions in the copy whose markers the source may have removed before they were
//! copied.
//!
//! A source removes a marker only after all records of its transaction. Compaction removes
//! committed records only if later ones replace them, and a loss by retention is reported. So a
//! transaction without records at the source can be aborted whatever its result was.

use common::Offset;
use kafka_client::{
    Cluster, Consumer, ConsumerOptions, OffsetSpec, OpenTransaction, StartAt, TopicPartition,
};
use record_batch::Batch;
use tokio::time::timeout;

use crate::{
    partition_copy::{CopyError, offset},
    record_scan::READ_TIMEOUT,
};

/// The first batch usually shows that a transaction has records.
const FETCH_BYTES: usize = 64 << 10;

/// Whether the source still has a record of a transaction before `end`.
pub(crate) async fn has_records(
    source: &Cluster,
    partition: &TopicPartition,
    transaction: &OpenTransaction,
    end: Offset,
) -> Result<bool, CopyError> {
    let failed = |error| CopyError::Temporary(format!("cannot read the source: {error}"));
    let mut next = transaction.start.max(offset(source, partition, OffsetSpec::Earliest).await?);
    let options = ConsumerOptions { partition_fetch_max_bytes: FETCH_BYTES, ..ConsumerOptions::default() };
    let mut consumer = Consumer::new(source.clone(), options);
    consumer.assign([(partition.clone(), StartAt::Offset(next))]).await.map_err(failed)?;
    while next < end {
        let fetched = timeout(READ_TIMEOUT, consumer.next()).await;
        let fetched =
            fetched.map_err(|_| CopyError::Temporary("the source returns no records".to_owned()))?;
        let fetched = fetched.map_err(failed)?;
        if Batch::all(fetched.batches()).flatten().any(|batch| {
            let header = batch.header();
            header.producer_id == transaction.producer_id
                && header.record_count > 0
                && header.base_offset < end
        }) {
            return Ok(true);
        }
        next = fetched.next;
    }
    Ok(false)
}
