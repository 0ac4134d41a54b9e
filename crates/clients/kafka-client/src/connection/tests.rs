//! Tests against a broker whose responses each test writes by hand.

use std::time::Duration;

use bytes::Bytes;
use kafka_wire::{
    ApiKey, ErrorCode, IncomingRequest, Records, encode_response,
    messages::{
        ApiVersionsResponse, HeartbeatRequest, HeartbeatResponse, MetadataRequest, ProduceRequest,
        api_versions::ApiVersion,
        produce::{PartitionProduceData, TopicProduceData},
    },
};
use testkit::with_paused_clock;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::Instant,
};
use transport::Stream;

use super::*;
use crate::mock_broker::{accept, listen};

/// The broker's side of a connection.
struct Broker(Stream);

impl Broker {
    /// Opens a connection to a broker that supports Heartbeat and Produce.
    async fn connected(options: ConnectionOptions) -> (Connection, Self) {
        let (listener, address) = listen().await;
        let serve = async {
            let mut broker = Self(accept(&listener).await);
            let frame = broker.read_frame().await;
            let IncomingRequest::Request { header, .. } = IncomingRequest::read(&frame).unwrap() else {
                panic!()
            };
            broker.respond(header.correlation_id, header.version, &versions(ErrorCode::NONE)).await;
            broker
        };
        let (connection, broker) = tokio::join!(Connection::open(&address, &options), serve);
        (connection.unwrap(), broker)
    }

    async fn read_frame(&mut self) -> Bytes {
        let length = self.0.read_u32().await.unwrap();
        let mut frame = vec![0; length as usize];
        self.0.read_exact(&mut frame).await.unwrap();
        frame.into()
    }

    /// Reads the next request and returns its correlation id.
    async fn read_id(&mut self) -> i32 {
        kafka_wire::header::RequestPrefix::of(&self.read_frame().await).unwrap().correlation_id
    }

    async fn respond<R: kafka_wire::Response>(&mut self, id: i32, version: i16, response: &R) {
        let frame = encode_response(id, version, response).unwrap();
        self.0.write_all(&frame.into_bytes().unwrap()).await.unwrap();
    }

    /// Sends a heartbeat response with the id as throttle time.
    async fn respond_heartbeat(&mut self, id: i32) {
        let response = HeartbeatResponse { throttle_time_ms: id, ..HeartbeatResponse::default() };
        self.respond(id, 4, &response).await;
    }
}

fn versions(error_code: ErrorCode) -> ApiVersionsResponse {
    let apis = [(ApiKey::Heartbeat, 4), (ApiKey::Produce, 9)];
    let api_keys =
        apis.map(|(api, max_version)| ApiVersion { api_key: api as i16, min_version: 0, max_version });
    ApiVersionsResponse { error_code, api_keys: api_keys.to_vec(), ..ApiVersionsResponse::default() }
}

async fn start(connection: &Connection) -> PendingResponse<HeartbeatRequest> {
    connection.start(&HeartbeatRequest::default(), i16::MAX, Duration::ZERO).await.unwrap()
}

#[tokio::test]
async fn pipelined_requests_get_their_own_responses() {
    let (connection, mut broker) = Broker::connected(ConnectionOptions::default()).await;
    let first = start(&connection).await;
    let second = start(&connection).await;
    let ids = (broker.read_id().await, broker.read_id().await);
    broker.respond_heartbeat(ids.0).await;
    broker.respond_heartbeat(ids.1).await;
    assert_eq!(second.response().await.unwrap().throttle_time_ms, ids.1);
    assert_eq!(first.response().await.unwrap().throttle_time_ms, ids.0);
}

#[tokio::test]
async fn the_number_of_requests_in_flight_is_limited() {
    let options = ConnectionOptions { max_in_flight: 1, ..ConnectionOptions::default() };
    let (connection, mut broker) = Broker::connected(options).await;
    let first = start(&connection).await;
    let mut second = Box::pin(start(&connection));
    assert!(futures_util::poll!(&mut second).is_pending());
    let id = broker.read_id().await;
    broker.respond_heartbeat(id).await;
    first.response().await.unwrap();
    second.await;
}

#[test]
fn a_response_timeout_closes_the_connection() {
    with_paused_clock(async {
        let request_timeout = Duration::from_millis(20);
        let options = ConnectionOptions { request_timeout, ..ConnectionOptions::default() };
        let (connection, _broker) = Broker::connected(options).await;
        let sent = Instant::now();
        let error = start(&connection).await.response().await.unwrap_err();
        assert_eq!(sent.elapsed(), request_timeout);
        assert!(matches!(error, RequestError::NoResponse { .. }), "{error}");
        assert!(error.to_string().contains("no response within 20 ms"), "{error}");
        assert!(connection.is_closed());
        let error = connection.call(&HeartbeatRequest::default()).await.unwrap_err();
        assert!(error.was_not_received() && error.to_string().contains("no response within"), "{error}");
    });
}

