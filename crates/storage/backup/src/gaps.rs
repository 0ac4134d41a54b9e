//! Ends the transactions of a copy whose markers may have been in a gap. The next marker of the
//! producer would otherwise decide them, and could commit aborted records.

use bytes::Bytes;
use common::Offset;
use kafka_client::OpenTransaction;
use record_batch::{
    Batch, BatchBuilder, BatchHeader, ControlRecord, ProducerId, ProducerStamp, TransactionResult,
};

/// Aborts the `open` transactions in batches that follow `end`, unless they continue before the
/// first gap. Each marker goes into a gap, or replaces the next marker of its producer.
///
/// # Errors
/// Fails if the gaps have too few offsets.
pub fn abort_transactions(
    mut open: Vec<OpenTransaction>,
    end: Offset,
    records: &[u8],
) -> Result<Bytes, String> {
    let unknown = || format!("the results of the transactions before offset {end} are not known");
    let batches = || Batch::all(records).flatten();
    let continues = |open: &OpenTransaction, header: &BatchHeader| {
        header.producer_id == open.producer_id && (header.record_count > 0 || header.attributes.is_control())
    };
    // Those whose records come first need a gap most, and those with a marker need none.
    open.sort_by_cached_key(|open| {
        let next = batches().map(|batch| *batch.header()).find(|header| continues(open, header));
        next.map_or((false, Offset(i64::MAX)), |it| (it.attributes.is_control(), it.base_offset))
    });
    let mut result = Vec::with_capacity(records.len());
    let (mut next, mut has_gap) = (end, false);
    for batch in batches() {
        let header = batch.header();
        let marker = |open: &OpenTransaction, at: Offset| {
            let id = ProducerId(open.producer_id);
            let producer = ProducerStamp { id, epoch: open.producer_epoch, base_sequence: -1 };
            let coordinator_epoch = open.coordinator_epoch.max(0);
            let control = ControlRecord { result: TransactionResult::Abort, coordinator_epoch };
            let builder = BatchBuilder::end_transaction(producer, control, open.last_timestamp_ms);
            builder.leader_epoch(header.leader_epoch).build(at).map_err(|it| it.to_string())
        };
        has_gap |= header.base_offset > next;
        for at in (next.0..header.base_offset.0).take(open.len()) {
            result.extend(marker(&open.remove(0), Offset(at))?);
        }
        match open.extract_if(.., |it| continues(it, header)).next() {
            // Compaction can leave a marker without its result.
            Some(open) if header.attributes.is_control() && (has_gap || header.record_count == 0) => {
                result.extend(marker(&open, header.base_offset)?);
            }
            Some(_) if has_gap => return Err(unknown()),
            _ => result.extend_from_slice(batch.bytes()),
        }
        next = header.next_offset();
    }
    if has_gap && !open.is_empty() { Err(unknown()) } else { Ok(result.into()) }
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
        assert_eq!(added(&[1, 2], &[commit(1, 12)]), Some(vec![(10, 2), (11, 1)]));
        assert_eq!(added(&[1, 2], &[commit(1, 10), commit(2, 12), commit(2, 20)]), Some(vec![(11, 2)]));
        assert_eq!(added(&[1, 2], &[commit(1, 11)]), Some(vec![(10, 2), (11, 1)]));
        assert_eq!(added(&[1, 2], &[commit(3, 11), commit(3, 13)]), Some(vec![(10, 1), (12, 2)]));
        assert_eq!(added(&[1, 2], &[commit(3, 11)]), None, "either marker can be the missing one");
        let marker = commit(1, 10);
        let emptied = encode_without_records(Batch::split_first(&marker).unwrap().0.header()).unwrap();
        assert_eq!(added(&[1], &[emptied]), Some(vec![(10, 1)]));
    }
}
