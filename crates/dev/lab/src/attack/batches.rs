//! Record batches that cost far more memory than their size.

use std::ops::Range;

use bytes::Bytes;
use common::{Offset, PartitionId};
use drill::DrillError;
use http_api::routes;
use kafka_wire::messages::{
    ProduceRequest,
    produce::{PartitionProduceData, TopicProduceData},
};
use record_batch::{
    BatchBuilder, BatchHeader, Compression, HEADER_BYTES, ProducerId, ProducerStamp, binary::put_varlong,
};

use super::{Admission, OwnResources, Port, WorstRequest, kafka::encode};

/// The batches with huge records: the binary logarithm of the zstd window, and the size of a value.
/// A reader that skips the first record fills the window, and a poll would return 60 MiB.
const BOMBS: [(u8, usize); 2] = [(27, 120 << 20), (21, 60 << 20)];

/// The number of records in each of these batches.
const BOMB_RECORDS: i32 = 2;

/// The largest block of a zstd frame.
const BLOCK_BYTES: usize = 128 << 10;

/// Returns a request that appends these batches to the first partition.
pub(super) fn produce(
    own: &OwnResources,
    content: &str,
    batches: impl IntoIterator<Item = Vec<u8>>,
) -> Result<WorstRequest, DrillError> {
    let data = |batch| PartitionProduceData { index: 0, records: Bytes::from(batch).into() };
    let partition_data = batches.into_iter().map(data).collect();
    let topic = TopicProduceData { name: own.topic.clone(), partition_data, ..TopicProduceData::default() };
    let request =
        ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic], ..ProduceRequest::default() };
    let request = WorstRequest::kafka(format!("Produce with {content}"), encode(9, &request)?);
    Ok(WorstRequest { admission: Admission::Admitted, ..request })
}

/// Returns a request in which each batch has its own producer id, without InitProducerId.
pub(super) fn invented_producers(
    own: &OwnResources,
    numbers: Range<usize>,
) -> Result<WorstRequest, DrillError> {
    let batch = |number: usize| {
        // Far above the ids of real producers.
        let id = ProducerId((1 << 50) + number as i64);
        let mut builder = BatchBuilder::default().producer(ProducerStamp { id, epoch: 0, base_sequence: 0 });
        builder.record(1, None, None).build(Offset(0)).map_err(DrillError::failed)
    };
    produce(own, "invented producer ids", numbers.map(batch).collect::<Result<Vec<_>, _>>()?)
}

pub(super) fn store_bombs(own: &OwnResources) -> Result<WorstRequest, DrillError> {
    produce(own, "huge compressed records", BOMBS.into_iter().map(bomb).collect::<Result<Vec<_>, _>>()?)
}

/// Returns a read of each record of the [`BOMBS`], which begin at offset `first`.
pub(super) fn read_bombs(own: &OwnResources, first: usize) -> impl Iterator<Item = WorstRequest> {
    let path = routes::READ_RECORDS.path_with(&[&own.topic, &PartitionId(0)]);
    (first..first + BOMBS.len() * BOMB_RECORDS as usize).map(move |offset| {
        let target = format!("{path}?offset={offset}");
        WorstRequest::rest(format!("GET {target}"), Port::Broker, "GET", &target, Bytes::new())
    })
}

/// Encodes records of zeros by hand (RFC 8878), so that they are never in memory.
fn bomb((window_log, value_bytes): (u8, usize)) -> Result<Vec<u8>, DrillError> {
    let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0, (window_log - 10) << 3];
    let mut add_block = |flags: usize, size: usize, content: &[u8]| {
        frame.extend((size << 3 | flags).to_le_bytes().iter().take(3).chain(content));
    };
    let raw = 0;
    let last = 1;
    let repeated = 2;
    let mut builder = BatchBuilder::default();
    for index in 0..BOMB_RECORDS {
        builder.record(1, None, None);
        // The attributes, the deltas of timestamp and offset, and the lengths of key and value.
        let mut start = Vec::new();
        let mut fields = vec![0, 0];
        for number in [index.into(), -1, value_bytes as i64] {
            put_varlong(&mut fields, number);
        }
        // The number of headers is one more zero.
        put_varlong(&mut start, (fields.len() + value_bytes + 1) as i64);
        start.extend(fields);
        add_block(raw, start.len(), &start);
        for _ in 0..value_bytes / BLOCK_BYTES {
            add_block(repeated, BLOCK_BYTES, &[0]);
        }
        add_block(raw, 1, &[0]);
    }
    add_block(last, 0, &[]);
    let plain = builder.build(Offset(0)).map_err(DrillError::failed)?;
    let mut header = BatchHeader::parse(&plain).map_err(DrillError::failed)?;
    header.length += frame.len() as i32 - (plain.len() - HEADER_BYTES) as i32;
    header.attributes = header.attributes.with_compression(Compression::Zstd);
    header.crc = header.compute_crc(&frame);
    Ok([&header.encode()[..], &frame].concat())
}

#[cfg(test)]
mod tests {
    use record_batch::{Batch, BatchRules, RecordCheck, validate};

    use super::*;

    #[test]
    fn a_bomb_is_a_valid_batch() {
        let bytes = bomb((27, 1 << 20)).unwrap();
        let rules = BatchRules { records: RecordCheck::Records, ..BatchRules::default() };
        assert_eq!(validate(&Batch::split_first(&bytes).unwrap().0, &rules, 1), Ok(()));
    }
}
