//! The context of a request: its server, its client and its header. Also encodes responses.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use access::quota::QuotaKey;
use bytes::Bytes;
use common::{ListenerName, NodeName};
use kafka_wire::{
    EncodeError, RequestHeader, encode_response,
    frame::{Frame, Piece},
};
use metadata_client::{Call, CallError};
use runtime::{ClientSession, Permissions, StopSignal};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::{
    Server,
    clients::{ClientIdentity, ConnectionInfo},
    limits::MemoryPermit,
    quotas::RequestQuota,
    share_groups::ShareConnection,
    writer::{EncodedResponse, RequestOutcome},
};

/// How long a response waits for this broker to receive a change that the controllers have already
/// committed.
pub(crate) const METADATA_WAIT: Duration = Duration::from_secs(5);

/// The client of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    pub(crate) session: Arc<ClientSession>,
    /// The node named by the connection's certificate.
    pub(crate) name: Option<Arc<NodeName>>,
    pub(crate) permissions: Permissions,
    /// The writer identity, cached with the client id of the connection's first batch.
    pub(crate) writer: OnceLock<Arc<ClientIdentity>>,
    /// This connection's entry in the list of open connections.
    pub(crate) connection: Arc<ConnectionInfo>,
    /// Ends the client's share sessions when the connection closes.
    pub(crate) share: Arc<ShareConnection>,
    /// Ends long polls when the broker shuts down.
    pub(crate) stop: StopSignal,
}

impl Client {
    /// Returns the identity to record as the writer of a batch. All batches on a connection share
    /// one value, unless the client changes its client id.
    pub(crate) fn writer(&self, client_id: &str) -> Arc<ClientIdentity> {
        let new = || Arc::new(ClientIdentity::new(&self.session, client_id));
        let first = self.writer.get_or_init(new);
        if first.is(&self.session, client_id) { Arc::clone(first) } else { new() }
    }
}

/// A request without its body, and the server that processes it.
#[derive(Debug)]
pub(crate) struct RequestContext {
    pub(crate) server: Arc<Server>,
    pub(crate) client: Arc<Client>,
    pub(crate) header: RequestHeader,
    /// The memory reserved for the request. It is released with the response, or earlier by
    /// handlers that no longer need it.
    pub(crate) memory: MemoryPermit,
    pub(crate) arrived: Instant,
    pub(crate) quota: RequestQuota,
}

impl RequestContext {
    /// Encodes a response. `records` replace the deferred records of the response, in order.
    pub(crate) fn respond<R: kafka_wire::Response>(
        &self,
        mut response: R,
        records: Vec<Vec<Bytes>>,
        memory: MemoryPermit,
    ) -> RequestOutcome {
        let throttle_time_ms = self.measure_request();
        if throttle_time_ms > 0 {
            response.set_throttle_time_ms(throttle_time_ms);
        }
        let frame = encode_response(self.header.correlation_id, self.header.version, &response);
        finish_response(frame, records, memory)
    }

    /// Updates the metrics at the end of the request. Returns the client's throttle time.
    fn measure_request(&self) -> i32 {
        self.server.metrics.request(self.header.key.name(), self.arrived.elapsed());
        // This accounts only for earlier requests, because the processing time of this one is not
        // known yet.
        self.charge(QuotaKey::RequestPercentage, 0.0);
        let throttle_time_ms = self.quota.throttle_time_ms();
        if throttle_time_ms > 0 {
            self.server.metrics.throttled_requests.inc();
        }
        throttle_time_ms
    }

    /// Returns the listener that the client is connected to. Responses contain the addresses of
    /// brokers for this listener.
    pub(crate) fn listener(&self) -> &ListenerName {
        self.client.session.listener()
    }

    /// Sends a call to the metadata nodes on behalf of the client's user.
    pub(crate) async fn call_controller<T: DeserializeOwned>(&self, call: Call<T>) -> Result<T, CallError> {
        self.server.call_controller(&self.client.session, call).await
    }

    /// Returns the version of the request.
    pub(crate) fn version(&self) -> i16 {
        self.header.version
    }
}

/// Joins an encoded response and its records.
fn finish_response(
    frame: Result<Frame, EncodeError>,
    records: Vec<Vec<Bytes>>,
    memory: MemoryPermit,
) -> RequestOutcome {
    match frame {
        Ok(frame) => RequestOutcome::Response(EncodedResponse { memory, ..join_pieces(&frame, records) }),
        Err(error) => {
            tracing::error!(event = "kafka.unencodable", "cannot encode a response: {error}");
            RequestOutcome::Close(error.to_string())
        }
    }
}

/// Joins the pieces of a frame. `records` replace its deferred pieces, in order.
pub(crate) fn join_pieces(frame: &Frame, records: Vec<Vec<Bytes>>) -> EncodedResponse {
    let mut records = records.into_iter();
    let mut pieces = Vec::new();
    for piece in frame.pieces() {
        match piece {
            Piece::Bytes(bytes) => pieces.push(bytes),
            Piece::Deferred(_) => pieces.extend(records.next().unwrap_or_default()),
        }
    }
    EncodedResponse { pieces, memory: MemoryPermit::default() }
}