/// A Produce request of 1 MiB, sent without waiting for a response.
fn large_request() -> ProduceRequest {
    let records = Records::from(Bytes::from(vec![0; 1 << 20]));
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let topic = TopicProduceData { name: "t".to_owned(), partition_data, ..TopicProduceData::default() };
    ProduceRequest { topic_data: vec![topic], ..ProduceRequest::default() }
}

#[tokio::test]
async fn a_request_without_a_response_completes_when_it_is_written() {
    let (connection, mut broker) = Broker::connected(ConnectionOptions::default()).await;
    let pending = connection.start_without_response(&large_request(), i16::MAX).await.unwrap();
    let (written, frame) = tokio::join!(pending.written(), broker.read_frame());
    written.unwrap();
    assert!(frame.len() > 1 << 20);
    // The next response belongs to the next request.
    let pending = start(&connection).await;
    let id = broker.read_id().await;
    broker.respond_heartbeat(id).await;
    pending.response().await.unwrap();
}

#[test]
fn a_broker_that_does_not_read_loses_the_connection() {
    with_paused_clock(async {
        let request_timeout = Duration::from_millis(50);
        let options = ConnectionOptions { request_timeout, max_in_flight: 2, ..ConnectionOptions::default() };
        let (connection, _broker) = Broker::connected(options).await;
        let request = large_request();
        let mut errors = Vec::new();
        let mut pending = Vec::new();
        // Fill the buffers of the sockets.
        while errors.len() < 3 {
            match connection.start_without_response(&request, i16::MAX).await {
                Ok(write) => pending.push(write),
                Err(error) => errors.push(error),
            }
        }
        for write in pending {
            errors.extend(write.written().await.err());
        }
        let text = "the broker did not read the request within 50 ms";
        assert!(errors.iter().all(|error| error.to_string().contains(text)), "{errors:?}");
        let is_not_received = |error: &&RequestError| error.was_not_received();
        let (not_received, uncertain): (Vec<_>, Vec<_>) = errors.iter().partition(is_not_received);
        assert!(not_received.len() >= 3 && !uncertain.is_empty(), "{errors:?}");
        assert!(connection.is_closed());
    });
}

#[tokio::test]
async fn a_request_may_have_been_received_if_the_broker_closes_the_connection() {
    let (connection, mut broker) = Broker::connected(ConnectionOptions::default()).await;
    let pending = start(&connection).await;
    broker.read_id().await;
    drop(broker);
    assert!(!pending.response().await.unwrap_err().was_not_received());
}

#[tokio::test]
async fn a_response_out_of_order_closes_the_connection() {
    let (connection, mut broker) = Broker::connected(ConnectionOptions::default()).await;
    let pending = start(&connection).await;
    let id = broker.read_id().await;
    broker.respond_heartbeat(id + 1).await;
    let error = pending.response().await.unwrap_err();
    assert!(error.to_string().contains("was expected"), "{error}");
}

#[tokio::test]
async fn a_response_above_the_size_limit_closes_the_connection() {
    let options = ConnectionOptions { response_bytes_max: 100, ..ConnectionOptions::default() };
    let (connection, mut broker) = Broker::connected(options).await;
    let pending = start(&connection).await;
    broker.0.write_all(&101_u32.to_be_bytes()).await.unwrap();
    let error = pending.response().await.unwrap_err();
    assert!(error.to_string().contains("101"), "{error}");
}

#[tokio::test]
async fn an_unsupported_api_is_not_requested() {
    let (connection, _broker) = Broker::connected(ConnectionOptions::default()).await;
    let error = connection.call(&MetadataRequest::default()).await.unwrap_err();
    assert!(matches!(error, RequestError::Version { api: ApiKey::Metadata, .. }), "{error}");
}

#[tokio::test]
async fn an_older_broker_reports_its_versions_in_version_0() {
    let (listener, address) = listen().await;
    let serve = async {
        let mut broker = Broker(accept(&listener).await);
        let id = broker.read_id().await;
        broker.respond(id, 0, &versions(ErrorCode::UNSUPPORTED_VERSION)).await;
        broker
    };
    let options = ConnectionOptions::default();
    let (connection, _broker) = tokio::join!(Connection::open(&address, &options), serve);
    let connection = connection.unwrap();
    assert_eq!(connection.versions().get(ApiKey::Heartbeat), Some(&(0..=4)));
}

#[tokio::test]
async fn an_unreachable_broker_has_not_received_the_request() {
    let (listener, address) = listen().await;
    drop(listener);
    let error = Connection::open(&address, &ConnectionOptions::default()).await.unwrap_err();
    assert!(error.was_not_received());
}
