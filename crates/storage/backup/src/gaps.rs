//! Ends the transactions of a copy whose markers may have been in a gap. The next marker of the
//! producer would otherwise decide them, and could commit aborted records.

use bytes::Bytes;
use common::Offset;
use kafka_client::OpenTransaction;
use record_batch::{Batch, BatchBuilder, ControlRecord, ProducerId, ProducerStamp, TransactionResult};

/// Adds abort markers for the `open` transactions to batches that follow `end`. They go into the
/// first gap, or replace a marker that compaction has emptied.
///
/// # Errors
/// Fails if the gap has fewer offsets than there are transactions.
pub fn abort_transactions(
    mut open: Vec<OpenTransaction>,
    end: Offset,
    records: &[u8],
) -> Result<Bytes, String> {
    let mut result = Vec::with_capacity(records.len());
    let mut next = end;
    for batch in Batch::all(records).flatten() {
        let header = batch.header();
        let marker = |open: &OpenTransaction, at: Offset| {
            let id = ProducerId(open.producer_id);
            let producer = ProducerStamp { id, epoch: open.producer_epoch, base_sequence: -1 };
            let coordinator_epoch = open.coordinator_epoch.max(0);
            let control = ControlRecord { result: TransactionResult::Abort, coordinator_epoch };
            let builder = BatchBuilder::end_transaction(producer, control, open.last_timestamp_ms);
            builder.leader_epoch(header.leader_epoch).build(at).map_err(|it| it.to_string())
        };
        if header.base_offset > next {
            if next + open.len() as i64 > header.base_offset {
                return Err(format!("the results of the transactions before offset {end} are not known"));
            }
            for (index, transaction) in (0..).zip(open.drain(..)) {
                result.extend(marker(&transaction, next + index)?);
            }
        }
        // Without a gap, the real marker or a record that keeps it needs no replacement.
        let is_empty = header.record_count == 0;
        let decides = !is_empty || header.attributes.is_control();
        match open.extract_if(.., |it| decides && it.producer_id == header.producer_id).next() {
            Some(transaction) if is_empty => result.extend(marker(&transaction, header.base_offset)?),
            _ => result.extend_from_slice(batch.bytes()),
        }
        next = header.next_offset();
    }
    Ok(result.into())
}

#[cfg(test)]
mod tests {
    use common::PartitionId;
    use kafka_client::TopicPartition;
    use record_batch::encode_without_records;

    use super::*;

    fn commit(producer: i64, at: i64) -> Vec<u8> {
        let producer = ProducerStamp { id: ProducerId(producer), epoch: 0, base_sequence: -1 };
        let control = ControlRecord { result: TransactionResult::Commit, coordinator_epoch: 0 };
        BatchBuilder::end_transaction(producer, control, 0).build(Offset(at)).unwrap()
    }

    /// Returns the offset and the producer of each batch that was added after offset 10.
    fn added(producers: &[i64], batches: &[Vec<u8>]) -> Option<Vec<(i64, i64)>> {
        let open = producers.iter().map(|&producer_id| OpenTransaction {
            partition: TopicPartition::new("orders", PartitionId(0)),
            producer_id,
            producer_epoch: 0,
            coordinator_epoch: 0,
            start: Offset(0),
            last_timestamp_ms: 0,
        });
        let result = abort_transactions(open.collect(), Offset(10), &batches.concat()).ok()?;
        let new = Batch::all(&result).flatten().filter(|it| !batches.iter().any(|old| old == it.bytes()));
        Some(new.map(|it| (it.header().base_offset.0, it.header().producer_id)).collect())
    }

    #[test]
    fn a_transaction_is_aborted_where_its_marker_can_have_been() {
        assert_eq!(added(&[1, 2], &[commit(1, 12)]), Some(vec![(10, 1), (11, 2)]));
        assert_eq!(added(&[1, 2], &[commit(1, 10), commit(2, 12), commit(2, 20)]), Some(vec![(11, 2)]));
        assert_eq!(added(&[1, 2], &[commit(1, 11)]), None, "only one of the markers is missing");
        let marker = commit(1, 10);
        let emptied = encode_without_records(Batch::split_first(&marker).unwrap().0.header()).unwrap();
        assert_eq!(added(&[1], &[emptied]), Some(vec![(10, 1)]));
    }
}
