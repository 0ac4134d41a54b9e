//! The context of a request: its server, its client and its header. Also encodes responses.

use std::{
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use access::quota::QuotaKey;
use auth::{ClientSession, Permissions};
use bytes::Bytes;
use common::{CertificateName, ListenerName};
use kafka_wire::{
    EncodeError, RequestHeader, encode_response_with_error,
    frame::{Frame, Piece},
};
use metadata_client::{Call, CallError};
use record_service::{
    clients::{BrokerEvidence, ClientIdentity, ConnectionInfo},
    usage::ClientMeter,
};
use replica_manager::replication::FollowerHandshake;
use runtime::{StopSignal, budget::Reservation, lock::abort_if_poisoned};
use serde::de::DeserializeOwned;
use shares::ShareConnection;
use tokio::time::Instant;

use crate::{
    Server,
    memory::{Accounts, ConnectionMemory, UNRESERVED_BYTES},
    quotas::RequestQuota,
    usage::RequestError,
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
    pub(crate) name: Option<Arc<CertificateName>>,
    pub(crate) permissions: Permissions,
    /// The writer identity, cached with the client id of the connection's first batch.
    pub(crate) writer: OnceLock<Arc<ClientIdentity>>,
    /// The entry in the table of clients, from the first request on. `None` for a broker.
    pub(crate) meter: OnceLock<Option<Arc<ClientMeter>>>,
    /// This connection's entry in the list of open connections.
    pub(crate) connection: Arc<ConnectionInfo>,
    /// Ends the client's share sessions when the connection closes.
    pub(crate) share: Arc<ShareConnection>,
    pub(crate) memory: Arc<ConnectionMemory>,
    /// Set once a follower has proven its identity. The connection then carries its stream.
    pub(crate) follower: OnceLock<FollowerHandshake>,
    /// When a Produce request last waited in vain for an unknown partition.
    pub(crate) partition_wait_timed_out: Arc<Mutex<Option<Instant>>>,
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
    pub(crate) memory: Reservation,
    /// The memory reserved for the cost of the request. The response takes it over.
    pub(crate) processing_memory: Mutex<Reservation>,
    pub(crate) accounts: Arc<Accounts>,
    /// The permissions for this request. `None` if the client is exempt from ACLs.
    pub(crate) permissions: Option<Permissions>,
    pub(crate) body_bytes: usize,
    /// The size with the header, whose tagged fields can be larger than the body.
    pub(crate) request_bytes: usize,
    /// Whether earlier requests of the connection waited for their turn when this one arrived.
    pub(crate) is_pipelined: bool,
    /// Whether the handler runs on its owner's thread for long work.
    pub(crate) is_long_work: bool,
    /// Whether [`RequestContext::catch_up`] has failed.
    pub(crate) has_stale_metadata: AtomicBool,
    /// Set if the connection ends after the response.
    pub(crate) closing_reason: OnceLock<&'static str>,
    pub(crate) error: OnceLock<RequestError>,
    pub(crate) arrived: Instant,
    pub(crate) quota: RequestQuota,
}

impl RequestContext {
    /// Returns the client's permissions. They record a refusal of this request only once.
    pub(crate) fn permissions(&self) -> &Permissions {
        self.permissions.as_ref().unwrap_or(&self.client.permissions)
    }

    /// Encodes a response without records.
    pub(crate) fn respond<R: kafka_wire::Response>(&self, response: R) -> RequestOutcome {
        self.respond_with_records(response, Vec::new(), Reservation::default())
    }

    /// Encodes a response. `records` replace the deferred records of the response, in order.
    pub(crate) fn respond_with_records<R: kafka_wire::Response>(
        &self,
        response: R,
        records: Vec<Vec<Bytes>>,
        records_memory: Reservation,
    ) -> RequestOutcome {
        self.finish_response(self.encode(response), records, records_memory)
    }

    /// Encodes the response of a request that can run again. If the response exceeds the cost of
    /// the request, it uses `memory` from the budget for responses. The error is the size of a
    /// response for which no memory is available.
    pub(crate) fn try_respond<R: kafka_wire::Response>(
        &self,
        response: R,
        mut memory: Reservation,
    ) -> Result<RequestOutcome, usize> {
        let frame = self.encode(response);
        let bytes = frame.as_ref().map_or(0, Frame::len);
        let reserved = abort_if_poisoned(self.processing_memory.lock()).bytes();
        if bytes > reserved.max(UNRESERVED_BYTES) && !self.accounts.responses.try_grow(&mut memory, bytes) {
            return Err(bytes);
        }
        memory.shrink_to(bytes);
        Ok(self.finish_response(frame, Vec::new(), memory))
    }

    fn encode<R: kafka_wire::Response>(&self, mut response: R) -> Result<Frame, EncodeError> {
        let throttle_time_ms = self.measure_request();
        if throttle_time_ms > 0 {
            response.set_throttle_time_ms(throttle_time_ms);
        }
        let RequestHeader { correlation_id, version, .. } = self.header;
        let (frame, error) = encode_response_with_error(correlation_id, version, &response)?;
        self.record_usage(frame.len(), error);
        Ok(frame)
    }

    /// Joins an encoded response and its records, and keeps memory for all of its bytes.
    fn finish_response(
        &self,
        frame: Result<Frame, EncodeError>,
        records: Vec<Vec<Bytes>>,
        records_memory: Reservation,
    ) -> RequestOutcome {
        let frame = match frame {
            Ok(frame) => frame,
            Err(error) => {
                tracing::error!(event = "kafka.unencodable", "cannot encode a response: {error}");
                return RequestOutcome::Close(error.to_string());
            }
        };
        let bytes = frame.len().saturating_sub(records_memory.bytes());
        let mut memory = self.take_processing_memory();
        if bytes <= UNRESERVED_BYTES {
            memory.shrink_to(0);
        } else if self.accounts.processing.try_grow(&mut memory, bytes) {
            memory.shrink_to(bytes);
        } else {
            // The response cannot wait, because it already exists.
            let reason = format!(
                "the user has no memory left for a {} response of {bytes} bytes; read earlier \
                 responses, or raise `queued.max.request.bytes`",
                self.header.key.name()
            );
            self.server.metrics.connection_aborted();
            let peer = self.client.session.peer();
            tracing::info!(event = "kafka.connection_cut", %peer, "connection closed: {reason}");
            return RequestOutcome::Close(reason);
        }
        let response = EncodedResponse { memory, records_memory, ..join_pieces(&frame, records) };
        match self.closing_reason.get() {
            Some(reason) => RequestOutcome::LastResponse(response, reason),
            None => RequestOutcome::Response(response),
        }
    }

    /// Closes the connection after the response, because only another broker can know the answer.
    /// Clients repeat a lookup on an idle connection for as long as they have one.
    pub(crate) fn send_client_elsewhere(&self) {
        self.closing_reason.get_or_init(|| "this broker is cut off from the controllers and its followers");
    }

    pub(crate) fn take_processing_memory(&self) -> Reservation {
        std::mem::take(&mut *abort_if_poisoned(self.processing_memory.lock()))
    }

    /// Raises the cost of a request whose session has added partitions. Returns `false` if the
    /// memory is not available.
    pub(crate) fn try_raise_cost(&self, bytes: usize) -> bool {
        let mut memory = abort_if_poisoned(self.processing_memory.lock());
        self.accounts.processing.try_grow(&mut memory, bytes)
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

    /// Waits until this broker's metadata includes every acknowledged change. Without a quorum, the
    /// wait ends after a few seconds, and the request continues with the local metadata.
    pub(crate) async fn catch_up(&self) {
        let is_current = Box::pin(self.server.groups.topic().catch_up()).await;
        self.has_stale_metadata.store(!is_current, Ordering::Relaxed);
    }

    /// Sends a call to the metadata nodes on behalf of the client's user.
    pub(crate) async fn call_controller<T: DeserializeOwned>(&self, call: Call<T>) -> Result<T, CallError> {
        self.server.call_controller(&self.client.session, call).await
    }

    pub(crate) fn is_from_broker(&self) -> bool {
        BrokerEvidence::of(&self.server.settings.security).is_broker(&self.client.session, self.client_id())
    }

    pub(crate) fn version(&self) -> i16 {
        self.header.version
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
    EncodedResponse { pieces, ..EncodedResponse::default() }
}
