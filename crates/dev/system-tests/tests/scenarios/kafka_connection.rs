//! Not a scenario: a connection to a Kafka listener.

use bytes::Bytes;
use kafka_wire::{Request, decode_response, encode_request};
use testkit::DEADLINE;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};
use transport::Stream;

/// A connection that sends only the requests of the test.
pub(crate) struct KafkaConnection(pub(crate) Stream);

impl KafkaConnection {
    pub(crate) async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let frame = encode_request(7, Some("test"), version, request).unwrap().into_bytes().unwrap();
        decode_response::<R>(&self.exchange(&frame).await, version).unwrap().1
    }

    /// Sends an encoded request. Returns the response without its length.
    pub(crate) async fn exchange(&mut self, request: &Bytes) -> Bytes {
        self.0.write_all(request).await.unwrap();
        self.0.flush().await.unwrap();
        let length = timeout(DEADLINE, self.0.read_i32()).await.expect("a response in time").unwrap();
        let mut response = vec![0; usize::try_from(length).unwrap()];
        self.0.read_exact(&mut response).await.unwrap();
        response.into()
    }

    /// Waits until the server closes the connection.
    pub(crate) async fn wait_for_end(mut self) {
        let read = timeout(DEADLINE, self.0.read(&mut [0])).await;
        assert!(matches!(read.expect("the connection ends in time"), Ok(0) | Err(_)));
    }
}
