//! A minimal Kafka client, and functions that create its requests.

use std::time::Duration;

use broker::key_file;
use bytes::Bytes;
use common::{Audience, BrokerId, Offset};
use kafka_client::Address;
use kafka_wire::{
    Records, Request, decode_response, encode_request,
    messages::{
        FetchRequest, ListOffsetsRequest, ProduceRequest,
        fetch::{FetchPartition, FetchTopic, PartitionData, ReplicaState},
        list_offsets::{ListOffsetsPartition, ListOffsetsTopic},
        produce::{PartitionProduceData, PartitionProduceResponse, TopicProduceData},
    },
};
use metadata_client::api;
use record_batch::{Batch, BatchBuilder, ProducerId, ProducerStamp};
use sim::{SimCluster, eventually};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};
use transport::Stream;

use super::{
    BrokerFixture, WAIT_TIMEOUT,
    metadata::{create_topic, find_topic, set_topic_config},
};

/// A connection that sends only the requests of the test.
pub(crate) struct Client {
    pub(crate) stream: Stream,
    /// The time after which the test fails if there is still no response.
    timeout: Duration,
}

impl Client {
    pub(crate) async fn new(broker: &BrokerFixture) -> Self {
        Self::at(&broker.kafka_address()).await
    }

    pub(crate) async fn at(address: &Address) -> Self {
        let stream = transport::connect(&address.host, address.port).await.unwrap();
        Self { stream, timeout: Duration::from_secs(20) }
    }

    /// Allows responses that take longer than 20 s.
    pub(crate) fn allow_long_waits(&mut self) {
        self.timeout = WAIT_TIMEOUT * 2;
    }

    pub(crate) async fn write_bytes(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
    }

    pub(crate) async fn send<R: Request>(&mut self, correlation_id: i32, version: i16, request: &R) {
        let frame = encode_request(correlation_id, Some("test"), version, request).unwrap();
        self.write_bytes(&frame.into_bytes().unwrap()).await;
    }

    pub(crate) async fn receive_frame(&mut self) -> Bytes {
        let length = timeout(self.timeout, self.stream.read_i32()).await.expect("no response in time");
        let mut frame = vec![0; usize::try_from(length.unwrap()).unwrap()];
        self.stream.read_exact(&mut frame).await.unwrap();
        frame.into()
    }

    pub(crate) async fn receive<R: Request>(&mut self, version: i16) -> (i32, R::Response) {
        decode_response::<R>(&self.receive_frame().await, version).unwrap()
    }

    pub(crate) async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(7, version, request).await;
        let (correlation_id, response) = self.receive::<R>(version).await;
        assert_eq!(correlation_id, 7);
        response
    }

    /// Returns everything that arrives until the connection ends, possibly with a reset.
    pub(crate) async fn read_text(&mut self) -> String {
        let mut bytes = Vec::new();
        let read = timeout(self.timeout, self.stream.read_to_end(&mut bytes)).await;
        let text = String::from_utf8_lossy(&bytes).into_owned();
        assert!(read.is_ok(), "the connection remains open after `{text}`");
        text
    }

    /// Whether the broker closes the connection before it sends anything. A reset counts, too.
    pub(crate) async fn is_closed(&mut self) -> bool {
        match timeout(self.timeout, self.stream.read(&mut [0; 4_096])).await {
            Ok(Ok(length)) => length == 0,
            Ok(Err(error)) => error.kind() == std::io::ErrorKind::ConnectionReset,
            Err(_) => false,
        }
    }
}

/// Starts a broker with a topic `orders` of two partitions, and waits until it leads both.
pub(crate) async fn start(cluster: &SimCluster, config: &[&str]) -> BrokerFixture {
    let broker = start_with_orders(cluster, config).await;
    eventually("the broker leads both partitions", async || leads_orders(&broker).await).await;
    broker
}

/// Starts a broker, and creates a topic `orders` with two partitions if it does not exist.
pub(crate) async fn start_with_orders(cluster: &SimCluster, config: &[&str]) -> BrokerFixture {
    let broker = BrokerFixture::start(cluster, config).await;
    if find_topic(cluster, "orders").await.is_none() {
        create_topic(cluster, "orders", 2, &[101]).await;
    }
    broker
}

async fn leads_orders(broker: &BrokerFixture) -> bool {
    let topics = [0, 1].map(|partition_index| ListOffsetsPartition {
        partition_index,
        timestamp: -1,
        ..ListOffsetsPartition::default()
    });
    let topic = ListOffsetsTopic { name: "orders".into(), partitions: topics.into() };
    let request = ListOffsetsRequest { topics: vec![topic], ..ListOffsetsRequest::default() };
    let response = broker.call(6, &request).await;
    response.topics[0].partitions.iter().all(|partition| partition.error_code.is_none())
}

pub(crate) fn batch(values: &[&str]) -> Bytes {
    let mut builder = BatchBuilder::default();
    for value in values {
        builder.record(1_000, None, Some(value.as_bytes()));
    }
    builder.build(Offset(0)).unwrap().into()
}

/// Writes a batch to partition 0 whose records are not the gzip data that its header announces.
pub(crate) async fn produce_undecodable(broker: &BrokerFixture, topic: &str) {
    set_topic_config(&broker.cluster, topic, "record.validation.enable", "false").await;
    let mut bytes = batch(&["not gzip"]).to_vec();
    bytes[22] |= 1;
    // This also updates the CRC.
    let stamp = ProducerStamp { id: ProducerId(1), epoch: 0, base_sequence: 0 };
    let bytes = Batch::split_first(&bytes).unwrap().0.with_producer(stamp);
    let mut request = produce_request(-1, 0, bytes.into());
    request.topic_data[0].name = topic.to_owned();
    assert!(broker.call(9, &request).await.responses[0].partition_responses[0].error_code.is_none());
}

pub(crate) fn produce_request(acks: i16, partition: i32, records: Bytes) -> ProduceRequest {
    let data = PartitionProduceData { index: partition, records: Records::Bytes(records) };
    let topic =
        TopicProduceData { name: "orders".into(), partition_data: vec![data], ..TopicProduceData::default() };
    ProduceRequest { acks, timeout_ms: 10_000, topic_data: vec![topic], ..ProduceRequest::default() }
}

pub(crate) async fn produce_batch(client: &mut Client, records: Bytes) -> PartitionProduceResponse {
    client.call(9, &produce_request(-1, 0, records)).await.responses[0].partition_responses[0].clone()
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

/// Returns the field with which broker 102 identifies itself in its fetches from broker 101.
pub(crate) async fn follower_state(cluster: &SimCluster) -> ReplicaState {
    let replica_epoch = cluster.call(api::broker(BrokerId(102))).await.broker_epoch.0;
    let proof = key_file::load(&cluster.data_dir(102)).prove_to(Audience::Broker(BrokerId(101)));
    ReplicaState { replica_id: 102, replica_epoch, proof: proof.to_bytes().into() }
}

pub(crate) async fn fetch_partition(client: &mut Client, request: &FetchRequest) -> PartitionData {
    client.call(12, request).await.responses[0].partitions[0].clone()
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
