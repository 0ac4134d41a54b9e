//! A minimal Kafka client, and functions that create its requests.

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use bytes::Bytes;
use common::Offset;
use kafka_wire::{
    Records, Request, decode_response, encode_request,
    messages::{
        FetchRequest, ProduceRequest,
        fetch::{FetchPartition, FetchTopic, PartitionData},
        produce::{PartitionProduceData, TopicProduceData},
    },
};
use record_batch::BatchBuilder;

use super::{BrokerFixture, fixture::WAIT_TIMEOUT};

/// A connection that sends only the requests of the test.
pub(crate) struct Client(TcpStream);

impl Client {
    pub(crate) fn new(broker: &BrokerFixture) -> Self {
        Self::at(&broker.kafka_address())
    }

    pub(crate) fn at(address: &str) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        Self(stream)
    }

    pub(crate) fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let frame = encode_request(7, Some("test"), version, request).unwrap();
        self.0.write_all(&frame.into_bytes().unwrap()).unwrap();
        let mut length = [0; 4];
        self.0.read_exact(&mut length).unwrap();
        let mut frame = vec![0; usize::try_from(i32::from_be_bytes(length)).unwrap()];
        self.0.read_exact(&mut frame).unwrap();
        decode_response::<R>(&frame.into(), version).unwrap().1
    }
}

pub(crate) fn batch(values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::default();
    for value in values {
        builder.record(1_000, None, Some(value.as_bytes()));
    }
    builder.build(Offset(0)).unwrap().into()
}

pub(crate) fn produce_request(acks: i16, partition: i32, records: Bytes) -> ProduceRequest {
    let data = PartitionProduceData { index: partition, records: Records::Bytes(records) };
    let topic =
        TopicProduceData { name: "orders".into(), partition_data: vec![data], ..TopicProduceData::default() };
    ProduceRequest { acks, timeout_ms: i32::MAX, topic_data: vec![topic], ..ProduceRequest::default() }
}

pub(crate) fn fetch_request(partition: i32, from: i64, max_wait_ms: i32) -> FetchRequest {
    let partition = FetchPartition {
        partition,
        current_leader_epoch: -1,
        fetch_offset: from,
        partition_max_bytes: 1 << 20,
        ..FetchPartition::default()
    };
    let topic = FetchTopic { topic: "orders".into(), partitions: vec![partition], ..FetchTopic::default() };
    FetchRequest {
        max_wait_ms,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

pub(crate) fn fetch_partition(client: &mut Client, request: &FetchRequest) -> PartitionData {
    client.call(12, request).responses[0].partitions[0].clone()
}

pub(crate) fn record_values(data: &PartitionData) -> Vec<String> {
    let bytes = data.records.bytes().unwrap();
    let batches = record_batch::Batch::all(bytes).map(Result::unwrap);
    let mut values = Vec::new();
    for batch in batches {
        let payload = batch.payload(1 << 20).unwrap();
        let value = |record: &record_batch::Record<'_>| String::from_utf8(record.value.unwrap().to_vec());
        values.extend(payload.records().map(|record| value(&record.unwrap()).unwrap()));
    }
    values
}
