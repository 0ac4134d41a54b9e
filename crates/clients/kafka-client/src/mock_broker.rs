//! A mock broker for tests: it reads requests and sends the responses that the test chooses.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use kafka_wire::{
    ApiKey, FrameReader, Request, RequestHeader, Response, Schema, encode_response,
    header::RequestPrefix,
    messages::{
        ApiVersionsResponse, MetadataResponse,
        api_versions::{ApiVersion, FinalizedFeatureKey},
        metadata::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic},
    },
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    task::JoinSet,
};
use transport::{Listener, Stream};
use uuid::Uuid;

use crate::Address;

/// A broker on its own port. It runs until it is dropped.
#[derive(Debug)]
pub(crate) struct MockBroker {
    pub(crate) address: Address,
    _tasks: JoinSet<()>,
}

/// A request that the mock broker received.
#[derive(Debug)]
pub(crate) struct ReceivedRequest {
    pub(crate) header: RequestHeader,
    body: Bytes,
    pub(crate) broker: Address,
}

/// A response frame; `None` closes the connection.
pub(crate) type MockResponse = Option<Bytes>;

impl MockBroker {
    /// Starts a broker that answers requests with `respond`. It handles the requests of one
    /// connection in sequence, and connections concurrently.
    pub(crate) async fn start<F>(respond: impl Fn(ReceivedRequest) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = MockResponse> + Send + 'static,
    {
        let (listener, address) = listen().await;
        let respond = Arc::new(respond);
        let broker = address.clone();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let stream = accept(&listener).await;
                let respond = Arc::clone(&respond);
                let broker = broker.clone();
                connections.spawn(serve(stream, move |header, body| {
                    respond(ReceivedRequest { header, body, broker: broker.clone() })
                }));
            }
        });
        Self { address, _tasks: tasks }
    }
}

/// Listens on a free port, which is in memory if the clock is paused.
pub(crate) async fn listen() -> (Listener, Address) {
    let listener = Listener::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = Address::new("127.0.0.1", listener.local_addr().unwrap().port());
    (listener, address)
}

/// Accepts a connection without TLS.
pub(crate) async fn accept(listener: &Listener) -> Stream {
    let (socket, _) = listener.accept().await.unwrap();
    transport::accept(socket, Duration::ZERO).await.unwrap()
}

async fn serve<F: Future<Output = MockResponse>>(
    mut stream: Stream,
    respond: impl Fn(RequestHeader, Bytes) -> F,
) {
    let mut frames = FrameReader::new(1 << 20);
    while let Ok(1..) = stream.read_buf(&mut frames.space()).await {
        while let Some(frame) = frames.next_frame().unwrap() {
            let (header, body) = read_request(&frame);
            let Some(response) = respond(header, body).await else { return };
            if stream.write_all(&response).await.is_err() {
                return;
            }
        }
    }
}

/// Parses a request header, even for an API that DistributedMQ does not support.
fn read_request(frame: &Bytes) -> (RequestHeader, Bytes) {
    let RequestPrefix { api_key, api_version: version, correlation_id } = RequestPrefix::of(frame).unwrap();
    let schema = Schema::find(api_key).unwrap();
    let client_id_bytes = usize::from(u16::from_be_bytes(frame[8..10].try_into().unwrap()));
    // This client sends no tagged fields, only their count of zero.
    let tag_bytes = usize::from(version >= schema.flexible_since);
    let body = frame.slice(10 + client_id_bytes + tag_bytes..);
    (RequestHeader { key: schema.key, version, correlation_id, client_id: None }, body)
}

impl ReceivedRequest {
    /// Decodes the request.
    pub(crate) fn read<R: Request>(&self) -> R {
        R::from_body(&self.body, self.header.version).unwrap()
    }

    /// Encodes a response to this request.
    pub(crate) fn respond<R: Response>(&self, response: &R) -> MockResponse {
        let frame = encode_response(self.header.correlation_id, self.header.version, response);
        frame.unwrap().into_bytes()
    }

    /// Encodes a response to ApiVersions with these APIs, each from version 0 to the given one.
    pub(crate) fn respond_versions(&self, apis: &[(ApiKey, i16)]) -> MockResponse {
        self.respond_versions_with(apis, 0)
    }

    /// Like [`respond_versions`](Self::respond_versions), but also reports a `transaction.version`
    /// level.
    pub(crate) fn respond_versions_with(
        &self,
        apis: &[(ApiKey, i16)],
        transaction_version: i16,
    ) -> MockResponse {
        let apis = apis.iter().map(|&(api, max_version)| ApiVersion {
            api_key: api as i16,
            min_version: 0,
            max_version,
        });
        let api_keys =
            apis.chain([ApiVersion { api_key: ApiKey::ApiVersions as i16, min_version: 0, max_version: 4 }]);
        let feature = FinalizedFeatureKey {
            name: "transaction.version".to_owned(),
            max_version_level: transaction_version,
            min_version_level: transaction_version,
        };
        self.respond(&ApiVersionsResponse {
            api_keys: api_keys.collect(),
            finalized_features: vec![feature],
            ..ApiVersionsResponse::default()
        })
    }
}

/// Builds metadata for one topic. Broker ids start at 1. `leaders` holds each partition's leader
/// and leader epoch.
pub(crate) fn metadata(brokers: &[Address], topic: (&str, Uuid), leaders: &[(i32, i32)]) -> MetadataResponse {
    let partitions = (0..).zip(leaders).map(|(partition_index, &(leader_id, leader_epoch))| {
        MetadataResponsePartition { partition_index, leader_id, leader_epoch, ..Default::default() }
    });
    let name = Some(topic.0.to_owned());
    let topic_id = topic.1;
    let topic =
        MetadataResponseTopic { name, topic_id, partitions: partitions.collect(), ..Default::default() };
    let brokers = (1..).zip(brokers).map(|(node_id, Address { host, port })| MetadataResponseBroker {
        node_id,
        host: host.clone(),
        port: i32::from(*port),
        ..Default::default()
    });
    MetadataResponse { brokers: brokers.collect(), topics: vec![topic], ..MetadataResponse::default() }
}
